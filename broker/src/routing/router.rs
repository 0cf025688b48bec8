//! [`PartitionRouter`]: append, read and offsets for any partition of the cluster.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_api::client::CallError;
use trimaran_api::replica::{
    AppendResponse, OffsetsQuery, PartitionOffsets, ReadQuery, RequiredAcks, TimestampQuery,
};
use trimaran_api::rest::WriteOutcome;
use trimaran_metadata::MetadataImage;
use trimaran_records::RecordBatch;
use trimaran_types::{BrokerId, Offset, TopicIdPartition};

use super::remote::Callee;
use super::retry::{Failure, until_deadline};
use super::{LocalPartitions, Location, Records, Remote, RoutingError};

/// How long a read waits for a leader before it says that there is none.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// When a leader that was asked is given up.
#[derive(Debug, Clone, Copy)]
enum GiveUp {
    /// When another one leads: of what was written, the one that was asked may yet tell for sure, as
    /// long as nobody else leads.
    WhenAnotherLeads,
    /// When it does not lead: somebody else may answer sooner.
    WhenItDoesNotLead,
}

/// How long a leader that was replaced may still answer. One that lives answers at once, since it
/// was deposed; one that hangs would keep the caller until its deadline.
const REPLACED_GRACE: Duration = Duration::from_millis(250);

/// Does a request where it has to be done.
#[derive(Debug, Clone)]
pub struct PartitionRouter {
    me: BrokerId,
    image: watch::Receiver<Arc<MetadataImage>>,
    local: Arc<dyn LocalPartitions>,
    remote: Remote,
}

impl PartitionRouter {
    /// For the broker `me`, which holds `local`.
    pub fn new(
        me: BrokerId,
        image: watch::Receiver<Arc<MetadataImage>>,
        local: Arc<dyn LocalPartitions>,
        remote: Remote,
    ) -> Self {
        Self {
            me,
            image,
            local,
            remote,
        }
    }

    /// The partitions of this broker itself.
    pub fn local(&self) -> &Arc<dyn LocalPartitions> {
        &self.local
    }

    /// Appends at the leader; at most until `deadline`. Batches that name their producers are recognised
    /// by the log, so they are sent again whatever became of them.
    ///
    /// # Errors
    /// The leader's refusal, or that none could be reached; the outcome tells whether something may
    /// have been written.
    pub async fn append(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        deadline: Instant,
    ) -> Result<AppendResponse, RoutingError> {
        let batches = &batches;
        let has_producer = |batch: &RecordBatch| batch.header().producer.is_some();
        let is_repeatable = !batches.is_empty() && batches.iter().all(has_producer);
        let unsure = Mutex::new(None);
        let failed = |error| match failed_append(error) {
            failure if is_repeatable && failure.error.outcome() == WriteOutcome::Unknown => {
                *unsure.lock() = Some(failure.error.clone());
                Failure {
                    may_retry: true,
                    ..failure
                }
            }
            failure => failure,
        };
        let appended = until_deadline(&self.image, self.me, partition, deadline, |place| async {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let answer = match callee(place, partition) {
                None => {
                    let appended = self.local.append(partition, batches.clone(), acks, timeout);
                    appended.await.map_err(RoutingError::from)
                }
                Some(callee) => {
                    let answer = self.remote.append(&callee, batches, acks, timeout);
                    let give_up = GiveUp::WhenAnotherLeads;
                    let answer = self.unless_replaced(&callee, give_up, answer).await;
                    answer.map_err(RoutingError::from)
                }
            };
            answer.map_err(&failed)
        })
        .await;
        // That the last try wrote nothing says nothing of those before it.
        appended.map_err(|last| match unsure.into_inner() {
            Some(error) if last.outcome() == WriteOutcome::NothingWritten => error,
            _ => last,
        })
    }

    /// Reads at the leader; waits for data as the query says, and a moment for a leader.
    ///
    /// # Errors
    /// The leader's refusal, or that none could be reached.
    pub async fn read(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> Result<Records, RoutingError> {
        let deadline = Instant::now() + READ_TIMEOUT;
        let query = &query;
        until_deadline(&self.image, self.me, partition, deadline, |place| async {
            match callee(place, partition) {
                None => {
                    let read = self.local.read(partition, query.clone()).await;
                    read.map_err(failed_question)
                }
                Some(callee) => {
                    let asked = self.remote.read(&callee, query);
                    let asked = self
                        .unless_replaced(&callee, GiveUp::WhenItDoesNotLead, asked)
                        .await;
                    asked.map_err(failed_question)
                }
            }
        })
        .await
    }

    /// Asks the leader for the bounds of a log, and for the record that is `wanted` by its timestamp.
    pub async fn offsets(
        &self,
        partition: TopicIdPartition,
        wanted: Option<TimestampQuery>,
    ) -> Result<PartitionOffsets, RoutingError> {
        let query = OffsetsQuery {
            timestamp: wanted,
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

    async fn query_offsets(
        &self,
        partition: TopicIdPartition,
        query: OffsetsQuery,
    ) -> Result<PartitionOffsets, RoutingError> {
        let deadline = Instant::now() + READ_TIMEOUT;
        until_deadline(&self.image, self.me, partition, deadline, |place| async {
            match callee(place, partition) {
                None if query.log_start_only => {
                    self.local.own_offsets(partition).map_err(failed_question)
                }
                None => self
                    .local
                    .offsets(partition, query.timestamp)
                    .await
                    .map_err(failed_question),
                Some(callee) => {
                    let timeout = deadline.saturating_duration_since(Instant::now());
                    let asked = self.remote.offsets(&callee, query, timeout);
                    let asked = self
                        .unless_replaced(&callee, GiveUp::WhenItDoesNotLead, asked)
                        .await;
                    asked.map_err(failed_question)
                }
            }
        })
        .await
    }

    /// Has the leader delete the records before an offset; answers with the first offset that is
    /// left. Doing it twice does no more than doing it once, so it is tried again until `deadline`.
    ///
    /// # Errors
    /// The leader's refusal, or that none could be reached.
    pub async fn delete_records(
        &self,
        partition: TopicIdPartition,
        before: Offset,
        deadline: Instant,
    ) -> Result<Offset, RoutingError> {
        until_deadline(&self.image, self.me, partition, deadline, |place| async {
            let timeout = deadline.saturating_duration_since(Instant::now());
            match callee(place, partition) {
                None => {
                    let deleted =
                        Arc::clone(&self.local).delete_records(partition, before, timeout);
                    deleted.await.map_err(failed_question)
                }
                Some(callee) => {
                    let asked = self.remote.delete_records(&callee, before, timeout);
                    let asked = self
                        .unless_replaced(&callee, GiveUp::WhenItDoesNotLead, asked)
                        .await;
                    let deleted = asked.map_err(failed_question)?;
                    Ok(deleted.log_start)
                }
            }
        })
        .await
    }
}

impl PartitionRouter {
    /// Waits for an answer, but not for that of a leader which the cluster has given up. A later epoch
    /// of the same leader is none of that: what waits there goes on waiting.
    async fn unless_replaced<T>(
        &self,
        callee: &Callee,
        give_up: GiveUp,
        answer: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let mut images = self.image.clone();
        let asked = Some(callee.broker_id);
        let replaced = async {
            let moved = images.wait_for(|image| match image.partition(callee.partition) {
                None => true,
                Some(state) => match give_up {
                    GiveUp::WhenAnotherLeads => state.leader.is_some() && state.leader != asked,
                    GiveUp::WhenItDoesNotLead => state.leader != asked,
                },
            });
            if moved.await.is_err() {
                // The broker stops; the call has a deadline of its own.
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(REPLACED_GRACE).await;
        };
        tokio::select! {
            answer = answer => answer,
            () = replaced => Err(CallError::TimedOut {
                address: callee.address.clone(),
            }),
        }
    }
}

fn callee(place: Location, partition: TopicIdPartition) -> Option<Callee> {
    match place {
        Location::Here => None,
        Location::There { broker_id, address } => Some(Callee {
            broker_id,
            address,
            partition,
        }),
    }
}

/// An append that was not done: to be tried again only when it surely wrote nothing.
fn failed_append(error: impl Into<RoutingError>) -> Failure {
    let error = error.into();
    let wrote_nothing = error.outcome() == WriteOutcome::NothingWritten;
    let may_retry = wrote_nothing && error.is_about_leadership();
    Failure { error, may_retry }
}

/// A question may always be asked again.
fn failed_question(error: impl Into<RoutingError>) -> Failure {
    let error = error.into();
    let may_retry = match &error {
        RoutingError::There(CallError::TimedOut { .. } | CallError::Broken { .. }) => true,
        other => other.is_about_leadership(),
    };
    Failure { error, may_retry }
}

#[cfg(test)]
mod router_test;
