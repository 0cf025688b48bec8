//! Before a leader appends the first records of a transaction, it verifies that the partition is part
//! of that transaction (KIP-890). It later checks that a transaction which stays open is still running.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::replica::{RunningTransactionsQuery, TransactionPartition};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{ApiError, paths};
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_coordinator::{ProducerIdentity, TransactionError, TransactionalId};
use trimaran_types::{Backoff, KafkaError, ProducerId, TopicPartition};

use super::TransactionCoordinators;
use super::requests::{AddPartitions, AddedBy, CheckPartition, SelectRunning};
use crate::runtime::{CoordinationError, CoordinatorLocation};

/// How long to keep retrying while the previous transaction's markers are written or the
/// coordinator moves.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// The backoff is short because markers usually take a few milliseconds, and the producer's next
/// transaction waits for them.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(2, 100);
/// How long to wait for a new partition to appear in this broker's metadata.
const METADATA_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout of a request to a coordinator on another broker.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

impl TransactionCoordinators {
    /// Verifies or adds the partition at the transaction's coordinator, on this broker or another.
    ///
    /// # Errors
    /// Fails if the partition is not part of the transaction or the coordinator is unavailable.
    pub async fn verify_partition(
        &self,
        peers: &PeerClient,
        request: &TransactionPartition,
    ) -> Result<(), ApiError> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let mut backoff = RETRY_BACKOFF;
        loop {
            let rejection = match self.verify_once(peers, request).await {
                Ok(()) => return Ok(()),
                Err(rejection) => rejection,
            };
            if rejection.body.kafka_error == Some(KafkaError::ProducerFenced) {
                // A partition leader cannot distinguish a fenced producer from a timed-out transaction,
                // so Kafka reports the recoverable error.
                let error = KafkaError::InvalidProducerEpoch;
                return Err(ApiError::kafka(error, rejection.body.message));
            }
            let is_retriable = matches!(
                rejection.body.kafka_error,
                Some(KafkaError::ConcurrentTransactions | KafkaError::NotCoordinator)
            );
            if !is_retriable || Instant::now() >= deadline {
                return Err(rejection);
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn verify_once(
        &self,
        peers: &PeerClient,
        verification: &TransactionPartition,
    ) -> Result<(), ApiError> {
        match self.find(&verification.transactional_id).await? {
            CoordinatorLocation::Local(_) => self.handle_verification(verification.clone()).await,
            CoordinatorLocation::Remote { broker_id, address } => {
                let request = Request::post(paths::TRANSACTION_PARTITION)
                    .timeout(CALL_TIMEOUT)
                    .json(verification);
                let result = peers.call(broker_id, &address, request).await;
                result.map_err(|error| match error {
                    CallError::Refused(rejection) => rejection,
                    error => ApiError::kafka(KafkaError::NotCoordinator, error.to_string()),
                })
            }
        }
    }

    /// Handles a verification request as the transaction's coordinator. A partition must first be in
    /// this broker's metadata, because it would otherwise get no marker.
    ///
    /// # Errors
    /// Fails if the partition is not part of the transaction, or another broker is the coordinator.
    pub async fn handle_verification(&self, request: TransactionPartition) -> Result<(), ApiError> {
        let mut images = self.images();
        let partition_exists =
            images.wait_for(|image| image.resolve_partition_id(&request.partition).is_some());
        if !matches!(
            tokio::time::timeout(METADATA_TIMEOUT, partition_exists).await,
            Ok(Ok(_))
        ) {
            let message = format!(
                "partition {} is not in the transaction coordinator's metadata; try again",
                request.partition
            );
            let error = KafkaError::UnknownTopicOrPartition;
            return Err(ApiError::kafka(error, message));
        }
        let to_api_error =
            |error: CoordinationError| ApiError::kafka(error.kafka_error(), error.to_string());
        let handle = self.local_for_key(&request.transactional_id);
        let handle = handle.ok_or_else(|| to_api_error(CoordinationError::NotCoordinator))?;
        let id = TransactionalId::new(&request.transactional_id)
            .map_err(|error| ApiError::kafka(KafkaError::InvalidRequest, error.to_string()))?;
        let sender = ProducerIdentity {
            producer: request.producer_id,
            epoch: request.producer_epoch,
        };
        let partition = request.partition;
        let result = if request.adds {
            let request = AddPartitions {
                id,
                sender,
                partitions: BTreeSet::from([partition]),
                added_by: AddedBy::PartitionLeader,
            };
            handle.send(request).await
        } else {
            let request = CheckPartition {
                id,
                sender,
                partition,
            };
            handle.send(request).await
        };
        result.map_err(to_api_error)
    }

    /// Returns the transactions of `query` that its coordinators have not completed.
    ///
    /// # Errors
    /// Fails unless all these coordinators run on this broker and respond.
    pub async fn select_running(
        &self,
        query: RunningTransactionsQuery,
    ) -> Result<Vec<(ProducerId, TopicPartition)>, CoordinationError> {
        let request = SelectRunning(Arc::new(query.open));
        Ok(self
            .send_to_each(&query.coordinators, request)
            .await?
            .concat())
    }
}

/// Retries `attempt` while the previous transaction's markers are being written. That takes
/// milliseconds, which is less than a client would back off.
///
/// # Errors
/// Returns the last error.
pub async fn retry_concurrent_transactions<T, F>(
    mut attempt: impl FnMut() -> F,
) -> Result<T, CoordinationError>
where
    F: Future<Output = Result<T, CoordinationError>>,
{
    let deadline = Instant::now() + RETRY_TIMEOUT;
    let mut backoff = RETRY_BACKOFF;
    loop {
        match attempt().await {
            Err(CoordinationError::Transaction(TransactionError::ConcurrentTransactions {
                ..
            })) if Instant::now() < deadline => {
                tokio::time::sleep(backoff.next_delay()).await;
            }
            result => return result,
        }
    }
}
