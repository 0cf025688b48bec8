//! [`ObjectStore`]: the object store that all brokers of a run share, with its faults.
//!
//! A write is queued in the store with the time at which it takes effect, so it does not depend on
//! its caller: it can take effect after the caller has seen an error, or has been killed.

mod checkpoints;
mod client;
mod deleted_keys;
mod objects;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use trimaran_remote_log::store::{Condition, StoreError, Version};

use crate::runtime::{elapsed, random};
pub(crate) use client::StoreClient;
pub(crate) use objects::Objects;

thread_local! {
    static STORE: RefCell<ObjectStore> = RefCell::default();
}

/// Runs `action` on the store, after the writes that are due.
pub(crate) fn with<T>(action: impl FnOnce(&mut ObjectStore) -> T) -> T {
    STORE.with_borrow_mut(|store| {
        store.apply_due_writes();
        action(store)
    })
}

/// What a fault does to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The request has no effect, and fails after up to this time.
    Outage(Duration),
    /// The request and the response each take up to this much longer.
    Delay(Duration),
    /// The request fails, before or after it has taken effect.
    Error,
    /// A write or deletion fails, and takes effect much later.
    LateWrite,
    /// The store rejects the requests beyond this number in each second.
    Throttle(u64),
    /// A segment is stored with a flipped bit or without its end, and its write succeeds.
    Corruption,
}

/// A fault of the store.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fault {
    pub(crate) effect: Effect,
    /// The id of the only broker that it affects.
    pub(crate) broker: Option<u32>,
    /// It affects one in this many requests.
    pub(crate) one_in: u64,
}

impl Fault {
    /// Starts the fault.
    pub(crate) fn start(self) -> ActiveFault {
        with(|store| {
            let id = store.next_id();
            store.faults.insert(id, self);
            ActiveFault(id)
        })
    }
}

/// A fault that lasts until this value is dropped.
pub(crate) struct ActiveFault(u64);

impl Drop for ActiveFault {
    fn drop(&mut self) {
        with(|store| store.faults.remove(&self.0));
    }
}

/// A request that changes objects.
enum Write {
    Put {
        key: String,
        bytes: Bytes,
        condition: Condition,
        is_corrupted: bool,
    },
    Delete(Vec<String>),
}

/// A write on its way, and the channel for its result.
type QueuedWrite = (Write, oneshot::Sender<Result<Version, StoreError>>);

/// The time at which a queued write takes effect, and a number that makes it unique.
type WriteId = (Duration, u64);

#[derive(Default)]
pub(crate) struct ObjectStore {
    pub(crate) objects: Objects,
    /// The longest delay of a request or a response without a fault.
    pub(crate) latency_max: Duration,
    faults: BTreeMap<u64, Fault>,
    writes: BTreeMap<WriteId, QueuedWrite>,
    /// The current second, and the requests in it that a throttle has counted.
    throttled: (u64, u64),
    last_id: u64,
}

impl ObjectStore {
    /// Returns whether a write has yet to take effect.
    pub(crate) fn has_queued_writes(&self) -> bool {
        !self.writes.is_empty()
    }

    const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Returns the faults of `broker`.
    fn faults_of(&self, broker: u32) -> impl Iterator<Item = &Fault> {
        let faults = self.faults.values();
        faults.filter(move |it| it.broker.is_none_or(|id| id == broker))
    }

    /// Draws what the faults do to one request of `broker`.
    fn draw_effects(&self, broker: u32) -> Vec<Effect> {
        let drawn = self
            .faults_of(broker)
            .filter(|it| random::one_in(it.one_in));
        drawn.map(|it| it.effect).collect()
    }

    /// Counts a request, and returns whether it exceeds `limit` in the current second.
    fn exceeds_rate(&mut self, limit: u64) -> bool {
        let second = elapsed().as_secs();
        if self.throttled.0 != second {
            self.throttled = (second, 0);
        }
        self.throttled.1 += 1;
        self.throttled.1 > limit
    }

    fn queue(&mut self, delay: Duration, write: QueuedWrite) -> WriteId {
        let id = (elapsed() + delay, self.next_id());
        self.writes.insert(id, write);
        id
    }

    fn apply_due_writes(&mut self) {
        while let Some(entry) = self.writes.first_entry()
            && entry.key().0 <= elapsed()
        {
            let (write, reply) = entry.remove();
            let result = match write {
                Write::Put {
                    key,
                    bytes,
                    condition,
                    is_corrupted,
                } => self.objects.put(key, bytes, &condition, is_corrupted),
                Write::Delete(keys) => {
                    self.objects.delete(&keys);
                    Ok(Version::default())
                }
            };
            let _ = reply.send(result);
        }
    }
}
