//! [`RetainedObjects`]: the objects that the retained checkpoints need, which the store must have (P-TIER).
//!
//! It also checks that every consistent checkpoint has the input that its consumer had yet to process.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::IgnoredAny;
use trimaran_remote_log::{DatedId, SnapshotSummary};
use trimaran_types::{Offset, TopicId, TopicIdPartition};

use super::Objects;
use crate::runtime::violation;
use crate::workloads::PURGED_TOPIC;

/// The parts of the object `backups/<cluster>` that decide what is retained.
#[derive(Deserialize)]
pub(super) struct Backup {
    history: Vec<HistoryEntry>,
    topics: Vec<Topic>,
    offsets: Option<Offsets>,
}

#[derive(Deserialize)]
struct HistoryEntry {
    id: DatedId,
}

#[derive(Deserialize)]
struct Offsets {
    groups: Vec<Group>,
}

#[derive(Deserialize)]
struct Group {
    id: String,
    offsets: Vec<(TopicIdPartition, Offset, IgnoredAny)>,
}

#[derive(Deserialize)]
struct Topic {
    topic_id: TopicId,
}

#[derive(Deserialize)]
struct Checkpoint {
    snapshots: Vec<(TopicIdPartition, SnapshotSummary)>,
    backup: Backup,
    inconsistencies: Vec<IgnoredAny>,
}

impl Checkpoint {
    /// Reports records that the purging application had neither processed nor left in the checkpoint.
    fn check_purged_input(&self, id: DatedId) {
        let offsets = self
            .backup
            .offsets
            .iter()
            .filter(|_| self.inconsistencies.is_empty());
        let groups = offsets
            .flat_map(|it| &it.groups)
            .filter(|it| it.id == PURGED_TOPIC);
        for (partition, committed, _) in groups.flat_map(|it| &it.offsets) {
            let snapshot = self.snapshots.iter().find(|(it, _)| it == partition);
            if let Some((_, SnapshotSummary { start, .. })) = snapshot
                && start > committed
            {
                let detail = format!(
                    "in checkpoint {id}, {partition} starts at {start}, but its consumer is at {committed}"
                );
                violation("P-TIER unprocessed-input", detail);
            }
        }
    }
}

#[derive(Default)]
pub(super) struct RetainedObjects {
    checkpoints: BTreeSet<DatedId>,
    /// The topics that are not purged.
    topics: BTreeSet<TopicId>,
    /// For each key, the last checkpoint that names it, and its topic.
    keys: BTreeMap<String, (DatedId, Option<TopicId>)>,
}

impl RetainedObjects {
    /// Applies a write of the backup, checks the objects of its new checkpoints, and returns their number.
    pub(super) fn follow(
        &mut self,
        key: &str,
        backup: &Backup,
        objects: &Objects,
    ) -> Result<u64, String> {
        self.topics = backup.topics.iter().map(|topic| topic.topic_id).collect();
        let current: BTreeSet<DatedId> = backup.history.iter().map(|entry| entry.id).collect();
        let earlier = std::mem::replace(&mut self.checkpoints, current.clone());
        for &id in current.difference(&earlier) {
            let key = format!("{}/{id}", key.replacen("backups", "checkpoints", 1));
            let checkpoint: Checkpoint = objects.load(&key)?;
            checkpoint.check_purged_input(id);
            let mut snapshots = checkpoint.snapshots;
            self.keys.insert(key, (id, None));
            snapshots.retain(|(partition, _)| self.topics.contains(&partition.topic_id));
            for (partition, snapshot) in snapshots {
                let folder = Objects::folder(partition);
                let key = format!("{folder}/{}.snapshot", snapshot.id);
                let entries = objects.entries(&folder, &objects.load(&key)?);
                for key in entries.into_iter().map(|(key, _)| key).chain([key]) {
                    objects.get(&key).map_err(|_| {
                        format!("checkpoint {id} names {key}, which does not exist")
                    })?;
                    self.keys.insert(key, (id, Some(partition.topic_id)));
                }
            }
        }
        Ok(current.difference(&earlier).count() as u64)
    }

    /// Returns a retained checkpoint that needs the object.
    pub(super) fn checkpoint_with(&self, key: &str) -> Option<DatedId> {
        let (checkpoint, topic) = self.keys.get(key)?;
        let is_purged = topic.is_some_and(|topic| !self.topics.contains(&topic));
        self.checkpoints
            .get(checkpoint)
            .copied()
            .filter(|_| !is_purged)
    }
}
