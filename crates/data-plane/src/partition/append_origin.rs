//! [`AppendOrigin`]: the source of an append, which determines how it is validated.

use trimaran_commit_log::SnapshotProducer;
use trimaran_types::{LeaderEpoch, ProducerEpoch, Timestamp};

/// The source of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A client.
    Client,
    /// A client that opens a transaction in this partition. Its coordinator verified that the
    /// partition belongs to the transaction after this guard was taken.
    VerifiedClient(VerificationGuard),
    /// A group or transaction coordinator. Its records have no sequence numbers, and it may write
    /// markers. A coordinator that stores its state in this partition passes its leader epoch,
    /// because that state is valid only in that epoch.
    Coordinator(Option<LeaderEpoch>),
}

impl AppendOrigin {
    /// Returns whether the append comes from a coordinator.
    #[must_use]
    pub const fn is_coordinator(self) -> bool {
        matches!(self, Self::Coordinator(_))
    }
}

/// A producer's epoch and last timestamp in the log. If they change during verification, the
/// transaction may have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerificationGuard(Option<(ProducerEpoch, Timestamp)>);

impl VerificationGuard {
    pub(super) fn from_producer(producer: Option<&SnapshotProducer>) -> Self {
        Self(producer.map(|producer| (producer.epoch, producer.last_timestamp)))
    }

    /// Whether the log had a batch or a marker of the producer.
    #[must_use]
    pub const fn is_known_producer(self) -> bool {
        self.0.is_some()
    }
}
