//! Kills all six processes at once and restarts them from their on-disk state.

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage, is_long_run, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};

#[test]
fn killing_all_processes_loses_no_acknowledged_record() {
    scenario(&ClusterSpec::three_and_three().storage(Storage::Disk), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    // After the restart, producers retry in-flight requests with the same idempotency key.
    let plan = WorkloadPlan::new("blackout").exactly_once();
    let mut workload = Workload::start(cluster, plan).await?;
    let rounds = if is_long_run() { 10 } else { 2 };
    for _ in 0..rounds {
        workload.wait_for_progress(20).await?;
        let before = workload.admin().quorum().await?;
        cluster.kill_all()?;
        cluster.restart_all().await?;
        workload.wait_for_progress(20).await?;
        let after = workload.admin().quorum().await?;
        ensure!(
            after.cluster_id == before.cluster_id && after.high_watermark >= before.high_watermark,
            "the metadata log regressed from {before:?} to {after:?}"
        );
    }
    let (verdict, _) = workload.finish().await?;
    ensure!(verdict.duplicates_allowed == 0, "{verdict}");
    Ok(())
}
