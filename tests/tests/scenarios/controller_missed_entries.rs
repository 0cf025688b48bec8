//! A controller misses more entries than the others retain, and must catch up from a snapshot.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use futures_util::future::try_join_all;
use serde_json::json;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::paths;
use trimaran_tests::client::Admin;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, is_long_run, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

/// How many topics the controller misses the creation and the deletion of.
const MISSED_TOPICS: usize = 50;
/// More writers would mostly share entries.
const WRITERS: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(60);

fn entries_between_snapshots() -> u64 {
    if is_long_run() { 1_000 } else { 300 }
}

/// Returns how many entries the controller misses. Even the short form spans two snapshots, and
/// four times the entries that the others keep.
fn missed_entries() -> u64 {
    entries_between_snapshots() * if is_long_run() { 10 } else { 2 }
}

#[test]
fn a_controller_that_missed_thousands_of_entries_catches_up_by_snapshot() {
    let spec = ClusterSpec::three_and_three()
        .controller_setting(
            "metadata.log.entries.between.snapshots",
            entries_between_snapshots(),
        )
        .controller_setting("metadata.log.entries.kept", entries_between_snapshots() / 2);
    scenario(&spec, run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new("load").partitions(2)).await?;
    let admin = workload.admin();
    let active = admin.active_controller().await?;
    let offline = (1..=3).find(|id| *id != active).context("a follower")?;
    cluster.kill(NodeName::Controller(offline))?;
    let missed_from = admin.quorum().await?.high_watermark;
    create_and_delete_topics(&admin).await?;
    let leader = cluster.node(NodeName::Controller(active))?.address();
    let writers = (0..WRITERS)
        .map(|writer| write_entries(&admin, leader, writer, missed_from + missed_entries()));
    try_join_all(writers).await?;

    cluster.restart(NodeName::Controller(offline)).await?;
    let goal = admin.quorum().await?.high_watermark;
    let address = cluster
        .node(NodeName::Controller(offline))?
        .address()
        .to_owned();
    let status = until("the controller to catch up", TIMEOUT, async || {
        let url = format!("http://{address}/v1/quorum");
        let response = cluster.http().get(url).send().await?.error_for_status()?;
        let status: QuorumStatus = serde_json::from_slice(&response.bytes().await?)?;
        let caught_up = status.applied_index.is_some_and(|index| index + 1 >= goal);
        Ok(caught_up.then_some(status))
    })
    .await?;
    ensure!(
        status
            .snapshot_index
            .is_some_and(|index| index > missed_from)
            && status.log_start > missed_from,
        "the controller caught up without a snapshot: {status:?}"
    );
    // Fail over, to check that the quorum still works with the state restored from the snapshot.
    cluster.kill(NodeName::Controller(active))?;
    let other = admin.active_controller_other_than(active, TIMEOUT).await?;
    admin
        .create_topic("after", 1, 3, &[])
        .await
        .context("under the new active controller")?;
    ensure!(other != active, "a dead controller is active");
    cluster.restart(NodeName::Controller(active)).await?;
    workload.wait_for_progress(10).await?;
    workload.finish().await?;
    Ok(())
}

async fn create_and_delete_topics(admin: &Admin) -> Result<()> {
    let cluster_id = admin.cluster_id().await?;
    for number in 0..MISSED_TOPICS {
        let topic = format!("entry-{number}");
        let created = admin.try_create(&cluster_id, &topic, 1, 1, &[]).await?;
        ensure!(created.status == 201, "creating {topic} returned {created}");
        let deleted = admin.try_delete(&cluster_id, &topic).await?;
        ensure!(deleted.is_success(), "deleting {topic} returned {deleted}");
    }
    Ok(())
}

/// Changes a setting of a group until the log has grown to `goal` entries. Unlike a topic, such an
/// entry makes no broker create files.
async fn write_entries(admin: &Admin, controller: &str, writer: usize, goal: u64) -> Result<()> {
    let url = format!("http://{controller}{}", paths::GROUP_CONFIGS);
    for number in 0..missed_entries() {
        let value = (45_001 + number).to_string();
        let change = json!({
            "group": format!("writer-{writer}"),
            "configs": [{ "name": "share.session.timeout.ms", "value": value }],
        });
        let request = admin.rest().http().post(&url).body(change.to_string());
        let response = request.send().await?;
        let (status, body) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "{change} returned {status}: {body}");
        if number % 100 == 99 && admin.quorum().await?.high_watermark >= goal {
            return Ok(());
        }
    }
    bail!("the log did not grow to {goal} entries")
}
