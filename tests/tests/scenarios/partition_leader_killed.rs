//! Repeatedly kills a partition leader under load.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::checker::Verdict;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, is_long_run, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};

const ISR_TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn killing_the_leader_of_a_partition_under_load_loses_nothing() {
    scenario(
        &ClusterSpec::three_and_three(),
        async |cluster: &mut Cluster| {
            kill_leaders(cluster, WorkloadPlan::new("at-most-once")).await?;
            Ok(())
        },
    );
}

#[test]
fn leader_kill_with_retrying_producers_loses_nothing() {
    scenario(
        &ClusterSpec::three_and_three(),
        async |cluster: &mut Cluster| {
            kill_leaders(cluster, WorkloadPlan::new("at-least-once").at_least_once()).await?;
            Ok(())
        },
    );
}

#[test]
fn leader_kill_with_idempotency_keys_creates_no_duplicates() {
    scenario(
        &ClusterSpec::three_and_three(),
        async |cluster: &mut Cluster| {
            let plan = WorkloadPlan::new("exactly-once").exactly_once();
            let verdict = kill_leaders(cluster, plan).await?;
            ensure!(verdict.duplicates_allowed == 0, "{verdict}");
            Ok(())
        },
    );
}

async fn kill_leaders(cluster: &mut Cluster, plan: WorkloadPlan) -> Result<Verdict> {
    let mut workload = Workload::start(cluster, plan).await?;
    let rounds = if is_long_run() { 20 } else { 3 };
    for round in 0..rounds {
        let admin = workload.admin();
        let partition = admin.partition(workload.topic(), round % 4).await?;
        let leader = partition.leader.context("no leader in a healthy cluster")?;
        cluster.kill(NodeName::Broker(leader.0))?;
        workload.wait_for_progress(20).await?;
        let after = admin.partition(workload.topic(), round % 4).await?;
        ensure!(
            after.leader_epoch > partition.leader_epoch,
            "records were acknowledged and no new leader was elected: {after:?}"
        );
        cluster.restart(NodeName::Broker(leader.0)).await?;
        admin
            .wait_for_full_isr(workload.topic(), ISR_TIMEOUT)
            .await?;
    }
    let (verdict, _) = workload.finish().await?;
    Ok(verdict)
}
