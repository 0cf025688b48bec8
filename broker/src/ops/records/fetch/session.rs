//! [`FetchSession`]: the state of an incremental fetch session (KIP-227).
//!
//! Within a session, a request lists only the partitions that changed, and a response only those
//! with new data. A session ends with its connection, so no eviction is needed. A client that loses
//! its session creates a new one.

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
use trimaran_types::{KafkaError, Offset};

use super::partition_data::FetchedPartition;
use super::{Fetch, FetchPosition, PartitionFetch, SessionAction};
use crate::ops::records::TopicRef;

/// The estimated memory per partition, including the map's spare capacity.
const PARTITION_BYTES: usize = 144;
/// The estimated memory per topic, excluding its name. Most of it is the map's minimum allocation.
const TOPIC_BYTES: usize = 1024;

/// The partitions that a client is fetching and the offsets last reported to it.
#[derive(Debug)]
pub(crate) struct FetchSession {
    id: i32,
    /// The epoch that the next fetch must have.
    epoch: i32,
    /// Whether its fetches identify topics by id, which cannot change during a session.
    uses_topic_ids: bool,
    topics: BTreeMap<TopicRef, BTreeMap<i32, CachedPartition>>,
    /// The last partition that had records in a response. The next response starts after it, so
    /// that full responses starve no partition.
    last_served: Option<(TopicRef, i32)>,
    memory: ByteShare,
}

#[derive(Debug)]
struct CachedPartition {
    from: FetchPosition,
    /// The log start offset, last stable offset and high watermark last sent to the client.
    reported_offsets: Option<[Offset; 3]>,
}

impl FetchSession {
    /// Returns the session that `fetch` uses, taken out of `current`, and fills `fetch` with all of its partitions.
    /// Returns `None` if the client uses no session, the session became empty, or there is no memory for a new one.
    ///
    /// # Errors
    /// Fails if the session is unknown or exceeds the memory budget. Also fails if the epoch is wrong or
    /// the fetch switches between topic names and ids; the session then stays in `current`.
    pub(super) fn resolve(
        current: &mut Option<Self>,
        fetch: &mut Fetch,
        budget: &Arc<ByteBudget>,
    ) -> Result<Option<Self>, KafkaError> {
        let uses_topic_ids = fetch.uses_topic_ids;
        match fetch.session {
            SessionAction::Sessionless { closes } => {
                current.take_if(|session| session.id == closes);
                Ok(None)
            }
            SessionAction::Create => {
                *current = None;
                let mut session = Self::new(uses_topic_ids, budget.share());
                Ok(session.apply_changes(fetch).then_some(session))
            }
            SessionAction::Continue { id, epoch } => {
                match current.as_ref().filter(|session| session.id == id) {
                    None => return Err(KafkaError::FetchSessionIdNotFound),
                    Some(session) if session.epoch != epoch => {
                        return Err(KafkaError::InvalidFetchSessionEpoch);
                    }
                    Some(session) if session.uses_topic_ids != uses_topic_ids => {
                        return Err(KafkaError::FetchSessionTopicIdError);
                    }
                    Some(_) => {}
                }
                let session = current
                    .take()
                    .and_then(|mut it| it.apply_changes(fetch).then_some(it));
                let session = session.ok_or(KafkaError::FetchSessionIdNotFound)?;
                if session.topics.is_empty() {
                    return Ok(None);
                }
                fetch.topics = session.round_robin_order();
                Ok(Some(session))
            }
        }
    }

    fn new(uses_topic_ids: bool, memory: ByteShare) -> Self {
        Self {
            id: rand::random_range(1..=i32::MAX),
            epoch: 0,
            uses_topic_ids,
            topics: BTreeMap::new(),
            last_served: None,
            memory,
        }
    }

    pub(super) const fn id(&self) -> i32 {
        self.id
    }

    /// Applies the partition changes in `fetch`. Returns `false` if they exceed the memory budget.
    fn apply_changes(&mut self, fetch: &Fetch) -> bool {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        for (topic, partitions) in &fetch.topics {
            let cached_partitions = self.topics.entry(topic.clone()).or_default();
            for from in partitions {
                let reported_offsets = cached_partitions
                    .get(&from.partition)
                    .and_then(|it| it.reported_offsets);
                let from = from.clone();
                cached_partitions.insert(
                    from.partition,
                    CachedPartition {
                        from,
                        reported_offsets,
                    },
                );
            }
        }
        for (topic, partitions) in &fetch.forgotten {
            if let Some(cached_partitions) = self.topics.get_mut(topic) {
                for partition in partitions {
                    cached_partitions.remove(partition);
                }
            }
        }
        self.topics
            .retain(|_, cached_partitions| !cached_partitions.is_empty());
        let bytes = self.topics.iter().map(|(topic, cached_partitions)| {
            let name = match topic {
                TopicRef::Name(name) => name.len(),
                TopicRef::Id(_) => 0,
            };
            name + TOPIC_BYTES + cached_partitions.len() * PARTITION_BYTES
        });
        self.memory.resize(bytes.sum())
    }

    /// Returns all partitions, starting after the one that was served last.
    fn round_robin_order(&self) -> Vec<(TopicRef, Vec<FetchPosition>)> {
        let last_served = self
            .last_served
            .as_ref()
            .map(|(topic, number)| (topic, *number));
        let part = |is_after: bool| {
            self.topics
                .iter()
                .filter_map(move |(topic, cached_partitions)| {
                    let all = cached_partitions.values().map(|cached| &cached.from);
                    let part = all
                        .filter(|from| (Some((topic, from.partition)) > last_served) == is_after);
                    let part: Vec<_> = part.cloned().collect();
                    (!part.is_empty()).then(|| (topic.clone(), part))
                })
        };
        part(true).chain(part(false)).collect()
    }

    /// Removes the partitions that have no records, error or changed offsets from `response`.
    pub(super) fn retain_changed(&mut self, response: &mut Vec<(TopicRef, Vec<PartitionFetch>)>) {
        for (topic, entries) in response.iter_mut() {
            let Some(cached_partitions) = self.topics.get_mut(topic) else {
                continue;
            };
            entries.retain(|entry| {
                let fetched = entry.result.as_ref().ok();
                let current_offsets = fetched.map(FetchedPartition::offsets);
                let cached = cached_partitions.get_mut(&entry.position.partition);
                let reported_offsets = cached.and_then(|cached| {
                    std::mem::replace(&mut cached.reported_offsets, current_offsets)
                });
                reported_offsets.is_none()
                    || reported_offsets != current_offsets
                    || entry.has_records()
                    || entry.is_redirected()
            });
            if let Some(last) = entries.iter().rfind(|entry| entry.has_records()) {
                self.last_served = Some((topic.clone(), last.position.partition));
            }
        }
        response.retain(|(_, entries)| !entries.is_empty());
    }
}
