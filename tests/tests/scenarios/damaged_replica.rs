//! Corrupts a stopped broker's log below the recovery point, which startup recovery does not scan.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::client::read_whole;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};
use trimaran_types::{BrokerId, Offset, PartitionIndex};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "damage";
const PARTITIONS: u32 = 4;

#[test]
fn corrupt_replica_is_never_served_and_is_rebuilt() {
    scenario(&ClusterSpec::three_and_three().storage(Storage::Disk), run);
}

/// A partition that the corrupted broker leads once `broker_to_stop` has stopped.
struct CorruptReplica {
    partition: u32,
    broker_to_stop: NodeName,
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
    // Write enough that recovery after a clean shutdown does not scan the first records.
    workload.wait_for_progress(150).await?;
    let admin = workload.admin();
    let first_partition = admin.partition(TOPIC, 0).await?;
    let (damaged, next) = (first_partition.replicas[0], first_partition.replicas[1]);
    let topic = admin.topic(TOPIC).await?;
    let followed = topic.partitions.iter().find(|it| it.replicas[1] == damaged);
    let followed = followed.context("no partition has the broker as its second replica")?;
    let replicas = [
        CorruptReplica {
            partition: 0,
            broker_to_stop: NodeName::Broker(next.0),
        },
        CorruptReplica {
            partition: followed.partition.0,
            broker_to_stop: NodeName::Broker(followed.replicas[0].0),
        },
    ];
    let name = NodeName::Broker(damaged.0);
    let status = cluster.node_mut(name)?.terminate(TIMEOUT).await?;
    ensure!(status.success(), "{name} exited with {status}");
    for replica in &replicas {
        cluster.damage_first_record(name, TOPIC, replica.partition)?;
    }
    workload.wait_for_progress(20).await?;
    cluster.restart(name).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    for (index, replica) in replicas.iter().enumerate() {
        elect_and_detect_corruption(cluster, &mut workload, damaged, replica).await?;
        let metric = format!("trimaran_broker_replicas_rebuilt {}", index + 1);
        wait_for_metric(cluster, name, &metric).await?;
        let renamed = cluster.renamed_replica_dirs(name, TOPIC, replica.partition)?;
        ensure!(
            renamed.len() == 1 && renamed[0].ends_with("-damaged"),
            "unexpected renamed directories for partition {}: {renamed:?}",
            replica.partition
        );
    }
    workload.finish().await?;
    let out_of_service = cluster.out_of_service(name).await?;
    ensure!(out_of_service.is_empty(), "{out_of_service:?}");
    let all = [1, 2, 3].map(NodeName::Broker);
    let batches = cluster.compare_replicas(TOPIC, PARTITIONS, &all)?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}

/// Makes the broker the leader of the corrupt partition and reads it from the beginning.
async fn elect_and_detect_corruption(
    cluster: &mut Cluster,
    workload: &mut Workload,
    damaged: BrokerId,
    replica: &CorruptReplica,
) -> Result<()> {
    let admin = workload.admin();
    let status = cluster
        .node_mut(replica.broker_to_stop)?
        .terminate(TIMEOUT)
        .await?;
    ensure!(
        status.success(),
        "{} exited with {status}",
        replica.broker_to_stop
    );
    let what = format!("broker {damaged} to lead {TOPIC}-{}", replica.partition);
    trimaran_tests::until(&what, TIMEOUT, async || {
        let leader = admin.partition(TOPIC, replica.partition).await?.leader;
        Ok((leader == Some(damaged)).then_some(()))
    })
    .await?;
    let partition = PartitionIndex(replica.partition);
    let through = cluster
        .node(NodeName::Broker(damaged.0))?
        .address()
        .to_owned();
    let read = read_whole(workload.rest(), &through, TOPIC, partition, Offset(1)).await?;
    let expected = usize::try_from(read.end.0)?;
    ensure!(
        read.start == Offset::ZERO && read.records.len() == expected,
        "{} records of {expected} were read",
        read.records.len()
    );
    let leader = admin.partition(TOPIC, replica.partition).await?.leader;
    ensure!(leader != Some(damaged), "the damaged replica still leads");
    cluster.restart(replica.broker_to_stop).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    workload.wait_for_progress(20).await
}

async fn wait_for_metric(cluster: &Cluster, name: NodeName, line: &str) -> Result<()> {
    let url = format!("http://{}/metrics", cluster.node(name)?.address());
    trimaran_tests::until(&format!("{line} at {name}"), TIMEOUT, async || {
        let page = cluster.http().get(&url).send().await?.text().await?;
        Ok(page.lines().any(|it| it == line).then_some(()))
    })
    .await
}
