//! [`MarkerSender`]: writes a transaction's commit or abort marker to each of its partitions, on any broker.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_api::replica::RequiredAcks;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_cluster::wall_clock;
use trimaran_coordinator::{PendingMarkers, ProducerIdentity};
use trimaran_metadata::MetadataImage;
use trimaran_records::{EndMarker, RecordBatch};
use trimaran_types::{Backoff, KafkaError, LeaderEpoch, TopicIdPartition, TopicPartition};

use super::connection_order::ConnectionId;
use super::requests::CompleteTransaction;
use super::shard::TransactionShard;
use crate::runtime::{CoordinationError, Handle};

/// Timeout of one attempt, including the search for the leader.
const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);

/// Writes transaction markers. Clones share the same state.
#[derive(Debug, Clone)]
pub struct MarkerSender {
    images: watch::Receiver<Arc<MetadataImage>>,
    router: PartitionRouter,
}

impl MarkerSender {
    /// Creates a writer that reaches all partitions of the cluster through `router`.
    pub const fn new(images: watch::Receiver<Arc<MetadataImage>>, router: PartitionRouter) -> Self {
        Self { images, router }
    }

    /// Writes all markers of a transaction, retrying indefinitely, and then reports completion to
    /// its coordinator.
    pub(super) async fn complete_transaction(
        self,
        pending: PendingMarkers,
        epoch: LeaderEpoch,
        load_start: ConnectionId,
        coordinator: Handle<TransactionShard>,
    ) {
        let ProducerIdentity {
            producer,
            epoch: producer_epoch,
        } = pending.identity;
        let marker = EndMarker {
            end: pending.end,
            coordinator_epoch: epoch.0,
            timestamp: wall_clock::now(),
        };
        let batch = if pending.is_epoch_bumped {
            marker.to_bumped_batch(producer, producer_epoch)
        } else {
            marker.to_batch(producer, producer_epoch)
        };
        let partitions = pending.partitions.iter();
        join_all(partitions.map(|partition| self.write(partition, &batch))).await;
        let mut backoff = RETRY_BACKOFF;
        loop {
            let request = CompleteTransaction {
                id: pending.id.clone(),
                identity: pending.identity,
                load_start,
            };
            match coordinator.send(request).await {
                Ok(()) | Err(CoordinationError::NotCoordinator) => return,
                Err(error) => {
                    tracing::debug!(
                        id = %pending.id, %error,
                        "cannot record the end of a transaction yet; trying again"
                    );
                    tokio::time::sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    async fn write(&self, partition: &TopicPartition, marker: &RecordBatch) {
        let mut backoff = RETRY_BACKOFF;
        // This broker knew each partition when it was added to the transaction, so an unknown
        // partition has been deleted.
        while let Some(id) = self.resolve_partition_id(partition) {
            let deadline = Instant::now() + TIMEOUT;
            let appended =
                self.router
                    .append(id, vec![marker.clone()], RequiredAcks::All, deadline);
            let Err(error) = appended.await else { return };
            match error.kafka_error() {
                KafkaError::InvalidProducerEpoch => {
                    tracing::warn!(
                        %partition, %error,
                        "skipped a transaction marker: the partition already has a later \
                         transaction of this producer"
                    );
                    return;
                }
                KafkaError::TransactionCoordinatorFenced => {
                    // A newer coordinator is writing the markers, and this task is about to be
                    // aborted.
                    std::future::pending::<()>().await;
                }
                _ => tracing::debug!(
                    %partition, %error,
                    "cannot write a transaction marker yet; trying again"
                ),
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    fn resolve_partition_id(&self, partition: &TopicPartition) -> Option<TopicIdPartition> {
        self.images.borrow().resolve_partition_id(partition)
    }
}
