//! [`SingleFlight`]: runs one query per key at a time and shares its result, with at most [`IN_FLIGHT_MAX`] in flight.
//!
//! A result is fresh only for callers that arrived before the query started. Later callers share
//! the next query.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use trimaran_types::TopicIdPartition;

/// The maximum number of concurrent queries.
const IN_FLIGHT_MAX: usize = 64;

/// The queries in flight, with results of type `T`.
#[derive(Debug)]
pub(super) struct SingleFlight<T, K = TopicIdPartition> {
    keys: Mutex<HashMap<K, Arc<KeyState<T>>>>,
    permits: Semaphore,
}

/// The query state of one key.
#[derive(Debug)]
struct KeyState<T> {
    /// The number of queries started.
    started: AtomicU64,
    /// The number and result of the last completed query. The lock holder runs the next one.
    last: tokio::sync::Mutex<Option<(u64, T)>>,
}

impl<T, K> Default for SingleFlight<T, K> {
    fn default() -> Self {
        Self {
            keys: Mutex::default(),
            permits: Semaphore::new(IN_FLIGHT_MAX),
        }
    }
}

impl<T: Clone, K: Copy + Eq + Hash> SingleFlight<T, K> {
    /// Returns the result of a query that started after this call, or `None` if no permit became
    /// free within `timeout`.
    pub(super) async fn run(
        &self,
        key: K,
        timeout: std::time::Duration,
        query: impl Future<Output = T>,
    ) -> Option<T> {
        let guard = self.register(key);
        let seen = guard.state.started.load(Ordering::SeqCst);
        let mut last = guard.state.last.lock().await;
        if let Some((number, result)) = &*last
            && *number > seen
        {
            return Some(result.clone());
        }
        let permit = tokio::time::timeout(timeout, self.permits.acquire()).await;
        let _permit = permit.ok()?.ok()?;
        let number = guard.state.started.fetch_add(1, Ordering::SeqCst) + 1;
        let result = query.await;
        *last = Some((number, result.clone()));
        Some(result)
    }

    fn register(&self, key: K) -> CallerGuard<'_, T, K> {
        let mut keys = self.keys.lock();
        let state = keys.entry(key).or_insert_with(|| {
            Arc::new(KeyState {
                started: AtomicU64::new(0),
                last: tokio::sync::Mutex::new(None),
            })
        });
        CallerGuard {
            flights: self,
            key,
            state: Arc::clone(state),
        }
    }
}

/// Removes the key's state when its last caller finishes.
struct CallerGuard<'a, T, K: Eq + Hash> {
    flights: &'a SingleFlight<T, K>,
    key: K,
    state: Arc<KeyState<T>>,
}

impl<T, K: Eq + Hash> Drop for CallerGuard<'_, T, K> {
    fn drop(&mut self) {
        let keys = &self.flights.keys;
        let mut keys = keys.lock();
        // Two references mean no other caller: one is in the map, the other is `self.state`.
        if Arc::strong_count(&self.state) <= 2 {
            keys.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt as _;
    use futures_util::future::join_all;
    use tokio::sync::oneshot;
    use trimaran_types::{PartitionIndex, TopicId};

    use super::*;

    const LONG: Duration = Duration::from_secs(20);

    fn partition(number: u32) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(1)),
            partition: PartitionIndex(number),
        }
    }

    #[tokio::test]
    async fn callers_during_a_query_share_the_next_one() {
        let flights = SingleFlight::default();
        let calls = AtomicU64::new(0);
        let count = || async { calls.fetch_add(1, Ordering::SeqCst) + 1 };
        let (result, receiver) = oneshot::channel::<u64>();
        let mut first =
            Box::pin(flights.run(partition(0), LONG, async { receiver.await.unwrap() }));
        assert_eq!(first.as_mut().now_or_never(), None);
        let mut later = Box::pin(join_all(
            (0..100).map(|_| flights.run(partition(0), LONG, count())),
        ));
        assert!(later.as_mut().now_or_never().is_none());
        // Another partition does not wait.
        assert_eq!(flights.run(partition(1), LONG, count()).await, Some(1));
        result.send(0).unwrap();
        assert_eq!(first.as_mut().await, Some(0));
        drop(first);
        // The first query started before these callers arrived, so they do not use its result.
        assert_eq!(later.as_mut().await, vec![Some(2); 100]);
        drop(later);
        assert!(flights.keys.lock().is_empty());
    }

    #[tokio::test]
    async fn next_caller_takes_over_a_cancelled_query() {
        let flights = SingleFlight::default();
        let mut first = Box::pin(flights.run(partition(0), LONG, std::future::pending::<u64>()));
        assert_eq!(first.as_mut().now_or_never(), None);
        let mut second = Box::pin(flights.run(partition(0), LONG, std::future::ready(7)));
        assert_eq!(second.as_mut().now_or_never(), None);
        drop(first);
        assert_eq!(second.await, Some(7));
    }

    #[tokio::test(start_paused = true)]
    async fn run_returns_none_without_a_permit() {
        let flights = SingleFlight::default();
        let mut open: Vec<_> = (0..64)
            .map(|number| {
                Box::pin(flights.run(partition(number), LONG, std::future::pending::<u64>()))
            })
            .collect();
        for query in &mut open {
            assert_eq!(query.as_mut().now_or_never(), None);
        }
        let late = flights.run(partition(64), LONG, std::future::ready(1));
        assert_eq!(late.await, None);
    }
}
