//! A log directory is cordoned, emptied under load, and removed.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, configured_scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(90);
const BROKER: NodeName = NodeName::Broker(1);
const PARTITIONS: u32 = 6;

/// Returns the names of the logs in a directory, including incomplete copies and parked logs.
pub(super) fn logs_in(directory: &Path) -> Result<Vec<String>> {
    let entries = std::fs::read_dir(directory.join("logs"))?.flatten();
    Ok(entries
        .filter(|it| it.path().is_dir())
        .filter_map(|it| it.file_name().into_string().ok())
        .collect())
}

#[test]
fn cordoned_directory_is_emptied_under_load_and_across_a_crash() {
    let configure = |cluster: &Cluster| {
        let (node, kept) = (cluster.node(BROKER)?, cluster.node(BROKER)?.data_path());
        node.set(
            "log.dirs",
            format!(
                "{},{}",
                kept.display(),
                kept.with_extension("old").display()
            ),
        )
    };
    configured_scenario(&ClusterSpec::new(1, 3), configure, run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let old = cluster.node(BROKER)?.data_path().with_extension("old");
    let kept = cluster.node(BROKER)?.data_path().display().to_string();
    let mut workload =
        Workload::start(cluster, WorkloadPlan::new("moved").partitions(PARTITIONS)).await?;
    workload.wait_for_progress(200).await?;
    let admin = workload.admin();

    let cordon = format!("cordoned.log.dirs={}", old.display());
    cluster
        .trimaran(&["config", "set", "--broker", "1", &cordon])
        .await?;
    cluster
        .wait_for_output("broker dirs 1", &["cordoned"])
        .await?;
    admin.create_topic("later", 4, 3, &[]).await?;
    let logs = logs_in(&old)?;
    ensure!(logs.len() == 3, "{logs:?}");
    cluster
        .wait_for_output(
            &format!("broker move 1 later-0 {}", old.display()),
            &["cordoned"],
        )
        .await?;

    for log in &logs[1..] {
        cluster
            .trimaran(&["broker", "move", "1", log, &kept])
            .await?;
        workload.wait_for_progress(50).await?;
    }
    cluster
        .trimaran(&["broker", "move", "1", &logs[0], &kept, "--no-wait"])
        .await?;
    cluster.kill(BROKER)?;
    cluster.restart(BROKER).await?;
    until("the directory to be empty", TIMEOUT, async || {
        let logs = logs_in(&old)?;
        ensure!(logs.is_empty(), "{logs:?}");
        Ok(Some(()))
    })
    .await?;

    cluster.kill(BROKER)?;
    cluster.node(BROKER)?.set("log.dirs", kept)?;
    cluster.restart(BROKER).await?;
    admin.wait_for_full_isr("moved", TIMEOUT).await?;
    workload.wait_for_progress(50).await?;
    workload.finish().await?;
    ensure!(cluster.compare_replicas("moved", PARTITIONS, &[1, 2, 3].map(NodeName::Broker))? > 0);
    Ok(())
}
