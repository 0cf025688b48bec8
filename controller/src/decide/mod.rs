//! The active controller's decision logic: turns a metadata image and a request into records.
//!
//! These functions are pure. They use no clock, randomness or soft state; ids, seeds and session
//! data are passed as arguments. A decision takes effect only when its records are committed and
//! replayed. The caller passes an image that includes all proposed but uncommitted records, and
//! makes one decision at a time, so each decision sees the effects of the previous one.
//!
//! A decision that may affect every partition of a broker is bounded: it returns the records that
//! fit into one entry and tells the caller to repeat it ([`FollowUp`]). Every intermediate state is
//! safe.

pub(crate) mod brokers;
mod budget;
pub(crate) mod features;
pub(crate) mod mirrors;
pub(crate) mod partitions;
mod producer_ids;
pub(crate) mod rebalance;
mod recovery_snapshot;
pub(crate) mod remote;
mod schemas;
mod security;
pub(crate) mod settings;
pub(crate) mod topics;

pub(crate) use budget::encoded_bytes_max;
pub(crate) use producer_ids::{allocate_producer_ids, choose_lowest_producer_id};
pub(crate) use recovery_snapshot::build_recovery_snapshot;
pub(crate) use schemas::change_schemas;
pub(crate) use security::change_security;

use trimaran_api::limits::Limit;
use trimaran_metadata::{MetadataImage, MetadataRecord};
use trimaran_types::KafkaError;

/// The records to commit atomically, and the response to send after the commit.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Decision<R> {
    /// The records, in order. Empty if nothing has to change.
    pub records: Vec<MetadataRecord>,
    /// The response to the caller. It must not be sent before the records are committed.
    pub response: R,
}

/// The error for a rejected request, which produces no records.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct DecisionError {
    /// The Kafka error code.
    pub error: KafkaError,
    /// A description of the problem, including the offending values.
    pub message: String,
    /// The limit that the request exceeds, which the proposer reports.
    pub limit: Option<Limit>,
}

/// The action that the caller must take after a bounded decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowUp {
    /// The decision is complete.
    Nothing,
    /// Repeat the decision immediately, because some records did not fit.
    DecideAgain,
    /// Call [`partitions::elect_leaderless`] immediately, because some elections did not fit.
    ElectLeaderless,
}

/// Returns the image with `records` applied.
fn view_with(
    view: &MetadataImage,
    records: &[MetadataRecord],
) -> Result<MetadataImage, DecisionError> {
    view.replay_pending(records)
        .map_err(|cause| DecisionError::new(KafkaError::UnknownServerError, cause.to_string()))
}

impl DecisionError {
    pub(crate) fn new(error: KafkaError, message: impl Into<String>) -> Self {
        Self {
            error,
            message: message.into(),
            limit: None,
        }
    }

    /// Creates the `POLICY_VIOLATION` for a request that exceeds `limit`.
    fn over_limit(limit: Limit, message: impl Into<String>) -> Self {
        Self::new(KafkaError::PolicyViolation, message).with_limit(limit)
    }

    /// Names the limit that the request exceeds, if any.
    fn with_limit(mut self, limit: impl Into<Option<Limit>>) -> Self {
        self.limit = limit.into();
        self
    }
}

#[cfg(test)]
mod histories_test;
#[cfg(test)]
mod test_cluster;
