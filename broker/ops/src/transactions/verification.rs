//! Verification, with which a partition's leader makes sure that the partition is part of a
//! transaction before it appends the transaction's first records (KIP-890).

use trimaran_api::replica::TransactionPartition;

use super::TransactionOps;
use crate::{OpError, OpResult};

impl TransactionOps {
    /// Verifies or adds a partition at the transaction's coordinator, on this broker or another.
    /// It retries for a few seconds while the previous transaction ends or the coordinator moves.
    ///
    /// It checks no permission: the write that needs the verification has been authorised.
    ///
    /// # Errors
    /// Fails if the partition is not part of the transaction or the coordinator is unavailable.
    pub(crate) async fn verify_transaction(&self, request: &TransactionPartition) -> OpResult<()> {
        let verified = self
            .transaction_coordinators
            .verify_partition(&self.peers, request);
        verified.await.map_err(OpError::relayed)
    }

    /// Handles the verification request of another broker.
    ///
    /// It checks no permission, because only brokers call it, after they have authorised the write.
    ///
    /// # Errors
    /// Fails if the partition is not part of the transaction, or this broker is not the coordinator.
    pub async fn verify_transaction_as_coordinator(
        &self,
        request: TransactionPartition,
    ) -> OpResult<()> {
        let verified = self.transaction_coordinators.handle_verification(request);
        verified.await.map_err(OpError::relayed)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use trimaran_broker_coordinators::transactions::InitProducer;
    use trimaran_coordinator::{Initialize, TransactionalId};
    use trimaran_test_replicas::with_topic;
    use trimaran_types::{KafkaError, PartitionIndex, ProducerId, TopicName, TopicPartition};

    use super::*;
    use crate::test_broker::TestBroker;

    #[tokio::test(start_paused = true)]
    async fn partition_is_added_only_once_it_is_in_the_coordinators_metadata() {
        let broker = TestBroker::coordinating().await;
        let ops = broker.app.ops().unwrap();
        let init = Initialize {
            id: TransactionalId::new("tx").unwrap(),
            timeout_ms: 60_000,
            current: None,
        };
        let handle = broker.transactions.local_for_key("tx").unwrap();
        let identity = handle.send(InitProducer {
            request: init,
            new_producer_id: Some(ProducerId(1)),
        });
        let identity = identity.await.unwrap();
        let request = TransactionPartition {
            transactional_id: "tx".to_owned(),
            producer_id: identity.producer,
            producer_epoch: identity.epoch,
            partition: TopicPartition {
                topic: TopicName::new("new").unwrap(),
                partition: PartitionIndex(0),
            },
            adds: true,
        };
        let error = ops
            .transactions
            .verify_transaction_as_coordinator(request.clone())
            .await
            .unwrap_err();
        assert_eq!(error.code, KafkaError::UnknownTopicOrPartition);
        let image = with_topic(&broker.images.borrow(), "new", 9, 1);
        broker.images.send_replace(Arc::new(image));
        ops.transactions
            .verify_transaction_as_coordinator(request)
            .await
            .unwrap();
    }
}
