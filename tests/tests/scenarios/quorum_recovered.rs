//! Two of three controllers are lost permanently and an operator recovers the quorum from the
//! third. No records are lost, metadata changes work again, and new controllers can join.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage, find_binary, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "kept";
const SURVIVOR: NodeName = NodeName::Controller(3);

#[test]
fn quorum_is_recovered_from_one_controller() {
    scenario(&ClusterSpec::three_and_three().storage(Storage::Disk), run);
}

#[test]
fn health_reports_brokers_ahead_of_the_recovered_quorum() {
    let spec = ClusterSpec::three_and_three().storage(Storage::Disk);
    scenario(&spec, run_with_stale_survivor);
}

/// Recovers the quorum from a controller that lacks the latest changes, which the brokers have
/// already applied.
async fn run_with_stale_survivor(cluster: &mut Cluster) -> Result<()> {
    let admin = Admin::new(Rest::new(
        cluster.http().clone(),
        cluster.broker_addresses(),
        1,
    )?);
    admin.create_topic("known", 1, 3, &[]).await?;
    wait_for_survivor_to_catch_up(cluster, &admin).await?;
    cluster.node_mut(SURVIVOR)?.terminate(TIMEOUT).await?;
    for missed in 0..5 {
        let topic = format!("missed-{missed}");
        admin.create_topic(&topic, 1, 3, &[]).await?;
    }
    for lost in [1, 2].map(NodeName::Controller) {
        let node = cluster.node_mut(lost)?;
        node.kill()?;
        node.wipe()?;
    }
    let dir = cluster.node(SURVIVOR)?.data_path().to_owned();
    let result = recover(&dir, &["--yes"])?;
    ensure!(result.status.success(), "{result:?}");
    cluster.restart(SURVIVOR).await?;

    let output = until("health to name the brokers", TIMEOUT, async || {
        let (code, output) = health(cluster)?;
        let names_all = output.matches("does not follow the controllers").count() == 3;
        Ok(names_all.then_some((code, output)))
    });
    let (code, output) = output.await?;
    ensure!(
        code == Some(2),
        "no broker follows the controllers, but the exit code is {code:?}"
    );
    ensure!(output.contains("try: systemctl restart"), "{output}");
    for broker in [1, 2, 3].map(NodeName::Broker) {
        cluster.kill(broker)?;
        cluster.restart(broker).await?;
    }
    until("the cluster to be healthy", TIMEOUT, async || {
        Ok((health(cluster)?.0 == Some(0)).then_some(()))
    })
    .await
}

/// Returns the exit code and output of `trimaran health`.
fn health(cluster: &Cluster) -> Result<(Option<i32>, String)> {
    let mut command = Command::new(find_binary("trimaran")?);
    let servers = cluster.broker_addresses().join(",");
    command.args(["health", "--server", &servers]);
    let result = command.stdin(Stdio::null()).output()?;
    let output = String::from_utf8_lossy(&result.stdout).into_owned();
    Ok((result.status.code(), output))
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
    let admin = workload.admin();
    admin.create_topic("before", 1, 3, &[]).await?;
    wait_for_survivor_to_catch_up(cluster, &admin).await?;
    for lost in [1, 2].map(NodeName::Controller) {
        let node = cluster.node_mut(lost)?;
        node.kill()?;
        node.wipe()?;
    }
    let dir = cluster.node(SURVIVOR)?.data_path().to_owned();
    let while_running = recover(&dir, &["--yes"])?;
    ensure!(
        !while_running.status.success(),
        "recovery succeeded while the controller was running: {while_running:?}"
    );
    cluster.node_mut(SURVIVOR)?.terminate(TIMEOUT).await?;

    let output = recover(&dir, &["--dry-run"])?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(output.status.success(), "{output:?}");
    for part in [
        "Controller 3",
        "2@127.0.0.1",
        "LOST",
        "2 topics, 5 partitions",
    ] {
        ensure!(text.contains(part), "no {part:?} in {text}");
    }
    let unconfirmed = recover(&dir, &[])?;
    ensure!(unconfirmed.status.code() == Some(1), "{unconfirmed:?}");
    let result = recover(&dir, &["--yes"])?;
    ensure!(result.status.success(), "{result:?}");
    let second_recovery = recover(&dir, &["--yes"])?;
    ensure!(
        !second_recovery.status.success(),
        "a second recovery succeeded: {second_recovery:?}"
    );

    cluster.restart(SURVIVOR).await?;
    check_accepts_changes(cluster, &mut workload, &admin).await?;
    for new in [1, 2] {
        join(cluster, &admin, new).await?;
    }
    // The quorum no longer depends on the surviving controller.
    cluster.kill(SURVIVOR)?;
    let active = admin.active_controller_other_than(3, TIMEOUT).await?;
    ensure!(active < 3, "led by {active}");
    admin.create_topic("after", 1, 3, &[]).await?;
    workload.wait_for_progress(20).await?;
    cluster.restart(SURVIVOR).await?;
    workload.finish().await?;
    Ok(())
}

/// Waits until controller 3 has applied every change, so that the recovery loses nothing.
async fn wait_for_survivor_to_catch_up(cluster: &Cluster, admin: &Admin) -> Result<()> {
    let url = format!("http://{}/v1/quorum", cluster.node(SURVIVOR)?.address());
    until("controller 3 to catch up", TIMEOUT, async || {
        let survivor_status = cluster.http().get(&url).send().await?.bytes().await?;
        let survivor_status: trimaran_api::controller::QuorumStatus =
            serde_json::from_slice(&survivor_status)?;
        let quorum = admin.quorum().await?;
        Ok((survivor_status.applied_index >= quorum.applied_index).then_some(()))
    })
    .await
}

async fn check_accepts_changes(
    cluster: &mut Cluster,
    workload: &mut Workload,
    admin: &Admin,
) -> Result<()> {
    until("controller 3 to lead", TIMEOUT, async || {
        Ok((admin.active_controller().await? == 3).then_some(()))
    })
    .await?;
    // The brokers need no restart, because no metadata that they had applied was lost.
    for broker in [1, 2, 3].map(NodeName::Broker) {
        cluster.wait_until_node_ready(broker, TIMEOUT).await?;
    }
    until("a new topic", TIMEOUT, async || {
        admin.create_topic("new", 2, 3, &[]).await.map(Some)
    })
    .await?;
    workload.wait_for_progress(20).await?;
    // Leader failover works again.
    let leader = admin.partition(TOPIC, 0).await?.leader;
    let leader = NodeName::Broker(leader.context("no leader")?.0);
    cluster.kill(leader)?;
    workload.wait_for_progress(20).await?;
    cluster.restart(leader).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await
}

/// Starts a controller with an empty data directory and adds it as a voter.
async fn join(cluster: &mut Cluster, admin: &Admin, id: u32) -> Result<()> {
    let node = cluster.node_mut(NodeName::Controller(id))?;
    let address = node.address().to_owned();
    node.start()?;
    let request = json!({ "controller_id": id, "address": address });
    until(&format!("controller {id} to vote"), TIMEOUT, async || {
        let added = admin.rest().post("/v1/quorum/add", &request).await?;
        ensure!(added.is_success(), "{added}");
        Ok(Some(()))
    })
    .await
}

fn recover(dir: &Path, flags: &[&str]) -> Result<Output> {
    let mut command = Command::new(find_binary("trimaran")?);
    command.args(["quorum", "recover"]).arg(dir).args(flags);
    let result = command.stdin(Stdio::null()).output();
    result.context("cannot run trimaran")
}
