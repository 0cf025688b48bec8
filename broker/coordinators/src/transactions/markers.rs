//! [`MarkerSender`]: writes a transaction's commit or abort marker to each of its partitions, on any broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_api::paths;
use trimaran_api::replica::RequiredAcks;
use trimaran_api::rpc::Request;
use trimaran_broker_cluster::ControllerClient;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_coordinator::{PendingMarkers, ProducerIdentity, Transaction};
use trimaran_data_plane::replicas::marker_in;
use trimaran_metadata::record::DeferredMarker;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_records::{EndMarker, RecordBatch, TransactionEnd};
use trimaran_types::{
    Backoff, KafkaError, LeaderEpoch, ProducerId, TopicIdPartition, TopicPartition,
};

use super::connection_order::ConnectionId;
use super::requests::CompleteTransaction;
use super::shard::TransactionShard;
use crate::runtime::{CoordinationError, Handle};

/// Timeout of one attempt, including the search for the leader.
const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);

/// The partitions that have their markers, of each transaction of one coordinator that still lacks some.
#[derive(Debug, Clone, Default)]
pub(super) struct MarkedPartitions(Arc<Mutex<BTreeMap<ProducerId, Vec<TopicPartition>>>>);

impl MarkedPartitions {
    /// Returns the partitions of a decided transaction that are not known to have its marker.
    pub(super) fn unmarked(&self, transaction: &Transaction) -> BTreeSet<TopicPartition> {
        let mut partitions = transaction.partitions.clone();
        for marked in self
            .0
            .lock()
            .get(&transaction.producer)
            .into_iter()
            .flatten()
        {
            partitions.remove(marked);
        }
        partitions
    }
}

/// Writes transaction markers. Clones share the same state.
#[derive(Debug, Clone)]
pub struct MarkerSender {
    images: watch::Receiver<Arc<MetadataImage>>,
    router: PartitionRouter,
    controllers: Arc<ControllerClient>,
}

impl MarkerSender {
    /// Creates a writer that reaches all partitions of the cluster through `router`.
    pub const fn new(
        images: watch::Receiver<Arc<MetadataImage>>,
        router: PartitionRouter,
        controllers: Arc<ControllerClient>,
    ) -> Self {
        Self {
            images,
            router,
            controllers,
        }
    }

    /// Writes all markers of a transaction, retrying indefinitely, and then reports completion to
    /// its coordinator.
    pub(super) async fn complete_transaction(
        self,
        pending: PendingMarkers,
        epoch: LeaderEpoch,
        load_start: ConnectionId,
        coordinator: Handle<TransactionShard>,
        marked: MarkedPartitions,
    ) {
        let ProducerIdentity {
            producer,
            epoch: producer_epoch,
        } = pending.identity;
        let marker = EndMarker {
            end: pending.end,
            coordinator_epoch: epoch.0,
            timestamp: self.router.local().context().clock.now(),
        };
        let batch = if pending.is_epoch_bumped {
            marker.to_bumped_batch(producer, producer_epoch)
        } else {
            marker.to_batch(producer, producer_epoch)
        };
        let write = async |partition: &TopicPartition| {
            self.write(partition, &batch).await;
            let mut marked = marked.0.lock();
            marked.entry(producer).or_default().push(partition.clone());
        };
        join_all(pending.partitions.iter().map(write)).await;
        // The producer's next transaction can follow as soon as this one is complete.
        marked.0.lock().remove(&producer);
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

    /// Delivers the marker to each partition of that name: the one that exists, and those of
    /// deleted topics that may be restored. This broker knew the partition when it was added to the
    /// transaction, so there is no other.
    async fn write(&self, partition: &TopicPartition, marker: &RecordBatch) {
        let (mut backoff, mut delivered) = (RETRY_BACKOFF, Vec::new());
        loop {
            let image = Arc::clone(&self.images.borrow());
            let deleted = image
                .deleted_topics
                .named(&partition.topic)
                .map(|it| &it.topic);
            let next = image
                .topics
                .by_name(&partition.topic)
                .into_iter()
                .chain(deleted)
                .find(|it| {
                    it.partition(partition.partition).is_some() && !delivered.contains(&it.topic_id)
                });
            let Some(topic) = next else { return };
            let id = TopicIdPartition {
                topic_id: topic.topic_id,
                partition: partition.partition,
            };
            let is_delivered = match image.partition(id) {
                Some(_) => self.append(partition, id, marker).await,
                None => Box::pin(self.defer(topic, id, marker)).await,
            };
            if is_delivered {
                delivered.push(id.topic_id);
            } else {
                tokio::time::sleep(backoff.next_delay()).await;
            }
        }
    }

    /// Returns whether the partition needs no further attempt.
    async fn append(
        &self,
        partition: &TopicPartition,
        id: TopicIdPartition,
        marker: &RecordBatch,
    ) -> bool {
        let deadline = Instant::now() + TIMEOUT;
        let appended = self
            .router
            .append(id, vec![marker.clone()], RequiredAcks::All, deadline);
        let Err(error) = appended.await else {
            return true;
        };
        match error.kafka_error() {
            KafkaError::InvalidProducerEpoch => {
                tracing::warn!(
                    %partition, %error,
                    "skipped a transaction marker: the partition already has a later transaction \
                     of this producer"
                );
                true
            }
            // A newer coordinator is writing the markers, and this task is about to be aborted.
            KafkaError::TransactionCoordinatorFenced => std::future::pending().await,
            _ => {
                tracing::debug!(%partition, %error, "cannot write a transaction marker yet; trying again");
                false
            }
        }
    }

    /// Stores the marker of a deleted partition in the metadata log. Returns whether it is there.
    async fn defer(&self, topic: &TopicImage, id: TopicIdPartition, marker: &RecordBatch) -> bool {
        let (producer, marker) =
            marker_in(std::slice::from_ref(marker)).expect("the batch was built from a marker");
        let state = topic
            .partition(id.partition)
            .expect("the caller has found the partition");
        let deferred = DeferredMarker {
            partition: id,
            leader_epoch: state.leader_epoch,
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            coordinator_epoch: marker.coordinator_epoch,
            is_commit: marker.end == TransactionEnd::Commit,
        };
        if topic.has_deferred_marker(&deferred) {
            return true;
        }
        let request = Request::post(paths::DEFERRED_MARKERS).json(&deferred);
        let stored = self.controllers.change::<()>(request, TIMEOUT).await;
        if let Err(error) = &stored {
            tracing::debug!(partition = %id, %error, "cannot defer a transaction marker yet");
        }
        stored.is_ok()
    }
}
