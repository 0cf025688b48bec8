//! A throttle slows a reassignment but not the in-sync replicas, even when one broker fetches both
//! from the same leader.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use tokio::time::Instant;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const MOVED: &str = "moved";
const BUSY: &str = "busy";
const BYTES_PER_SECOND: usize = 102_400;
const RECORD_BYTES: usize = 300_000;

/// Replicating this many records takes 44 s at the throttled rate.
const MOVED_RECORDS: usize = 15;

/// Replicating this many records would take 18 s at the throttled rate.
const BUSY_RECORDS: usize = 6;

#[test]
fn follower_throttle_does_not_slow_in_sync_replicas() {
    throttled_by("follower.replication.throttled.rate");
}

#[test]
fn leader_throttle_does_not_slow_in_sync_replicas() {
    throttled_by("leader.replication.throttled.rate");
}

#[test]
fn raised_throttle_ends_the_pause_of_a_very_low_one() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(MOVED, 1, 1, &[]).await?;
        fill(&rest, MOVED, MOVED_RECORDS).await?;
        let setting = "follower.replication.throttled.rate";
        set_throttle(&admin, setting, 1).await?;
        admin.reassign(MOVED, 0, &[1, 2]).await?;
        let explain = format!("explain reassignment {MOVED}-0");
        // The first fetch is not delayed, and causes a pause of ten days.
        until("the first fetch", TIMEOUT, async || {
            let text = cluster
                .wait_for_output(&explain, &["% copied", "throttled to 1 bytes"])
                .await?;
            Ok((!text.contains(", 0% copied")).then_some(()))
        })
        .await?;
        set_throttle(&admin, setting, 100 * BYTES_PER_SECOND).await?;
        admin.wait_for_replicas(MOVED, 0, &[1, 2], TIMEOUT).await
    });
}

async fn set_throttle(admin: &Admin, setting: &str, bytes_per_second: usize) -> Result<()> {
    let path = format!(
        "/v3/clusters/{}/broker-configs:alter",
        admin.cluster_id().await?
    );
    let rate = json!({ "data": [{ "name": setting, "value": bytes_per_second }] });
    let set = admin.rest().post(&path, &rate).await?;
    ensure!(set.is_success(), "{set}");
    Ok(())
}

fn throttled_by(setting: &str) {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        run(cluster, setting).await
    });
}

async fn run(cluster: &mut Cluster, setting: &str) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    for (topic, brokers) in [(MOVED, [1, 2]), (BUSY, [1, 3])] {
        let configs = [("min.insync.replicas", "2")];
        admin.create_topic(topic, 1, 2, &configs).await?;
        let replicas = admin.partition(topic, 0).await?.replicas;
        if !replicas.iter().map(|it| it.0).eq(brokers) {
            admin.reassign(topic, 0, &brokers).await?;
        }
        admin.wait_for_replicas(topic, 0, &brokers, TIMEOUT).await?;
        make_broker_1_leader(&admin, topic).await?;
    }
    fill(&rest, MOVED, MOVED_RECORDS).await?;
    let base = format!("/v3/clusters/{}/broker-configs", admin.cluster_id().await?);
    set_throttle(&admin, setting, BYTES_PER_SECOND).await?;
    admin.reassign(MOVED, 0, &[1, 2, 3]).await?;

    let started = Instant::now();
    fill(&rest, BUSY, BUSY_RECORDS).await?;
    let took = started.elapsed().as_secs_f64();
    let throttled = (BUSY_RECORDS * RECORD_BYTES / BYTES_PER_SECOND) as f64;
    ensure!(took < throttled / 2.0, "in-sync replicas took {took:.1} s");
    let busy = admin.partition(BUSY, 0).await?;
    ensure!(busy.isr.len() == 2, "a replica left the ISR: {busy:?}");
    let moved = admin.partition(MOVED, 0).await?;
    ensure!(
        moved.isr.len() == 2,
        "the reassignment was not throttled: {moved:?}"
    );

    let unset = rest.delete(&format!("{base}/{setting}")).await?;
    ensure!(unset.is_success(), "{unset}");
    let all = [1, 2, 3];
    admin.wait_for_replicas(MOVED, 0, &all, TIMEOUT).await
}

async fn make_broker_1_leader(admin: &Admin, topic: &str) -> Result<()> {
    let cluster = admin.cluster_id().await?;
    let path = format!("/v3/clusters/{cluster}/topics/{topic}/partitions/0/election");
    until(&format!("broker 1 to lead {topic}"), TIMEOUT, async || {
        let is_first = admin
            .partition(topic, 0)
            .await?
            .leader
            .is_some_and(|it| it.0 == 1);
        if !is_first {
            let elected = admin.rest().post(&path, &json!({})).await?;
            ensure!(elected.is_success(), "{elected}");
        }
        Ok(is_first.then_some(()))
    })
    .await
}

/// Appends records one by one; each is acknowledged once both replicas have it.
async fn fill(rest: &Rest, topic: &str, records: usize) -> Result<()> {
    let record = json!({ "records": [{ "value": "A".repeat(RECORD_BYTES / 3 * 4) }] });
    for _ in 0..records {
        let path = format!("/topics/{topic}/partitions/0");
        let response = rest.post(&path, &record).await?;
        ensure!(
            response.status == 200 && response.body["offsets"][0]["offset"].is_i64(),
            "{response}"
        );
    }
    Ok(())
}
