//! One controller is cut off from the other two, while every broker still reaches all three.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_api::controller::QuorumStatus;
use trimaran_tests::client::{Admin, Rest, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(40);
const TOPIC: &str = "orders";

#[test]
fn brokers_leave_an_active_controller_that_has_lost_the_quorum() {
    let spec = ClusterSpec::three_and_three().with_links();
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 3, &[]).await?;
        write_one(&rest, TOPIC, 0).await?;
        let leader = admin.partition(TOPIC, 0).await?.leader;
        let leader = leader.context("no leader")?.0;
        isolate(cluster, admin.active_controller().await?).await?;
        cluster.kill(NodeName::Broker(leader))?;
        for broker in (1..=3).filter(|broker| *broker != leader) {
            let rest = through(cluster, broker)?;
            let write = async || write_one(&rest, TOPIC, 0).await.map(Some);
            until("a write to the new leader", TIMEOUT, write).await?;
            let parts = ["2 of 3 controllers", "1 missing"];
            cluster.wait_for_health(broker, "DEGRADED", &parts).await?;
        }
        Ok(())
    });
}

#[test]
fn brokers_do_not_use_the_view_of_an_isolated_follower() {
    let spec = ClusterSpec::new(3, 1).with_links();
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        // Controller 1 comes first in the broker's configuration.
        if admin.active_controller().await? == 1 {
            cluster.trimaran(&["quorum", "transfer"]).await?;
            admin.active_controller_other_than(1, TIMEOUT).await?;
        }
        isolate(cluster, 1).await?;
        let parts = ["2 of 3 controllers", "controller 1 at"];
        cluster.wait_for_health(1, "DEGRADED", &parts).await?;
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        write_one(&rest, TOPIC, 0).await.map(drop)
    });
}

#[test]
fn health_finds_the_quorum_when_its_broker_reaches_only_the_isolated_controller() {
    let spec = ClusterSpec::new(3, 2).with_links();
    scenario(&spec, async |cluster| {
        isolate(cluster, 1).await?;
        cluster.cut(&[NodeName::Broker(1)], &[2, 3].map(NodeName::Controller))?;
        let parts = ["1 broker in service", "2 of 3 controllers"];
        cluster.wait_for_health(1, "DEGRADED", &parts).await?;
        let admin = Admin::new(through(cluster, 2)?);
        admin.create_topic(TOPIC, 1, 1, &[]).await
    });
}

/// Cuts a controller off from the others. Waits until it knows no leader and the others have one.
async fn isolate(cluster: &Cluster, isolated: u32) -> Result<()> {
    let others = (1..=3).filter(|id| *id != isolated);
    let others: Vec<NodeName> = others.map(NodeName::Controller).collect();
    cluster.cut(&[NodeName::Controller(isolated)], &others)?;
    let (rest, _) = cluster.clients()?;
    until("a quorum without that controller", TIMEOUT, async || {
        for id in 1..=3 {
            let address = cluster.node(NodeName::Controller(id))?.address();
            let status: QuorumStatus = rest.get_at(address, "/v1/quorum").await?.success()?;
            let leader = status.leader_id.map(|leader| leader.0);
            let has_other_leader = leader.is_some_and(|leader| leader != u64::from(isolated));
            ensure!(
                if id == isolated {
                    leader.is_none()
                } else {
                    has_other_leader
                },
                "{status:?}"
            );
        }
        Ok(Some(()))
    })
    .await
}

fn through(cluster: &Cluster, broker: u32) -> Result<Rest> {
    let address = cluster.node(NodeName::Broker(broker))?.address();
    Rest::new(cluster.http().clone(), vec![address.to_owned()], 1)
}
