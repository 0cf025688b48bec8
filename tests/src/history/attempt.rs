//! [`Attempt`]: one try to write one value.

use std::time::Duration;

use trimaran_types::{Offset, PartitionIndex};

use super::ValueId;

/// One value in one request. A value that is sent again is another attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// What was sent.
    pub value: ValueId,
    /// The target partition.
    pub partition: PartitionIndex,
    /// When the request left, since the run began.
    pub invoked: Duration,
    /// When the response arrived or the request failed.
    pub completed: Duration,
    /// How it ended.
    pub outcome: AttemptOutcome,
}

/// How an attempt ended, as far as the client can know.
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
    /// The offset, when it was acknowledged.
    pub const fn acked_offset(&self) -> Option<Offset> {
        match self.outcome {
            AttemptOutcome::Acked(offset) => Some(offset),
            AttemptOutcome::Rejected(_) | AttemptOutcome::Unknown(_) => None,
        }
    }
}
