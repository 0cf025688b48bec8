//! The conditions under which a leader sends a consumer to a follower, and under which the follower
//! keeps it (KIP-392).

use trimaran_types::{BrokerId, Offset, TopicIdPartition};

use super::Replicas;
use crate::failures::FailureKind;
use crate::partition::PartitionRole;

impl Replicas {
    /// Returns whether this broker leads the partition, and the ISR member `follower` can serve a
    /// consumer from `offset`. If so, the caller is expected to send the consumer there.
    #[must_use]
    pub fn delegate_read(
        &self,
        partition: TopicIdPartition,
        follower: BrokerId,
        offset: Offset,
    ) -> bool {
        let Some(handle) = self.get(partition) else {
            return false;
        };
        let (status, followers) = (handle.status(), handle.parked_fetches());
        // Every ISR member has the records up to the high watermark.
        let can_serve = status.role == PartitionRole::Leader
            && (status.log_start..=status.high_watermark).contains(&offset)
            && followers
                .log_start_of(follower)
                .is_some_and(|log_start| log_start <= offset)
            && self.context.follower_reads.is_connected(follower);
        if can_serve {
            // A follower applies retention by itself, and reports its new log start offset only after
            // a result. Without one, it would send the consumer back for as long as the partition is idle.
            followers.resend_bounds(follower);
        }
        can_serve
    }

    /// Returns whether the local follower can expect new records from `leader`: its fetches neither
    /// fail nor are rejected.
    #[must_use]
    pub fn is_replicating(&self, partition: TopicIdPartition, leader: BrokerId) -> bool {
        let status = self.get(partition).map(|handle| handle.status());
        let failures = &self.context.failures;
        status.is_some_and(|it| it.role == PartitionRole::Follower && !it.is_fetch_rejected)
            && !failures.is_failing(FailureKind::FetchFailing, leader)
    }
}
