//! Corrupts closed segments that no client reads, on a running follower and a running leader. The
//! scrub must detect the corruption and the replica must be rebuilt.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::client::Admin;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};
use trimaran_types::BrokerId;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "scrub";
const PARTITIONS: u32 = 2;
const SEGMENTS_MIN: usize = 4;

#[test]
fn scrub_detects_corruption_in_unread_segments() {
    let spec = ClusterSpec::three_and_three()
        .storage(Storage::Disk)
        .broker_setting("log.initial.task.delay.ms", 0)
        .broker_setting("log.scrub.interval.ms", 1_000)
        .broker_setting("log.scrub.io.max.bytes.per.second", 100_000_000);
    scenario(&spec, run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let plan = WorkloadPlan::new(TOPIC)
        .partitions(PARTITIONS)
        .config("segment.bytes", 8192);
    let mut workload = Workload::start(cluster, plan).await?;
    let admin = workload.admin();
    until("closed segments on every replica", TIMEOUT, async || {
        Ok(all_have_closed_segments(cluster)?.then_some(()))
    })
    .await?;
    // Full scrub passes over healthy, active logs must report no corruption.
    for broker in 1..=3 {
        let before = metric(cluster, broker, "log_scrub_logs").await?;
        until("several scrub passes", TIMEOUT, async || {
            let now = metric(cluster, broker, "log_scrub_logs").await?;
            Ok((now > before + 3 * u64::from(PARTITIONS)).then_some(()))
        })
        .await?;
        ensure!(metric(cluster, broker, "log_scrub_damaged").await? == 0);
    }

    let first = admin.partition(TOPIC, 0).await?;
    let follower = first.replicas.iter().find(|it| Some(**it) != first.leader);
    let follower = *follower.context("partition 0 has no follower")?;
    corrupt_and_await_rebuild(cluster, &admin, follower, 0).await?;
    workload.wait_for_progress(20).await?;
    let second = admin.partition(TOPIC, 1).await?;
    let leader = second.leader.context("partition 1 has no leader")?;
    corrupt_and_await_rebuild(cluster, &admin, leader, 1).await?;
    workload.wait_for_progress(20).await?;

    workload.finish().await?;
    let all = [1, 2, 3].map(NodeName::Broker);
    let batches = cluster.compare_replicas(TOPIC, PARTITIONS, &all)?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}

fn all_have_closed_segments(cluster: &Cluster) -> Result<bool> {
    for broker in 1..=3 {
        for partition in 0..PARTITIONS {
            let dir = cluster.replica_dir(NodeName::Broker(broker), TOPIC, partition)?;
            let mut segments = 0;
            for entry in std::fs::read_dir(dir)? {
                let path = entry?.path();
                segments += usize::from(path.extension().is_some_and(|it| it == "log"));
            }
            if segments < SEGMENTS_MIN {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Flips a bit while the broker runs, then waits until the replica has been set aside and rebuilt
/// and is back in sync.
async fn corrupt_and_await_rebuild(
    cluster: &Cluster,
    admin: &Admin,
    broker: BrokerId,
    partition: u32,
) -> Result<()> {
    let name = NodeName::Broker(broker.0);
    let detections_before = metric(cluster, broker.0, "log_scrub_damaged").await?;
    let rebuilds_before = metric(cluster, broker.0, "replicas_rebuilt").await?;
    let epoch = admin.partition(TOPIC, partition).await?.leader_epoch;
    cluster.damage_first_record(name, TOPIC, partition)?;
    until("the scrub to find the damage", TIMEOUT, async || {
        let detections = metric(cluster, broker.0, "log_scrub_damaged").await?;
        Ok((detections == detections_before + 1).then_some(()))
    })
    .await?;
    until("the replica to be rebuilt", TIMEOUT, async || {
        let rebuilds = metric(cluster, broker.0, "replicas_rebuilt").await?;
        Ok((rebuilds == rebuilds_before + 1).then_some(()))
    })
    .await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    let after = admin.partition(TOPIC, partition).await?;
    ensure!(
        after.leader_epoch > epoch,
        "the replica left the ISR without a new leader epoch: {after:?}"
    );
    let renamed = cluster.renamed_replica_dirs(name, TOPIC, partition)?;
    ensure!(
        renamed.len() == 1 && renamed[0].ends_with("-damaged"),
        "unexpected renamed directories for partition {partition}: {renamed:?}"
    );
    let out_of_service = cluster.out_of_service(name).await?;
    ensure!(out_of_service.is_empty(), "{out_of_service:?}");
    let detections = metric(cluster, broker.0, "log_scrub_damaged").await?;
    ensure!(
        detections == detections_before + 1,
        "the corruption counter is {detections}"
    );
    Ok(())
}

/// Returns the value of an unlabelled broker metric.
async fn metric(cluster: &Cluster, broker: u32, name: &str) -> Result<u64> {
    let address = cluster.node(NodeName::Broker(broker))?.address().to_owned();
    let url = format!("http://{address}/metrics");
    let page = cluster.http().get(&url).send().await?.text().await?;
    let start = format!("trimaran_broker_{name} ");
    let line = page.lines().find_map(|line| line.strip_prefix(&start));
    let value = line.with_context(|| format!("{name} is not exported"))?;
    Ok(value.trim().parse()?)
}
