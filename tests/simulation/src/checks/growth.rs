//! Checks that a cluster without clients stops growing, and releases the disk space that it no
//! longer needs.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, TopicName};

use super::{POLL_INTERVAL, wait_for};
use crate::cluster::{Cluster, Node};
use crate::runtime::{Violation, elapsed, heap};

const CHECK: &str = "no-growth";
/// The time in which the growth must end. It covers the longest `file.delete.delay.ms` and the
/// expiry of sessions and transactions.
const LIMIT: Duration = Duration::from_secs(180);
const WINDOW: Duration = Duration::from_secs(10);
/// The growth from one window to the next that counts as none.
const HEAP_NOISE_BYTES: i64 = 512;
/// The endings of directories that a broker keeps for an operator.
const SET_ASIDE: [&str; 4] = ["-stray", "-damaged", "-tail", "-report"];
/// The endings of the files that a broker must remove or rename by itself.
const TEMPORARY: [&str; 4] = [".deleted", ".cleaned", ".swap", ".tmp"];

/// Waits until the heap has stopped growing, and the disks hold only what is needed.
pub(crate) async fn check(cluster: &Cluster) -> Result<(), Violation> {
    let mut previous = smallest_heap().await;
    // The simulated disks are on the heap too, so this also finds a file that keeps growing.
    wait_for(CHECK, LIMIT, async || {
        let current = smallest_heap().await;
        let growth = current - std::mem::replace(&mut previous, current);
        if growth > HEAP_NOISE_BYTES {
            return Err(format!("the heap grows by {growth} bytes in {WINDOW:?}"));
        }
        Ok(())
    })
    .await?;
    wait_for(CHECK, LIMIT, async || {
        let image = cluster.metadata.image();
        let mut brokers = cluster.brokers.iter();
        let result = brokers.try_for_each(|broker| check_files(broker, &image));
        if result.is_err() {
            // Listing the disks is expensive.
            sleep(Duration::from_secs(2)).await;
        }
        result
    })
    .await?;
    wait_for(CHECK, LIMIT, async || check_metadata_log(cluster).await).await
}

/// Returns the smallest size of the heap in one window, which leaves out the requests in flight.
async fn smallest_heap() -> i64 {
    let (end, mut smallest) = (elapsed() + WINDOW, i64::MAX);
    while elapsed() < end {
        smallest = smallest.min(heap::used_bytes());
        sleep(POLL_INTERVAL).await;
    }
    smallest
}

/// Succeeds if the broker has no temporary file, and no log of a replica that it does not host.
fn check_files(broker: &Node, image: &MetadataImage) -> Result<(), String> {
    let hosted: BTreeSet<String> = image
        .partitions()
        .filter(|it| it.state.replicas.contains(&BrokerId(broker.id)))
        .map(|it| format!("{}-{}", it.topic.name, it.partition.0))
        .collect();
    let is_restorable = |log: &str| {
        image
            .deleted_topics
            .iter()
            .any(|it| log.starts_with(TopicName::parked(it.topic.topic_id).as_str()))
    };
    for (path, _) in broker.log_disk().into_iter().flat_map(|disk| disk.files()) {
        let relative = path
            .to_str()
            .and_then(|it| Some(it.split_once("/logs/")?.1));
        let Some((log, file)) = relative.and_then(|it| it.split_once('/')) else {
            continue;
        };
        let is_needed = hosted.contains(log) && !TEMPORARY.iter().any(|it| file.ends_with(it));
        if !is_needed && !is_restorable(log) && !SET_ASIDE.iter().any(|it| log.ends_with(it)) {
            return Err(format!("{} keeps {}", broker.name(), path.display()));
        }
    }
    Ok(())
}

/// Succeeds if the active controller has purged its log as its settings demand.
async fn check_metadata_log(cluster: &Cluster) -> Result<(), String> {
    let (controller, quorum) = cluster.active_controller().await?;
    let entries = quorum.high_watermark.saturating_sub(quorum.log_start);
    if entries > cluster.settings.metadata_entries_max() {
        let name = controller.name();
        return Err(format!("{name} keeps {entries} log entries"));
    }
    Ok(())
}
