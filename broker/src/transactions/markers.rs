//! [`MarkerWriter`]: writes the end of a transaction into each of its partitions, wherever they are led.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_api::replica::RequiredAcks;
use trimaran_coordinator::{Ending, ProducerIdentity};
use trimaran_metadata::MetadataImage;
use trimaran_records::{EndMarker, RecordBatch};
use trimaran_types::{Backoff, KafkaError, LeaderEpoch, TopicIdPartition, TopicPartition};

use super::shard::TransactionShard;
use crate::coordination::{CoordinationError, Handle};
use crate::routing::PartitionRouter;
use crate::wall_clock;

/// How long one try may take, the search for a leader included.
const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);

/// Writes the ends of transactions. Clones share all of it.
#[derive(Debug, Clone)]
pub struct MarkerWriter {
    images: watch::Receiver<Arc<MetadataImage>>,
    router: PartitionRouter,
}

impl MarkerWriter {
    /// Over the partitions of the whole cluster.
    pub const fn new(images: watch::Receiver<Arc<MetadataImage>>, router: PartitionRouter) -> Self {
        Self { images, router }
    }

    /// Writes all markers of a transaction, however long that takes, and reports it to its coordinator.
    pub(super) async fn carry_out(
        self,
        ending: Ending,
        epoch: LeaderEpoch,
        coordinator: Handle<TransactionShard>,
    ) {
        let ProducerIdentity {
            producer,
            epoch: of_producer,
        } = ending.identity;
        let marker = EndMarker {
            end: ending.end,
            coordinator_epoch: epoch.0,
            timestamp: wall_clock::now(),
        };
        let batch = marker.to_batch(producer, of_producer);
        let written = ending.partitions.iter();
        join_all(written.map(|partition| self.write(partition, &batch))).await;
        let mut backoff = RETRY_BACKOFF;
        loop {
            let (id, identity) = (ending.id.clone(), ending.identity);
            let reported = coordinator.call(move |shard| shard.marked(&id, identity));
            match reported.await {
                Ok(()) | Err(CoordinationError::NotCoordinator) => return,
                Err(error) => {
                    tracing::debug!(
                        id = %ending.id, %error,
                        "cannot record the end of a transaction yet; trying again"
                    );
                    tokio::time::sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    async fn write(&self, partition: &TopicPartition, marker: &RecordBatch) {
        let mut backoff = RETRY_BACKOFF;
        // What is part of a transaction was known here when it was added: who is unknown now is deleted.
        while let Some(id) = self.id_of(partition) {
            let deadline = Instant::now() + TIMEOUT;
            let appended =
                self.router
                    .append(id, vec![marker.clone()], RequiredAcks::All, deadline);
            let Err(error) = appended.await else { return };
            match error.kafka_error() {
                KafkaError::InvalidProducerEpoch => {
                    tracing::warn!(
                        %partition, %error,
                        "a marker was not written: the producer has begun a later transaction here"
                    );
                    return;
                }
                KafkaError::TransactionCoordinatorFenced => {
                    // The next coordinator is at it; this one ends in a moment.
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

    fn id_of(&self, partition: &TopicPartition) -> Option<TopicIdPartition> {
        self.images.borrow().id_of(partition)
    }
}
