//! HTTP consumers: members that send no heartbeats of their own, because what speaks for them is a
//! client that comes by now and then.
//!
//! The coordinator keeps them: how they read, what they want, where they stand. It sends their
//! heartbeats itself, at once, so a rebalance among them is over before anybody is answered. All of it
//! is in the groups' log, so a consumer goes on under its id wherever its group is coordinated.
//!
//! Two kinds of state are persisted, and must not be confused. A *commit* stores an offset for the group, and
//! every later member sees it. A *checkpoint* stores the consumer instance with its positions, and only serves
//! to continue that instance at another coordinator.
//!
//! A poll acknowledges the records of the previous poll, and automatic commits cover only acknowledged records.
//! A stream acknowledges nothing, so its records are committed only on request.

mod consumer;
mod lifecycle;
mod membership;
#[cfg(test)]
mod model_test;
mod offsets;
mod position;
mod reading;
mod settings;
pub(super) mod stored;

use std::collections::BTreeMap;

use trimaran_coordinator::GroupId;
use trimaran_types::MonotonicTime;

use consumer::HttpConsumer;

pub use consumer::{Interest, ReaderId};
pub use lifecycle::Settled;
pub(crate) use membership::HTTP_HOST;
pub use offsets::{CommittedPosition, PositionToCommit};
pub use reading::{Moved, ReadPlan, ReadPosition};
pub use settings::{ConsumerSettings, OffsetReset, RecordFormat};

/// Consumers that one partition of the groups' log may hold.
pub(super) const CONSUMERS_MAX: usize = 20_000;
/// Bytes that their names may have together. They stand in memory, in the log, and in every list.
const NAMES_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The HTTP consumers of a partition's groups, by group and name.
#[derive(Debug, Default)]
pub(super) struct HttpConsumers {
    by_group: BTreeMap<GroupId, BTreeMap<String, HttpConsumer>>,
    count: usize,
    names_bytes: usize,
    /// Those that were used since answers went out last.
    heard: Vec<ConsumerName>,
    /// None expires before.
    next_expiry: Option<MonotonicTime>,
}

/// The name of an HTTP consumer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConsumerName {
    /// Its group.
    pub group: GroupId,
    /// Its own name in the group.
    pub instance: String,
}

impl ConsumerName {
    fn bytes(&self) -> usize {
        self.group.as_str().len() + self.instance.len()
    }
}

impl HttpConsumers {
    pub(super) fn groups(&self) -> impl Iterator<Item = &GroupId> {
        self.by_group.keys()
    }

    /// How many there are, if there is no room for another one of this name.
    fn full_for(&self, name: &ConsumerName) -> Option<usize> {
        let is_full =
            self.count >= CONSUMERS_MAX || self.names_bytes + name.bytes() > NAMES_BYTES_MAX;
        is_full.then_some(self.count)
    }

    fn names(&self) -> Vec<ConsumerName> {
        let named = |(group, consumers): (&GroupId, &BTreeMap<String, HttpConsumer>)| {
            let of_group = consumers.keys().map(|instance| ConsumerName {
                group: group.clone(),
                instance: instance.clone(),
            });
            of_group.collect::<Vec<_>>()
        };
        self.by_group.iter().flat_map(named).collect()
    }

    fn get(&self, name: &ConsumerName) -> Option<&HttpConsumer> {
        self.by_group.get(&name.group)?.get(&name.instance)
    }

    fn get_mut(&mut self, name: &ConsumerName) -> Option<&mut HttpConsumer> {
        self.by_group.get_mut(&name.group)?.get_mut(&name.instance)
    }

    /// A client has just shown that it wants this consumer.
    fn hear(&mut self, name: &ConsumerName) {
        if self.heard.last() != Some(name) {
            self.heard.push(name.clone());
        }
    }

    /// The answers are out: from now on a client can come back, however long they took.
    pub(super) fn answered(&mut self, now: MonotonicTime) {
        for name in std::mem::take(&mut self.heard) {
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

    /// When the next consumer may expire.
    pub(super) const fn next_expiry(&self) -> Option<MonotonicTime> {
        self.next_expiry
    }

    /// Looks for the next one to expire. Uses since then only make it later.
    fn find_next_expiry(&mut self) {
        let all = self.by_group.values().flat_map(BTreeMap::values);
        self.next_expiry = all.map(HttpConsumer::expires_at).min();
    }
}

fn earlier(known: Option<MonotonicTime>, other: MonotonicTime) -> Option<MonotonicTime> {
    Some(known.map_or(other, |known| known.min(other)))
}
