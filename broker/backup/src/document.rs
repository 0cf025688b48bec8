//! [`Backup`]: the object with a cluster's metadata and offsets, and how it follows the metadata.
//! Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use trimaran_api::rest::backup::{BackupContents, BackupRecords, BackupTopicState};
use trimaran_metadata::record::RetiredSchemaId;
use trimaran_metadata::settings::{COORDINATOR_TOPICS, RemoteMode};
use trimaran_metadata::{
    MetadataImage, MetadataRecord, NO_FINGERPRINT, RECOVERY_GAP, TopicImage, portable_records,
};
use trimaran_recovery::checkpoint::SavedGroup;
use trimaran_remote_log::{ClusterIdentity, DatedId};
use trimaran_types::schemas::{ContextName, SchemaId};
use trimaran_types::{
    MetadataOffset, PartitionIndex, Timestamp, TopicId, TopicIdPartition, TopicName,
};

use super::checkpoint::{Checkpoint, History};
use super::settings::inherited_settings;

/// How long the objects of a purged topic or an abandoned copy are deleted again, in case an upload was under way.
pub(super) const PURGE_MS: i64 = 10 * 60_000;

pub(super) const BACKUPS_FOLDER: &str = "backups";

/// Returns the key of a cluster's backup.
pub(super) fn backup_key(cluster: &ClusterIdentity) -> String {
    format!("{BACKUPS_FOLDER}/{cluster}")
}

/// Everything that a restore needs, apart from the manifests and segments.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Backup {
    pub taken_at: Timestamp,
    /// How soon the next backup is due.
    pub interval_ms: u64,
    /// The end of the metadata log that it reflects.
    pub metadata_end: MetadataOffset,
    pub records: Vec<MetadataRecord>,
    pub topics: Vec<SavedTopic>,
    /// The purged topics whose objects are being deleted, each with the time of its purge.
    pub purges: Vec<(TopicId, Timestamp)>,
    pub offsets: Option<SavedOffsets>,
    /// Empty inside a checkpoint.
    #[serde(default)]
    pub history: History,
    /// The previous owner of the prefix, once its remaining topics are listed here.
    #[serde(default)]
    pub predecessor: Option<ClusterIdentity>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedTopic {
    pub name: TopicName,
    pub topic_id: TopicId,
    pub state: BackupTopicState,
    pub records: BackupRecords,
    pub partitions: u32,
    pub replication_factor: usize,
    /// The topic's own settings.
    pub configs: BTreeMap<String, String>,
    /// The inherited values of the settings that decide when records are deleted, and Kafka's default of
    /// `min.insync.replicas` if it applies.
    pub inherited: BTreeMap<String, String>,
    /// The partitions that must have a manifest.
    pub uploaded: BTreeSet<PartitionIndex>,
    /// When the backup's writer noticed the deletion.
    #[serde(default)]
    pub deleted_at: Option<Timestamp>,
    /// The newest checkpoint with records of the topic. Unset inside a checkpoint.
    #[serde(default)]
    pub last_checkpoint: Option<DatedId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedOffsets {
    pub taken_at: Timestamp,
    pub groups: Vec<SavedGroup>,
}

impl SavedTopic {
    fn live(image: &MetadataImage, topic: &TopicImage) -> Self {
        let name = &topic.name;
        let own = image.configs.topic(name);
        let configs: BTreeMap<_, _> = own.map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
        let indexes = topic.partitions().map(|(index, _)| index);
        let replicas = topic
            .partitions()
            .map(|(_, partition)| partition.settled_replicas());
        Self {
            name: name.clone(),
            topic_id: topic.topic_id,
            state: BackupTopicState::Live,
            records: match RemoteMode::of(image, name) {
                RemoteMode::Tiered => BackupRecords::Tiered,
                RemoteMode::Copied => BackupRecords::Copied,
                RemoteMode::Local => BackupRecords::None,
            },
            partitions: u32::try_from(topic.partition_count()).unwrap_or(u32::MAX),
            replication_factor: replicas.max().unwrap_or(1),
            inherited: inherited_settings(image, topic),
            configs,
            deleted_at: None,
            last_checkpoint: None,
            uploaded: indexes
                .filter(|index| topic.remote_state(*index).is_some())
                .collect(),
        }
    }

    pub(super) fn partition_ids(&self) -> impl Iterator<Item = TopicIdPartition> + use<> {
        let topic_id = self.topic_id;
        (0..self.partitions).map(move |index| TopicIdPartition {
            topic_id,
            partition: PartitionIndex(index),
        })
    }
}

impl Backup {
    /// Returns the live topics and the metadata of `image`.
    pub(super) fn of(image: &MetadataImage, now: Timestamp) -> Self {
        let live = image
            .topics
            .iter()
            .filter(|topic| !COORDINATOR_TOPICS.contains(&topic.name.as_str()))
            // A mirror's second copy is listed only as the owner of its objects.
            .filter(|topic| {
                !trimaran_types::is_replacement_name(topic.name.as_str())
                    || RemoteMode::of(image, &topic.name) == RemoteMode::Tiered
            });
        let mut topics: Vec<_> = live.map(|topic| SavedTopic::live(image, topic)).collect();
        topics.sort_by(|left, right| left.name.cmp(&right.name));
        Self {
            taken_at: now,
            interval_ms: 0,
            metadata_end: image.position.next_offset,
            records: portable_records(image),
            topics,
            purges: Vec::new(),
            offsets: None,
            history: History::default(),
            predecessor: None,
        }
    }

    /// Adds a checkpoint to the history, and keeps the objects of its topics for as long as it is retained.
    pub(super) fn add_checkpoint(&mut self, checkpoint: &Checkpoint) {
        self.history.push(checkpoint.entry());
        let topics = self.topics.iter().map(|topic| topic.topic_id);
        let known: BTreeSet<TopicId> = topics
            .chain(self.purges.iter().map(|(id, _)| *id))
            .collect();
        let new = checkpoint
            .backup
            .topics
            .iter()
            .filter(|topic| !known.contains(&topic.topic_id));
        self.topics.extend(new.cloned());
        for topic in &mut self.topics {
            if checkpoint.has_records_of(topic.topic_id) {
                topic.last_checkpoint = Some(checkpoint.id);
            }
        }
    }

    /// Returns the backup of `image` that follows this one, with the same offsets. `removed` are the topics
    /// that this broker has seen leaving the metadata. No restore goes back further than `earliest`.
    ///
    /// Only a known deletion deletes objects (P-TOMBSTONE). A topic that is missing for another reason
    /// is set aside.
    pub(super) fn follow(
        self,
        image: &MetadataImage,
        removed: &BTreeSet<TopicId>,
        now: Timestamp,
        earliest: Timestamp,
    ) -> Self {
        let mut next = Self {
            purges: self.purges,
            offsets: self.offsets,
            history: self.history,
            predecessor: self.predecessor,
            ..Self::of(image, now)
        };
        next.history.expire(earliest);
        let mut earlier: BTreeMap<TopicId, SavedTopic> = self
            .topics
            .into_iter()
            .map(|topic| (topic.topic_id, topic))
            .collect();
        let mut purged: BTreeSet<TopicId> = removed
            .iter()
            .copied()
            .filter(|id| !earlier.contains_key(id))
            .collect();
        for topic in &mut next.topics {
            topic.last_checkpoint = earlier
                .remove(&topic.topic_id)
                .and_then(|saved| saved.last_checkpoint);
        }
        for (id, mut topic) in earlier {
            let is_restorable = image.deleted_topics.get(id).is_some();
            let is_purged = image.purged_backups.contains(&id);
            let has_objects =
                topic.records != BackupRecords::None || topic.last_checkpoint.is_some();
            if is_restorable
                || is_purged
                || removed.contains(&id)
                || topic.state == BackupTopicState::Deleted
            {
                topic.state = BackupTopicState::Deleted;
                let is_recent = *topic.deleted_at.get_or_insert(now) > earliest;
                let is_needed = topic
                    .last_checkpoint
                    .is_some_and(|last| next.history.oldest().is_some_and(|oldest| oldest <= last));
                match is_restorable || (has_objects && !is_purged && (is_recent || is_needed)) {
                    true => next.topics.push(topic),
                    false => drop(purged.insert(id)),
                }
            } else if has_objects {
                topic.state = BackupTopicState::SetAside;
                next.topics.push(topic);
            }
        }
        next.purges.retain(|(id, _)| !purged.contains(id));
        next.purges.extend(purged.into_iter().map(|id| (id, now)));
        next.purges
            .retain(|(id, _)| image.live_or_deleted_topic(*id).is_none());
        next.topics.sort_by(|left, right| {
            (&left.name, left.deleted_at).cmp(&(&right.name, right.deleted_at))
        });
        assert!(
            next.purges.iter().all(|(id, _)| next.topic(*id).is_none()),
            "a listed topic would lose its objects"
        );
        next
    }

    /// Lists the topics that a takeover has left in the prefix, so that they expire or are reported as set aside.
    pub(super) fn inherit(&mut self, cluster: ClusterIdentity, backup: Self) {
        let topics = self.topics.iter().map(|topic| topic.topic_id);
        let known: BTreeSet<TopicId> = topics
            .chain(self.purges.iter().map(|(id, _)| *id))
            .collect();
        let remaining = backup
            .topics
            .into_iter()
            .filter(|topic| !known.contains(&topic.topic_id));
        self.topics.extend(remaining.map(|topic| SavedTopic {
            deleted_at: None,
            ..topic
        }));
        self.purges.extend(
            backup
                .purges
                .into_iter()
                .filter(|(id, _)| !known.contains(id)),
        );
        self.predecessor = Some(cluster);
    }

    pub(super) fn topic(&self, id: TopicId) -> Option<&SavedTopic> {
        self.topics.iter().find(|topic| topic.topic_id == id)
    }

    pub(super) fn groups(&self) -> &[SavedGroup] {
        self.offsets.as_ref().map_or(&[], |offsets| &offsets.groups)
    }

    /// Forgets the purges that are old enough. Call it after deleting the objects of all.
    pub(super) fn end_purges(&mut self, now: Timestamp) {
        self.purges
            .retain(|(_, at)| now.0.saturating_sub(at.0) < PURGE_MS);
    }

    /// Returns the records with which the cluster of `image` skips every schema id that the backup's cluster
    /// may have issued. A record can reach the bucket before its schema does.
    pub(super) fn skipped_schema_ids(&self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let mut highest = BTreeMap::from([(ContextName::DEFAULT, SchemaId(0))]);
        for record in &self.records {
            let (context, id) = match record {
                MetadataRecord::Schema(schema) => (&schema.context, schema.id),
                MetadataRecord::RetiredSchemaId(retired) => (&retired.context, retired.id),
                MetadataRecord::ReservedSchemaIds(reserved) => {
                    (&reserved.context, reserved.highest)
                }
                _ => continue,
            };
            let known = highest.entry(context.clone()).or_insert(id);
            *known = id.max(*known);
        }
        let skipped = highest.into_iter().map(|(context, id)| RetiredSchemaId {
            context,
            id: SchemaId(id.0.saturating_add_unsigned(RECOVERY_GAP)),
            fingerprint: NO_FINGERPRINT,
        });
        skipped
            .filter(|skipped| skipped.id > image.schemas.highest_id(&skipped.context))
            .map(MetadataRecord::from)
            .collect()
    }

    pub(super) fn contents(&self, cluster: &ClusterIdentity) -> BackupContents {
        let count = |is_wanted: fn(&MetadataRecord) -> bool| {
            self.records
                .iter()
                .filter(|record| is_wanted(record))
                .count()
        };
        let users = self.records.iter().filter_map(|record| match record {
            MetadataRecord::UserScramCredential(it) => Some(&it.name),
            _ => None,
        });
        let groups = self.groups().iter();
        BackupContents {
            cluster: cluster.to_string(),
            checkpoint: None,
            metadata_at: self.taken_at,
            offsets_at: self.offsets.as_ref().map(|offsets| offsets.taken_at),
            users: users.collect::<BTreeSet<_>>().len(),
            acls: count(|record| matches!(record, MetadataRecord::AccessControlEntry(_))),
            quotas: count(|record| matches!(record, MetadataRecord::ClientQuota(_))),
            schemas: count(|record| matches!(record, MetadataRecord::Schema(_))),
            groups: groups.clone().filter(|group| !group.is_queue).count(),
            queues: groups.filter(|group| group.is_queue).count(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::checkpoint::history_at;
    use super::*;

    #[test]
    fn deleted_topic_keeps_its_objects_until_its_checkpoints_expire_or_it_is_purged() {
        use BackupTopicState::{Deleted, SetAside};
        let mut backup = Backup::of(
            &trimaran_test_replicas::image("t", &[Some(1)]),
            Timestamp(10),
        );
        backup.history = history_at(&[10, 30]);
        backup.topics[0].last_checkpoint = backup.history.oldest();
        let id = backup.topics[0].topic_id;
        for (is_seen, is_purged, earliest, expected) in [
            (true, false, 15, Some(Deleted)),
            (true, false, 29, Some(Deleted)),
            (true, false, 30, None),
            (false, false, 30, Some(SetAside)),
            (false, true, 0, None),
        ] {
            let mut image = MetadataImage::default();
            image.purged_backups.extend(is_purged.then_some(id));
            let removed = is_seen.then_some(id).into_iter().collect();
            let noticed = backup
                .clone()
                .follow(&image, &removed, Timestamp(20), Timestamp(0));
            let later =
                noticed.follow(&image, &BTreeSet::new(), Timestamp(40), Timestamp(earliest));
            assert_eq!(later.topic(id).map(|topic| topic.state), expected);
            assert_eq!(later.purges.is_empty(), expected.is_some());
        }
    }
}
