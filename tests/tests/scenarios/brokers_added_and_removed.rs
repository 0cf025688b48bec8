//! Adds a broker and rebalances, then drains and removes another broker, all under load.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_api::controller::{BrokerState, BrokerStatus};
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "shared";
const NEW: u32 = 4;
const OLD: u32 = 3;

#[test]
fn brokers_can_be_added_rebalanced_drained_and_removed() {
    scenario(&ClusterSpec::new(3, 4), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    // Remove broker 4 first, so that it joins after the topic exists.
    let new = NodeName::Broker(NEW);
    cluster.node_mut(new)?.terminate(TIMEOUT).await?;
    let rest = Rest::new(cluster.http().clone(), cluster.broker_addresses(), 7)?;
    let fenced = Admin::new(rest);
    let fenced = fenced.wait_for_broker(NEW, BrokerState::Fenced, TIMEOUT);
    fenced.await?;
    cluster.trimaran(&["broker", "remove", "4"]).await?;
    let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
    let admin = workload.admin();
    ensure!(
        admin.brokers().await?.len() == 3,
        "broker 4 is still registered"
    );

    cluster.restart(new).await?;
    let joined = admin.wait_for_broker(NEW, BrokerState::Active, TIMEOUT);
    joined.await?;
    ensure!(
        broker(&admin, NEW).await?.replicas == 0,
        "the new broker got replicas before the rebalance"
    );
    let plan = cluster.trimaran(&["rebalance", "--plan", "--json"]).await?;
    cluster.trimaran(&["rebalance", "--execute"]).await?;
    let brokers = admin.brokers().await?;
    let counts: Vec<usize> = brokers.iter().map(|it| it.replicas).collect();
    ensure!(
        counts == [3; 4],
        "4 partitions of 3 replicas on 4 brokers: {counts:?}"
    );
    workload.wait_for_progress(20).await?;

    cluster.trimaran(&["broker", "drain", "3"]).await?;
    let drained = broker(&admin, OLD).await?;
    ensure!(drained.replicas == 0 && drained.drained, "{drained:?}");
    admin.create_topic("later", 6, 3, &[]).await?;
    ensure!(
        broker(&admin, OLD).await?.replicas == 0,
        "the drained broker was assigned new partitions"
    );
    let rejected = cluster.trimaran(&["broker", "remove", "3"]).await;
    let rejected = rejected.err().context("a broker in service was removed")?;
    ensure!(rejected.to_string().contains("stop it"), "{rejected}");
    cluster
        .node_mut(NodeName::Broker(OLD))?
        .terminate(TIMEOUT)
        .await?;
    cluster.trimaran(&["broker", "remove", "3"]).await?;
    ensure!(
        admin.brokers().await?.len() == 3,
        "broker 3 is still registered"
    );
    workload.wait_for_progress(20).await?;
    assert_rejects_stale_plan(cluster, &plan).await?;

    workload.finish().await?;
    let remaining = [1, 2, NEW].map(NodeName::Broker);
    let batches = cluster.compare_replicas(TOPIC, 4, &remaining)?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}

/// Checks that a plan made for a different set of brokers is rejected.
async fn assert_rejects_stale_plan(cluster: &Cluster, plan: &str) -> Result<()> {
    let file = cluster.path().join("plan.json");
    std::fs::write(&file, plan)?;
    let file = file.display().to_string();
    let rejected = cluster.trimaran(&["rebalance", "--execute", &file]).await;
    let rejected = rejected.err().context("an old plan was executed")?;
    ensure!(
        rejected.to_string().contains("make a new plan"),
        "{rejected}"
    );
    Ok(())
}

async fn broker(admin: &Admin, id: u32) -> Result<BrokerStatus> {
    let brokers = admin.brokers().await?;
    let status = brokers.into_iter().find(|it| it.broker_id.0 == id);
    status.with_context(|| format!("there is no broker {id}"))
}
