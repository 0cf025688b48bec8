//! [`expire`]: deletes offsets and empty groups after the retention period.

use trimaran_types::{Timestamp, TopicPartition};

use super::delete::delete_group_metadata;
use crate::groups::{Changes, Group};
use crate::pending_offsets::OffsetKey;
use crate::records::Payload;
use crate::{CommittedOffset, Context, CoordinatorSettings, GroupId};

/// Maximum number of offsets deleted at once, so that the tombstones fit in one batch.
const EXPIRED_MAX: usize = 10_000;

/// Deletes expired offsets, and groups without offsets or members. Returns whether more may remain.
pub(crate) fn expire(
    changes: &mut Changes<'_>,
    settings: &CoordinatorSettings,
    Context {
        image, wall_time, ..
    }: Context<'_>,
) -> bool {
    // A copied offset is in use in the source, and its group needs time to move after a failover.
    let is_mirrored = |partition: &TopicPartition| {
        image
            .topics
            .by_name(&partition.topic)
            .is_some_and(|topic| image.mirrors.topic(topic.topic_id).is_some())
    };
    let mut expired: Vec<OffsetKey> = Vec::new();
    for (id, group) in changes.groups() {
        let of_group = group
            .offsets
            .iter()
            .filter(|(partition, offset)| {
                has_expired(group, settings, partition, offset, wall_time)
                    && !is_mirrored(partition)
            })
            .map(|(partition, _)| (id.clone(), partition.clone()))
            // The tombstone would also discard the offset that is pending in a transaction.
            .filter(|key| !changes.pending_offsets().contains(key));
        expired.extend(of_group.take(EXPIRED_MAX - expired.len()));
    }
    let more = expired.len() == EXPIRED_MAX;
    for (id, partition) in expired {
        changes.write(&id, Payload::Offset(partition, None));
    }
    let is_unused = |group: &Group| group.offsets.is_empty() && group.member_count() == 0;
    let unused: Vec<GroupId> = changes
        .groups()
        .filter(|(_, group)| is_unused(group))
        .map(|(id, _)| id.clone())
        .take(EXPIRED_MAX)
        .collect();
    for id in &unused {
        delete_group_metadata(changes, id);
    }
    more || unused.len() == EXPIRED_MAX
}

/// Returns whether an offset has expired. Retention starts at the commit or when the group became
/// empty, whichever is later. Offsets of subscribed topics never expire.
fn has_expired(
    group: &Group,
    settings: &CoordinatorSettings,
    partition: &TopicPartition,
    offset: &CommittedOffset,
    wall_time: Timestamp,
) -> bool {
    // Without a native offset, its group would pass a gap unnoticed, or process its topic again.
    if offset.is_native()
        || group.is_subscribed_to(&partition.topic)
        || partition.topic.parked_id().is_some()
    {
        return false;
    }
    if let Some(expires_at) = offset.expires_at {
        return wall_time >= expires_at;
    }
    let since = group
        .empty_since()
        .map_or(offset.committed_at, |since| since.max(offset.committed_at));
    let retention = i64::try_from(settings.offsets_retention_ms).unwrap_or(i64::MAX);
    wall_time.0.saturating_sub(since.0) >= retention
}
