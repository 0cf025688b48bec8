//! History entries for topics, administration and access control.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, LeaderEpoch, Offset, PartitionIndex};

use super::Outcome;

/// The ways in which a topic may lose records. A topic without this entry keeps every record, and
/// several entries for one topic combine to the weakest guarantee.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicSettings {
    /// The topic's name, which a run never reuses.
    pub topic: String,
    /// Whether the topic is compacted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compacted: bool,
    /// The lowest age at which retention may delete a record. It is zero if the size is limited or
    /// clocks jump.
    #[serde(default, with = "super::micros::optional")]
    pub retention: Option<Duration>,
    /// Whether acknowledged records may be lost, for example in an unclean election.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lossy: bool,
    /// Whether a client tried to delete the topic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// Whether the topic has markers without transactions, as after the promotion of some mirrors.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_markers: bool,
}

/// One attempt to advance a partition's log start offset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeleteRecords {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The requested log start offset.
    pub before: Offset,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived or the request failed.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The outcome that the client observed.
    pub outcome: Outcome,
}

/// One attempt to create, change or delete a piece of metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdminWrite {
    /// The name of a piece of metadata, such as `topic/orders/retention.ms`.
    pub resource: String,
    /// The new value, or `None` for a deletion. Every resource is absent at first.
    pub value: Option<String>,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived or the request failed.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The outcome that the client observed.
    pub outcome: Outcome,
}

/// A successful query for a piece of metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdminRead {
    /// The name of a piece of metadata, such as `topic/orders/retention.ms`.
    pub resource: String,
    /// The value, or `None` if the resource is absent.
    pub value: Option<String>,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// Whether the response must reflect every acknowledged write. Otherwise it may come from a
    /// broker whose image lags.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub current: bool,
}

/// A partition's leader, as any node reported it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Leadership {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The leader.
    pub leader: BrokerId,
    /// Whether the election was reported as unclean.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unclean: bool,
}

/// A request that the cluster must not accept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InvalidRequest {
    /// The reason why the request is invalid.
    pub defect: Defect,
    /// A description of the request.
    pub request: String,
    /// The outcome that the client observed.
    pub outcome: Outcome,
}

/// The reason why a request is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Defect {
    /// The principal lacks the permission.
    Unauthorized,
    /// The request exceeds a limit.
    OverLimit,
    /// The request contains a malformed record batch.
    MalformedBatch,
    /// The `Idempotency-Key` was already used with a different body.
    ReusedKey,
}

/// A test credential that no error message may contain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Secret {
    /// The password or token.
    pub text: String,
}
