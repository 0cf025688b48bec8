//! [`ConsumerProgress`]: what the client of an HTTP consumer has received, processed and committed.
//!
//! A read never moves a position. It creates a *delivery*, and the position advances only when that
//! delivery is confirmed:
//!
//! - by the client, which returns the delivery's id as the *token* of its next request; or
//! - for a client without tokens, by the *verdict* of the broker that wrote the response.
//!
//! The records of an unconfirmed delivery are delivered again, and no commit covers them (P-COMMIT).
//! The next poll *acknowledges* the confirmed records, which allows an automatic commit.
//!
//! ```text
//! committed ≤ processed ≤ received ≤ end of an unconfirmed delivery      (without seeks)
//! ```
//!
//! The state has no clock. After each call, its owner stores a [`Checkpoint`] when
//! [`ConsumerProgress::checkpoint_due`] says so, and decides how long to wait for a verdict.

mod checkpoint;
mod events;
#[cfg(test)]
mod interleavings_test;
mod leases;
mod numbers;
mod progress;
#[cfg(test)]
mod progress_test;
mod transactions;

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, TopicIdPartition};

pub use checkpoint::{Checkpoint, CheckpointDue, CheckpointScope};
pub use progress::ConsumerProgress;
pub use transactions::PollConflict;

use crate::OffsetRange;

/// An offset for each of some partitions.
pub type OffsetsByPartition = BTreeMap<TopicIdPartition, Offset>;
/// The offsets that one response covers.
pub type DeliveryRanges = BTreeMap<TopicIdPartition, OffsetRange>;

/// The random id of a delivery. Its text form is the token.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DeliveryId(pub u64);

impl DeliveryId {
    /// The token of a client that has received nothing.
    pub const START: Self = Self(0);

    /// Returns the id of a stream's next delivery.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }
}

impl fmt::Display for DeliveryId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::START => formatter.write_str("start"),
            Self(id) => write!(formatter, "t{id:016x}"),
        }
    }
}

impl FromStr for DeliveryId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "start" {
            return Ok(Self::START);
        }
        let digits = text.strip_prefix('t').filter(|it| it.len() == 16);
        let id = digits.and_then(|it| u64::from_str_radix(it, 16).ok());
        id.map(Self)
            .ok_or("expected start, or the Consumer-Token header of the previous response")
    }
}

/// How a client reads, and what its request says about the previous response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadKind {
    /// A poll that acknowledges every response that a broker has written.
    Plain,
    /// Like a plain poll, but a repeated number asks for the previous response again.
    Numbered(u64),
    /// A poll that acknowledges the response with this token, and no other.
    Token(DeliveryId),
    /// A stream, whose records only a commit acknowledges.
    Stream,
}

impl ReadKind {
    /// Returns whether a broker, and not the client, confirms the deliveries.
    pub const fn needs_verdict(self) -> bool {
        !matches!(self, Self::Token(_))
    }
}

/// One attempt of a broker at a client's poll or stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadAttempt {
    /// The id of its first delivery. The broker chooses a new one for each attempt.
    pub id: DeliveryId,
    /// The client's request.
    pub kind: ReadKind,
}

/// What became of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DeliveryVerdict {
    /// All of it was written to the client's open connection.
    Written,
    /// The client cannot have all of it.
    Lost,
    /// The broker has not reported in time.
    Overdue,
}

/// Why a read cannot start or continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadError {
    /// The previous delivery still needs its verdict.
    VerdictPending,
    /// The client has counted past this poll number.
    Outdated(u64),
    /// A later read has taken over.
    Superseded,
    /// The state was loaded after the read had started.
    Reloaded,
}

/// Why a commit without offsets cannot tell what the client has received.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnknownDeliveries {
    /// An earlier coordinator did not store its deliveries.
    #[error(
        "the group's coordinator changed, and the new one does not know which records were delivered; \
         read again before you commit, or name the offsets in the body"
    )]
    NotStored,
    /// The token is outdated, or an earlier coordinator did not store it.
    #[error(
        "the token is not that of the latest response, or the group's coordinator changed; \
         read again, and uncommitted records will be delivered again"
    )]
    UnknownToken,
    /// The client polls with tokens, but the commit has none.
    #[error("this consumer polls with tokens; add the latest one to the commit as ?token=")]
    MissingToken,
}
