//! Appends transactional batches, of which the coordinator verifies the first in each partition.

use tokio::time::Instant;
use trimaran_api::replica::{AppendResponse, RequiredAcks, TransactionPartition};
use trimaran_data_plane::partition::{AppendOrigin, PartitionError};
use trimaran_records::RecordBatch;
use trimaran_types::{KafkaError, TopicIdPartition, TopicPartition};

use crate::records::RecordOps;
use crate::records::errors::local_error;
use crate::{OpError, OpResult};

/// The transaction that a produce request names.
#[derive(Debug)]
pub struct ProduceTransaction {
    pub id: String,
    /// Whether a batch adds its partition to the transaction (KIP-890). Otherwise the client has
    /// added it before.
    pub adds_partitions: bool,
    /// Whether the client knows `TRANSACTION_ABORTABLE`.
    pub knows_abortable_error: bool,
}

impl ProduceTransaction {
    /// Appends transactional batches. The partition accepts a transaction's first batches once the
    /// coordinator has verified the transaction, unless a marker for the same producer has arrived in the
    /// meantime.
    pub(super) async fn append(
        &self,
        ops: &RecordOps,
        id: TopicIdPartition,
        name: &TopicPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        deadline: Instant,
    ) -> OpResult<AppendResponse> {
        let Some(producer) = batches.first().and_then(|batch| batch.header().producer) else {
            let message = "a transactional batch has no producer id";
            return Err(OpError::new(KafkaError::InvalidRecord, message));
        };
        let mut origin = AppendOrigin::Client;
        // Verification repeats only if a new marker has arrived, and the deadline bounds the loop.
        loop {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let local = &ops.replicas;
            let appended = local.append_from(origin, id, batches.clone(), acks, timeout);
            let guard = match appended.await {
                Err(PartitionError::UnverifiedTransaction { guard, .. }) => guard,
                result => return result.map_err(local_error),
            };
            let request = TransactionPartition {
                transactional_id: self.id.clone(),
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                partition: name.clone(),
                adds: self.adds_partitions,
            };
            let verified = ops.transactions.verify_transaction(&request).await;
            verified.map_err(|error| self.verification_error(error))?;
            // With KIP-890 each transaction has a new epoch, whose sequences start at 0. The log checks that for
            // the producers that it knows.
            if self.adds_partitions && !guard.is_known_producer() && producer.base_sequence > 0 {
                let message = format!(
                    "the first batch of a transaction has sequence {}, expected 0",
                    producer.base_sequence
                );
                return Err(OpError::new(KafkaError::OutOfOrderSequenceNumber, message));
            }
            origin = AppendOrigin::VerifiedClient(guard);
        }
    }

    /// Converts the coordinator's error to one that this client expects from a produce request.
    fn verification_error(&self, error: OpError) -> OpError {
        let code = match error.code {
            KafkaError::TransactionAbortable if !self.knows_abortable_error => {
                KafkaError::InvalidTxnState
            }
            KafkaError::ConcurrentTransactions if self.adds_partitions => {
                KafkaError::ConcurrentTransactions
            }
            // Every producer retries this error.
            KafkaError::ConcurrentTransactions
            | KafkaError::NotCoordinator
            | KafkaError::CoordinatorNotAvailable
            | KafkaError::CoordinatorLoadInProgress => KafkaError::NotEnoughReplicas,
            code => code,
        };
        OpError::new(code, error.message)
    }
}
