//! [`Action`]: what the owner of a leader must do.

use trimaran_types::{BrokerId, KafkaError, Offset};

use super::IsrProposal;

/// Identifies an append that awaits its result. The owner assigns it and never reuses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WaiterId(pub u64);

/// Whether a rejected append may have taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing was written, so the append can safely be retried elsewhere.
    NothingWritten,
    /// The records are in this log and may, or may not, become committed.
    Unknown,
}

/// An effect for the owner to execute. Actions must be executed in the order returned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Advance the high watermark, which makes more records visible to consumers.
    AdvanceHighWatermark {
        /// The new high watermark.
        to: Offset,
    },
    /// Acknowledge an append: its records have the requested durability.
    Acknowledge {
        /// The waiter.
        waiter: WaiterId,
        /// The offset of the append's first record.
        base_offset: Offset,
    },
    /// Fail an append.
    Reject {
        /// The waiter.
        waiter: WaiterId,
        /// The cause.
        error: KafkaError,
        /// Whether the records may have been written.
        outcome: Outcome,
    },
    /// Propose a new ISR to the controllers, and pass the result to
    /// [`Leader::on_isr_response`](super::Leader::on_isr_response).
    ProposeIsr(IsrProposal),
    /// Report a follower that is silent or makes no progress.
    ReportStraggler(super::Straggler),
    /// Pass the result of a timed append to the follower's [`FollowerPace`](crate::FollowerPace).
    RecordPace {
        /// The follower that has replicated the append.
        follower: BrokerId,
        /// Whether it took far longer than its peers.
        is_late: bool,
    },
}
