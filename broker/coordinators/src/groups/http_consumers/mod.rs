//! HTTP consumers: group members that send no heartbeats, because their clients connect only
//! intermittently.
//!
//! The coordinator holds each consumer's settings, subscription and positions. It generates their
//! heartbeats without delay, so a rebalance waits only for consumers that are processing records
//! (`hand_over`). This state is persisted in the groups' log, so a consumer keeps its id when its group
//! moves to another coordinator.
//!
//! Two kinds of state are persisted, and must not be confused. A *commit* stores an offset for the
//! group, and every later member sees it. A *checkpoint* stores the consumer instance with its
//! positions, and is used only to resume that instance on another coordinator.
//!
//! The rules for positions and deliveries are in [`trimaran_coordinator::ConsumerProgress`]. This module
//! connects them to the group, the clock and the log. `leases` adds the members of `/v1/groups`, and `incidents`
//! counts the work and the records that consumers have lost.

mod consumer;
mod hand_over;
pub mod incidents;
pub mod leases;
mod lifecycle;
mod membership;
#[cfg(test)]
mod model_test;
mod offsets;
mod owner;

mod reading;
pub mod requests;
mod settings;
pub(super) mod stored;
mod transactions;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use consumer::HttpConsumer;
use serde::{Deserialize, Serialize};
use trimaran_coordinator::GroupId;
use trimaran_types::{MonotonicTime, TopicId};

use crate::runtime::CoordinationError;

pub use consumer::ConsumerSubscription;
pub use lifecycle::AssignmentStatus;
pub use membership::HTTP_HOST;
pub use offsets::{CommittedPosition, PositionToCommit};
pub use owner::ConsumerScope;
pub use reading::{ConsumerPosition, ReadPlan, StreamEvent};
pub use settings::{ConsumerSettings, OffsetReset};
pub use transactions::StagePoll;

/// Maximum number of consumers per partition of `__consumer_offsets`.
pub(super) const CONSUMERS_MAX: usize = 20_000;
/// Maximum total size of the consumer names in one partition. The names are held in memory, in the
/// log and in every listing.
const NAMES_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The HTTP consumers of a partition's groups, by group and name.
#[derive(Debug, Default)]
pub(super) struct HttpConsumers {
    by_group: BTreeMap<GroupId, BTreeMap<String, HttpConsumer>>,
    count: usize,
    names_bytes: usize,
    /// The consumers that were used since responses were last sent.
    recently_used: Vec<ConsumerName>,
    /// A lower bound of the next time at which a consumer or a hand-over times out.
    next_expiry: Option<MonotonicTime>,
    /// The consumers whose checkpoint was put off, each with its deadline, earliest first.
    deferred: VecDeque<(MonotonicTime, ConsumerName)>,
}

/// The name of an HTTP consumer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ConsumerName {
    /// The consumer's group.
    pub group: GroupId,
    /// The instance name, unique within the group.
    pub instance: String,
}

impl ConsumerName {
    fn unknown_error(&self) -> CoordinationError {
        CoordinationError::UnknownInstance {
            group: self.group.to_string(),
            instance: self.instance.clone(),
        }
    }

    fn bytes(&self) -> usize {
        self.group.as_str().len() + self.instance.len()
    }
}

impl HttpConsumers {
    pub(super) fn groups(&self) -> impl Iterator<Item = &GroupId> {
        self.by_group.keys()
    }

    /// Returns the topics that consumers read without joining their groups.
    pub(super) fn manually_assigned_topics(&self) -> BTreeSet<(&GroupId, TopicId)> {
        let mut topics = BTreeSet::new();
        for (group, consumers) in &self.by_group {
            for consumer in consumers.values() {
                if let ConsumerSubscription::Partitions(partitions) = &consumer.subscription {
                    topics.extend(partitions.iter().map(|id| (group, id.topic_id)));
                }
            }
        }
        topics
    }

    /// Returns the number of consumers if adding `name` would exceed a limit.
    fn count_if_full(&self, name: &ConsumerName) -> Option<usize> {
        let is_full =
            self.count >= CONSUMERS_MAX || self.names_bytes + name.bytes() > NAMES_BYTES_MAX;
        is_full.then_some(self.count)
    }

    fn names(&self) -> Vec<ConsumerName> {
        let group_names = |(group, consumers): (&GroupId, &BTreeMap<String, HttpConsumer>)| {
            let names_in_group = consumers.keys().map(|instance| ConsumerName {
                group: group.clone(),
                instance: instance.clone(),
            });
            names_in_group.collect::<Vec<_>>()
        };
        self.by_group.iter().flat_map(group_names).collect()
    }

    fn get(&self, name: &ConsumerName) -> Option<&HttpConsumer> {
        self.by_group.get(&name.group)?.get(&name.instance)
    }

    fn get_mut(&mut self, name: &ConsumerName) -> Option<&mut HttpConsumer> {
        self.by_group.get_mut(&name.group)?.get_mut(&name.instance)
    }

    /// Records that a request has just used this consumer.
    fn mark_used(&mut self, name: &ConsumerName) {
        if self.recently_used.last() != Some(name) {
            self.recently_used.push(name.clone());
        }
    }

    /// Restarts the idle time of recently used consumers once their responses are sent, so that a
    /// slow commit does not count against them.
    pub(super) fn restart_idle_timers(&mut self, now: MonotonicTime) {
        for name in std::mem::take(&mut self.recently_used) {
            if let Some(consumer) = self.get_mut(&name) {
                consumer.used_at = now;
            }
        }
    }

    fn insert(&mut self, name: &ConsumerName, consumer: HttpConsumer) {
        self.next_expiry = earlier(self.next_expiry, consumer.expires_at());
        let group = self.by_group.entry(name.group.clone()).or_default();
        if group.insert(name.instance.clone(), consumer).is_none() {
            self.count += 1;
            self.names_bytes += name.bytes();
        }
    }

    fn remove(&mut self, name: &ConsumerName) -> Option<HttpConsumer> {
        let group = self.by_group.get_mut(&name.group)?;
        let removed = group.remove(&name.instance);
        if removed.is_some() {
            self.count -= 1;
            self.names_bytes -= name.bytes();
        }
        if group.is_empty() {
            self.by_group.remove(&name.group);
        }
        removed
    }

    /// Returns the earliest time at which a consumer may expire or needs a checkpoint.
    pub(super) fn next_deadline(&self) -> Option<MonotonicTime> {
        self.deferred
            .front()
            .map_or(self.next_expiry, |it| earlier(self.next_expiry, it.0))
    }

    /// Recomputes the earliest expiry time. Later requests can only postpone it.
    fn recompute_next_expiry(&mut self) {
        let consumers = self.by_group.values().flat_map(BTreeMap::values);
        self.next_expiry = consumers.map(HttpConsumer::next_timeout).min();
    }
}

fn earlier(current: Option<MonotonicTime>, other: MonotonicTime) -> Option<MonotonicTime> {
    Some(current.map_or(other, |current| current.min(other)))
}
