//! Locates a partition's leader in the metadata, and retries a request while the leader changes.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_metadata::MetadataImage;
use trimaran_types::{Backoff, BrokerId, KafkaError, TopicIdPartition};

use super::RoutingError;

/// The backoff range between attempts while the metadata is unchanged. The leader may be about to
/// become ready.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(2, 200);

/// The location of a partition's leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    /// This broker.
    Local,
    /// Another broker.
    Remote {
        /// The leader's id.
        broker_id: BrokerId,
        /// The leader's inter-node listener, as `host:port`.
        address: String,
    },
}

/// Finds the leader of `partition`, as seen from the broker `local_id`.
///
/// # Errors
/// Returns `UNKNOWN_TOPIC_OR_PARTITION` if the image does not contain the partition, and
/// `LEADER_NOT_AVAILABLE` if it has no leader; the message names the change that caused this.
pub fn locate(
    image: &MetadataImage,
    partition: TopicIdPartition,
    local_id: BrokerId,
) -> Result<Location, RoutingError> {
    let Some(topic) = image.topics.get(partition.topic_id) else {
        return Err(RoutingError::UnknownTopic(partition.topic_id));
    };
    let (topic_name, partition) = (|| topic.name.clone(), partition.partition);
    let Some(state) = topic.partition(partition) else {
        return Err(RoutingError::UnknownPartition {
            topic: topic_name(),
            partition,
        });
    };
    let Some(leader) = state.leader else {
        return Err(RoutingError::NoLeader {
            topic: topic_name(),
            partition,
            since: state.last_change.reason,
        });
    };
    if leader == local_id {
        return Ok(Location::Local);
    }
    match image.brokers.get(leader) {
        Some(registration) => Ok(Location::Remote {
            broker_id: leader,
            address: registration.inter_node_address.clone(),
        }),
        None => Err(RoutingError::LeaderNotRegistered {
            topic: topic_name(),
            partition,
            leader,
        }),
    }
}

/// A failed attempt.
#[derive(Debug)]
pub(super) struct Failure {
    /// The attempt's error.
    pub(super) error: RoutingError,
    /// Whether the request is safe to resend and might succeed on another leader.
    pub(super) may_retry: bool,
}

/// Calls `attempt` with the leader's location until it succeeds, fails with a non-retriable error
/// or `deadline` passes.
pub(super) async fn retry_until_deadline<T, F>(
    image: &watch::Receiver<Arc<MetadataImage>>,
    local_id: BrokerId,
    partition: TopicIdPartition,
    deadline: Instant,
    mut attempt: impl FnMut(Location) -> F,
) -> Result<T, RoutingError>
where
    F: Future<Output = Result<T, Failure>>,
{
    let mut image = image.clone();
    let mut backoff = RETRY_BACKOFF;
    loop {
        let snapshot = Arc::clone(&image.borrow_and_update());
        let located = locate(&snapshot, partition, local_id);
        let has_leader = located.is_ok();
        let error = match located {
            Ok(location) => match attempt(location).await {
                Ok(value) => return Ok(value),
                Err(failure) if failure.may_retry => failure.error,
                Err(failure) => return Err(failure.error),
            },
            Err(error) if error.kafka_error() == KafkaError::LeaderNotAvailable => error,
            Err(unknown) => return Err(unknown),
        };
        let now = Instant::now();
        if now >= deadline {
            return Err(error);
        }
        // Without a leader, only newer metadata can help.
        let until = if has_leader {
            deadline.min(now + backoff.next_delay())
        } else {
            deadline
        };
        let before = leadership(&snapshot, partition);
        let leader_changed = image.wait_for(|image| leadership(image, partition) != before);
        tokio::select! {
            // The new leader may learn of its election slightly later than this broker, so restart
            // from the shortest backoff.
            Ok(_) = leader_changed => backoff.reset(),
            () = tokio::time::sleep_until(until) => {}
        }
        if Instant::now() >= deadline {
            return Err(error);
        }
    }
}

/// Returns the partition's leader and leader epoch, which determine where requests go.
fn leadership(
    image: &MetadataImage,
    partition: TopicIdPartition,
) -> Option<(Option<BrokerId>, i32)> {
    let state = image.partition(partition)?;
    Some((state.leader, state.leader_epoch.0))
}
