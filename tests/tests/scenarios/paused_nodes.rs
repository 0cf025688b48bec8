//! Sends SIGSTOP to a node of each role. Its connections stay open, so only a timeout can detect
//! it.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::time::{Instant, sleep_until};
use trimaran_api::controller::BrokerState;
use trimaran_tests::client::Admin;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, is_long_run, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "hang";

#[test]
fn paused_brokers_leave_and_rejoin_the_isr_without_data_loss() {
    let spec = ClusterSpec::three_and_three().short_sessions();
    scenario(&spec, async |cluster: &mut Cluster| {
        let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
        let admin = workload.admin();
        for is_leader in [false, true] {
            let partition = admin.partition(TOPIC, 0).await?;
            let mut replicas = partition.replicas.iter();
            let replica = replicas.find(|it| (Some(**it) == partition.leader) == is_leader);
            let hung = replica.context("no replica has this role")?.0;
            hang_broker(cluster, &mut workload, hung).await?;
            let after = admin.partition(TOPIC, 0).await?;
            ensure!(
                !is_leader || after.leader_epoch > partition.leader_epoch,
                "{after:?}"
            );
        }
        finish_and_verify(cluster, workload).await
    });
}

#[test]
fn paused_controllers_do_not_block_writes() {
    scenario(
        &ClusterSpec::three_and_three(),
        async |cluster: &mut Cluster| {
            let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
            let admin = workload.admin();
            let active = admin.active_controller().await?;
            let other = (1..=3).find(|id| *id != active).context("a follower")?;
            for hung in [other, active] {
                let name = NodeName::Controller(hung);
                let paused_at = Instant::now();
                cluster.node_mut(name)?.pause()?;
                workload.wait_for_progress(50).await?;
                let next = admin.active_controller_other_than(hung, TIMEOUT).await?;
                create_topic_with_retries(&admin, &format!("without-{hung}")).await?;
                sleep_until(paused_at + pause_duration()).await;
                cluster.node_mut(name)?.resume()?;
                workload.wait_for_progress(20).await?;
                ensure!(
                    next != hung,
                    "controller {hung} is still active while paused"
                );
            }
            finish_and_verify(cluster, workload).await
        },
    );
}

/// Returns how long a node stays paused.
fn pause_duration() -> Duration {
    Duration::from_secs(if is_long_run() { 10 } else { 4 })
}

async fn hang_broker(cluster: &mut Cluster, workload: &mut Workload, hung: u32) -> Result<()> {
    let admin = workload.admin();
    let paused_at = Instant::now();
    cluster.node_mut(NodeName::Broker(hung))?.pause()?;
    admin.wait_for_isr_without(TOPIC, hung, TIMEOUT).await?;
    let fenced = admin.wait_for_broker(hung, BrokerState::Fenced, TIMEOUT);
    fenced.await?;
    workload.wait_for_progress(50).await?;
    sleep_until(paused_at + pause_duration()).await;

    cluster.node_mut(NodeName::Broker(hung))?.resume()?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    let active = admin.wait_for_broker(hung, BrokerState::Active, TIMEOUT);
    active.await?;
    workload.wait_for_progress(20).await
}

/// Creates a topic, to show that the quorum can still commit changes.
async fn create_topic_with_retries(admin: &Admin, topic: &str) -> Result<()> {
    trimaran_tests::until(&format!("{topic} to be created"), TIMEOUT, async || {
        let cluster = admin.cluster_id().await?;
        let response = admin.try_create(&cluster, topic, 1, 3, &[]).await?;
        // An earlier attempt may have succeeded although its response was lost.
        Ok([201, 400, 409].contains(&response.status).then_some(()))
    })
    .await?;
    admin.topic(topic).await?;
    Ok(())
}

async fn finish_and_verify(cluster: &Cluster, workload: Workload) -> Result<()> {
    let (verdict, _) = workload.finish().await?;
    ensure!(verdict.acked > 0, "{verdict}");
    let brokers = [1, 2, 3].map(NodeName::Broker);
    let batches = cluster.compare_replicas(TOPIC, 4, &brokers)?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}
