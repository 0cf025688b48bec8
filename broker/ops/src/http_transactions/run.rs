//! Runs a transaction on the broker of its coordinator, from its beginning to its markers.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use trimaran_api::body::{from_msgpack, to_msgpack};
use trimaran_api::replica::RequiredAcks;
use trimaran_api::rest::WriteOutcome;
use trimaran_broker_cluster::peer::routing::RoutingError;
use trimaran_broker_coordinators::runtime::Handle;
use trimaran_broker_coordinators::transactions::{
    BeginHttpTransaction, CheckHttpMarkers, EndHttpTransaction, FindHttpOutcome, HttpAttempt,
    HttpTransaction, TransactionShard, retry_concurrent_transactions,
};
use trimaran_coordinator::{ProducerIdentity, StoredOutcome};
use trimaran_metadata::MetadataImage;
use trimaran_records::{BatchProducer, RecordBatch};
use trimaran_types::{KafkaError, Offset, TopicPartition};

use super::{
    CommitTransaction, HttpTransactionOps, StageProgress, TransactionOutcome, WrittenOffsets,
};
use crate::records::produce::PartitionWrite;
use crate::{OpError, OpResult, Reason, RequestContext};

/// The number of partitions that one transaction appends to concurrently.
const CONCURRENT_APPENDS: usize = 256;
/// How long after the request's deadline the coordinator aborts a transaction that has not ended.
const TIMEOUT_MARGIN_MS: u128 = 10_000;

impl HttpTransactionOps {
    /// Runs the transaction in a task of its own. A cancelled request would leave it open, and block readers.
    pub(super) fn run_detached(
        &self,
        context: &RequestContext,
        coordinator: Handle<TransactionShard>,
        request: Arc<CommitTransaction>,
    ) -> BoxFuture<'static, OpResult<TransactionOutcome>> {
        let run = Run {
            ops: self.clone(),
            context: context.clone(),
            coordinator,
            request,
        };
        let task = tokio::spawn(Box::pin(run.run()));
        task.map(|result| result.map_err(internal_error).flatten())
            .boxed()
    }
}

/// One attempt at a transaction.
struct Run {
    ops: HttpTransactionOps,
    context: RequestContext,
    coordinator: Handle<TransactionShard>,
    request: Arc<CommitTransaction>,
}

impl Run {
    async fn run(self) -> OpResult<TransactionOutcome> {
        let attempt = match self.request.is_lookup {
            true => Box::pin(self.find_outcome())
                .await
                .map(HttpAttempt::Committed),
            false => Box::pin(self.begin()).await,
        };
        let outcome = match attempt.map_err(not_begun)? {
            HttpAttempt::Committed(stored) if stored.fingerprint != self.request.fingerprint => {
                return Err(OpError::from(RoutingError::KeyReused)
                    .with_outcome(WriteOutcome::NothingWritten));
            }
            HttpAttempt::Committed(stored) => {
                let (producer, written) = from_msgpack(&stored.response).map_err(internal_error)?;
                TransactionOutcome {
                    producer,
                    written,
                    is_replayed: true,
                }
            }
            HttpAttempt::Begun(transaction) => {
                let written = Box::pin(self.write_and_commit(&transaction)).await;
                if written.is_err() {
                    // If this fails too, the timeout or the next coordinator ends the transaction.
                    let _ = Box::pin(self.end(&transaction, None)).await;
                }
                TransactionOutcome {
                    producer: (transaction.producer.producer, transaction.producer.epoch),
                    written: written?,
                    is_replayed: false,
                }
            }
        };
        // The commit is durable. This wait only lets the client's next request see it.
        let _ = retry_concurrent_transactions(|| {
            self.coordinator.send(CheckHttpMarkers(self.request.key))
        })
        .await;
        Ok(outcome)
    }

    async fn find_outcome(&self) -> OpResult<StoredOutcome> {
        let outcome = retry_concurrent_transactions(|| {
            self.coordinator.send(FindHttpOutcome(self.request.key))
        })
        .await?;
        outcome.ok_or_else(|| {
            OpError::new(
                KafkaError::ResourceNotFound,
                "no earlier attempt has committed",
            )
            .with_outcome(WriteOutcome::NothingWritten)
        })
    }

    async fn begin(&self) -> OpResult<HttpAttempt> {
        let transactions = &self.ops.transactions;
        let writes = &self.request.writes;
        // A partition that this broker does not know would get no marker. Its append fails too.
        let knows_all = |image: &MetadataImage| {
            writes
                .iter()
                .all(|write| image.partition(write.id).is_some())
        };
        self.ops.metadata.wait_until(knows_all).await;
        let names = writes.iter().map(|write| TopicPartition {
            topic: write.topic.clone(),
            partition: write.id.partition,
        });
        let mut partitions: BTreeSet<_> = names.collect();
        if let Some(poll) = &self.request.poll {
            let group = poll.name.group.as_str();
            transactions
                .group_coordinators
                .find(group)
                .await
                .map_err(OpError::relayed)?;
            partitions.insert(transactions.group_offsets_partition(group)?);
        }
        let timeout_ms_max = transactions
            .transaction_coordinators
            .shared()
            .config
            .transactions
            .timeout_max_ms;
        let timeout_ms =
            (self.context.remaining().as_millis() + TIMEOUT_MARGIN_MS).min(timeout_ms_max.into());
        let request = |new_producer_id| BeginHttpTransaction {
            key: self.request.key,
            partitions: partitions.clone(),
            timeout_ms: timeout_ms.try_into().unwrap_or(i32::MAX),
            new_producer_id,
        };
        transactions
            .send_with_producer_id(&self.coordinator, request)
            .await
    }

    async fn write_and_commit(&self, transaction: &HttpTransaction) -> OpResult<WrittenOffsets> {
        // The offsets come first, so that a consumer that has lost its partitions writes no records.
        if let Some(poll) = &self.request.poll {
            let stage =
                StageProgress::new(poll.clone(), transaction, !self.request.writes.is_empty());
            Box::pin(
                self.ops
                    .forwarder
                    .run_at_coordinator(&self.ops, &self.context, &stage),
            )
            .await
            .map_err(aborted)?;
        }
        let written = self
            .append_all(transaction.producer)
            .await
            .map_err(aborted)?;
        let producer = (transaction.producer.producer, transaction.producer.epoch);
        let outcome = StoredOutcome {
            committed_at: self.ops.metadata.now(),
            fingerprint: self.request.fingerprint,
            response: to_msgpack(&(producer, &written))
                .map_err(internal_error)?
                .into(),
        };
        self.end(transaction, Some(outcome)).await?;
        Ok(written)
    }

    async fn append_all(&self, producer: ProducerIdentity) -> OpResult<WrittenOffsets> {
        let writes = &self.request.writes;
        let appends =
            stream::iter(0..writes.len()).map(|index| self.append(&writes[index], producer));
        let mut offsets = appends.buffered(CONCURRENT_APPENDS).enumerate();
        let mut written = WrittenOffsets::new();
        while let Some((index, offset)) = offsets.next().await {
            let write = &writes[index];
            let entry = (write.id.partition, offset?, write.count);
            match written.last_mut() {
                Some((topic, partitions)) if *topic == write.topic => partitions.push(entry),
                _ => written.push((write.topic.clone(), vec![entry])),
            }
        }
        Ok(written)
    }

    async fn append(&self, write: &PartitionWrite, producer: ProducerIdentity) -> OpResult<Offset> {
        let mut next = BatchProducer {
            id: producer.producer,
            epoch: producer.epoch,
            base_sequence: 0,
        };
        let mut batches = Vec::with_capacity(write.batches.len());
        for bytes in &write.batches {
            let batch = RecordBatch::parse(bytes.clone()).map_err(internal_error)?;
            batches.push(batch.to_transactional(next));
            next.base_sequence += batch.header().record_count.cast_signed();
        }
        let response = self
            .ops
            .records
            .router
            .append(write.id, batches, RequiredAcks::All, self.context.deadline)
            .await?;
        response
            .base_offset
            .ok_or_else(|| internal_error("the leader returned no offset"))
    }

    async fn end(
        &self,
        transaction: &HttpTransaction,
        outcome: Option<StoredOutcome>,
    ) -> OpResult<()> {
        let outcome = outcome.map(|outcome| (self.request.key, outcome));
        let request = |new_producer_id| EndHttpTransaction {
            transaction: transaction.clone(),
            outcome: outcome.clone(),
            new_producer_id,
        };
        self.ops
            .transactions
            .send_with_producer_id(&self.coordinator, request)
            .await
    }
}

/// Converts the error of an attempt that has not begun.
fn not_begun(error: OpError) -> OpError {
    match error.code {
        KafkaError::ConcurrentTransactions => OpError::new(
            KafkaError::CoordinatorLoadInProgress,
            "an earlier attempt is still running",
        ),
        KafkaError::ThrottlingQuotaExceeded => error.with_outcome(WriteOutcome::NothingWritten),
        _ => error,
    }
}

/// Converts the cause of an abort. The client has no producer, so a producer's errors only call for a retry.
fn aborted(error: OpError) -> OpError {
    let is_of_producer = matches!(
        error.code,
        KafkaError::InvalidProducerEpoch
            | KafkaError::InvalidProducerIdMapping
            | KafkaError::InvalidTxnState
            | KafkaError::OutOfOrderSequenceNumber
            | KafkaError::TransactionAbortable
    );
    let is_temporary = error.is_retriable
        && !matches!(
            error.code,
            KafkaError::KafkaStorageError | KafkaError::ThrottlingQuotaExceeded
        );
    if !is_of_producer && !is_temporary {
        return error.with_outcome(WriteOutcome::NothingWritten);
    }
    let message = format!("the last attempt at the transaction was aborted: {error}");
    OpError::new(KafkaError::CoordinatorNotAvailable, message)
        .with_outcome(WriteOutcome::NothingWritten)
}

pub(super) fn unknown_outcome(error: OpError) -> OpError {
    let message = format!(
        "the transaction may have been committed; with a receipt, a consumer or an Idempotency-Key, send the same request again ({error})"
    );
    OpError::new(error.code, message)
        .with_reason(Reason::OutcomeUnknown)
        .with_retriable(true)
        .with_outcome(WriteOutcome::Unknown)
}

fn internal_error(cause: impl ToString) -> OpError {
    OpError::new(KafkaError::UnknownServerError, cause.to_string())
}
