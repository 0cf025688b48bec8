//! [`LeaderProof`]: confirms that this broker is still the leader before it reports a log's end offset.
//!
//! A paused or partitioned broker acts as leader until it receives newer metadata. A consumer that
//! has read further from a later leader must not get an earlier end offset or
//! `OFFSET_OUT_OF_RANGE`, or it would reset its position (guarantee P-VISIBLE). There are three
//! proofs:
//! - the lease from the last heartbeat, which needs no request (ADR 0015);
//! - a linearizable read from the controllers;
//! - without a controller quorum, a response from every replica that could have been elected (ADR
//!   0033).

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use trimaran_limits::Limit;
use trimaran_types::{BrokerId, LeaderEpoch, TopicIdPartition};

use crate::context::BrokerContext;
use crate::network::{FollowerView, PartitionLeadership};
use crate::partition::{PartitionError, PartitionHandle};

/// How long the controllers may take to confirm a leadership.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a follower may take to confirm a leadership.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Proves that this broker leads.
#[derive(Debug)]
pub(super) struct LeaderProof {
    context: BrokerContext,
    queries: SingleFlight<Option<PartitionLeadership>>,
    /// One request to each follower broker serves all partitions that wait for it.
    follower_requests: SingleFlight<Option<FollowerView>, BrokerId>,
    /// Set when the controllers fail to respond, and cleared by a response or a valid lease. While
    /// it is set, the followers are queried first.
    quorum_is_unavailable: AtomicBool,
}

impl LeaderProof {
    pub(super) fn new(context: BrokerContext) -> Self {
        Self {
            context,
            queries: SingleFlight::default(),
            follower_requests: SingleFlight::default(),
            quorum_is_unavailable: AtomicBool::new(false),
        }
    }

    /// Returns whether the lease proves that no leader after `epoch` has exposed more records than
    /// this broker has.
    pub(super) fn by_lease(&self, partition: TopicIdPartition, epoch: LeaderEpoch) -> bool {
        let Some(lease) = *self.context.lease.borrow() else {
            return false;
        };
        let image = self.context.current_image();
        let local = self.context.broker_id;
        let is_leader = image.partition(partition).is_some_and(|state| {
            // Completing a reassignment may remove this broker from the ISR immediately.
            let is_removing = state.removing_replicas.contains(&local);
            let is_reassigning = is_removing || state.adding_replicas.contains(&local);
            state.leader == Some(local) && state.leader_epoch == epoch && !is_reassigning
        });
        let is_lease_valid = lease.is_valid(Instant::now(), image.position.next_offset);
        if is_lease_valid {
            self.quorum_is_unavailable.store(false, Ordering::Relaxed);
        }
        is_leader && is_lease_valid
    }

    /// Confirms through the controllers or the followers that this broker leads in `epoch`.
    ///
    /// # Errors
    /// Returns `Deposed` if it does not, and the retriable `Unconfirmed` if neither can confirm it.
    pub(super) async fn confirm(
        &self,
        handle: &PartitionHandle,
        epoch: Option<LeaderEpoch>,
    ) -> Result<(), PartitionError> {
        if self.quorum_is_unavailable.load(Ordering::Relaxed) {
            return match self.by_followers(handle, epoch).await {
                Err(PartitionError::Unconfirmed) => self.by_controllers(handle, epoch).await,
                result => result,
            };
        }
        match self.by_controllers(handle, epoch).await {
            Err(PartitionError::Unconfirmed) => self.by_followers(handle, epoch).await,
            result => result,
        }
    }

    /// Confirms that no other electable replica has seen a later leader epoch. A replica becomes
    /// leader only after its own metadata shows the election, so this proves that no later leader
    /// was active when the call started.
    fn by_followers<'a>(
        &'a self,
        handle: &'a PartitionHandle,
        epoch: Option<LeaderEpoch>,
    ) -> BoxFuture<'a, Result<(), PartitionError>> {
        Box::pin(async move {
            let (local, partition) = (self.context.broker_id, handle.id());
            let deposed = || PartitionError::Deposed { partition };
            let in_isr =
                tokio::time::timeout(FOLLOWER_TIMEOUT, handle.followers_in_maximal_isr()).await;
            let in_isr = in_isr.map_err(|_| PartitionError::Unconfirmed)?;
            let mut electable = BTreeSet::from_iter(in_isr.ok_or_else(deposed)?);
            let image = self.context.current_image();
            let state = image.partition(partition).ok_or_else(deposed)?;
            electable.extend(state.isr.iter().chain(&state.eligible_leader_replicas));
            electable.remove(&local);
            let views = join_all(
                electable
                    .into_iter()
                    .map(|follower_id| self.follower_view(follower_id)),
            )
            .await;
            // The followers compared their metadata with an image that may be newer than the one above.
            let image = self.context.current_image();
            let state = image.partition(partition).ok_or_else(deposed)?;
            if state.leader != Some(local) || Some(state.leader_epoch) != epoch {
                return Err(deposed());
            }
            check_follower_views(&views, partition, state.leader_epoch)
        })
    }

    async fn follower_view(&self, follower: BrokerId) -> Option<FollowerView> {
        let request = async {
            let image = self.context.current_image();
            let address = &image.brokers.get(follower)?.inter_node_address;
            let (network, end) = (&self.context.network, image.position.next_offset);
            let response = network.follower_view(follower, address, end, FOLLOWER_TIMEOUT);
            response.await
        };
        let shared = self
            .follower_requests
            .run(follower, FOLLOWER_TIMEOUT, request);
        shared.await.flatten()
    }

    /// Confirms with the controllers that this broker leads in `epoch`.
    ///
    /// # Errors
    /// Returns `Deposed` if it does not, and the retriable `Unconfirmed` if no controller responds.
    fn by_controllers<'a>(
        &'a self,
        handle: &'a PartitionHandle,
        epoch: Option<LeaderEpoch>,
    ) -> BoxFuture<'a, Result<(), PartitionError>> {
        Box::pin(async move {
            let (network, partition) = (&self.context.network, handle.id());
            let query = network.leadership(handle.topic(), CONFIRM_TIMEOUT);
            let response = self.queries.run(partition, CONFIRM_TIMEOUT, query);
            let response = response.await.flatten();
            self.quorum_is_unavailable
                .store(response.is_none(), Ordering::Relaxed);
            check_leadership(response, partition, self.context.broker_id, epoch)
        })
    }
}

/// Checks the followers' views. Any one follower can refute the leadership, but all must respond to
/// confirm it.
fn check_follower_views(
    views: &[Option<FollowerView>],
    partition: TopicIdPartition,
    epoch: LeaderEpoch,
) -> Result<(), PartitionError> {
    let refutes = |view: &FollowerView| match view {
        FollowerView::NotNewer => false,
        FollowerView::Newer(led) => led.get(&partition) != Some(&epoch),
    };
    if views.iter().flatten().any(refutes) {
        Err(PartitionError::Deposed { partition })
    } else if views.contains(&None) {
        Err(PartitionError::Unconfirmed)
    } else {
        Ok(())
    }
}

/// Checks the controllers' response against this broker's id and leader epoch.
fn check_leadership(
    response: Option<PartitionLeadership>,
    partition: TopicIdPartition,
    local: BrokerId,
    epoch: Option<LeaderEpoch>,
) -> Result<(), PartitionError> {
    let Some(PartitionLeadership { topic_id, leader }) = response else {
        return Err(PartitionError::Unconfirmed);
    };
    let local = epoch.map(|epoch| (local, epoch));
    if topic_id == partition.topic_id && leader.is_some() && leader == local {
        return Ok(());
    }
    Err(PartitionError::Deposed { partition })
}

/// The maximum number of concurrent queries.
const IN_FLIGHT_MAX: usize = 64;

/// The queries in flight, with results of type `T`.
///
/// A result is fresh only for callers that arrived before the query started. Later callers share
/// the next query.
#[derive(Debug)]
pub(super) struct SingleFlight<T, K = TopicIdPartition> {
    keys: Mutex<HashMap<K, Arc<KeyState<T>>>>,
    permits: Semaphore,
}

/// The query state of one key.
#[derive(Debug)]
struct KeyState<T> {
    /// Changes only under the lock of the keys. The reference count would not do, because a caller
    /// releases its reference after that lock.
    callers: AtomicU64,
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
        if permit.is_err() {
            Limit::LeaderConfirmations.report(format_args!(
                "{IN_FLIGHT_MAX} confirmations wait for other nodes"
            ));
        }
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
                callers: AtomicU64::new(0),
                started: AtomicU64::new(0),
                last: tokio::sync::Mutex::new(None),
            })
        });
        state.callers.fetch_add(1, Ordering::Relaxed);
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
        if self.state.callers.fetch_sub(1, Ordering::Relaxed) == 1 {
            keys.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use futures_util::future::join_all;
    use tokio::sync::oneshot;
    use trimaran_types::{KafkaError, PartitionIndex, TopicId};

    use super::*;

    const LOCAL: BrokerId = BrokerId(1);
    const EPOCH: LeaderEpoch = LeaderEpoch(4);

    #[test]
    fn every_electable_follower_must_confirm_and_any_can_refute() {
        let partition = TopicIdPartition {
            topic_id: "AAAAAAAAAAAAAAAAAAAAAQ".parse().unwrap(),
            partition: PartitionIndex(0),
        };
        let newer = |epoch: Option<LeaderEpoch>| {
            let led = epoch.map(|epoch| (partition, epoch)).into_iter().collect();
            Some(FollowerView::Newer(std::sync::Arc::new(led)))
        };
        let deposed = Err(PartitionError::Deposed { partition });
        let same = Some(FollowerView::NotNewer);
        for (views, expected) in [
            (vec![], Ok(())),
            (vec![same.clone(), newer(Some(EPOCH))], Ok(())),
            (vec![same.clone(), None], Err(PartitionError::Unconfirmed)),
            (vec![same, newer(Some(EPOCH.next()))], deposed.clone()),
            (vec![None, newer(None)], deposed),
        ] {
            let result = check_follower_views(&views, partition, EPOCH);
            assert_eq!(result, expected, "{views:?}");
        }
    }

    #[test]
    fn leadership_requires_matching_topic_id_broker_and_epoch() {
        let topic_id: TopicId = "AAAAAAAAAAAAAAAAAAAAAQ".parse().unwrap();
        let recreated: TopicId = "AAAAAAAAAAAAAAAAAAAAAg".parse().unwrap();
        let partition = TopicIdPartition {
            topic_id,
            partition: PartitionIndex(0),
        };
        let deposed = Some(KafkaError::NotLeaderOrFollower);
        let table = [
            (Some((topic_id, Some((LOCAL, EPOCH)))), None),
            (Some((topic_id, Some((LOCAL, EPOCH.next())))), deposed),
            (Some((topic_id, Some((BrokerId(2), EPOCH)))), deposed),
            (Some((topic_id, None)), deposed),
            (Some((recreated, Some((LOCAL, EPOCH)))), deposed),
            (None, Some(KafkaError::OffsetNotAvailable)),
        ];
        for (response, expected) in table {
            let response =
                response.map(|(topic_id, leader)| PartitionLeadership { topic_id, leader });
            for (epoch, expected) in [(Some(EPOCH), expected), (None, expected.or(deposed))] {
                let result = check_leadership(response, partition, LOCAL, epoch);
                let error = result.err().map(|failure| failure.kafka_error());
                assert_eq!(error, expected, "{response:?}");
            }
        }
    }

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

    #[test]
    fn concurrent_callers_leave_no_key_behind() {
        let flights = &SingleFlight::<u64, u32>::default();
        let barrier = &std::sync::Barrier::new(8);
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(move || {
                    for key in 0..200 {
                        let caller = flights.register(key);
                        barrier.wait();
                        drop(caller);
                    }
                });
            }
        });
        assert!(flights.keys.lock().is_empty());
    }
}
