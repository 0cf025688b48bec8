//! Detects writes that do not complete, and removes failures that no longer apply.
//!
//! Two signals cover writes. Sampling the high watermarks finds a partition that commits nothing, even if
//! every producer disconnects before its request times out. Append results find a partition that commits, but
//! too slowly for any request.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_metadata::MetadataImage;
use trimaran_types::replica::{AppendResponse, RequiredAcks};
use trimaran_types::{KafkaError, Offset, TopicIdPartition};

use super::Replicas;
use crate::failures::{FailureKind, FailureSubject};
use crate::partition::{LocalReplicaStatus, PartitionError, PartitionRole};

/// Interval between samples of the high watermarks.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// An append with a shorter timeout can time out on a healthy partition.
const TIMEOUT_MIN: Duration = Duration::from_millis(250);

/// The high watermarks of the leaders that had uncommitted records at the previous sample.
type Uncommitted = HashMap<TopicIdPartition, Offset>;

impl Replicas {
    /// Keeps [`Failures`](crate::failures::Failures) up to date until the future is dropped.
    pub async fn watch_failures(self: Arc<Self>) {
        let mut uncommitted = Uncommitted::new();
        loop {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            let image = self.context.current_image();
            uncommitted = self.sample_high_watermarks(&image, &uncommitted);
            let applies = |kind, subject| self.failure_applies(&image, kind, subject);
            self.context.failures.retain(applies);
        }
    }

    fn sample_high_watermarks(&self, image: &MetadataImage, previous: &Uncommitted) -> Uncommitted {
        let failures = &self.context.failures;
        let waiting = self.table.open_where(|handle| {
            let status = handle.status();
            status.role == PartitionRole::Leader && status.high_watermark < status.log_end
        });
        let mut current = Uncommitted::new();
        for handle in waiting {
            let (id, status) = (handle.id(), handle.status());
            current.insert(id, status.high_watermark);
            if previous.get(&id) == Some(&status.high_watermark) {
                let cause = self.stall_cause(image, id, &status);
                failures.record(FailureKind::CommitStalled, id, &cause);
            }
        }
        for (id, high_watermark) in previous {
            if current.get(id) != Some(high_watermark) {
                failures.resolve(FailureKind::CommitStalled, *id);
            }
        }
        current
    }

    fn stall_cause(
        &self,
        image: &MetadataImage,
        id: TopicIdPartition,
        status: &LocalReplicaStatus,
    ) -> String {
        let offset = status.high_watermark;
        if status.acks_require_sync && status.flushed_end <= offset {
            return format!("the leader's disk has not synced the records from offset {offset}");
        }
        let isr = image.partition(id).into_iter().flat_map(|state| &state.isr);
        let followers = isr.filter(|member| **member != self.context.broker_id);
        let followers: Vec<String> = followers.map(ToString::to_string).collect();
        format!(
            "not all in-sync followers (brokers {}) have replicated the records from offset {offset}, \
             and the ISR has not shrunk",
            followers.join(", ")
        )
    }

    /// Records the result of an append that was allowed to take `timeout`.
    pub(super) fn observe_append(
        &self,
        partition: TopicIdPartition,
        acks: RequiredAcks,
        timeout: Duration,
        result: &Result<AppendResponse, PartitionError>,
    ) {
        let (failures, kind) = (&self.context.failures, FailureKind::AppendsTimingOut);
        match result {
            Ok(_) if acks == RequiredAcks::All => failures.resolve(kind, partition),
            Err(error) if is_timeout(error) && timeout >= TIMEOUT_MIN => {
                let now = Instant::now();
                let started = now.checked_sub(timeout).unwrap_or(now);
                failures.record_since(kind, partition.into(), error, started);
            }
            _ => {}
        }
    }

    fn failure_applies(
        &self,
        image: &MetadataImage,
        kind: FailureKind,
        subject: FailureSubject,
    ) -> bool {
        let id = match subject {
            FailureSubject::Leader(leader) => return image.brokers.is_active(leader),
            FailureSubject::Replica(id) => id,
        };
        let Some(status) = self.table.get(id).map(|handle| handle.status()) else {
            return false;
        };
        match kind {
            FailureKind::CommitStalled | FailureKind::AppendsTimingOut => {
                status.role == PartitionRole::Leader
            }
            FailureKind::CompactionFailing | FailureKind::CompactionAbandoned => status.needs_keys,
            FailureKind::FollowerStalled => status.role == PartitionRole::Follower,
            FailureKind::LastReplicaDamaged | FailureKind::FetchFailing => true,
        }
    }
}

/// Whether the append waited for its whole timeout.
fn is_timeout(error: &PartitionError) -> bool {
    matches!(
        error,
        PartitionError::Throttled { .. }
            | PartitionError::DiskIsBehind { .. }
            | PartitionError::ReplicasBeingCreated { .. }
    ) || error.kafka_error() == KafkaError::RequestTimedOut
}
