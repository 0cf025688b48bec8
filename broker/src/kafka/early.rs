//! Batches that come early: a client may hear of a new partition, or of a new leader, before the leader does.
//!
//! They wait. Were the first batch of an idempotent producer refused and the next one not, the log would begin
//! with that one, and the first could never follow it: the client would try until its time is over.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_metadata::MetadataImage;
use trimaran_types::{Backoff, TopicIdPartition};

use super::context::Context;

/// For the metadata that tells of a partition: longer than it takes between brokers that keep up.
const NEWS_TIMEOUT: Duration = Duration::from_millis(500);
/// For a replica that is to lead by the metadata: longer than it takes to open its log.
const TAKE_OVER_TIMEOUT: Duration = Duration::from_secs(5);
/// Delays between checks whether the replica leads.
const TAKE_OVER_BACKOFF: Backoff = Backoff::from_millis(2, 20);

/// The metadata once it is as `is_known` wants it, if that comes in time.
pub(super) async fn image_where(
    context: &Context,
    is_known: impl Fn(&MetadataImage) -> bool,
) -> Arc<MetadataImage> {
    let mut images = context.service.images();
    // Whether it came is seen by who asks.
    let _ = tokio::time::timeout(NEWS_TIMEOUT, images.wait_for(|image| is_known(image))).await;
    context.service.image()
}

/// Waits until the partition is led here, if the metadata says that it is to be.
pub(super) async fn until_led(context: &Context, partition: TopicIdPartition, deadline: Instant) {
    let local = context.service.router().local();
    if local.leads(partition) {
        return;
    }
    let deadline = deadline.min(Instant::now() + TAKE_OVER_TIMEOUT);
    let me = context.service.broker_id();
    let is_to_lead = || {
        let image = context.service.image();
        let state = image.partition(partition);
        state.is_some_and(|state| state.leader == Some(me))
    };
    let mut backoff = TAKE_OVER_BACKOFF;
    while is_to_lead() && !local.leads(partition) && Instant::now() < deadline {
        tokio::time::sleep(backoff.next_delay()).await;
    }
}
