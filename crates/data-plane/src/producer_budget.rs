//! [`ProducerBudget`]: limits the memory in which all logs of a broker remember producer ids and
//! idempotency keys.
//!
//! Each owner counts the producers of its log. Above the limit, one task lists them, and has the owners
//! evict the oldest ones of the heaviest principals. A producer with an open transaction is never listed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use trimaran_commit_log::{EvictableProducer, Evictions, ProducerAccount, eviction_quotas};
use trimaran_types::{Timestamp, TopicId, TopicPartition};

use crate::partition::PartitionHandle;
use crate::replicas::Replicas;

/// The memory that a producer in one log takes on average, in bytes.
const PRODUCER_BYTES: usize = 256;
/// How long an eviction determines the window of deduplication.
const WINDOW_PERIOD: Duration = Duration::from_secs(10 * 60);
/// How long a round waits for an owner, whose disk may hang.
const OWNER_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of producers in all logs, and its limit.
#[derive(Debug)]
pub struct ProducerBudget {
    producers_max: usize,
    producers: AtomicUsize,
    exceeded: Notify,
    evicted: AtomicU64,
    shortest_window: Mutex<Option<(Instant, DeduplicationWindow)>>,
}

/// For how long after a write a partition has recognised its retry, before an eviction ended that.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeduplicationWindow {
    /// The partition.
    pub partition: TopicPartition,
    /// The age of its most recently active producer that was evicted.
    pub length: Duration,
}

impl ProducerBudget {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            producers_max: bytes_max / PRODUCER_BYTES,
            producers: AtomicUsize::new(0),
            exceeded: Notify::new(),
            evicted: AtomicU64::new(0),
            shortest_window: Mutex::new(None),
        }
    }

    /// Returns the estimated memory of all producers.
    pub fn used_bytes(&self) -> usize {
        self.producers.load(Ordering::Relaxed) * PRODUCER_BYTES
    }

    /// Returns the number of producers that were evicted before they expired.
    pub fn evicted_count(&self) -> u64 {
        self.evicted.load(Ordering::Relaxed)
    }

    /// Returns the shortest window that an eviction of the last ten minutes has left.
    pub fn shortest_window(&self) -> Option<DeduplicationWindow> {
        let (evicted_at, window) = self.shortest_window.lock().clone()?;
        (evicted_at.elapsed() < WINDOW_PERIOD).then_some(window)
    }

    pub(crate) fn record_evictions(
        &self,
        partition: &TopicPartition,
        evictions: Evictions,
        now: Timestamp,
    ) {
        self.evicted.fetch_add(evictions.count, Ordering::Relaxed);
        let age_ms = now.0.saturating_sub(evictions.latest_activity.0);
        let length = Duration::from_millis(age_ms.max(0).unsigned_abs());
        let mut shortest = self.shortest_window.lock();
        // Steady evictions renew the window well before it ends, so that it never seems to recover.
        let is_replaced = |(evicted_at, window): &(Instant, DeduplicationWindow)| {
            length <= window.length
                || evicted_at.elapsed() >= WINDOW_PERIOD
                || (window.partition == *partition && evicted_at.elapsed() >= WINDOW_PERIOD / 2)
        };
        if shortest.as_ref().is_none_or(is_replaced) {
            let partition = partition.clone();
            *shortest = Some((Instant::now(), DeduplicationWindow { partition, length }));
        }
    }

    /// Returns how many producers to evict. A round frees an eighth of the budget, so that rounds are rare.
    fn excess(&self) -> Option<usize> {
        let producers = self.producers.load(Ordering::Relaxed);
        (producers > self.producers_max).then(|| producers - self.count_after_round())
    }

    const fn count_after_round(&self) -> usize {
        self.producers_max - self.producers_max / 8
    }
}

/// One log's part of the [`ProducerBudget`], which it returns when it is dropped.
#[derive(Debug)]
pub(crate) struct ProducerShare {
    budget: Arc<ProducerBudget>,
    producers: usize,
}

impl ProducerShare {
    pub(crate) fn new(budget: Arc<ProducerBudget>, producers: usize) -> Self {
        let mut share = Self {
            budget,
            producers: 0,
        };
        share.resize(producers);
        share
    }

    pub(crate) fn resize(&mut self, producers: usize) {
        let before = std::mem::replace(&mut self.producers, producers);
        let budget = &self.budget;
        if producers < before {
            budget
                .producers
                .fetch_sub(before - producers, Ordering::Relaxed);
        } else if producers > before {
            budget
                .producers
                .fetch_add(producers - before, Ordering::Relaxed);
            if budget.excess().is_some() {
                budget.exceeded.notify_one();
            }
        }
    }
}

impl Drop for ProducerShare {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// Whose producers compete with each other. The log does not name the principal of a Kafka producer, so
/// a follower or a restarted leader charges it to the topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Principal(ProducerAccount),
    Topic(TopicId),
}

/// How many of an account's oldest producers one log evicts.
pub(crate) type EvictionQuotas = BTreeMap<Option<ProducerAccount>, usize>;

impl Replicas {
    /// Evicts producers whenever the logs exceed their budget. Runs until it is dropped.
    pub async fn enforce_producer_budget(self: Arc<Self>) {
        let budget = self.producer_budget();
        loop {
            budget.exceeded.notified().await;
            while budget.excess().is_some() {
                if !self.evict_producers().await {
                    tokio::time::sleep(OWNER_TIMEOUT).await;
                }
            }
        }
    }

    /// Estimates the window of deduplication after a start, because evictions are not stored. If the budget is as
    /// full as evictions leave it, the window reaches back to the producer that the next one would take.
    pub async fn estimate_deduplication_window(&self) {
        let budget = self.producer_budget();
        if budget.producers.load(Ordering::Relaxed) < budget.count_after_round() {
            return;
        }
        let handles = self.table().all();
        let logs = list_producers(&handles).await;
        for (log, quotas) in plan_evictions(&logs, 1) {
            let candidates = logs[log]
                .1
                .iter()
                .filter(|producer| quotas.contains_key(&producer.account));
            if let Some(latest_activity) = candidates.map(|producer| producer.last_activity).min() {
                budget.record_evictions(
                    handles[log].topic(),
                    Evictions {
                        count: 0,
                        latest_activity,
                    },
                    self.context().clock.now(),
                );
            }
        }
    }

    /// Runs one round, and returns whether it has found a producer to evict.
    async fn evict_producers(&self) -> bool {
        let handles = self.table().all();
        let logs = list_producers(&handles).await;
        let excess = self.producer_budget().excess().unwrap_or(0);
        let planning = trimaran_runtime::spawn_blocking(move || plan_evictions(&logs, excess));
        let plan = planning.await.unwrap_or_default();
        let evictions = plan
            .into_iter()
            .map(|(log, quotas)| timeout(OWNER_TIMEOUT, handles[log].evict_producers(quotas)));
        !join_all(evictions.collect::<Vec<_>>()).await.is_empty()
    }
}

async fn list_producers(handles: &[PartitionHandle]) -> Vec<(TopicId, Vec<EvictableProducer>)> {
    let list = async |handle: &PartitionHandle| {
        let listed = timeout(OWNER_TIMEOUT, handle.evictable_producers()).await;
        (handle.id().topic_id, listed.unwrap_or_default())
    };
    join_all(handles.iter().map(list).collect::<Vec<_>>()).await
}

/// Selects the oldest `excess` producers of the heaviest holders, and returns the quotas by index of the log.
fn plan_evictions(
    logs: &[(TopicId, Vec<EvictableProducer>)],
    excess: usize,
) -> BTreeMap<usize, EvictionQuotas> {
    let mut by_holder: BTreeMap<Holder, Vec<(Timestamp, usize)>> = BTreeMap::new();
    for (log, (topic, producers)) in logs.iter().enumerate() {
        for producer in producers {
            let holder = producer
                .account
                .map_or(Holder::Topic(*topic), Holder::Principal);
            by_holder
                .entry(holder)
                .or_default()
                .push((producer.last_activity, log));
        }
    }
    let counts = by_holder
        .iter()
        .map(|(holder, producers)| (*holder, producers.len()));
    let mut plan: BTreeMap<usize, EvictionQuotas> = BTreeMap::new();
    for (holder, quota) in eviction_quotas(&counts.collect(), excess) {
        let mut producers = by_holder.remove(&holder).unwrap_or_default();
        if quota < producers.len() {
            producers.select_nth_unstable(quota);
        }
        let account = match holder {
            Holder::Principal(account) => Some(account),
            Holder::Topic(_) => None,
        };
        for (_, log) in producers.into_iter().take(quota) {
            *plan.entry(log).or_default().entry(account).or_default() += 1;
        }
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(number: u128) -> TopicId {
        TopicId::from_uuid(uuid::Uuid::from_u128(number))
    }

    fn active_at(
        account: Option<ProducerAccount>,
        times: std::ops::Range<i64>,
    ) -> Vec<EvictableProducer> {
        let producer = |time| EvictableProducer {
            account,
            last_activity: Timestamp(time),
        };
        times.map(producer).collect()
    }

    #[test]
    fn oldest_producers_of_the_heaviest_principal_are_evicted_in_whichever_log() {
        let [heavy, light] =
            ["User:heavy", "User:light"].map(|name| Some(ProducerAccount::from_principal(name)));
        let logs = [
            (
                topic(1),
                [active_at(light, 0..5), active_at(heavy, 12..30)].concat(),
            ),
            (topic(2), active_at(heavy, 10..13)),
            (topic(2), active_at(None, 0..8)),
        ];
        let expected = [(0, [(heavy, 2)].into()), (1, [(heavy, 3)].into())];
        assert_eq!(plan_evictions(&logs, 5), expected.into());
    }

    #[test]
    fn producers_without_a_principal_compete_by_topic() {
        let logs = [
            (topic(1), active_at(None, 0..4)),
            (topic(2), active_at(None, 50..54)),
            (topic(2), active_at(None, 60..64)),
        ];
        assert_eq!(plan_evictions(&logs, 3), [(1, [(None, 3)].into())].into());
    }

    #[test]
    fn shares_of_many_threads_add_up_and_are_returned() {
        let budget = Arc::new(ProducerBudget::new(800 * PRODUCER_BYTES));
        let grow = || {
            let mut share = ProducerShare::new(Arc::clone(&budget), 7);
            (0..10_000).for_each(|step| share.resize(step * 7 % 250));
            share.resize(250);
            share
        };
        let shares = std::thread::scope(|scope| {
            [(); 4]
                .map(|()| scope.spawn(grow))
                .map(|thread| thread.join().unwrap())
        });
        assert_eq!(budget.excess(), Some(300));
        drop(shares);
        assert_eq!(budget.used_bytes(), 0);
    }
}
