//! Delays requests that arrive before this broker has learned of a new partition or of its own
//! leadership.
//!
//! Rejecting them is unsafe for idempotent producers. If the first batch were rejected and the
//! second accepted, the log would start with the second, and the client would retry the first until
//! its delivery timeout.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_metadata::MetadataImage;
use trimaran_types::{Backoff, TopicIdPartition};

use crate::kafka::Context;

/// How long to wait for a partition's metadata. It exceeds the usual metadata lag between healthy
/// brokers.
const METADATA_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait for an elected replica to start leading. It exceeds the time needed to open a
/// log.
const LEADERSHIP_TIMEOUT: Duration = Duration::from_secs(5);
/// Delays between checks whether the replica leads.
const TAKE_OVER_BACKOFF: Backoff = Backoff::from_millis(2, 20);

/// Waits up to `METADATA_TIMEOUT` for an image that satisfies `condition`, and returns the latest
/// image in any case.
pub(super) async fn wait_for_image(
    context: &Context,
    condition: impl Fn(&MetadataImage) -> bool,
) -> Arc<MetadataImage> {
    let mut images = context.ops.images();
    // The caller detects a timeout by examining the image.
    let _ = tokio::time::timeout(METADATA_TIMEOUT, images.wait_for(|image| condition(image))).await;
    context.ops.image()
}

/// Waits until the local replica leads the partition, if the metadata names this broker as its
/// leader.
pub(super) async fn wait_for_leadership(
    context: &Context,
    partition: TopicIdPartition,
    deadline: Instant,
) {
    let local = context.ops.router().local();
    if local.leads(partition) {
        return;
    }
    let deadline = deadline.min(Instant::now() + LEADERSHIP_TIMEOUT);
    let own_id = context.ops.broker_id();
    let is_elected = || {
        let image = context.ops.image();
        let state = image.partition(partition);
        state.is_some_and(|state| state.leader == Some(own_id))
    };
    let mut backoff = TAKE_OVER_BACKOFF;
    while is_elected() && !local.leads(partition) && Instant::now() < deadline {
        tokio::time::sleep(backoff.next_delay()).await;
    }
}
