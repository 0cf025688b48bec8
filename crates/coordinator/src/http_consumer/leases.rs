//! The rules for a member that holds its records under a lease (ADR 0077).
//!
//! Such a member always reads from its last commit, and commits one delivery at a time. A delivery is *leased* for
//! as long as a transaction could commit it, so an acknowledgement and a transaction follow the same rule.

use trimaran_types::{Offset, TopicIdPartition};

use super::{CheckpointDue, ConsumerProgress, DeliveryId, OffsetsByPartition};

impl ConsumerProgress {
    /// Returns the offsets that acknowledge the delivery `id`, unless its lease has ended.
    pub fn leased_offsets(&self, id: DeliveryId) -> Option<OffsetsByPartition> {
        self.transaction_offsets(id, true).ok()
    }

    /// Returns the start of the leased records in each partition.
    pub fn leased_starts(&self) -> impl Iterator<Item = (TopicIdPartition, Option<Offset>)> {
        let leased = self
            .positions
            .iter()
            .filter(|(id, _)| self.is_processing(**id));
        leased.map(|(id, position)| (*id, position.restart_at))
    }

    /// Returns whether the client may have records that it has not finished.
    pub fn has_unfinished_records(&self) -> bool {
        self.leased_starts().next().is_some()
    }

    /// Forgets the deliveries that a commit or a rebalance has overtaken, so that they delay no hand-over.
    pub fn forget_ended_leases(&mut self) {
        let ids = self.deliveries.iter().map(|delivery| delivery.id);
        let ended: Vec<_> = ids
            .filter(|id| self.leased_offsets(*id).is_none())
            .collect();
        if !ended.is_empty() || !self.uncovered.is_empty() {
            self.deliveries
                .retain(|delivery| !ended.contains(&delivery.id));
            // Only a commit without a token needs these.
            self.uncovered.clear();
            self.due = self.due.max(CheckpointDue::Eventually);
        }
    }

    /// Ends the lease of the delivery `id`, and those of its copies. It does nothing if that lease has ended, or if
    /// there is a later copy, which another process of the same name may be working on.
    pub fn release(&mut self, id: DeliveryId) {
        let is_latest = self
            .deliveries
            .iter()
            .next_back()
            .is_some_and(|delivery| delivery.id == id);
        if is_latest && self.leased_offsets(id).is_some() {
            self.deliveries.clear();
            self.due = CheckpointDue::Now;
        }
    }

    /// Returns whether the member has a partition, and would read it from before `offset` or from its start.
    pub fn restarts_before(&self, id: TopicIdPartition, offset: Offset) -> bool {
        let position = self.positions.get(&id);
        position.is_some_and(|position| position.restart_at < Some(offset))
    }

    /// Returns the positions that have moved without a delivery: to the start of a log, or past its markers.
    pub fn uncommitted_restarts(&self) -> OffsetsByPartition {
        let moved = self
            .positions
            .iter()
            .filter(|(_, position)| position.restart_at != position.committed);
        moved
            .filter_map(|(id, position)| Some((*id, position.restart_at?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::{PartitionIndex, Timestamp, TopicId};

    use super::*;
    use crate::{OffsetRange, ReadAttempt, ReadKind};

    fn partition() -> TopicIdPartition {
        TopicIdPartition {
            topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(9)),
            partition: PartitionIndex(0),
        }
    }

    /// Returns a member at offset 10 that has deliveries 1 and 2, which end at 15 and 18.
    fn member_with_two_copies() -> ConsumerProgress {
        let mut progress = ConsumerProgress::new(true);
        progress.assign(&[partition()].into(), |_| Some((Offset(10), Timestamp(0))));
        for (id, end) in [(1, 15), (2, 18)] {
            let attempt = ReadAttempt {
                id: DeliveryId(id),
                kind: ReadKind::Token(DeliveryId::START),
            };
            progress.start(attempt).unwrap();
            let ranges = [(partition(), OffsetRange::new(Offset(10), Offset(end)))].into();
            assert_eq!(
                progress.deliver(attempt, attempt.id, ranges),
                Ok(Some(attempt.id))
            );
        }
        progress
    }

    #[test]
    fn commit_of_one_copy_ends_the_leases_of_both() {
        let mut progress = member_with_two_copies();
        assert_eq!(
            progress.leased_offsets(DeliveryId(1)),
            Some([(partition(), Offset(15))].into())
        );
        progress.record_transaction(partition(), Offset(15));
        assert!(progress.has_unfinished_records());
        progress.forget_ended_leases();
        assert!(!progress.has_unfinished_records());
        assert_eq!(progress.leased_offsets(DeliveryId(2)), None);
        assert_eq!(
            progress.read_bounds().next(),
            Some((partition(), Some(Offset(15)), None))
        );
    }

    #[test]
    fn release_needs_a_current_lease_and_moves_nothing() {
        let mut progress = member_with_two_copies();
        for other in [3, 1] {
            progress.release(DeliveryId(other));
            assert!(progress.leased_offsets(DeliveryId(2)).is_some());
        }
        progress.release(DeliveryId(2));
        assert!(!progress.has_unfinished_records());
        assert_eq!(
            progress.read_bounds().next(),
            Some((partition(), Some(Offset(10)), None))
        );
        assert!(progress.uncommitted_restarts().is_empty());
    }
}
