//! [`Client`]: one client process, with its connections, its cached metadata and its random choices.
//!
//! A method that sends a request makes one attempt and records it in the history. After a failure it
//! drops the cached route, so that [`Client::retry`] finds the new leader or coordinator.

mod connection;
mod error;
mod fetch;
mod http;
mod offsets;
mod produce;
mod proxy;
mod routing;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use trimaran_tests::history::{Attempt, Event, ValueId};
use trimaran_types::{Backoff, PartitionIndex};

use super::{BrokerAddress, Shared, Workload};
pub(crate) use error::{CallError, CallResult, check, outcome, tolerate};
pub(crate) use fetch::{Bound, Position, decode, observe_json};
pub(crate) use http::parse_records;
pub(crate) use offsets::Committer;
pub(crate) use produce::{Producer, base_offset, produce_request};
pub(crate) use proxy::Proxy;
pub(crate) use routing::{Coordinator, Replica};

/// How long a client waits for a connection, and for a response.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout that requests pass to the broker. It is shorter than [`REQUEST_TIMEOUT`], so that the
/// client also sees the broker's own timeouts.
pub(crate) const BROKER_TIMEOUT_MS: i32 = 4_000;

/// A partition of a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Partition {
    /// The topic's name.
    pub(crate) topic: String,
    /// The partition's index.
    pub(crate) index: PartitionIndex,
}

impl Partition {
    /// Names a partition.
    pub(crate) fn new(topic: &str, index: u32) -> Self {
        Self {
            topic: topic.to_owned(),
            index: PartitionIndex(index),
        }
    }

    /// Returns the index as Kafka's messages carry it.
    pub(crate) const fn wire_index(&self) -> i32 {
        self.index.0.cast_signed()
    }
}

impl std::fmt::Display for Partition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// A client of both front ends.
pub(crate) struct Client {
    /// The state that all clients share.
    pub(super) shared: Rc<Shared>,
    /// The source of this client's choices.
    pub(crate) rng: StdRng,
    workload: Option<Workload>,
    next_value: ValueId,
    /// The number of operations that remain in the current burst.
    burst: u32,
    routes: routing::Routes,
    connections: BTreeMap<String, connection::Connection>,
    http: Option<http::Connection>,
}

impl Client {
    /// Creates a client whose successes count for `workload`.
    pub(super) fn new(shared: &Rc<Shared>, workload: Option<Workload>) -> Self {
        let id = next_id(shared);
        Self {
            shared: Rc::clone(shared),
            rng: StdRng::seed_from_u64(shared.plan.seed ^ (u64::from(id) << 40)),
            workload,
            next_value: ValueId {
                producer: id,
                sequence: 0,
            },
            burst: 0,
            routes: routing::Routes::default(),
            connections: BTreeMap::new(),
            http: None,
        }
    }

    /// Returns a number that is unique within the run and higher than all earlier ones.
    pub(crate) fn next_id(&self) -> u32 {
        next_id(&self.shared)
    }

    /// Returns `count` new records for `partition`, in the form in which the history records them.
    pub(crate) fn new_records(&mut self, partition: &Partition, count: usize) -> Vec<Attempt> {
        let new_record = || {
            self.next_value.sequence += 1;
            Attempt {
                topic: partition.topic.clone(),
                partition: partition.index,
                value: self.next_value,
                ..Attempt::default()
            }
        };
        std::iter::repeat_with(new_record).take(count).collect()
    }

    /// Returns the time on the history's clock.
    pub(crate) fn now(&self) -> Duration {
        self.shared.recorder.now()
    }

    /// Adds an event to the history.
    pub(crate) fn record(&self, event: impl Into<Event>) {
        self.shared.recorder.record(event);
    }

    /// Reports a successful operation of this client's workload.
    pub(crate) fn report_success(&self) {
        if let Some(workload) = self.workload {
            let mut progress = self.shared.progress.borrow_mut();
            *progress.successes.entry(workload).or_default() += 1;
            progress.last_success.insert(workload, self.now());
        }
    }

    /// Reports an acknowledged write.
    pub(crate) fn report_write(&self, partition: &Partition) {
        let key = (partition.topic.clone(), partition.index.0);
        let mut progress = self.shared.progress.borrow_mut();
        progress.last_write.insert(key, self.now());
    }

    fn count_requests(&self, count: usize) {
        self.shared.progress.borrow_mut().operations += count as u64;
    }

    /// Returns whether the workloads are stopping.
    pub(crate) fn is_stopping(&self) -> bool {
        self.shared.is_stopping.get()
    }

    /// Returns `true` once in `count` calls on average.
    pub(crate) fn one_in(&mut self, count: u32) -> bool {
        self.rng.random_ratio(1, count)
    }

    /// Waits for at most `max_ms`, or very briefly during a burst, and returns whether the client
    /// should start another operation.
    pub(crate) async fn pause(&mut self, max_ms: u64) -> bool {
        let pause_ms = if self.burst > 0 {
            self.burst -= 1;
            self.rng.random_range(1..20)
        } else {
            if self.one_in(12) {
                self.burst = self.rng.random_range(2..6);
            }
            self.rng.random_range(max_ms / 4..=max_ms)
        };
        if self.one_in(20) {
            self.close_http();
        }
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        !self.is_stopping()
    }

    /// Repeats `attempt` while its error is retriable, until `limit` has passed or the workloads
    /// stop, and returns the last result.
    pub(crate) async fn retry<T>(
        &mut self,
        limit: Duration,
        mut attempt: impl AsyncFnMut(&mut Self) -> CallResult<T>,
    ) -> CallResult<T> {
        let (start, mut backoff) = (self.now(), Backoff::from_millis(50, 1_000));
        loop {
            let result = Box::pin(attempt(self)).await;
            let is_over = self.is_stopping() || self.now().saturating_sub(start) >= limit;
            if is_over || !result.as_ref().is_err_and(CallError::is_retriable) {
                return result;
            }
            // An isolated broker can keep responding with errors, so try another one.
            self.close_http();
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    fn random_broker(&mut self) -> &BrokerAddress {
        let brokers = &self.shared.plan.brokers;
        &brokers[self.rng.random_range(0..brokers.len())]
    }
}

fn next_id(shared: &Shared) -> u32 {
    shared.last_id.set(shared.last_id.get() + 1);
    shared.last_id.get()
}
