//! [`HeldPosition`]: the progress of an HTTP consumer in one partition.

use trimaran_types::Offset;

/// The progress of a consumer in a partition that is assigned to it. Each offset names the next record, as
/// Kafka's committed offsets do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct HeldPosition {
    /// The next record to deliver, and the offset that a commit without a body commits. `None` until
    /// `auto.offset.reset` has been resolved.
    pub(super) position: Option<Offset>,
    /// The end of the records that the client has acknowledged by polling again, committing or seeking.
    /// Automatic commits commit this offset, and redelivery starts here.
    pub(super) processed_offset: Option<Offset>,
    /// The `processed_offset` in the consumer's last checkpoint. Other members never see a checkpoint.
    pub(super) checkpointed_offset: Option<Offset>,
    /// The offset that this consumer last committed, or that the group had when the partition was assigned.
    /// It only suppresses redundant automatic commits; a manual commit always writes.
    pub(super) committed_offset: Option<Offset>,
    /// Whether records were delivered that the last commit does not cover.
    pub(super) has_uncommitted_records: bool,
    /// Whether an earlier coordinator may have delivered records beyond `position` without recording it.
    pub(super) is_position_uncertain: bool,
}

impl HeldPosition {
    /// The state of a newly assigned partition, in which the group has committed `committed_offset`.
    pub(super) fn starting_at(committed_offset: Option<Offset>) -> Self {
        Self {
            position: committed_offset,
            processed_offset: committed_offset,
            committed_offset,
            ..Self::default()
        }
    }

    /// The end of the delivered records, even while an out-of-range position is being reset.
    pub(super) fn delivered_offset(&self) -> Option<Offset> {
        self.position.or(self.processed_offset)
    }

    /// Treats every delivered record as processed.
    pub(super) fn acknowledge(&mut self) {
        self.processed_offset = self.delivered_offset();
    }

    /// Arranges for unacknowledged records to be delivered again.
    pub(super) fn rewind(&mut self) {
        self.position = self.processed_offset;
        self.is_position_uncertain = false;
    }

    pub(super) fn seek(&mut self, offset: Offset) {
        self.processed_offset = Some(offset);
        self.rewind();
    }

    /// Records that the group accepted a commit. As in Kafka, a commit does not move a known position.
    pub(super) fn record_commit(&mut self, offset: Offset) {
        self.committed_offset = Some(offset);
        self.processed_offset = Some(offset);
        let position = *self.position.get_or_insert(offset);
        self.has_uncommitted_records = offset < position;
    }

    /// Returns the offset that the group must commit to cover the delivered but uncommitted records.
    pub(super) fn uncommitted_end(&self) -> Option<Offset> {
        if self.is_position_uncertain {
            return Some(Offset(i64::MAX));
        }
        self.delivered_offset()
            .filter(|_| self.has_uncommitted_records)
    }
}
