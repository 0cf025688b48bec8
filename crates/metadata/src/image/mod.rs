//! [`MetadataImage`]: the cluster metadata at one position of the metadata log.
//!
//! Replay returns a new image and leaves the old one unchanged. The maps share structure, so a
//! clone costs only a few pointers, and snapshots, the feed, reads and decisions each use their own
//! clone. Each part of the image has its own module, which keeps its maps private and consistent
//! with each other.

mod broker_index;
mod brokers;
mod configs;
mod deleted_topics;
mod features;
mod log_directories;
mod mirrors;
mod origins;
mod partition;
mod partition_ref;
mod producer_ids;
mod schemas;
mod topic;
mod topics;
mod validate;

use imbl::OrdMap;
use serde::Serialize;
use trimaran_security::acl::AclSet;
use trimaran_security::delegation::DelegationTokenSet;
use trimaran_security::quota::QuotaSet;
use trimaran_security::tokens::TokenSet;
use trimaran_security::users::UserSet;
use trimaran_types::heartbeat::LogDirectory;
use trimaran_types::{
    BrokerId, MetadataOffset, Timestamp, TopicId, TopicIdPartition, TopicName, TopicPartition,
};

use crate::metadata_version::MetadataVersion;
use crate::settings::MIN_INSYNC_REPLICAS;

pub use broker_index::ReplicaCounts;
pub use brokers::{BrokerRegistration, BrokersImage, RegistrationLastChange};
pub(crate) use configs::ConfigResource;
pub use configs::{ConfigsImage, MIN_INSYNC_REPLICAS_DEFAULT};
pub use deleted_topics::{DeletedTopic, DeletedTopicsImage};
pub use features::FeaturesImage;
pub use mirrors::{MirroredTopic, MirrorsImage};
pub use origins::{origins_for_copy, origins_of};
pub use partition::{InvalidPartition, PartitionLastChange, PartitionState};
pub use partition_ref::PartitionRef;
pub use producer_ids::{ProducerIdBlockOwner, ProducerIdsImage};
pub use schemas::{
    NO_FINGERPRINT, RegistrationBasis, SchemasImage, StoredSchema, SubjectImage, VersionEntry,
    schema_fingerprint,
};
pub use topic::TopicImage;
pub use topics::TopicsImage;
pub use validate::InvalidImage;

/// The cluster metadata at one position of the metadata log.
///
/// It serialises to a readable tree, with topics keyed by name and brokers keyed by id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct MetadataImage {
    /// How far the log has been replayed.
    pub position: ImagePosition,
    /// The current feature levels.
    pub features: FeaturesImage,
    /// The registered brokers.
    pub brokers: BrokersImage,
    /// The topics and their partitions.
    pub topics: TopicsImage,
    /// The settings of topics, brokers, groups and the cluster that were set explicitly.
    pub configs: ConfigsImage,
    /// The state of producer id allocation.
    pub producer_ids: ProducerIdsImage,
    /// The access control rules.
    pub acls: AclSet,
    /// The users that log in with a password. They serialise without their secrets.
    pub users: UserSet,
    /// The client quotas.
    pub quotas: QuotaSet,
    /// The scoped tokens.
    #[serde(skip_serializing_if = "TokenSet::is_empty")]
    pub tokens: TokenSet,
    /// The delegation tokens.
    #[serde(skip_serializing_if = "DelegationTokenSet::is_empty")]
    pub delegation_tokens: DelegationTokenSet,
    /// The schema registry. The tree omits it while it is empty.
    #[serde(skip_serializing_if = "SchemasImage::is_empty")]
    pub schemas: SchemasImage,
    /// The deleted topics that can still be restored.
    #[serde(skip_serializing_if = "DeletedTopicsImage::is_empty")]
    pub deleted_topics: DeletedTopicsImage,
    /// The paths and space levels of each broker's log directories.
    #[serde(skip_serializing_if = "OrdMap::is_empty")]
    pub log_directories: OrdMap<BrokerId, Vec<LogDirectory>>,
    /// The mirrors. They serialise without their credentials.
    #[serde(skip_serializing_if = "MirrorsImage::is_empty")]
    pub mirrors: MirrorsImage,
    /// The latest topics that clients have purged from the backup, oldest first.
    #[serde(skip_serializing_if = "imbl::Vector::is_empty")]
    pub purged_backups: imbl::Vector<TopicId>,
}

/// The position in the metadata log up to which an image has been replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImagePosition {
    /// The index of the last replayed entry, including rejected and blank entries; 0 before the
    /// first entry.
    pub index: u64,
    /// The term of the last replayed entry.
    pub term: u64,
    /// The offset that the next accepted record gets.
    pub next_offset: MetadataOffset,
    /// The timestamp of the last replayed entry, or 0 if it has none, from `metadata.version` 12. A controller that is
    /// restored from an older copy uses indexes and terms again, but at other times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry_time: Option<Timestamp>,
}

impl ImagePosition {
    /// Returns whether this position's entry is known to differ from one with this `timestamp`.
    pub fn has_other_time(&self, timestamp: Option<Timestamp>) -> bool {
        self.entry_time
            .is_some_and(|own| own != timestamp.unwrap_or(Timestamp(0)))
    }
}

impl MetadataImage {
    /// Returns the cluster's `metadata.version`. The log contains no records of a higher level.
    pub fn metadata_version(&self) -> MetadataVersion {
        let level = self.features.level(MetadataVersion::FEATURE);
        MetadataVersion(level).max(MetadataVersion::V1)
    }

    /// Returns whether any user or mirror lacks its secrets. Such an image serves for inspection, but
    /// a node must not use it.
    pub fn has_blank_credentials(&self) -> bool {
        self.has_blank_users() || self.mirrors.has_blank_credentials()
    }

    /// Returns whether any user's credential lacks its salt and keys.
    pub fn has_blank_users(&self) -> bool {
        let mut credentials = self.users.iter().flat_map(|(_, all)| all.values());
        credentials.any(|credential| credential.is_blank())
    }

    /// Returns a value that serialises to the same subtree at `path` as the image, such as `topics/orders`, but
    /// lacks the large parts outside it. Unless it `includes_partitions`, all live topics appear to have none.
    pub fn excerpt(&self, path: &str, includes_partitions: bool) -> impl Serialize + use<> {
        let mut names = path.split('/').filter(|name| !name.is_empty());
        let part = names.next();
        let omits = |name: &str| part.is_some_and(|part| part != name);
        let mut excerpt = self.clone();
        if omits("schemas") {
            excerpt.schemas = SchemasImage::default();
        }
        if omits("deleted_topics") {
            excerpt.deleted_topics = DeletedTopicsImage::default();
        }
        let topics: Vec<&TopicImage> = match names.next() {
            _ if omits("topics") => Vec::new(),
            Some(name) => Vec::from_iter(
                TopicName::new(name)
                    .ok()
                    .and_then(|name| self.topics.by_name(&name)),
            ),
            None if includes_partitions => return excerpt,
            None => self.topics.iter().collect(),
        };
        excerpt.topics = TopicsImage::default();
        for topic in topics {
            let mut topic = topic.clone();
            if !includes_partitions {
                topic.clear_partitions();
            }
            excerpt.topics.insert(topic);
        }
        excerpt
    }

    /// Returns the state of a partition.
    pub fn partition(&self, partition: TopicIdPartition) -> Option<&PartitionState> {
        self.topics
            .get(partition.topic_id)?
            .partition(partition.partition)
    }

    /// Resolves a topic name and partition index to the partition's id, if the partition exists.
    pub fn resolve_partition_id(&self, partition: &TopicPartition) -> Option<TopicIdPartition> {
        let topic = self.topics.by_name(&partition.topic)?;
        topic.partition(partition.partition)?;
        Some(TopicIdPartition {
            topic_id: topic.topic_id,
            partition: partition.partition,
        })
    }

    /// Returns the topic's own value of `key`, or else the cluster-wide default. `None` means that
    /// the built-in default applies.
    ///
    /// `key` is the topic-level name of the setting (`retention.ms`). As in Kafka, the cluster-wide
    /// default may have another name (`log.retention.ms`).
    pub fn effective_config(&self, topic: &TopicName, key: &str) -> Option<&str> {
        self.configs.effective_topic_value(topic, key)
    }

    /// Returns whether acknowledged records of this topic survive a process or machine crash. They do
    /// if every batch is synced before it is acknowledged, which is the default.
    ///
    /// Such a replica has lost nothing below the high watermark, so it stays eligible. After a
    /// cluster-wide power failure, more than one replica can therefore become leader.
    pub fn acks_survive_crash(&self, topic: &TopicName) -> bool {
        self.effective_config(topic, "flush.messages")
            .is_none_or(|messages| messages == "1")
    }

    /// Returns the value of the topic setting `key` for the replicas on `broker`: the topic's own
    /// value, or else the broker's default, or else the cluster-wide default.
    pub fn effective_config_on_broker(
        &self,
        broker: BrokerId,
        topic: &TopicName,
        key: &str,
    ) -> Option<&str> {
        self.configs
            .effective_topic_value_on_broker(broker, topic, key)
    }

    /// Returns the value of a broker setting in the metadata: the broker's own, or else the
    /// cluster-wide value. `None` means that the broker's configuration file or the built-in
    /// default applies.
    pub fn broker_config(&self, broker: BrokerId, key: &str) -> Option<&str> {
        self.configs.effective_broker_value(broker, key)
    }

    /// Returns a topic that exists, or that is deleted and can be restored.
    pub fn live_or_deleted_topic(&self, id: TopicId) -> Option<&TopicImage> {
        self.topics
            .get(id)
            .or_else(|| Some(&self.deleted_topics.get(id)?.topic))
    }

    /// Returns the cluster-level name of the topic setting `key`, and its cluster-wide value if one
    /// is set.
    pub fn cluster_default<'a>(&'a self, key: &'a str) -> (&'a str, Option<&'a str>) {
        self.configs.cluster_default(key)
    }

    /// Returns the number of replicas that must be in sync for `acks=all` writes to be acknowledged
    /// and for the high watermark to advance.
    ///
    /// This is `min.insync.replicas` or the topic's default, capped at the
    /// partition's replica count (KIP-497). Controllers and brokers must both use this function,
    /// because eligible leader replicas are safe only if both compute the same number (KIP-966).
    /// During a reassignment, the cap is the smaller of the original and the target replica count,
    /// because new replicas hold no data yet.
    pub fn min_insync_replicas(&self, topic: &TopicName, partition: &PartitionState) -> usize {
        let configured = self
            .effective_config(topic, MIN_INSYNC_REPLICAS)
            .and_then(|value| value.parse::<usize>().ok())
            .filter(|minimum| *minimum >= 1)
            .or_else(|| Some(self.topics.by_name(topic)?.uncapped_default_min_isr()))
            .unwrap_or(MIN_INSYNC_REPLICAS_DEFAULT);
        configured.min(partition.settled_replicas())
    }

    /// Returns whether a replica that may lack acknowledged records can be elected when no other
    /// replica is available.
    pub fn unclean_leader_election_enabled(&self, topic: &TopicName) -> bool {
        self.effective_config(topic, "unclean.leader.election.enable") == Some("true")
    }
}
