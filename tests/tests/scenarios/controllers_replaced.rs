//! Wipes the disks of all three controllers in turn while clients produce records and create
//! topics. Each controller is removed from the quorum and added back as a new voter.

use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "replaced";

#[test]
fn three_controllers_are_replaced_one_by_one_and_nothing_is_lost() {
    scenario(&ClusterSpec::three_and_three(), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
    let admin = workload.admin();
    let original_voters = admin.quorum().await?.voters;
    for id in 1..=3 {
        admin
            .create_topic(&format!("before-{id}"), 1, 3, &[])
            .await?;
        replace(cluster, id).await?;
        workload.wait_for_progress(20).await?;
    }
    let quorum = admin.quorum().await?;
    let mut old = original_voters.iter().map(|voter| voter.directory_id);
    let are_new = old.all(|old| quorum.voters.iter().all(|it| it.directory_id != old));
    ensure!(quorum.voters.len() == 3 && are_new, "{quorum:?}");
    // None of the voters that were present when these topics were created remains.
    for id in 1..=3 {
        admin.topic(&format!("before-{id}")).await?;
    }
    workload.finish().await?;
    let brokers = [1, 2, 3].map(NodeName::Broker);
    let batches = cluster.compare_replicas(TOPIC, 4, &brokers)?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}

/// Wipes a controller and replaces it using the CLI, as an operator would.
async fn replace(cluster: &mut Cluster, id: u32) -> Result<()> {
    let name = NodeName::Controller(id);
    let node = cluster.node_mut(name)?;
    node.kill()?;
    node.wipe()?;
    let address = node.address().to_owned();
    let number = id.to_string();
    let remove = ["quorum", "remove", number.as_str()];
    until(&format!("{name} to be removed"), TIMEOUT, async || {
        cluster.trimaran(&remove).await.map(Some)
    })
    .await?;
    cluster.node_mut(name)?.start()?;
    let voter = format!("{id}@{address}");
    until(&format!("{name} to be added"), TIMEOUT, async || {
        cluster.trimaran(&["quorum", "add", &voter]).await.map(Some)
    })
    .await?;
    cluster.wait_until_node_ready(name, TIMEOUT).await
}
