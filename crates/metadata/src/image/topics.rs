//! [`TopicsImage`]: the topics, indexed by id, by name and by broker.
//!
//! Invariants: names and ids map one to one, and no two names are equal once `.` is replaced by `_`
//! (Kafka's rule, which keeps metric names distinct).

use std::sync::Arc;

use imbl::OrdMap;
use serde::ser::{Serialize, SerializeMap, Serializer};
use trimaran_types::{TopicId, TopicIdPartition, TopicName};

use super::broker_index::BrokerIndex;
use super::{PartitionState, TopicImage};

/// The topics, by id and by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicsImage {
    by_id: OrdMap<TopicId, Arc<TopicImage>>,
    by_name: OrdMap<TopicName, TopicId>,
    /// Contains only names with a `.` or a `_`, because other names cannot collide.
    by_collision_key: OrdMap<String, TopicName>,
    by_broker: BrokerIndex,
}

/// Returns the key under which `name` could collide with another name, or `None` if it cannot
/// collide.
fn collision_key(name: &TopicName) -> Option<String> {
    name.as_str()
        .contains(['.', '_'])
        .then(|| name.collision_key())
}

impl TopicsImage {
    /// Returns the topic with this id.
    pub fn get(&self, id: TopicId) -> Option<&TopicImage> {
        self.by_id.get(&id).map(Arc::as_ref)
    }

    /// Returns the topic with this id. Images share it until the topic or one of its partitions changes.
    pub fn get_shared(&self, id: TopicId) -> Option<&Arc<TopicImage>> {
        self.by_id.get(&id)
    }

    /// Returns the topic with this name.
    pub fn by_name(&self, name: &TopicName) -> Option<&TopicImage> {
        self.get(*self.by_name.get(name)?)
    }

    /// Returns whether an unfinished restore has closed the topic with this name.
    pub fn is_closed(&self, name: &TopicName) -> bool {
        self.by_name(name).is_some_and(|topic| topic.is_closed)
    }

    /// Returns the existing topic name that equals `name` or collides with it.
    pub fn colliding_name(&self, name: &TopicName) -> Option<&TopicName> {
        match collision_key(name) {
            Some(key) => self.by_collision_key.get(&key),
            None => self
                .by_name
                .get_key_value(name)
                .map(|(existing, _)| existing),
        }
    }

    /// Iterates over the topics in name order.
    pub fn iter(&self) -> impl Iterator<Item = &TopicImage> {
        self.by_name.values().filter_map(|id| self.get(*id))
    }

    /// Returns the number of topics.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns whether there are no topics.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(super) const fn by_broker(&self) -> &BrokerIndex {
        &self.by_broker
    }

    pub(crate) const fn map(&self) -> &OrdMap<TopicId, Arc<TopicImage>> {
        &self.by_id
    }

    pub(crate) const fn names(&self) -> &OrdMap<TopicName, TopicId> {
        &self.by_name
    }

    /// Adds a topic. The caller must have checked that its id and name are unused.
    pub(crate) fn insert(&mut self, topic: TopicImage) {
        if let Some(key) = collision_key(&topic.name) {
            self.by_collision_key.insert(key, topic.name.clone());
        }
        for (id, state) in partitions_with_ids(&topic) {
            self.by_broker.update(id, None, Some(state));
        }
        self.by_name.insert(topic.name.clone(), topic.topic_id);
        self.by_id.insert(topic.topic_id, Arc::new(topic));
    }

    pub(crate) fn remove(&mut self, id: TopicId) -> Option<Arc<TopicImage>> {
        let topic = self.by_id.remove(&id)?;
        self.by_name.remove(&topic.name);
        for (id, state) in partitions_with_ids(&topic) {
            self.by_broker.update(id, Some(state), None);
        }
        if let Some(key) = collision_key(&topic.name) {
            self.by_collision_key.remove(&key);
        }
        Some(topic)
    }

    /// Creates or replaces a partition. Returns `None` if its topic does not exist.
    pub(crate) fn set_partition(
        &mut self,
        id: TopicIdPartition,
        state: PartitionState,
    ) -> Option<()> {
        let topic = Arc::make_mut(self.by_id.get_mut(&id.topic_id)?);
        self.by_broker
            .update(id, topic.partition(id.partition), Some(&state));
        topic.set_partition(id.partition, state);
        Some(())
    }

    /// Returns a topic for a change that leaves its replicas, directories, leaders and ISRs as they are.
    pub(crate) fn get_mut(&mut self, id: TopicId) -> Option<&mut TopicImage> {
        self.by_id.get_mut(&id).map(Arc::make_mut)
    }
}

fn partitions_with_ids(
    topic: &TopicImage,
) -> impl Iterator<Item = (TopicIdPartition, &PartitionState)> {
    let topic_id = topic.topic_id;
    topic.partitions().map(move |(partition, state)| {
        (
            TopicIdPartition {
                topic_id,
                partition,
            },
            state,
        )
    })
}

/// Serialises as a map keyed by topic name. Each value contains the topic id.
impl Serialize for TopicsImage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        for topic in self.iter() {
            map.serialize_entry(&topic.name, topic)?;
        }
        map.end()
    }
}
