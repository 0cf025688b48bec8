//! Checks that no copy of a replica fills a disk, and that partitions return to all racks.
//!
//! [`lose_rack`] runs before the clients start, so that only copies use disk space.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;
use trimaran_api::paths;
use trimaran_sim_disk::NodeDisk;

use super::{POLL_INTERVAL, check_in_sync, poll_until, wait_for};
use crate::cluster::{Cluster, LOG_DIR, Node, Settings};
use crate::runtime::{Violation, random};

const SPACE_CHECK: &str = "no-move-fills-a-disk";
const RACK_CHECK: &str = "racks-converge";
const LIMIT: Duration = Duration::from_secs(300);
const TOPIC: &str = "ballast";
const PARTITIONS: u32 = 16;
const PARTITION_BYTES: u64 = 512 << 10;
/// The space that a broker reserves in an empty directory.
const RESERVED_BYTES: u64 = 2 << 20;

/// Destroys the only broker of a rack while the others have space for just some of its replicas,
/// and replaces it with one whose disk is too small for the rest. Then enlarges all disks.
pub(crate) async fn lose_rack(cluster: &Cluster) -> Result<(), Violation> {
    write_ballast(cluster).await?;
    for broker in &cluster.brokers {
        let (total, free) = space(broker);
        // The first term is the margin that self-healing leaves.
        let replicas = random::between(3 * PARTITION_BYTES / 2, 3 * PARTITION_BYTES);
        disk(broker).limit_free_bytes((total - free) * 18 / 100 + replicas);
    }
    tokio::select! {
        biased;
        violation = watch_disks(cluster) => return Err(violation),
        outcome = replace_broker(cluster) => outcome?,
    }
    for broker in &cluster.brokers {
        disk(broker).heal();
    }
    expect_all_racks(cluster).await?;
    let path = paths::fill(paths::TOPIC, &[&TOPIC]);
    wait_for("cluster-recovers", LIMIT, async || {
        let (controller, _) = cluster.active_controller().await?;
        cluster.admin.delete(&controller, &path).await
    })
    .await
}

async fn replace_broker(cluster: &Cluster) -> Result<(), Violation> {
    let lost = &cluster.brokers[2];
    tracing::info!(target: "simulation", "{} and its rack are lost", lost.name());
    lost.wipe();
    expect_report(
        cluster,
        &[
            "cannot restore all replicas",
            "has no space for",
            "too few racks",
        ],
    )
    .await?;
    let replicas = random::between(2 * PARTITION_BYTES, 4 * PARTITION_BYTES);
    disk(lost).limit_free_bytes(RESERVED_BYTES + replicas);
    lost.start();
    expect_report(cluster, &["replicas wait for a log directory"]).await?;
    // The admitted copies complete, and self-healing has further rounds.
    sleep(Duration::from_secs(25)).await;
    Ok(())
}

async fn write_ballast(cluster: &Cluster) -> Result<(), Violation> {
    cluster.create_topic(TOPIC, PARTITIONS).await?;
    let uncompressed = json!({ "configs": [
        { "name": "compression.type", "value": "uncompressed" },
        { "name": "segment.bytes", "value": (2 * PARTITION_BYTES).to_string() },
    ]});
    let path = paths::fill(paths::TOPIC_CONFIGS, &[&TOPIC]);
    wait_for("cluster-starts", LIMIT, async || {
        cluster.change(&path, &uncompressed).await
    })
    .await?;
    sleep(Duration::from_secs(2)).await;
    let body = json!({ "records": [{ "value": "x".repeat(PARTITION_BYTES as usize) }] });
    for partition in 0..PARTITIONS {
        let path = format!("/topics/{TOPIC}/partitions/{partition}");
        wait_for("cluster-starts", LIMIT, async || {
            let content_type = "application/vnd.kafka.json.v2+json";
            let response = cluster
                .admin
                .post_as(&cluster.brokers[0], &path, content_type, &body)
                .await?;
            response["offsets"][0]["offset"]
                .as_u64()
                .ok_or_else(|| response.to_string())
        })
        .await?;
    }
    wait_for("cluster-starts", LIMIT, async || check_in_sync(cluster)).await
}

/// Returns once a disk has less than 1 % free, or would have after its running copies. A write
/// that does not fit is undone, so the free space alone does not show it.
async fn watch_disks(cluster: &Cluster) -> Violation {
    loop {
        for broker in &cluster.brokers {
            let (total, free) = space(broker);
            let incoming = incoming_bytes(broker);
            if free < incoming + total / 100 {
                let detail = format!(
                    "{} has {free} of {total} bytes free, and copies {incoming} more",
                    broker.name()
                );
                return Violation::new(SPACE_CHECK, detail);
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the bytes that the broker's logs lack. Each complete log is one segment.
fn incoming_bytes(broker: &Node) -> u64 {
    let files: BTreeMap<_, _> = disk(broker).files().into_iter().collect();
    let segments = (0..PARTITIONS).filter_map(|partition| {
        files.get(Path::new(&format!(
            "{LOG_DIR}/logs/{TOPIC}-{partition}/{:020}.log",
            0
        )))
    });
    segments
        .map(|bytes| PARTITION_BYTES.saturating_sub(*bytes))
        .sum()
}

/// Waits until health mentions all of `parts`, which also proves that the seed has reached that state.
async fn expect_report(cluster: &Cluster, parts: &[&str]) -> Result<(), Violation> {
    poll_until("health-agrees", LIMIT, Duration::from_secs(2), async || {
        let health: Value = cluster
            .admin
            .get(&cluster.brokers[0], paths::HEALTH)
            .await?;
        let health = health.to_string();
        let missing = parts.iter().find(|part| !health.contains(**part));
        missing.map_or(Ok(()), |part| Err(format!("`{part}` is not in {health}")))
    })
    .await
}

/// Waits until every partition is in sync, in as many racks as it can be.
pub(crate) async fn expect_all_racks(cluster: &Cluster) -> Result<(), Violation> {
    wait_for(RACK_CHECK, LIMIT, async || {
        check_in_sync(cluster)?;
        for partition in cluster.metadata.image().partitions() {
            let replicas = &partition.state.replicas;
            let racks: BTreeSet<_> = replicas
                .iter()
                .map(|broker| Settings::rack_of(broker.0))
                .collect();
            if racks.len() < replicas.len().min(Settings::RACKS.len()) {
                return Err(format!(
                    "{}-{} is only in the racks {racks:?}",
                    partition.topic.name, partition.partition
                ));
            }
        }
        Ok(())
    })
    .await
}

const fn disk(broker: &Node) -> &NodeDisk {
    broker.log_disk().expect("the node is a broker")
}

/// Returns the total and the free bytes.
fn space(broker: &Node) -> (u64, u64) {
    let space = disk(broker).mount().space(LOG_DIR.as_ref());
    space.expect("a new mount reports its space")
}
