//! What a heartbeat says of a broker's replicas, and what its answer lets the broker rely on.

use serde::{Deserialize, Serialize};

use crate::{BrokerEpoch, BrokerId, LeaderEpoch, MetadataOffset, TopicIdPartition};

/// A replica that its broker cannot serve from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamagedReplica {
    /// The partition.
    #[serde(flatten)]
    pub partition: TopicIdPartition,
    /// What is wrong with it.
    pub cause: DamageCause,
    /// A bound on the leader epochs in which it led or fetched during this run of the broker; absent
    /// when it never did. What its leader learned in them must not be believed of a new log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_up_to: Option<LeaderEpoch>,
}

/// What is wrong with a replica's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DamageCause {
    /// Bytes that were synced do not match their checksum any more, or are not all there.
    Corrupt,
    /// It was there, and its folder or its segments are gone.
    Missing,
    /// Its owner could not go on with it.
    Failed,
}

impl DamageCause {
    /// The cause, for people.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Corrupt => "its log is damaged",
            Self::Missing => "its log is gone",
            Self::Failed => "its log cannot be used",
        }
    }
}

/// Which other brokers a broker can connect to (ADR 0031). Both lists are empty while it has no lasting failure to
/// report; a broker that is in neither list has not been probed, or has only just failed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerReachability {
    /// The registrations that failed several probes in a row.
    pub unreachable: Vec<(BrokerId, BrokerEpoch)>,
    /// The registrations that responded to the last probe.
    pub reachable: Vec<(BrokerId, BrokerEpoch)>,
}

impl PeerReachability {
    /// Whether there is nothing to report.
    pub const fn is_empty(&self) -> bool {
        self.unreachable.is_empty()
    }
}

/// What a broker may rely on after a heartbeat: the controllers take it out of no ISR for silence
/// before `session_ms` have passed since it sent the heartbeat, less `quorum_age_ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionLease {
    /// For how long, in milliseconds; never longer than the session timeout in force.
    pub session_ms: u64,
    /// How long ago a majority last followed the answering controller, in milliseconds: another
    /// one may have been elected since, which began the session anew then and not later.
    pub quorum_age_ms: u64,
    /// First metadata record that was not decided; whoever has applied all before knows every
    /// change that was made before the heartbeat.
    pub metadata_end: MetadataOffset,
}
