//! The checks of P-TIER that need the disks or the brokers. The store checks its own manifests.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;
use trimaran_api::paths;
use trimaran_api::problems::kinds;
use trimaran_metadata::PartitionRef;
use trimaran_metadata::settings::RemoteMode;
use trimaran_remote_log::Manifest;
use trimaran_types::{BrokerId, TopicIdPartition};

use super::{PROBE_TOPIC, poll_until, replicas};
use crate::cluster::{Cluster, Node};
use crate::runtime::{Violation, random};
use crate::store::{self, Objects};

const COVERAGE: &str = "P-TIER coverage";
const READABLE: &str = "P-TIER readable-history";
/// The time for each final check. It covers the latest late write, and the upload interval.
const LIMIT: Duration = Duration::from_secs(180);
/// Listing the disks is expensive.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Checks a partition's disks before every write of its manifest. A manifest's end never falls, so an
/// early deletion cannot go unnoticed between two checks.
pub(crate) fn watch(cluster: &Rc<Cluster>) {
    let cluster = Rc::clone(cluster);
    let observer = move |folder: &str, manifest: Option<&Manifest>| {
        let image = cluster.metadata.image();
        let mut partitions = image.partitions();
        let partition = partitions.find(|it| Objects::folder(id_of(it)) == folder);
        if let Some(partition) = partition
            && RemoteMode::of(&image, &partition.topic.name) == RemoteMode::Tiered
        {
            check_deletions(&cluster, &partition, manifest).unwrap_or_else(Violation::report);
        }
    };
    store::with(|store| store.objects.observer = Some(Box::new(observer)));
}

/// Checks a cluster without clients and faults: the bucket gets all records, the brokers delete and read
/// them, and health reports no problem with the bucket.
pub(crate) async fn check(cluster: &Cluster) -> Result<(), Violation> {
    let caught_up = async || check_uploaded(cluster);
    poll_until("P-TIER uploads-catch-up", LIMIT, POLL_INTERVAL, caught_up).await?;
    let deleted = poll_until(COVERAGE, LIMIT, POLL_INTERVAL, async || {
        let offsets = count_remote_only(cluster).map_err(|it| it.report());
        let offsets = offsets.ok().filter(|it| *it > 0);
        offsets.ok_or_else(|| "no uploaded record has left the disks".to_owned())
    });
    let deleted = deleted.await?;
    store::with(|store| store.objects.count("offsets only in the bucket", deleted));
    let image = cluster.metadata.image();
    let partitions = image.partitions();
    for partition in partitions.filter(|it| it.topic.name.as_str() == PROBE_TOPIC) {
        let read = async || read_probe(cluster, &partition).await;
        poll_until(READABLE, LIMIT, POLL_INTERVAL, read).await?;
    }
    if !store::with(|store| store.objects.coverage.contains_key(Objects::REMOTE_READS)) {
        let detail = "no broker has read from the bucket".to_owned();
        return Err(Violation::new(COVERAGE, detail));
    }
    let is_clean = async || check_health(cluster).await;
    poll_until("health-agrees", LIMIT, POLL_INTERVAL, is_clean).await
}

const fn id_of(partition: &PartitionRef<'_>) -> TopicIdPartition {
    TopicIdPartition {
        topic_id: partition.topic.topic_id,
        partition: partition.partition,
    }
}

fn name_of(partition: &PartitionRef<'_>) -> String {
    format!("{}-{}", partition.topic.name, partition.partition.0)
}

fn manifest_of(partition: &PartitionRef<'_>) -> Option<Manifest> {
    store::with(|store| store.objects.manifest(id_of(partition)).cloned())
}

/// Returns the base offset of the broker's first segment of the partition.
fn local_start(broker: &Node, partition: &PartitionRef<'_>) -> Option<i64> {
    let (disk, name) = (broker.log_disk()?, name_of(partition));
    // The directory may still belong to an earlier topic with the same name.
    if !replicas::belongs_to(disk, &name, partition.topic.topic_id) {
        return None;
    }
    replicas::base_offset(replicas::segments(disk, &name).first()?)
}

/// Returns the offsets in the broker's segments of the partition.
fn local_offsets(broker: &Node, partition: &PartitionRef<'_>) -> Option<Range<i64>> {
    let end = replicas::read_log_end(broker.log_disk()?, &name_of(partition))?;
    Some(local_start(broker, partition)?..end)
}

/// Succeeds if every record that has left a disk is in `manifest`, or is below its start.
fn check_deletions(
    cluster: &Cluster,
    partition: &PartitionRef<'_>,
    manifest: Option<&Manifest>,
) -> Result<(), Violation> {
    let uploaded_end = manifest.map_or(0, |it| it.end.0);
    for broker in &cluster.brokers {
        if let Some(start) = local_start(broker, partition).filter(|it| *it > uploaded_end) {
            let detail = format!(
                "{} starts at {start} on {}, but its manifest ends at {uploaded_end}",
                name_of(partition),
                broker.name()
            );
            return Err(Violation::new("P-TIER upload-before-deletion", detail));
        }
    }
    Ok(())
}

/// Checks the deletions of all tiered partitions, and returns how many of their offsets are on no disk.
fn count_remote_only(cluster: &Cluster) -> Result<u64, Violation> {
    let (image, mut count) = (cluster.metadata.image(), 0);
    for partition in image.partitions() {
        if RemoteMode::of(&image, &partition.topic.name) != RemoteMode::Tiered {
            continue;
        }
        let manifest = manifest_of(&partition);
        check_deletions(cluster, &partition, manifest.as_ref())?;
        let brokers = cluster.brokers.iter();
        let start = brokers.filter_map(|it| local_start(it, &partition)).min();
        if let Some((start, manifest)) = start.zip(manifest) {
            count += u64::try_from(start - manifest.start.0).unwrap_or(0);
        }
    }
    Ok(count)
}

/// Succeeds if each manifest ends where the logs of all in-sync replicas do, and no write is on its way.
fn check_uploaded(cluster: &Cluster) -> Result<(), String> {
    if store::with(|store| store.has_queued_writes()) {
        return Err("the store still receives writes".to_owned());
    }
    let image = cluster.metadata.image();
    for partition in image.partitions() {
        if RemoteMode::of(&image, &partition.topic.name) == RemoteMode::Local {
            continue;
        }
        let end = manifest_of(&partition).map_or(0, |it| it.end.0);
        let is_in_sync = |it: &&Rc<Node>| partition.state.isr.contains(&BrokerId(it.id));
        for broker in cluster.brokers.iter().filter(is_in_sync) {
            let local = local_offsets(broker, &partition);
            if local.as_ref().map_or(0, |it| it.end) != end {
                let (name, broker) = (name_of(&partition), broker.name());
                return Err(format!(
                    "the manifest of {name} ends at {end}, but {broker} has {local:?}"
                ));
            }
        }
    }
    Ok(())
}

/// Reads a partition of the probe from its first record. The history checker covers the other topics.
async fn read_probe(cluster: &Cluster, partition: &PartitionRef<'_>) -> Result<(), String> {
    let end = manifest_of(partition).map_or(0, |it| it.end.0);
    let (broker, index) = (random::pick(&cluster.brokers), partition.partition);
    let mut next = 0;
    while next < end {
        let path = format!("/topics/{PROBE_TOPIC}/partitions/{index}/records?offset={next}");
        let records: Vec<Value> = cluster.admin.get(&broker, &path).await?;
        if records.is_empty() {
            return Err(format!("{path} returns nothing, but the end is {end}"));
        }
        for record in records {
            if record["offset"] != next {
                let detail = format!("{path} returns {record} instead of offset {next}");
                Violation::new(READABLE, detail).report();
            }
            next += 1;
        }
    }
    Ok(())
}

/// Succeeds if no broker reports more than a note about the bucket.
async fn check_health(cluster: &Cluster) -> Result<(), String> {
    for broker in &cluster.brokers {
        let health: Value = cluster.admin.get(broker, paths::HEALTH).await?;
        let problems = health["problems"].as_array();
        let mut problems = problems.ok_or("health has no list of problems")?.iter();
        if problems.any(|it| it["kind"] == kinds::REMOTE_STORAGE && it["severity"] != "note") {
            return Err(format!("the store works, but the cluster reports {health}"));
        }
    }
    Ok(())
}
