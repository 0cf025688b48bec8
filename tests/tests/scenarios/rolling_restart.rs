//! Sends SIGTERM to each node as soon as `can-stop` allows it. Leadership moves first, no records are
//! lost, and every node exits cleanly.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::history::AttemptOutcome;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn rolling_restart_loses_nothing_and_exits_cleanly() {
    scenario(&ClusterSpec::three_and_three(), run);
}

#[test]
fn a_rolling_restart_of_the_brokers_leaves_no_append_in_doubt() {
    scenario(
        &ClusterSpec::three_and_three(),
        restart_brokers_and_check_outcomes,
    );
}

async fn restart_brokers_and_check_outcomes(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new("doubt")).await?;
    let admin = workload.admin();
    for round in 0..2 {
        for name in [1, 2, 3].map(NodeName::Broker) {
            let status = cluster.node_mut(name)?.terminate(TIMEOUT).await?;
            ensure!(status.success(), "{name} exited with {status} on SIGTERM");
            workload.wait_for_progress(10).await?;
            cluster.restart(name).await?;
            admin
                .wait_for_full_isr(workload.topic(), TIMEOUT)
                .await
                .with_context(|| format!("round {round}"))?;
        }
    }
    let (verdict, history) = workload.finish().await?;
    // A connection that closes with a request in flight unavoidably leaves the outcome unknown.
    // Every response, however, must report a definite outcome.
    let ambiguous = history.attempts.iter().find(|attempt| {
        matches!(&attempt.outcome, AttemptOutcome::Unknown(why) if !why.starts_with("no response"))
    });
    ensure!(ambiguous.is_none(), "in doubt: {ambiguous:?}, {verdict}");
    cluster.stop_all().await
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new("rolling")).await?;
    for name in cluster.names() {
        let node = match name {
            NodeName::Broker(id) => id.to_string(),
            NodeName::Controller(id) => format!("--controller={id}"),
        };
        cluster
            .trimaran(&["broker", "can-stop", &node, "--wait"])
            .await?;
        let status = cluster.node_mut(name)?.terminate(TIMEOUT).await?;
        ensure!(status.success(), "{name} exited with {status} on SIGTERM");
        workload.wait_for_progress(10).await?;
        cluster.restart(name).await?;
    }
    workload
        .admin()
        .wait_for_full_isr(workload.topic(), TIMEOUT)
        .await?;
    workload.finish().await?;
    let batches = cluster.compare_replicas("rolling", 4, &[1, 2, 3].map(NodeName::Broker))?;
    ensure!(batches > 0, "no batch was compared");
    cluster.stop_all().await
}
