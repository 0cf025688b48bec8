//! [`Attempt`]: one attempt to produce one value.

use std::time::Duration;

use trimaran_types::{Offset, PartitionIndex};

use super::ValueId;

/// One value in one request. A value that is sent again is another attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// The value that was sent.
    pub value: ValueId,
    /// The target partition.
    pub partition: PartitionIndex,
    /// When the request was sent, relative to the start of the run.
    pub invoked: Duration,
    /// When the response arrived or the request failed.
    pub completed: Duration,
    /// The outcome that the client observed.
    pub outcome: AttemptOutcome,
}

/// The outcome of an attempt from the client's point of view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptOutcome {
    /// Acknowledged with `acks=all`, at this offset.
    Acked(Offset),
    /// Definitely not written: the connection failed, or the error guarantees it.
    Rejected(String),
    /// Possibly written: a timeout, a broken connection or an ambiguous error.
    Unknown(String),
}

impl Attempt {
    /// Returns the offset if the attempt was acknowledged.
    pub const fn acked_offset(&self) -> Option<Offset> {
        match self.outcome {
            AttemptOutcome::Acked(offset) => Some(offset),
            AttemptOutcome::Rejected(_) | AttemptOutcome::Unknown(_) => None,
        }
    }
}
