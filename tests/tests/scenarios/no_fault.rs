//! A baseline run without faults, which exposes bugs in the harness's own checker and clients.

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};

#[test]
fn without_faults_writes_succeed_and_replicas_are_identical() {
    scenario(&ClusterSpec::three_and_three(), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new("quiet")).await?;
    workload.wait_for_progress(100).await?;
    let (verdict, _) = workload.finish().await?;
    ensure!(
        verdict.unknown == 0,
        "unknown outcomes in a run without faults: {verdict}"
    );
    ensure!(
        verdict.read >= verdict.acked / 2,
        "consumers read too few records: {verdict}"
    );
    let brokers = [1, 2, 3].map(NodeName::Broker);
    let batches = cluster.compare_replicas("quiet", 4, &brokers)?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}
