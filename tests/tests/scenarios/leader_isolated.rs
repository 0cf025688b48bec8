//! A leader reaches the controllers but no other broker. Its followers must take over without losing an acknowledged
//! record, and leadership must stay where it is if they cannot form an ISR either.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_api::controller::PartitionStatus;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "isolated";
const BROKERS: [NodeName; 3] = [
    NodeName::Broker(1),
    NodeName::Broker(2),
    NodeName::Broker(3),
];

fn spec() -> ClusterSpec {
    ClusterSpec::new(1, 3).with_links()
}

/// The lag time is longer than the test, so only the controllers can remove the old leader from the ISR.
#[test]
fn in_sync_followers_take_over_from_an_isolated_leader() {
    let spec = spec().broker_setting("replica.lag.time.max.ms", 600_000);
    scenario(&spec, async |cluster| {
        let (workload, before) = start(cluster).await?;
        let (leader, followers) = sides(&before)?;
        cluster.cut(&[leader], &followers)?;
        fail_over(cluster, workload, &before).await
    });
}

/// All links between brokers are cut, and the leader shrinks the ISR to itself. Then only the link between
/// the followers heals.
#[test]
fn eligible_replicas_take_over_only_once_they_reach_each_other() {
    let spec = spec().broker_setting("replica.lag.time.max.ms", 3_000);
    scenario(&spec, async |cluster| {
        let (mut workload, before) = start(cluster).await?;
        let (leader, followers) = sides(&before)?;
        workload.write_through(cluster, cluster.node(leader)?.address())?;
        cluster.cut(&BROKERS, &BROKERS)?;
        let admin = workload.admin();
        until("every broker to report the cut", TIMEOUT, async || {
            for broker in BROKERS {
                ensure!(
                    cluster.node(broker)?.log().contains("cannot reach brokers"),
                    "{broker}"
                );
            }
            Ok((admin.partition(TOPIC, 0).await?.isr.len() == 1).then_some(()))
        })
        .await?;
        wait_for_heartbeats(&admin).await?;
        let cut = admin.partition(TOPIC, 0).await?;
        ensure!(cut.leader_epoch == before.leader_epoch, "{cut:?}");
        cluster.heal(&followers, &followers)?;
        fail_over(cluster, workload, &before).await
    });
}

/// Starts clients on three partitions, so that every broker leads one and follows the others.
async fn start(cluster: &Cluster) -> Result<(Workload, PartitionStatus)> {
    let plan = WorkloadPlan::new(TOPIC).partitions(3);
    let workload = Workload::start(cluster, plan.timeout(Duration::from_secs(2))).await?;
    workload.admin().wait_for_full_isr(TOPIC, TIMEOUT).await?;
    let before = workload.admin().partition(TOPIC, 0).await?;
    Ok((workload, before))
}

/// The leader and the followers.
fn sides(partition: &PartitionStatus) -> Result<(NodeName, Vec<NodeName>)> {
    let leader = NodeName::Broker(partition.leader.context("no leader")?.0);
    Ok((
        leader,
        BROKERS.into_iter().filter(|it| *it != leader).collect(),
    ))
}

/// Waits until the controllers have had two rounds of heartbeats: one with the reports, and one to act on them.
async fn wait_for_heartbeats(admin: &Admin) -> Result<()> {
    for _ in 0..2 {
        let since = tokio::time::Instant::now();
        until("a heartbeat from every broker", TIMEOUT, async || {
            let elapsed_ms = u64::try_from(since.elapsed().as_millis())?;
            let brokers = admin.brokers().await?;
            let mut contacts = brokers.iter().map(|broker| broker.last_contact_ms);
            Ok(contacts
                .all(|ms| ms.is_some_and(|ms| ms < elapsed_ms))
                .then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Waits until the followers have formed an ISR and acknowledge writes, then heals the network partition and
/// checks the history.
async fn fail_over(
    cluster: &Cluster,
    mut workload: Workload,
    before: &PartitionStatus,
) -> Result<()> {
    let (leader, followers) = sides(before)?;
    let old_leader = before.leader.context("no leader")?;
    let address = cluster.node(followers[0])?.address();
    workload.write_through(cluster, address)?;
    let admin = Admin::new(Rest::new(
        cluster.http().clone(),
        vec![address.to_owned()],
        1,
    )?);
    until("the followers to form an ISR", TIMEOUT, async || {
        let now = admin.partition(TOPIC, 0).await?;
        ensure!(
            now.isr.len() == 2 && !now.isr.contains(&old_leader),
            "{now:?}"
        );
        Ok(Some(()))
    })
    .await?;
    workload.wait_for_progress(5).await?;
    cluster.heal(&[leader], &followers)?;
    workload.finish().await?;
    let after = admin.partition(TOPIC, 0).await?;
    ensure!(
        after.leader_epoch == before.leader_epoch.next(),
        "more than one election: {after:?}"
    );
    ensure!(
        cluster.compare_replicas(TOPIC, 3, &BROKERS)? > 0,
        "no batch was compared"
    );
    Ok(())
}
