//! Partitions a leader from either the controllers or its followers. It must neither acknowledge
//! writes that can be lost nor return stale state.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;
use trimaran_api::controller::BrokerState;
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, is_long_run, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "cut";
const GROUP: &str = "readers";
const CONTROLLERS: [NodeName; 3] = [
    NodeName::Controller(1),
    NodeName::Controller(2),
    NodeName::Controller(3),
];

#[test]
fn leader_partitioned_from_controllers_is_replaced() {
    let spec = ClusterSpec::three_and_three().short_sessions().with_links();
    scenario(&spec, without_controllers);
}

#[test]
fn leader_partitioned_from_followers_stops_acknowledging() {
    let spec = ClusterSpec::three_and_three().short_sessions().with_links();
    let spec = spec.broker_setting("replica.lag.time.max.ms", 2_000);
    scenario(&spec, without_followers);
}

#[test]
fn deposed_coordinator_never_returns_a_stale_offset() {
    let spec = ClusterSpec::three_and_three().short_sessions().with_links();
    scenario(&spec, old_coordinator);
}

async fn without_controllers(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
    let admin = workload.admin();
    let before = admin.partition(TOPIC, 0).await?;
    let leader = before.leader.context("no leader")?.0;
    let cut_off = [NodeName::Broker(leader)];
    cluster.cut(&cut_off, &CONTROLLERS)?;
    let fenced = admin.wait_for_broker(leader, BrokerState::Fenced, TIMEOUT);
    fenced.await?;
    workload
        .wait_for_progress(if is_long_run() { 500 } else { 50 })
        .await?;
    let after = admin.partition(TOPIC, 0).await?;
    ensure!(
        after.leader_epoch > before.leader_epoch && after.leader != before.leader,
        "{after:?}"
    );
    cluster.heal(&cut_off, &CONTROLLERS)?;
    finish_and_verify(cluster, workload).await
}

async fn without_followers(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
    let admin = workload.admin();
    let before = admin.partition(TOPIC, 0).await?;
    let leader = before.leader.context("no leader")?;
    let cut_off = [NodeName::Broker(leader.0)];
    // A caught-up follower stays in the ISR, so keep producing to the leader during the partition.
    workload.write_through(cluster, cluster.node(cut_off[0])?.address())?;
    let all = [1, 2, 3].map(NodeName::Broker);
    let others: Vec<NodeName> = all.into_iter().filter(|it| !cut_off.contains(it)).collect();
    cluster.cut(&cut_off, &others)?;
    // The broker remains leader, but its ISR shrinks and it can no longer acknowledge writes.
    until("the leader to be alone in the ISR", TIMEOUT, async || {
        let now = admin.partition(TOPIC, 0).await?;
        Ok((now.isr == [leader]).then_some(()))
    })
    .await?;
    let length = Duration::from_secs(if is_long_run() { 10 } else { 2 });
    tokio::time::sleep(length).await;
    cluster.heal(&cut_off, &others)?;
    finish_and_verify(cluster, workload).await
}

async fn old_coordinator(cluster: &mut Cluster) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 3, &[]).await?;
    let servers = cluster.bootstrap_servers();
    // The coordinator may learn of the new offsets topic later than the broker that names it.
    let (old, mut before) = until("the first commit", TIMEOUT, async || {
        let (id, mut connection) = KafkaConnection::to_coordinator(&servers, GROUP).await?;
        commit(&mut connection, 1).await?;
        Ok(Some((id, connection)))
    })
    .await?;
    ensure!(committed(&mut before).await? == 1);
    let cut_off = [NodeName::Broker(old)];
    cluster.cut(&cut_off, &CONTROLLERS)?;
    let other = cluster.node(NodeName::Broker(old % 3 + 1))?.kafka_address();
    until("the next coordinator", TIMEOUT, async || {
        let (next, mut connection) = KafkaConnection::to_coordinator(other, GROUP).await?;
        ensure!(next != old, "the coordinator has not changed");
        commit(&mut connection, 2).await.map(Some)
    })
    .await?;
    // The old coordinator does not know that it was replaced, and its followers have stopped
    // fetching.
    let offset = committed(&mut before).await;
    ensure!(offset.is_err(), "the old coordinator returned {offset:?}");
    cluster.heal(&cut_off, &CONTROLLERS)?;
    until("the new offset", TIMEOUT, async || {
        let (_, mut connection) = KafkaConnection::to_coordinator(&servers, GROUP).await?;
        let offset = committed(&mut connection).await?;
        ensure!(offset == 2, "the coordinator returned {offset}");
        Ok(Some(()))
    })
    .await
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Commits an offset for a group without members.
async fn commit(coordinator: &mut KafkaConnection, offset: i64) -> Result<()> {
    let offset = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(text(TOPIC).into())
        .with_partitions(vec![offset]);
    let request = OffsetCommitRequest::default()
        .with_group_id(text(GROUP).into())
        .with_topics(vec![topic]);
    let response = coordinator.call(7, &request).await?;
    let error = response.topics[0].partitions[0].error_code;
    ensure!(error == 0, "rejected with error code {error}");
    Ok(())
}

async fn committed(coordinator: &mut KafkaConnection) -> Result<i64> {
    let topic = OffsetFetchRequestTopic::default()
        .with_name(text(TOPIC).into())
        .with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default()
        .with_group_id(text(GROUP).into())
        .with_topics(Some(vec![topic]));
    let response = coordinator.call(7, &request).await?;
    ensure!(
        response.error_code == 0,
        "rejected with error code {}",
        response.error_code
    );
    Ok(response.topics[0].partitions[0].committed_offset)
}

async fn finish_and_verify(cluster: &Cluster, mut workload: Workload) -> Result<()> {
    workload.admin().wait_for_full_isr(TOPIC, TIMEOUT).await?;
    workload.wait_for_progress(20).await?;
    workload.finish().await?;
    let batches = cluster.compare_replicas(TOPIC, 4, &[1, 2, 3].map(NodeName::Broker))?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}
