//! The loop around every routed request: find the leader, try, wait for newer metadata, try again.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_metadata::MetadataImage;
use trimaran_types::{Backoff, BrokerId, KafkaError, TopicIdPartition};

use super::{Location, RoutingError, locate};

/// Between tries while the metadata stays as it is: the leader may be about to take over.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(2, 200);

/// A try that failed.
#[derive(Debug)]
pub(super) struct Failure {
    /// Why.
    pub(super) error: RoutingError,
    /// Whether the request may be sent again: it had no effect, and another leader may do better.
    pub(super) may_retry: bool,
}

/// Tries until success, a final refusal, or `deadline`; `attempt` is told where the leader is.
pub(super) async fn until_deadline<T, F>(
    image: &watch::Receiver<Arc<MetadataImage>>,
    me: BrokerId,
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
        let seen = Arc::clone(&image.borrow_and_update());
        let located = locate(&seen, partition, me);
        let has_leader = located.is_ok();
        let error = match located {
            Ok(place) => match attempt(place).await {
                Ok(done) => return Ok(done),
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
        // Without a leader only newer metadata can help.
        let until = if has_leader {
            deadline.min(now + backoff.next_delay())
        } else {
            deadline
        };
        let before = leadership(&seen, partition);
        let moved = image.wait_for(|image| leadership(image, partition) != before);
        tokio::select! {
            // The new leader may hear of it a moment later than this broker, and not as long as the last
            // one was waited for.
            Ok(_) = moved => backoff.reset(),
            () = tokio::time::sleep_until(until) => {}
        }
        if Instant::now() >= deadline {
            return Err(error);
        }
    }
}

/// What decides where a partition's work is done.
fn leadership(
    image: &MetadataImage,
    partition: TopicIdPartition,
) -> Option<(Option<BrokerId>, i32)> {
    let state = image.partition(partition)?;
    Some((state.leader, state.leader_epoch.0))
}
