//! One of a broker's two log directories fails under load. Its replicas are rebuilt in the other
//! directory, and no acknowledged record is lost.

use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_tests::client::{JsonResponse, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const BROKER: u32 = 3;
const PARTITIONS: u32 = 4;

#[test]
fn log_dir_failure_affects_only_its_own_replicas() {
    scenario(&ClusterSpec::three_and_three().storage(Storage::Disk), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let name = NodeName::Broker(BROKER);
    let first = cluster.node(name)?.data_path().to_owned();
    let second = first.with_extension("second");
    let set = |dirs: String| ["--set".to_owned(), format!("log.dirs={dirs}")];
    cluster.kill(name)?;
    let both = format!("{},{}", first.display(), second.display());
    cluster.node_mut(name)?.add_arguments(set(both));
    cluster.restart(name).await?;

    // New replicas go to the emptiest directory, so each directory gets half of them.
    let plan = WorkloadPlan::new("dirs").partitions(PARTITIONS);
    let mut workload = Workload::start(cluster, plan).await?;
    workload.wait_for_progress(50).await?;
    let admin = workload.admin();
    admin.wait_for_full_isr(workload.topic(), TIMEOUT).await?;
    let logs = |path: &std::path::Path| -> Result<usize> {
        let entries = std::fs::read_dir(path.join("logs"))?;
        Ok(entries
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .filter(|name| name.starts_with("dirs-"))
            .count())
    };
    ensure!(logs(&first)? == 2, "{} logs in log dir 1", logs(&first)?);
    ensure!(logs(&second)? == 2, "{} logs in log dir 2", logs(&second)?);

    // Replace the directory with a file, so that the next access gets an I/O error.
    std::fs::rename(second.join("logs"), second.join("gone"))?;
    std::fs::write(second.join("logs"), b"no directory")?;
    let rest = Rest::new(
        cluster.http().clone(),
        vec![cluster.node(name)?.address().to_owned()],
        1,
    )?;
    let ready = until("the directory to be out of service", TIMEOUT, async || {
        let response = rest.get("/readyz").await?;
        Ok((states(&response) == ["ok", "failed"]).then_some(response))
    })
    .await?;
    ensure!(ready.is_success(), "the broker should stay ready: {ready}");
    until(
        "the replicas to be rebuilt in the other directory",
        TIMEOUT,
        async || Ok((logs(&first)? == 4).then_some(())),
    )
    .await?;
    admin.wait_for_full_isr(workload.topic(), TIMEOUT).await?;
    workload.wait_for_progress(50).await?;

    // After a restart without the failed directory, the broker finds all replicas in the remaining
    // one.
    cluster.kill(name)?;
    let only = set(first.display().to_string());
    cluster.node_mut(name)?.add_arguments(only);
    cluster.restart(name).await?;
    admin.wait_for_full_isr(workload.topic(), TIMEOUT).await?;
    ensure!(logs(&first)? == 4, "{} logs in log dir 1", logs(&first)?);
    workload.wait_for_progress(20).await?;
    workload.finish().await?;
    let all = [1, 2, 3].map(NodeName::Broker);
    let batches = cluster.compare_replicas("dirs", PARTITIONS, &all)?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}

/// Returns the log directory states from a `/readyz` response.
fn states(response: &JsonResponse) -> Vec<&str> {
    let dirs = response.body["log_dirs"].as_array();
    dirs.into_iter()
        .flatten()
        .filter_map(|dir| dir["state"].as_str())
        .collect()
}
