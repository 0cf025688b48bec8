//! The leadership of local replicas: waiting for it, checking a client's leader epoch (KIP-320),
//! and naming the current leader to a client that came to the wrong broker (KIP-951).
//!
//! A request that arrives before this broker has learned of a new partition or of its own
//! leadership is delayed, because rejecting it is unsafe for idempotent producers. If the first
//! batch were rejected and the second accepted, the log would start with the second, and the client
//! would retry the first until its delivery timeout.

mod failover;

pub(crate) use failover::wait_for_failure_notice;

use std::cmp::Ordering;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_data_plane::replicas::{ReplicaState, Replicas};
use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_types::{Backoff, BrokerId, KafkaError, LeaderEpoch, TopicIdPartition};

use crate::metadata::BrokerMetadata;

/// How long to wait for a partition's metadata. It exceeds the usual metadata lag between healthy
/// brokers.
const METADATA_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait for an elected replica to start leading. It exceeds the time needed to open a
/// log.
const LEADERSHIP_TIMEOUT: Duration = Duration::from_secs(5);
/// Delays between checks whether the replica leads.
const TAKE_OVER_BACKOFF: Backoff = Backoff::from_millis(2, 20);

/// How a request reaches the partition's leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// The client has chosen this broker, and the request fails unless this broker leads.
    LocalLeader,
    /// This broker finds the leader, and forwards the request if necessary.
    AnyLeader,
}

/// A partition's leader according to this broker's metadata.
#[derive(Debug, Clone)]
pub struct PartitionLeader {
    /// The leader's id, or `None` if the partition has no leader.
    pub broker_id: Option<BrokerId>,
    pub epoch: LeaderEpoch,
    /// The leader's addresses and rack.
    pub registration: Option<BrokerRegistration>,
}

impl PartitionLeader {
    /// Returns the leader of `partition`. It is boxed because only the results of misdirected
    /// requests carry it.
    pub(crate) fn of(image: &MetadataImage, partition: TopicIdPartition) -> Option<Box<Self>> {
        let state = image.partition(partition)?;
        let registration = state.leader.and_then(|leader| image.brokers.get(leader));
        Some(Box::new(Self {
            broker_id: state.leader,
            epoch: state.leader_epoch,
            registration: registration.cloned(),
        }))
    }
}

/// Compares the leader epoch that a client knows, if it sent one, with the replica's.
pub(crate) fn check_epoch(
    known: Option<LeaderEpoch>,
    current: LeaderEpoch,
) -> Result<(), KafkaError> {
    match known.map(|known| known.0.cmp(&current.0)) {
        Some(Ordering::Less) => Err(KafkaError::FencedLeaderEpoch),
        Some(Ordering::Greater) => Err(KafkaError::UnknownLeaderEpoch),
        Some(Ordering::Equal) | None => Ok(()),
    }
}

/// Finds the leaders of partitions, and waits for new ones.
#[derive(Debug, Clone)]
pub struct Leaders {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) replicas: Arc<Replicas>,
}

impl Leaders {
    /// Waits up to `METADATA_TIMEOUT` for an image that satisfies `condition`, and returns the latest
    /// image in any case.
    pub(crate) async fn wait_for_image(
        &self,
        condition: impl Fn(&MetadataImage) -> bool,
    ) -> Arc<MetadataImage> {
        let image = self.metadata.image();
        if condition(&image) {
            return image;
        }
        let mut images = self.metadata.images();
        // The caller detects a timeout by examining the image.
        let _ =
            tokio::time::timeout(METADATA_TIMEOUT, images.wait_for(|image| condition(image))).await;
        self.metadata.image()
    }

    /// Waits until the local replica leads the partition, if the metadata names this broker as its
    /// leader.
    pub(crate) async fn wait_for_leadership(&self, partition: TopicIdPartition, deadline: Instant) {
        let local = &self.replicas;
        if local.leads(partition) {
            return;
        }
        let deadline = deadline.min(Instant::now() + LEADERSHIP_TIMEOUT);
        let is_elected = || {
            let image = self.metadata.image();
            let state = image.partition(partition);
            state.is_some_and(|state| state.leader == Some(self.metadata.broker_id()))
        };
        let mut backoff = TAKE_OVER_BACKOFF;
        while is_elected() && !local.leads(partition) && Instant::now() < deadline {
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    /// Returns the state of the local replica if it is in the epoch that the client knows. Callers
    /// check the replica's role afterwards, because an epoch error takes precedence over
    /// `NOT_LEADER_OR_FOLLOWER`.
    pub(crate) fn replica_in_epoch(
        &self,
        partition: TopicIdPartition,
        known: Option<LeaderEpoch>,
    ) -> Result<ReplicaState, KafkaError> {
        let state = self.replicas.replica_state(partition);
        let state = state.map_err(|error| error.kafka_error())?;
        check_epoch(known, state.offsets.leader_epoch)?;
        Ok(state)
    }
}
