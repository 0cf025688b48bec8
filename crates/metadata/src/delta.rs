//! [`ImageDelta`]: the differences between two images.
//!
//! The delta is computed by comparing the images, so it is correct whether the newer image was
//! built by replay or loaded from a snapshot. Shared structure is skipped, so the cost is
//! proportional to the size of the difference.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use trimaran_types::{BrokerId, PartitionIndex, TopicId, TopicIdPartition, TopicName};

use crate::image::{BrokerRegistration, MetadataImage, PartitionState, TopicImage};

/// The differences between an older and a newer image. Unchanged items are not listed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageDelta {
    /// Brokers that were registered, unregistered or changed, sorted by id.
    pub brokers: Vec<BrokerDelta>,
    /// The ids and names of the created topics, sorted by id.
    pub topics_created: Vec<(TopicId, TopicName)>,
    /// The ids and names of the deleted topics, sorted by id. A topic that was deleted and
    /// recreated under the same name appears both here and in `topics_created`, with different ids.
    pub topics_removed: Vec<(TopicId, TopicName)>,
    /// Partitions that were created, deleted or changed, sorted by topic id and partition index.
    /// This includes the partitions of deleted topics.
    pub partitions: Vec<PartitionDelta>,
    /// Topics in either image whose topic-level settings, closures or phases in a mirror differ.
    pub topic_configs: BTreeSet<TopicName>,
    /// Brokers whose broker-level settings differ.
    pub broker_configs: BTreeSet<BrokerId>,
    /// Groups whose settings differ.
    pub group_configs: BTreeSet<String>,
    /// Whether the client metrics subscriptions differ.
    pub client_metrics: bool,
    /// Whether the cluster-wide settings differ.
    pub cluster_config: bool,
    /// Whether a feature level differs.
    pub features: bool,
    /// Whether producer ids were allocated.
    pub producer_ids: bool,
    /// Whether the ACLs differ.
    pub acls: bool,
    /// Whether the users or their credentials differ.
    pub users: bool,
    /// Whether the client quotas differ.
    pub quotas: bool,
    /// Whether the schema registry differs.
    pub schemas: bool,
    /// Whether the deleted topics that can be restored differ.
    pub deleted_topics: bool,
    /// Whether the descriptions of log directories differ.
    pub log_directories: bool,
    /// Whether the mirrors differ.
    pub mirrors: bool,
}

/// A change to a broker's registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerDelta {
    /// The id of the broker.
    pub broker_id: BrokerId,
    /// The registration in the older image, or `None` if the broker was not registered.
    pub old: Option<Arc<BrokerRegistration>>,
    /// The registration in the newer image, or `None` if the broker is no longer registered.
    pub new: Option<Arc<BrokerRegistration>>,
}

/// A change to a partition's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionDelta {
    /// The topic's name.
    pub topic: TopicName,
    /// The partition.
    pub partition: TopicIdPartition,
    /// The state in the older image, or `None` if the partition did not exist.
    pub old: Option<Arc<PartitionState>>,
    /// The state in the newer image, or `None` if the partition was deleted.
    pub new: Option<Arc<PartitionState>>,
}

impl ImageDelta {
    /// Computes the changes from `old` to `new`, ignoring their log positions.
    pub fn between(old: &MetadataImage, new: &MetadataImage) -> Self {
        let mut delta = Self {
            cluster_config: old.configs.cluster_map() != new.configs.cluster_map()
                || old.configs.file_defaults() != new.configs.file_defaults(),
            features: old.features != new.features,
            producer_ids: old.producer_ids != new.producer_ids,
            acls: !old.acls.is_same(&new.acls) && old.acls != new.acls,
            users: !old.users.is_same(&new.users) && old.users != new.users,
            quotas: !old.quotas.is_same(&new.quotas) && old.quotas != new.quotas,
            schemas: old.schemas != new.schemas,
            deleted_topics: old.deleted_topics != new.deleted_topics,
            log_directories: old.log_directories != new.log_directories,
            mirrors: old.mirrors != new.mirrors,
            ..Self::default()
        };
        for item in old.brokers.map().diff(new.brokers.map()) {
            let (broker_id, old, new) = into_key_old_new(item);
            delta.brokers.push(BrokerDelta {
                broker_id,
                old,
                new,
            });
        }
        for item in old.topics.map().diff(new.topics.map()) {
            let (topic_id, old, new) = into_key_old_new(item);
            delta.compare_topic(topic_id, old.as_deref(), new.as_deref());
        }
        let topics = old.configs.topics_map().diff(new.configs.topics_map());
        delta
            .topic_configs
            .extend(topics.map(|item| into_key_old_new(item).0));
        for item in old.mirrors.topics_map().diff(new.mirrors.topics_map()) {
            let (id, before, after) = into_key_old_new(item);
            if old.mirrors.read_only_phase(id) != new.mirrors.read_only_phase(id) {
                // The link of a second copy has the name of its original.
                let own = new.topics.get(id).map(|topic| topic.name.clone());
                let linked = after.or(before).map(|topic| topic.link.name.clone());
                delta.topic_configs.extend(own.or(linked));
            }
        }
        for mirror in new.mirrors.iter() {
            let keeps_records = old
                .mirrors
                .get(&mirror.name)
                .map(|old| old.scope.keep_deleted_records);
            if keeps_records == Some(!mirror.scope.keep_deleted_records) {
                delta.topic_configs.extend(
                    new.mirrored_topics(&mirror.name)
                        .map(|(_, topic)| topic.name.clone()),
                );
            }
        }
        let brokers = old.configs.brokers_map().diff(new.configs.brokers_map());
        delta.broker_configs = brokers.map(|item| into_key_old_new(item).0).collect();
        let files = old.configs.broker_files().diff(new.configs.broker_files());
        delta
            .broker_configs
            .extend(files.map(|item| into_key_old_new(item).0));
        let groups = old.configs.groups_map().diff(new.configs.groups_map());
        delta.group_configs = groups.map(|item| into_key_old_new(item).0).collect();
        delta.client_metrics = !old.configs.has_same_subscriptions(&new.configs);
        delta
    }

    /// Returns whether the images are equal apart from their log positions.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn compare_topic(
        &mut self,
        topic_id: TopicId,
        old: Option<&TopicImage>,
        new: Option<&TopicImage>,
    ) {
        let Some(topic) = new.or(old) else { return };
        let name = topic.name.clone();
        match (old, new) {
            (None, Some(_)) => self.topics_created.push((topic_id, name.clone())),
            (Some(_), None) => self.topics_removed.push((topic_id, name.clone())),
            (Some(old), Some(new))
                if (old.has_kafka_min_isr, old.is_closed)
                    != (new.has_kafka_min_isr, new.is_closed) =>
            {
                self.topic_configs.insert(name.clone());
            }
            _ => {}
        }
        let no_partitions = OrdMap::<PartitionIndex, Arc<PartitionState>>::new();
        let old = old.map_or(&no_partitions, TopicImage::map);
        let new = new.map_or(&no_partitions, TopicImage::map);
        for item in old.diff(new) {
            let (partition, old, new) = into_key_old_new(item);
            let partition = TopicIdPartition {
                topic_id,
                partition,
            };
            self.partitions.push(PartitionDelta {
                topic: name.clone(),
                partition,
                old,
                new,
            });
        }
    }
}

fn into_key_old_new<K: Clone, V: Clone>(item: DiffItem<'_, '_, K, V>) -> (K, Option<V>, Option<V>) {
    match item {
        DiffItem::Add(key, new) => (key.clone(), None, Some(new.clone())),
        DiffItem::Remove(key, old) => (key.clone(), Some(old.clone()), None),
        DiffItem::Update {
            old: (key, old),
            new: (_, new),
        } => (key.clone(), Some(old.clone()), Some(new.clone())),
    }
}
