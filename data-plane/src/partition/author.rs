//! [`Author`]: who wants an append, which decides by what rules it is judged.

use trimaran_commit_log::SnapshotProducer;
use trimaran_types::{LeaderEpoch, ProducerEpoch, Timestamp};

/// Who wants an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Author {
    /// A client.
    Client,
    /// A client that begins a transaction here. Its coordinator was asked whether the partition is part of
    /// it, since the log stood like this.
    CheckedClient(ProducerMark),
    /// A coordinator of the cluster: its records have no sequence, and it may end transactions. One that keeps its
    /// state in this very partition names the epoch in which it leads it: in no other does it know the log.
    Coordinator(Option<LeaderEpoch>),
}

impl Author {
    /// Whether a coordinator's rules count.
    #[must_use]
    pub const fn is_coordinator(self) -> bool {
        matches!(self, Self::Coordinator(_))
    }
}

/// Where a log stood with a producer. Another mark tells that a transaction may have ended meanwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerMark(Option<(ProducerEpoch, Timestamp)>);

impl ProducerMark {
    pub(super) fn of(known: Option<&SnapshotProducer>) -> Self {
        Self(known.map(|known| (known.epoch, known.last_timestamp)))
    }

    /// Whether the log had a batch or a marker of the producer.
    #[must_use]
    pub const fn is_known_producer(self) -> bool {
        self.0.is_some()
    }
}
