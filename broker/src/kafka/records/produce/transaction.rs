//! The transactional part of `Produce` (0): the coordinator verifies a transaction's first batch in each partition.

use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_api::replica::{AppendResponse, RequiredAcks, TransactionPartition};
use trimaran_data_plane::partition::{AppendOrigin, PartitionError};
use trimaran_records::RecordBatch;
use trimaran_types::{KafkaError, TopicIdPartition, TopicPartition};

use crate::coordinators::transactions::verify_partition;
use crate::kafka::{Context, ResponseError};

/// The first Produce version that implicitly adds the partition to the transaction (KIP-890).
const ADDS_PARTITIONS_FROM: i16 = 12;
/// The first version whose clients know `TRANSACTION_ABORTABLE`.
const KNOWS_ABORTABLE_FROM: i16 = 11;

/// The transaction that a produce request names.
pub(super) struct Transaction<'a> {
    pub(super) id: &'a str,
    /// The version of the request.
    pub(super) version: i16,
}

impl Transaction<'_> {
    /// Appends transactional batches. The partition accepts a transaction's first batches once the
    /// coordinator has verified the transaction, unless a marker for the same producer has arrived in the
    /// meantime.
    pub(super) async fn append(
        &self,
        context: &Context,
        (id, name): (TopicIdPartition, &TopicPartition),
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        deadline: Instant,
    ) -> Result<AppendResponse, ResponseError> {
        let service = &context.ops;
        let Some(producer) = batches.first().and_then(|batch| batch.header().producer) else {
            let message = "a transactional batch has no producer id";
            return Err(ResponseError::new(KafkaError::InvalidRecord, message));
        };
        let adds_partition = self.version >= ADDS_PARTITIONS_FROM;
        let mut author = AppendOrigin::Client;
        // Verification repeats only if a new marker has arrived, and the deadline bounds the loop.
        loop {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let local = service.router().local();
            let appended = local.append_from(author, id, batches.clone(), acks, timeout);
            let mark = match appended.await {
                Err(PartitionError::UnverifiedTransaction { guard: mark, .. }) => mark,
                result => return Ok(result?),
            };
            let request = TransactionPartition {
                transactional_id: self.id.to_owned(),
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                partition: name.clone(),
                adds: adds_partition,
            };
            let verified = verify_partition(service, &request).await;
            verified.map_err(|error| self.verification_error(error))?;
            // With KIP-890 each transaction has a new epoch, whose sequences start at 0. The log checks that for
            // the producers that it knows.
            if adds_partition && !mark.is_known_producer() && producer.base_sequence > 0 {
                let message = format!(
                    "the first batch of a transaction has sequence {}, expected 0",
                    producer.base_sequence
                );
                return Err(ResponseError::new(
                    KafkaError::OutOfOrderSequenceNumber,
                    message,
                ));
            }
            author = AppendOrigin::VerifiedClient(mark);
        }
    }

    /// Converts the coordinator's error to one that clients expect in a produce response of this version.
    fn verification_error(&self, error: ApiError) -> ResponseError {
        let rejection = ResponseError::from(error);
        let error = match rejection.error {
            KafkaError::TransactionAbortable if self.version < KNOWS_ABORTABLE_FROM => {
                KafkaError::InvalidTxnState
            }
            KafkaError::ConcurrentTransactions if self.version >= ADDS_PARTITIONS_FROM => {
                KafkaError::ConcurrentTransactions
            }
            // Every producer retries this error.
            KafkaError::ConcurrentTransactions
            | KafkaError::NotCoordinator
            | KafkaError::CoordinatorNotAvailable
            | KafkaError::CoordinatorLoadInProgress => KafkaError::NotEnoughReplicas,
            error => error,
        };
        ResponseError { error, ..rejection }
    }
}
