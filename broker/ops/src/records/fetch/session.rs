//! [`FetchSession`]: the state of an incremental fetch session (KIP-227).
//!
//! Within a session, a request lists only the partitions that changed, and a response only those
//! with new data. A session ends with its connection, so no eviction is needed. A client that loses
//! its session creates a new one.
//!
//! A partition in which the client has read everything is watched instead of being read for each
//! request, so the cost of a fetch does not grow with the number of idle partitions. A change of the
//! metadata makes only the partitions of changed topics due, unless it concerns the ACLs.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::limits::Limit;
use trimaran_api::replica::Isolation;
use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
use trimaran_metadata::{BrokersImage, MetadataImage, TopicImage};
use trimaran_security::acl::AclSet;
use trimaran_types::{KafkaError, Offset};

use super::partition_data::FetchedPartition;
use super::replica_selection::may_redirect;
use super::watches::{PartitionSet, Watches};
use super::{ConsumerFetchPosition, Fetch, Fetcher, PartitionFetch, SessionAction};
use crate::records::RecordOps;
use crate::topics::TopicRef;

/// The estimated memory per partition, including its watch and the map's spare capacity.
const PARTITION_BYTES: usize = 640;
/// The estimated memory per topic, excluding its name. Most of it is the map's minimum allocation.
const TOPIC_BYTES: usize = 1024;

/// How often the partitions are checked for which a consumer may have to move to another replica. No watch
/// reports that.
const RACK_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The partitions that a client is fetching and the offsets last reported to it.
#[derive(Debug)]
pub struct FetchSession {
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
    /// The partitions that the next fetch must read. All others are watched.
    due: PartitionSet,
    pub(super) watches: Watches,
    last_full_read: Option<FullRead>,
    /// The metadata in which the topics were last compared.
    image: Weak<MetadataImage>,
    /// The state of each topic in that metadata. It only serves to compare addresses.
    topic_states: BTreeMap<TopicRef, Weak<TopicImage>>,
    /// The idle partitions that another replica may have to serve, because of the consumer's rack.
    redirectable: PartitionSet,
    last_rack_check: Instant,
}

/// The conditions under which all partitions were last read. An idle partition's result depends on
/// these, on its topic and on its replica.
#[derive(Debug)]
struct FullRead {
    acls: AclSet,
    request: (Fetcher, bool, Isolation),
    /// The consumer's rack, and the brokers whose racks it was compared with.
    racks: Option<(String, BrokersImage)>,
}

#[derive(Debug)]
struct CachedPartition {
    from: ConsumerFetchPosition,
    /// The log start offset, last stable offset and high watermark last sent to the client.
    reported_offsets: Option<[Offset; 3]>,
}

impl FetchSession {
    /// Returns the session that `fetch` uses, taken out of `current`, and fills `fetch` with the partitions to read.
    /// Returns `None` if the client uses no session, the session became empty, or there is no memory for a new one.
    ///
    /// # Errors
    /// Fails if the session is unknown or exceeds the memory budget. Also fails if the epoch is wrong or
    /// the fetch switches between topic names and ids; the session then stays in `current`.
    pub(super) fn resolve(
        current: &mut Option<Self>,
        fetch: &mut Fetch,
        budget: &Arc<ByteBudget>,
        image: &Arc<MetadataImage>,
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
                if !session.apply_changes(fetch) {
                    return Ok(None);
                }
                session.read_all_if_needed(fetch, image);
                session.mark_changed_topics_as_due(image);
                Ok(Some(session))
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
                let mut session = session.ok_or(KafkaError::FetchSessionIdNotFound)?;
                if session.topics.is_empty() {
                    return Ok(None);
                }
                session.read_all_if_needed(fetch, image);
                session.mark_changed_topics_as_due(image);
                session.mark_changed_as_due();
                fetch.topics = session.due_in_round_robin_order();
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
            due: PartitionSet::default(),
            watches: Watches::default(),
            last_full_read: None,
            image: Weak::new(),
            topic_states: BTreeMap::new(),
            redirectable: PartitionSet::default(),
            last_rack_check: Instant::now(),
        }
    }

    /// Makes all partitions due if the watches do not cover what may have changed.
    fn read_all_if_needed(&mut self, fetch: &Fetch, image: &MetadataImage) {
        let request = (fetch.fetcher, fetch.accepts_followers, fetch.isolation);
        let racks = fetch
            .client_rack
            .clone()
            .map(|rack| (rack, image.brokers.clone()));
        let is_covered = self.last_full_read.as_ref().is_some_and(|last| {
            last.acls.is_same(&image.acls) && last.request == request && last.racks == racks
        });
        // The watch of a forgotten partition stays until the partition changes, so limit their number.
        let partitions: usize = self.topics.values().map(BTreeMap::len).sum();
        if is_covered && self.watches.len() <= 2 * partitions {
            return;
        }
        self.watches = Watches::default();
        for (topic, cached_partitions) in &self.topics {
            for partition in cached_partitions.keys() {
                self.due.insert(topic, *partition);
            }
        }
        self.last_full_read = Some(FullRead {
            acls: image.acls.clone(),
            request,
            racks,
        });
    }

    /// Makes the partitions of the topics due that were created, deleted or changed since the last call.
    fn mark_changed_topics_as_due(&mut self, image: &Arc<MetadataImage>) {
        if self.image.as_ptr() == Arc::as_ptr(image) {
            return;
        }
        self.image = Arc::downgrade(image);
        self.topic_states
            .retain(|topic, _| self.topics.contains_key(topic));
        for (topic, cached_partitions) in &self.topics {
            let found = topic.find(image).ok();
            let shared = found.and_then(|found| image.topics.get_shared(found.topic_id));
            let state = shared.map(Arc::downgrade).unwrap_or_default();
            if self
                .topic_states
                .get(topic)
                .is_some_and(|known| known.ptr_eq(&state))
            {
                continue;
            }
            self.topic_states.insert(topic.clone(), state);
            for partition in cached_partitions.keys() {
                self.due.insert(topic, *partition);
            }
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
                self.due.insert(topic, from.partition);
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
                    self.due.remove(topic, *partition);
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
        let bytes = bytes.sum();
        let fits = self.memory.resize(bytes);
        if !fits {
            Limit::FetchSessions.report(format_args!(
                "the memory for fetch sessions has no room for one of {bytes} bytes"
            ));
        }
        fits
    }

    fn mark_changed_as_due(&mut self) {
        let mut changed = PartitionSet::default();
        if self.last_rack_check.elapsed() >= RACK_CHECK_INTERVAL {
            self.last_rack_check = Instant::now();
            changed = std::mem::take(&mut self.redirectable);
        }
        self.watches.take_changed(&mut changed);
        for (topic, positions) in self.positions(&changed, |_, _| true) {
            for position in positions {
                self.due.insert(&topic, position.partition);
            }
        }
    }

    /// Returns the due partitions, starting after the one that was served last.
    fn due_in_round_robin_order(&self) -> Vec<(TopicRef, Vec<ConsumerFetchPosition>)> {
        let last_served = self
            .last_served
            .as_ref()
            .map(|(topic, number)| (topic, *number));
        let is_after = |topic: &TopicRef, partition| Some((topic, partition)) > last_served;
        let mut positions = self.positions(&self.due, is_after);
        positions.extend(self.positions(&self.due, |topic, partition| !is_after(topic, partition)));
        positions
    }

    /// Returns the positions of those `partitions` that are in the session and match `filter`.
    pub(super) fn positions(
        &self,
        partitions: &PartitionSet,
        filter: impl Fn(&TopicRef, i32) -> bool,
    ) -> Vec<(TopicRef, Vec<ConsumerFetchPosition>)> {
        let topics = partitions.topics().filter_map(|(topic, partitions)| {
            let cached_partitions = self.topics.get(topic)?;
            let matching = partitions.iter().filter(|it| filter(topic, **it));
            let cached = matching.filter_map(|partition| cached_partitions.get(partition));
            let positions: Vec<_> = cached.map(|cached| cached.from.clone()).collect();
            (!positions.is_empty()).then(|| (topic.clone(), positions))
        });
        topics.collect()
    }

    /// Watches the partitions of a fetch that have nothing to read, and makes the others due again.
    pub(super) fn watch_idle(
        &mut self,
        ops: &RecordOps,
        topics: &[(TopicRef, Vec<PartitionFetch>)],
        fetch: &Fetch,
    ) {
        for (topic, partitions) in topics {
            for partition in partitions {
                if partition.is_caught_up(fetch.isolation) {
                    self.due.remove(topic, partition.position.partition);
                    self.watches.watch(ops, topic, partition);
                    if partition.id.is_ok_and(|id| may_redirect(ops, id, fetch)) {
                        self.redirectable
                            .insert(topic, partition.position.partition);
                    }
                } else {
                    self.due.insert(topic, partition.position.partition);
                }
            }
        }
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
