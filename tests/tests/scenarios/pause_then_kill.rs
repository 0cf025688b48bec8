//! A fault sequence that has lost data in other systems: one replica misses writes, the second is
//! killed, the third hangs, and the first resumes. It lacks acknowledged records, so it must not
//! lead.

use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_api::controller::BrokerState;
use trimaran_tests::client::Admin;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);

/// The ids of the broker that misses writes, the broker that is killed, and the broker that hangs.
const LAGGING: u32 = 1;
const KILLED: u32 = 2;
const HUNG: u32 = 3;

#[test]
fn a_replica_that_missed_acknowledged_writes_never_leads() {
    let spec = ClusterSpec::three_and_three().short_sessions();
    scenario(&spec.storage(Storage::Disk), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new("schedule")).await?;
    let (admin, topic) = (workload.admin(), workload.topic().to_owned());
    cluster.node_mut(NodeName::Broker(LAGGING))?.pause()?;
    admin.wait_for_isr_without(&topic, LAGGING, TIMEOUT).await?;
    // The lagging broker misses these writes.
    workload.wait_for_progress(20).await?;

    cluster.kill(NodeName::Broker(KILLED))?;
    admin
        .wait_for_broker(KILLED, BrokerState::Fenced, TIMEOUT)
        .await?;
    cluster.node_mut(NodeName::Broker(HUNG))?.pause()?;
    cluster.node_mut(NodeName::Broker(LAGGING))?.resume()?;
    admin
        .wait_for_broker(HUNG, BrokerState::Fenced, TIMEOUT)
        .await?;
    admin
        .wait_for_broker(LAGGING, BrokerState::Active, TIMEOUT)
        .await?;
    assert_lagging_broker_does_not_lead(&admin, &topic).await?;
    cluster.restart(NodeName::Broker(KILLED)).await?;
    admin
        .wait_for_broker(KILLED, BrokerState::Active, TIMEOUT)
        .await?;
    assert_lagging_broker_does_not_lead(&admin, &topic).await?;

    cluster.node_mut(NodeName::Broker(HUNG))?.resume()?;
    workload.wait_for_progress(20).await?;
    workload.finish().await?;
    Ok(())
}

/// Checks that the lagging broker leads a partition only if it has rejoined an ISR with other
/// members.
async fn assert_lagging_broker_does_not_lead(admin: &Admin, topic: &str) -> Result<()> {
    for partition in admin.topic(topic).await?.partitions {
        let leads = partition.leader.is_some_and(|leader| leader.0 == LAGGING);
        let isr_has_other_members = partition.isr.len() > 1;
        ensure!(
            !leads || isr_has_other_members,
            "a replica with missing writes is the leader: {partition:?}"
        );
    }
    Ok(())
}
