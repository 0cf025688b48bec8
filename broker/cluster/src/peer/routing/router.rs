//! [`PartitionRouter`]: appends to, reads from and queries the offsets of any partition in the cluster.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_api::replica::AppendCondition;
use trimaran_api::replica::read_stream::LogHistory;
use trimaran_api::replica::{
    AppendResponse, OffsetsQuery, PartitionOffsets, ReadQuery, RequiredAcks, TimestampQuery,
};
use trimaran_api::rest::WriteOutcome;
use trimaran_api::rpc::CallError;
use trimaran_data_plane::partition::batch_bytes_max;
use trimaran_data_plane::replicas::Replicas;
use trimaran_metadata::MetadataImage;
use trimaran_records::RecordBatch;
use trimaran_types::{BrokerEpoch, BrokerId, KafkaError, Offset, TopicIdPartition};

use super::locate::{Failure, retry_until_deadline};
use super::remote::{Callee, Remote};
use super::watches::Watches;
use super::{BoundsWatch, Location, PartitionRecords, RoutingError};
use crate::peer::PeerClient;
use crate::peer::server::log_history;

/// How long a read waits for a leader before it fails.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// When to abandon a pending call to a leader.
#[derive(Debug, Clone, Copy)]
enum AbandonPolicy {
    /// Abandon the call once another broker leads. Until then, the old leader may still report a
    /// definite outcome for a write.
    OnNewLeader,
    /// Abandon the call as soon as the called broker is no longer the leader, because a new leader may
    /// respond sooner.
    OnLeadershipLoss,
}

/// How long to keep waiting for a replaced leader. A healthy broker responds as soon as it is
/// deposed, while a hung one would block the caller until its deadline.
const REPLACED_GRACE: Duration = Duration::from_millis(250);

/// Executes each request on the partition's leader, locally or by forwarding it.
#[derive(Debug, Clone)]
pub struct PartitionRouter {
    local_id: BrokerId,
    image: watch::Receiver<Arc<MetadataImage>>,
    local: Arc<Replicas>,
    remote: Remote,
    watches: Watches,
}

impl PartitionRouter {
    /// Creates a router for the broker `local_id`, whose replicas are `local`.
    pub fn new(
        local_id: BrokerId,
        image: watch::Receiver<Arc<MetadataImage>>,
        local: Arc<Replicas>,
        peers: PeerClient,
    ) -> Self {
        let remote = Remote::new(peers.clone());
        let watches = Watches::new(
            local_id,
            image.clone(),
            Arc::clone(&local),
            peers,
            remote.clone(),
        );
        Self {
            local_id,
            image,
            local,
            remote,
            watches,
        }
    }

    /// Starts watching the bounds of `partitions` at their leaders.
    pub fn watch(&self, partitions: impl Iterator<Item = TopicIdPartition>) -> BoundsWatch {
        self.watches.watch(partitions)
    }

    /// Returns this broker's own partitions.
    pub fn local(&self) -> &Arc<Replicas> {
        &self.local
    }

    /// Appends batches on the leader, retrying until `deadline`. Batches with a producer id are
    /// resent even after an unknown outcome, because the log detects duplicates.
    ///
    /// # Errors
    /// Returns the leader's error, or an error if no leader was reachable. Its outcome indicates
    /// whether records may have been written.
    pub fn append(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        deadline: Instant,
    ) -> impl Future<Output = Result<AppendResponse, RoutingError>> {
        self.append_if(None, partition, batches, acks, deadline)
    }

    /// Appends like [`Self::append`], if the log meets `condition` or there is none.
    ///
    /// # Errors
    /// Also fails like [`Replicas::append_at`].
    pub async fn append_if(
        &self,
        condition: Option<AppendCondition>,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        deadline: Instant,
    ) -> Result<AppendResponse, RoutingError> {
        let batches = &batches;
        let has_producer = |batch: &RecordBatch| batch.header().producer.is_some();
        let is_idempotent = !batches.is_empty() && batches.iter().all(has_producer);
        let unknown_outcome = Mutex::new(None);
        let classify = |error| match failed_append(error) {
            failure if is_idempotent && failure.error.outcome() == WriteOutcome::Unknown => {
                *unknown_outcome.lock() = Some(failure.error.clone());
                Failure {
                    may_retry: true,
                    ..failure
                }
            }
            // The leader applies a raised limit a moment after this broker has seen it.
            failure if failure.error.kafka_error() == KafkaError::MessageTooLarge => Failure {
                may_retry: fit_their_topic(&self.image.borrow(), partition, batches),
                ..failure
            },
            failure => failure,
        };
        let appended = retry_until_deadline(
            &self.image,
            self.local_id,
            partition,
            deadline,
            |location| async {
                let timeout = deadline.saturating_duration_since(Instant::now());
                let response = match self.callee(location, partition) {
                    None => {
                        let appended = match condition {
                            Some(expected) => {
                                self.local
                                    .append_at(expected, partition, batches.clone(), timeout)
                            }
                            None => self.local.append(partition, batches.clone(), acks, timeout),
                        };
                        appended.await.map_err(RoutingError::from)
                    }
                    Some(callee) => {
                        let response = self
                            .remote
                            .append(&callee, batches, acks, condition, timeout);
                        let policy = AbandonPolicy::OnNewLeader;
                        let response = self.unless_replaced(&callee, policy, response).await;
                        response.map_err(RoutingError::from)
                    }
                };
                response.map_err(&classify)
            },
        )
        .await;
        // Even if the last attempt wrote nothing, an earlier one may have.
        appended.map_err(|last| match unknown_outcome.into_inner() {
            // The expected offset has other records, so no attempt can have succeeded.
            _ if last.actual_end() > condition.map(|condition| condition.offset) => last,
            Some(error) if last.outcome() == WriteOutcome::NothingWritten => error,
            _ => last,
        })
    }

    /// Reads from the leader. Waits for data for as long as the query allows, and briefly for a
    /// leader to be elected.
    ///
    /// # Errors
    /// Returns the leader's error, or an error if no leader was reachable.
    pub async fn read(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> Result<PartitionRecords, RoutingError> {
        let deadline = Instant::now() + READ_TIMEOUT;
        let query = &query;
        retry_until_deadline(
            &self.image,
            self.local_id,
            partition,
            deadline,
            |location| async {
                match self.callee(location, partition) {
                    None => {
                        let read = self.local.read(partition, query).await;
                        read.map_err(failed_idempotent_request)
                    }
                    Some(callee) => {
                        let call = self.remote.read(&callee, query);
                        let call = self
                            .unless_replaced(&callee, AbandonPolicy::OnLeadershipLoss, call)
                            .await;
                        call.map_err(failed_idempotent_request)
                    }
                }
            },
        )
        .await
    }

    /// Queries the leader for the log's offsets and, if `timestamp_query` is set, the record that
    /// matches it.
    pub async fn offsets(
        &self,
        partition: TopicIdPartition,
        timestamp_query: Option<TimestampQuery>,
    ) -> Result<PartitionOffsets, RoutingError> {
        let query = OffsetsQuery {
            timestamp: timestamp_query,
            log_start_only: false,
        };
        self.query_offsets(partition, query).await
    }

    /// Requests the log start offset from the leader. Unlike [`PartitionRouter::offsets`], this succeeds when
    /// the leader cannot confirm its leadership: a stale log start offset hides no record.
    pub async fn log_start(&self, partition: TopicIdPartition) -> Result<Offset, RoutingError> {
        let query = OffsetsQuery {
            timestamp: None,
            log_start_only: true,
        };
        Ok(self.query_offsets(partition, query).await?.log_start)
    }

    /// Requests the log's offsets and leader epochs from a confirmed leader. It needs `metadata.version` 11.
    pub fn history(
        &self,
        partition: TopicIdPartition,
    ) -> BoxFuture<'_, Result<LogHistory, RoutingError>> {
        let deadline = Instant::now() + READ_TIMEOUT;
        let attempt = move |location| async move {
            let Some(callee) = self.callee(location, partition) else {
                return log_history(&self.local, partition)
                    .await
                    .map_err(failed_idempotent_request);
            };
            let call = self
                .remote
                .history(&callee, deadline.saturating_duration_since(Instant::now()));
            self.unless_replaced(&callee, AbandonPolicy::OnLeadershipLoss, call)
                .await
                .map_err(failed_idempotent_request)
        };
        Box::pin(retry_until_deadline(
            &self.image,
            self.local_id,
            partition,
            deadline,
            attempt,
        ))
    }

    fn query_offsets(
        &self,
        partition: TopicIdPartition,
        query: OffsetsQuery,
    ) -> BoxFuture<'_, Result<PartitionOffsets, RoutingError>> {
        Box::pin(async move {
            let deadline = Instant::now() + READ_TIMEOUT;
            retry_until_deadline(
                &self.image,
                self.local_id,
                partition,
                deadline,
                |location| async {
                    match self.callee(location, partition) {
                        None if query.log_start_only => self
                            .local
                            .offsets_with_start(partition)
                            .await
                            .map_err(failed_idempotent_request),
                        None => self
                            .local
                            .query_offsets(partition, query.timestamp)
                            .await
                            .map_err(failed_idempotent_request),
                        Some(callee) => {
                            let timeout = deadline.saturating_duration_since(Instant::now());
                            let call = self.remote.offsets(&callee, query, timeout);
                            let call = self
                                .unless_replaced(&callee, AbandonPolicy::OnLeadershipLoss, call)
                                .await;
                            call.map_err(failed_idempotent_request)
                        }
                    }
                },
            )
            .await
        })
    }

    /// Deletes the records before an offset on the leader and returns the new log start offset. The
    /// operation is idempotent, so it is retried until `deadline`.
    ///
    /// # Errors
    /// Returns the leader's error, or an error if no leader was reachable.
    pub fn delete_records(
        &self,
        partition: TopicIdPartition,
        before: Offset,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Offset, RoutingError>> {
        Box::pin(async move {
            retry_until_deadline(
                &self.image,
                self.local_id,
                partition,
                deadline,
                |location| async {
                    let timeout = deadline.saturating_duration_since(Instant::now());
                    match self.callee(location, partition) {
                        None => {
                            let deleted = self.local.delete_records(partition, before, timeout);
                            deleted.await.map_err(failed_idempotent_request)
                        }
                        Some(callee) => {
                            let call = self.remote.delete_records(&callee, before, timeout);
                            let call = self
                                .unless_replaced(&callee, AbandonPolicy::OnLeadershipLoss, call)
                                .await;
                            let deleted = call.map_err(failed_idempotent_request)?;
                            Ok(deleted.log_start)
                        }
                    }
                },
            )
            .await
        })
    }
}

impl PartitionRouter {
    /// Waits for `response`, but times out shortly after the leader is replaced or has restarted. A new
    /// leader epoch of the same process does not count, because its pending requests continue.
    async fn unless_replaced<T>(
        &self,
        callee: &Callee,
        policy: AbandonPolicy,
        response: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let mut images = self.image.clone();
        let called_leader = Some(callee.broker_id);
        let replaced = async {
            let leader_changed = images.wait_for(|image| match image.partition(callee.partition) {
                None => true,
                Some(_) if broker_epoch(image, callee.broker_id) != callee.broker_epoch => true,
                Some(state) => match policy {
                    AbandonPolicy::OnNewLeader => {
                        state.leader.is_some() && state.leader != called_leader
                    }
                    AbandonPolicy::OnLeadershipLoss => state.leader != called_leader,
                },
            });
            if leader_changed.await.is_err() {
                // The broker is shutting down. The call has its own deadline.
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(REPLACED_GRACE).await;
        };
        tokio::select! {
            response = response => response,
            () = replaced => Err(CallError::TimedOut {
                address: callee.address.clone(),
            }),
        }
    }

    fn callee(&self, location: Location, partition: TopicIdPartition) -> Option<Callee> {
        match location {
            Location::Local => None,
            Location::Remote { broker_id, address } => Some(Callee {
                broker_id,
                broker_epoch: broker_epoch(&self.image.borrow(), broker_id),
                address,
                partition,
            }),
        }
    }
}

fn broker_epoch(image: &MetadataImage, broker: BrokerId) -> Option<BrokerEpoch> {
    Some(image.brokers.get(broker)?.broker_epoch)
}

/// Returns whether `image` allows batches of these sizes in the partition.
fn fit_their_topic(
    image: &MetadataImage,
    partition: TopicIdPartition,
    batches: &[RecordBatch],
) -> bool {
    image.topics.get(partition.topic_id).is_some_and(|topic| {
        let bytes_max = batch_bytes_max(image, &topic.name);
        batches.iter().all(|batch| batch.bytes().len() <= bytes_max)
    })
}

/// Classifies a failed append, which is retriable only if it certainly wrote nothing.
fn failed_append(error: impl Into<RoutingError>) -> Failure {
    let error = error.into();
    let wrote_nothing = error.outcome() == WriteOutcome::NothingWritten;
    let may_retry = wrote_nothing && error.is_leadership_error();
    Failure { error, may_retry }
}

/// Classifies the failure of an idempotent request, which is also retriable after a timeout or a
/// broken connection.
fn failed_idempotent_request(error: impl Into<RoutingError>) -> Failure {
    let error = error.into();
    let may_retry = match &error {
        RoutingError::Remote(CallError::TimedOut { .. } | CallError::Broken { .. }) => true,
        other => other.is_leadership_error(),
    };
    Failure { error, may_retry }
}

#[cfg(test)]
mod router_test;
