//! What happens to a log that has lost its oldest segments (ADR 0069).
//!
//! Followers adopt their leader's start offset, so such a replica would make the others delete those records too.
//! It therefore stays out of service, unless it is the only replica. A salvage fills the lost offsets.

use trimaran_commit_log::{Log, OpenError};
use trimaran_metadata::PartitionState;
use trimaran_types::replica::ReplicaEnd;
use trimaran_types::{TopicIdPartition, TopicPartition};

use crate::partition::describe_end;

/// The treatment of a log that turns out to have lost its oldest segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LostStartRule {
    /// The replica is damaged.
    Reject,
    /// The replica serves its remaining records to clients but not to followers, and `health` reports the loss.
    Serve,
}

impl LostStartRule {
    /// Returns the rule for a replica of this partition.
    pub(super) const fn of(state: &PartitionState) -> Self {
        match state.replicas.len() {
            1 => Self::Serve,
            _ => Self::Reject,
        }
    }

    /// Applies the rule to a log that was just opened.
    ///
    /// # Errors
    /// Fails if the log has lost its oldest segments and must not serve.
    pub(super) fn apply(self, name: &TopicPartition, log: &Log) -> Result<(), OpenError> {
        let Some(from) = log.lost_from() else {
            return Ok(());
        };
        let error = OpenError::LostStart {
            dir: log.dir().to_owned(),
            from,
            before: log.log_start(),
        };
        match self {
            Self::Reject => return Err(error),
            Self::Serve => {
                tracing::error!(partition = %name, %error, "serving the remaining records of an only replica")
            }
        }
        Ok(())
    }
}

/// Describes a log that has lost its oldest segments, so that the controller can elect a replica that
/// continues it. Blocks.
pub(super) fn describe_incomplete(id: TopicIdPartition, log: &Log) -> ReplicaEnd {
    ReplicaEnd {
        log_start: log.lost_from(),
        lacks_start: true,
        ..describe_end(id, &log.reader())
    }
}
