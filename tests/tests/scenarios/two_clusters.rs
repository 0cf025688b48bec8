//! Points nodes of one cluster at another. Each must be rejected and log both cluster ids.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, is_ready, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn nodes_of_another_cluster_are_rejected() {
    scenario(&ClusterSpec::three_and_three(), run);
}

/// Addresses are reused when the nodes of several clusters run in one container network.
#[test]
fn change_is_not_applied_by_a_foreign_controller_at_an_old_address() {
    let spec = ClusterSpec::new(1, 1);
    scenario(&spec, async |cluster| {
        let name = NodeName::Controller(1);
        let mut other = Cluster::start(&spec).await?;
        let (_, admin) = cluster.clients()?;
        let ours = admin.cluster_id().await?;
        other.kill(name)?;
        cluster.kill(name)?;
        let replaced = cluster.node(name)?;
        let node = other.node_mut(name)?;
        let data = node.data_path().display().to_string();
        node.use_config(replaced.config_path().to_owned());
        node.add_arguments(set("metadata.log.dir", &data));
        node.start()?;
        until("the foreign controller to serve", TIMEOUT, async || {
            is_ready(cluster.http(), replaced.address()).await.map(Some)
        })
        .await?;

        let path = format!("/v3/clusters/{ours}/topics");
        let topic = serde_json::json!({ "topic_name": "misplaced" });
        let response = admin.rest().post(&path, &topic).await?;
        ensure!(!response.is_success(), "{response}");
        let snapshot = format!("http://{}/v1/metadata/snapshot", replaced.address());
        let snapshot = cluster.http().get(snapshot).send().await?;
        let theirs = snapshot.error_for_status()?.text().await?;
        ensure!(!theirs.contains("misplaced"), "{theirs}");
        Ok(())
    });
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new("ours")).await?;
    let ours = workload.admin().cluster_id().await?;
    // Use broker 4, so that it is not rejected merely for a duplicate id.
    let mut other = Cluster::start(&ClusterSpec::new(3, 4)).await?;
    let rest = Rest::new(other.http().clone(), other.broker_addresses(), 1)?;
    let theirs = Admin::new(rest).cluster_id().await?;
    ensure!(ours != theirs, "both clusters generated the same id");

    let outcome = async {
        other.stop_all().await?;
        foreign_broker(cluster, &mut other, [&ours, &theirs]).await?;
        foreign_controller(cluster, &mut other, [&ours, &theirs]).await
    };
    let outcome = outcome.await;
    if outcome.is_err() {
        other.keep_directory();
    }
    outcome.with_context(|| other.report())?;

    workload.wait_for_progress(10).await?;
    let brokers = workload.admin().brokers().await?;
    let ids: Vec<u32> = brokers.iter().map(|broker| broker.broker_id.0).collect();
    ensure!(ids == [1, 2, 3], "a foreign broker was registered: {ids:?}");
    ensure!(
        workload.admin().cluster_id().await? == ours,
        "the cluster changed its id"
    );
    workload.finish().await?;
    Ok(())
}

async fn foreign_broker(cluster: &Cluster, other: &mut Cluster, ids: [&str; 2]) -> Result<()> {
    let controllers = cluster.controller_addresses().join(",");
    let node = other.node_mut(NodeName::Broker(4))?;
    node.add_arguments(set("controller.quorum.bootstrap.servers", &controllers));
    node.start()?;
    let status = node.wait_for_exit(TIMEOUT).await?;
    ensure!(
        !status.success(),
        "a broker of another cluster exited successfully"
    );
    let log = node.log();
    let logs_both_ids = log
        .lines()
        .any(|line| ids.iter().all(|id| line.contains(id)));
    ensure!(
        logs_both_ids,
        "the broker logged no line with both cluster ids"
    );
    Ok(())
}

/// Starts controller 3 of the other cluster with its own data and this cluster's configuration, and
/// checks that it is rejected.
async fn foreign_controller(
    cluster: &mut Cluster,
    other: &mut Cluster,
    ids: [&str; 2],
) -> Result<()> {
    let name = NodeName::Controller(3);
    cluster.kill(name)?;
    let replaced = cluster.node(name)?;
    let address = replaced.address().to_owned();
    let config = replaced.config_path().to_owned();
    let node = other.node_mut(name)?;
    let data = node.data_path().display().to_string();
    node.use_config(config);
    node.add_arguments(set("metadata.log.dir", &data));
    let log_length_before = node.log().len();
    node.start()?;
    let http = cluster.http().clone();
    until(
        "the controller of another cluster to be rejected",
        TIMEOUT,
        async || {
            ensure!(
                is_ready(&http, &address).await.is_err(),
                "the controller of another cluster became ready"
            );
            let log = node.log();
            let new_lines = log.get(log_length_before..).unwrap_or_default();
            Ok(ids.iter().all(|id| new_lines.contains(id)).then_some(()))
        },
    )
    .await?;
    if node.unexpected_exit().is_none() {
        node.kill()?;
    }
    cluster.restart(name).await
}

fn set(key: &str, value: &str) -> [String; 2] {
    ["--set".to_owned(), format!("{key}={value}")]
}
