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
use trimaran_remote_log::ClusterIdentity;
use trimaran_types::schemas::{ContextName, SchemaId};
use trimaran_types::{
    MetadataOffset, Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition, TopicName,
};

use super::settings::inherited_retention;

/// How long the objects of a purged topic are deleted again, in case a leader was still uploading.
const PURGE_MS: i64 = 10 * 60_000;

/// Returns the key of a cluster's backup.
pub(super) fn backup_key(cluster: &ClusterIdentity) -> String {
    format!("backups/{cluster}")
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
    /// The inherited values of the settings that decide when records are deleted.
    pub inherited: BTreeMap<String, String>,
    /// The partitions that must have a manifest.
    pub uploaded: BTreeSet<PartitionIndex>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedOffsets {
    pub taken_at: Timestamp,
    pub groups: Vec<SavedGroup>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedGroup {
    pub id: String,
    pub is_queue: bool,
    /// The next offset in each partition, with the client's metadata.
    pub offsets: Vec<(TopicIdPartition, Offset, String)>,
}

impl SavedTopic {
    fn live(image: &MetadataImage, topic: &TopicImage) -> Self {
        let name = &topic.name;
        let own = image.configs.topic(name);
        let configs: BTreeMap<_, _> = own.map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
        let indexes = topic.partitions().map(|(index, _)| index);
        let replicas = topic.partitions().map(|(_, it)| it.settled_replicas());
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
            inherited: inherited_retention(image, topic),
            configs,
            uploaded: indexes
                .filter(|it| topic.remote_state(*it).is_some())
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
    /// Returns the backup of `image` that follows `previous`, with the offsets of `previous`. `purged` are
    /// the topics that this broker has seen being purged.
    ///
    /// Only a known deletion deletes objects (P-TOMBSTONE). A topic that is missing for another reason
    /// is set aside.
    pub(super) fn of(
        image: &MetadataImage,
        previous: Option<Self>,
        purged: &BTreeSet<TopicId>,
        (now, interval_ms): (Timestamp, u64),
    ) -> Self {
        let (earlier, mut purges, offsets) =
            previous.map_or_else(Default::default, |it| (it.topics, it.purges, it.offsets));
        let live = image.topics.iter();
        let live = live.filter(|it| !COORDINATOR_TOPICS.contains(&it.name.as_str()));
        let mut topics: Vec<_> = live.map(|it| SavedTopic::live(image, it)).collect();
        let mut purged = purged.clone();
        for mut topic in earlier {
            let id = topic.topic_id;
            if image.deleted_topics.get(id).is_some() {
                topic.state = BackupTopicState::Deleted;
                topics.push(topic);
            } else if image.topics.get(id).is_some() {
                // Its current state is in the list.
            } else if topic.state == BackupTopicState::Deleted || purged.contains(&id) {
                purged.insert(id);
            } else if topic.records != BackupRecords::None {
                topic.state = BackupTopicState::SetAside;
                topics.push(topic);
            }
        }
        purges.retain(|(id, _)| !purged.contains(id));
        purges.extend(purged.into_iter().map(|id| (id, now)));
        purges.retain(|(id, _)| image.live_or_deleted_topic(*id).is_none());
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        Self {
            taken_at: now,
            interval_ms,
            metadata_end: image.position.next_offset,
            records: portable_records(image),
            topics,
            purges,
            offsets,
        }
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
            self.records.iter().filter(|it| is_wanted(it)).count()
        };
        let users = self.records.iter().filter_map(|record| match record {
            MetadataRecord::UserScramCredential(it) => Some(&it.name),
            _ => None,
        });
        let groups = self.offsets.iter().flat_map(|it| &it.groups);
        BackupContents {
            cluster: cluster.to_string(),
            metadata_at: self.taken_at,
            offsets_at: self.offsets.as_ref().map(|it| it.taken_at),
            users: users.collect::<BTreeSet<_>>().len(),
            acls: count(|it| matches!(it, MetadataRecord::AccessControlEntry(_))),
            quotas: count(|it| matches!(it, MetadataRecord::ClientQuota(_))),
            schemas: count(|it| matches!(it, MetadataRecord::Schema(_))),
            groups: groups.clone().filter(|it| !it.is_queue).count(),
            queues: groups.filter(|it| it.is_queue).count(),
        }
    }
}
