//! Decides when deleted topics are purged: after their grace period, or earlier to relieve a disk.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trimaran_api::controller::DeletedLogs;
use trimaran_metadata::{DeletedTopic, MetadataImage, MetadataRecord};
use trimaran_types::heartbeat::{LogDirectory, SpaceLevel};
use trimaran_types::{BrokerId, MetadataOffset, TopicId};

use super::deletion::{PURGE_PREFIX, purge};

/// The most deleted topics that are kept. Each further deletion purges the oldest.
const DELETED_TOPICS_MAX: usize = 5_000;
/// Less space than this makes no difference to a broker.
const USEFUL_BYTES_MIN: u64 = 1 << 20;
/// How long a broker with a full disk may try to park a log.
const PARKING_TIMEOUT_MS: u64 = 5_000;
/// Ends the annotation of a purge that neither a client nor the grace period has caused.
const EARLY_SUFFIX: &str = ", before the end of its grace period";

/// For how long this controller has seen each topic deleted. Only monotonic time counts, so an age
/// is never too high, whatever any wall clock shows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DeletionAges(BTreeMap<TopicId, DeletionAge>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct DeletionAge {
    /// Distinguishes the deletions of a topic that was restored in between.
    offset: MetadataOffset,
    age_ms: u64,
}

impl DeletionAges {
    /// Adds `elapsed_ms` to the deletions that the previous call saw, and starts new ones at zero.
    pub(crate) fn advance(&mut self, image: &MetadataImage, elapsed_ms: u64) {
        // After a restart, the image may not have reached a saved deletion yet.
        self.0.retain(|id, age| {
            image.deleted_topics.get(*id).is_some() || age.offset >= image.position.next_offset
        });
        for deleted in image.deleted_topics.iter() {
            let age = DeletionAge {
                offset: deleted.deletion.offset,
                age_ms: self
                    .age_ms(deleted)
                    .map_or(0, |age| age.saturating_add(elapsed_ms)),
            };
            self.0.insert(deleted.topic.topic_id, age);
        }
    }

    fn age_ms(&self, deleted: &DeletedTopic) -> Option<u64> {
        let age = self.0.get(&deleted.topic.topic_id)?;
        (age.offset == deleted.deletion.offset).then_some(age.age_ms)
    }

    fn has_expired(&self, deleted: &DeletedTopic) -> bool {
        // Both times derive from one reading of a clock, so its error cancels out.
        let grace_ms = deleted
            .deletion
            .expires_at
            .0
            .abs_diff(deleted.deletion.deleted_at.0);
        self.age_ms(deleted) >= Some(grace_ms)
    }
}

/// A broker's response to the query for the sizes of its deleted logs.
#[derive(Debug, Clone)]
pub(crate) enum SizeReport {
    Measured(Vec<DeletedLogs>),
    /// The broker runs an earlier release.
    Unsupported,
}

/// Returns the nearly full directories of the brokers in service.
pub(crate) fn nearly_full_directories(
    view: &MetadataImage,
) -> impl Iterator<Item = (BrokerId, &LogDirectory)> {
    view.log_directories
        .iter()
        .filter(|(broker, _)| view.brokers.is_active(**broker))
        .flat_map(|(broker, directories)| directories.iter().map(|directory| (*broker, directory)))
        .filter(|(_, directory)| directory.space == SpaceLevel::Critical)
}

/// Purges the deleted topics that have expired or are too many. Otherwise it purges at most one for
/// a nearly full disk, because every purge outdates the `reports`.
pub(crate) fn purge_due(
    view: &MetadataImage,
    ages: &DeletionAges,
    reports: &BTreeMap<BrokerId, SizeReport>,
) -> Vec<MetadataRecord> {
    let (expired, mut kept): (Vec<_>, Vec<_>) = view
        .deleted_topics
        .iter()
        .partition(|deleted| ages.has_expired(deleted));
    kept.sort_by_key(|deleted| deleted.deletion.offset);
    let excess = &kept[..kept.len().saturating_sub(DELETED_TOPICS_MAX)];
    let too_many = format!("more than {DELETED_TOPICS_MAX} deleted topics are kept{EARLY_SUFFIX}");
    let records: Vec<_> = expired
        .iter()
        .map(|deleted| purge(&deleted.topic, "its grace period has ended"))
        .chain(
            excess
                .iter()
                .map(|deleted| purge(&deleted.topic, &too_many)),
        )
        .take(DELETED_TOPICS_MAX)
        .flatten()
        .collect();
    if !records.is_empty() {
        return records;
    }
    let relief = nearly_full_directories(view).find_map(|(broker, directory)| {
        let deleted = match reports.get(&broker)? {
            SizeReport::Measured(all) => {
                let logs = all.iter().find(|logs| logs.directory == directory.id)?;
                unparkable_topic(view, ages, logs).or_else(|| most_useful_topic(view, logs))?
            }
            SizeReport::Unsupported => kept.iter().find(|deleted| {
                let mut partitions = deleted.topic.partitions();
                partitions.any(|(_, state)| state.directory_of(broker) == Some(directory.id))
            })?,
        };
        let cause = format!(
            "{} on broker {broker} is nearly full{EARLY_SUFFIX}",
            directory.path
        );
        Some(purge(&deleted.topic, &cause))
    });
    relief.into_iter().flatten().collect()
}

/// Returns a topic whose logs the broker has no space to park. Until it is purged, the broker
/// applies no later change of its replicas.
fn unparkable_topic<'a>(
    view: &'a MetadataImage,
    ages: &DeletionAges,
    logs: &DeletedLogs,
) -> Option<&'a DeletedTopic> {
    if logs.free_bytes >= USEFUL_BYTES_MIN {
        return None;
    }
    logs.unparked
        .iter()
        .filter_map(|id| view.deleted_topics.get(*id))
        .find(|deleted| ages.age_ms(deleted) >= Some(PARKING_TIMEOUT_MS))
}

/// Returns the smallest topic that ends the shortage, or else the largest. Returns `None` if all
/// topics together would neither end the shortage nor double the free space.
fn most_useful_topic<'a>(view: &'a MetadataImage, logs: &DeletedLogs) -> Option<&'a DeletedTopic> {
    let mut free_bytes = logs.free_bytes;
    let mut candidates = Vec::new();
    for (&id, &bytes) in &logs.topic_bytes {
        if let Some(deleted) = view.deleted_topics.get(id) {
            candidates.push((bytes, deleted));
        } else if view.topics.get(id).is_none() {
            // The broker has yet to apply an earlier purge.
            free_bytes += bytes;
        }
    }
    let missing_bytes = logs.required_bytes.saturating_sub(free_bytes);
    let total_bytes: u64 = candidates.iter().map(|(bytes, _)| bytes).sum();
    if missing_bytes == 0 || total_bytes < missing_bytes.min(free_bytes).max(USEFUL_BYTES_MIN) {
        return None;
    }
    candidates.sort_by_key(|(bytes, deleted)| (*bytes, deleted.deletion.offset));
    let sufficient = candidates.iter().find(|(bytes, _)| *bytes >= missing_bytes);
    sufficient
        .or(candidates.last())
        .map(|(_, deleted)| *deleted)
}

/// Returns the topic and the cause, if `record` announces an early purge.
pub(crate) fn early_purge_in(record: &MetadataRecord) -> Option<&str> {
    let MetadataRecord::Annotation(annotation) = record else {
        return None;
    };
    annotation
        .text
        .strip_prefix(PURGE_PREFIX)?
        .strip_suffix(EARLY_SUFFIX)
}
