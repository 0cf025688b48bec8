//! [`RetainedObjects`]: the objects that the retained checkpoints need, which the store must have (P-TIER).

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use trimaran_remote_log::{DatedId, SnapshotSummary};
use trimaran_types::{TopicId, TopicIdPartition};

use super::Objects;

/// The parts of the object `backups/<cluster>` that decide what is retained.
#[derive(Deserialize)]
pub(super) struct Backup {
    history: Vec<HistoryEntry>,
    topics: Vec<Topic>,
}

#[derive(Deserialize)]
struct HistoryEntry {
    id: DatedId,
}

#[derive(Deserialize)]
struct Topic {
    topic_id: TopicId,
}

#[derive(Deserialize)]
struct Checkpoint {
    snapshots: Vec<(TopicIdPartition, SnapshotSummary)>,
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
            let Checkpoint { mut snapshots } = objects.load(&key)?;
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
