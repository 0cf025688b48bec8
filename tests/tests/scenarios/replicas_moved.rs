//! Partitions move to a broker that has just joined, while clients write and read.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_api::controller::{BrokerState, PartitionStatus};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "moved";

#[test]
fn a_partition_moves_to_a_new_broker_and_nothing_is_lost() {
    scenario(&ClusterSpec::new(3, 4), run);
}

#[test]
fn reassignment_survives_source_and_target_failures() {
    scenario(&ClusterSpec::new(3, 4), run_with_failures);
}

/// Returns the replicas of a partition, leader first, and the one broker that has no replica of it.
fn hosts(partition: &PartitionStatus) -> Result<([u32; 3], u32)> {
    let leader = partition.leader.context("no leader")?.0;
    let mut hosts: Vec<u32> = partition.replicas.iter().map(|it| it.0).collect();
    hosts.sort_by_key(|host| *host != leader);
    let other = (1..=4).find(|broker| !hosts.contains(broker));
    let hosts = <[u32; 3]>::try_from(hosts).ok();
    Ok((
        hosts.context("expected three replicas")?,
        other.context("expected a broker without the partition")?,
    ))
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    // Stop broker 4, so that it joins after the topic has been created.
    let new = NodeName::Broker(4);
    cluster.node_mut(new)?.terminate(TIMEOUT).await?;
    let (_, admin) = cluster.clients()?;
    admin
        .wait_for_broker(4, BrokerState::Fenced, TIMEOUT)
        .await?;
    let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
    let admin = workload.admin();
    cluster.restart(new).await?;
    admin
        .wait_for_broker(4, BrokerState::Active, TIMEOUT)
        .await?;

    let topic = admin.topic(TOPIC).await?;
    let is_not_on_new_broker =
        |it: &&PartitionStatus| it.replicas.iter().all(|broker| broker.0 != 4);
    let moving = topic.partitions.iter().find(is_not_on_new_broker);
    let moving = moving.context("every partition is on broker 4 already")?;
    let partition = moving.partition.0;
    let ([leader, second, third], _) = hosts(moving)?;
    let to = [4, second, third];
    admin.reassign(TOPIC, partition, &to).await?;
    admin
        .wait_for_replicas(TOPIC, partition, &to, TIMEOUT)
        .await?;
    workload.wait_for_progress(20).await?;
    // The reassignment removed the old replica, so its files must be deleted.
    let old = NodeName::Broker(leader);
    let description = format!("the old replica on {old} to be deleted");
    trimaran_tests::until(&description, TIMEOUT, async || {
        Ok(cluster
            .replica_dir(old, TOPIC, partition)
            .is_err()
            .then_some(()))
    })
    .await?;
    workload.finish().await?;
    compare(cluster, partition, &to)
}

async fn run_with_failures(cluster: &mut Cluster) -> Result<()> {
    // Two of four brokers die, and some partitions are on both.
    let plan = WorkloadPlan::new(TOPIC).config("min.insync.replicas", 1);
    let mut workload = Workload::start(cluster, plan).await?;
    let admin = workload.admin();
    let ([leader, second, third], new) = hosts(&admin.partition(TOPIC, 0).await?)?;
    // The target broker dies before it catches up.
    let receiver = NodeName::Broker(new);
    cluster.node_mut(receiver)?.pause()?;
    // Do not send the reassignment request to the paused broker.
    let hung = cluster.node(receiver)?.address();
    admin.rest().mark_unresponsive(hung);
    let to = [new, second, third];
    admin.reassign(TOPIC, 0, &to).await?;
    cluster.kill(receiver)?;
    workload.wait_for_progress(20).await?;
    let status = admin.partition(TOPIC, 0).await?;
    ensure!(status.leader.is_some_and(|it| it.0 == leader), "{status:?}");
    // The source broker dies too, and the next leader continues the replication.
    cluster.kill(NodeName::Broker(leader))?;
    workload.wait_for_progress(20).await?;
    cluster.restart(receiver).await?;
    admin.wait_for_replicas(TOPIC, 0, &to, TIMEOUT).await?;
    cluster.restart(NodeName::Broker(leader)).await?;
    workload.wait_for_progress(20).await?;
    workload.finish().await?;
    compare(cluster, 0, &to)
}

fn compare(cluster: &Cluster, partition: u32, brokers: &[u32]) -> Result<()> {
    let brokers: Vec<NodeName> = brokers.iter().copied().map(NodeName::Broker).collect();
    let batches = cluster.compare_partition(TOPIC, partition, &brokers)?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}
