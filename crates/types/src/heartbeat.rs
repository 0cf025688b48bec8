//! The replica reports in a broker's heartbeat, and the lease in the heartbeat response.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{
    BrokerEpoch, BrokerId, DirectoryId, LeaderEpoch, MetadataOffset, Offset, PartitionEpoch,
    TopicIdPartition,
};

/// A replica that its broker cannot serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamagedReplica {
    /// The partition.
    #[serde(flatten)]
    pub partition: TopicIdPartition,
    /// The kind of damage.
    pub cause: DamageCause,
    /// An upper bound on the leader epochs in which the replica led or fetched during this run of
    /// the broker, or `None` if it did neither. The progress that the leader recorded in those
    /// epochs does not apply to a new log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_up_to: Option<LeaderEpoch>,
}

/// A replica whose salvage has lost records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SalvagedReplica {
    /// The partition.
    #[serde(flatten)]
    pub partition: TopicIdPartition,
    /// The offsets of the records that the replica no longer serves.
    pub lost_offsets: Vec<Range<Offset>>,
}

/// The kind of damage to a replica's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DamageCause {
    /// Synced data is incomplete or no longer matches its checksum.
    Corrupt,
    /// The log existed, but its directory or its segments have disappeared.
    Missing,
    /// The partition's owner task could not continue to use the log.
    Failed,
}

impl DamageCause {
    /// Returns a human-readable description of the cause.
    pub const fn description(self) -> &'static str {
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
    /// The brokers that failed several probes in a row, with their broker epochs.
    pub unreachable: Vec<(BrokerId, BrokerEpoch)>,
    /// The brokers that responded to the last probe, with their broker epochs.
    pub reachable: Vec<(BrokerId, BrokerEpoch)>,
}

impl PeerReachability {
    /// Whether there is nothing to report.
    pub const fn is_empty(&self) -> bool {
        self.unreachable.is_empty()
    }
}

/// The leaders that should be replaced although their sessions are valid (ADR 0050).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StragglingLeaders {
    /// Always empty. Controllers of earlier releases require the field.
    pub slow: Vec<(TopicIdPartition, LeaderEpoch)>,
    /// The leaders whose responses to the sender are overdue, with their broker epochs.
    pub silent: Vec<(BrokerId, BrokerEpoch)>,
    /// The sender's heartbeat interval, from which the controller judges whether another's heartbeats are overdue.
    pub heartbeat_interval_ms: u64,
}

impl StragglingLeaders {
    /// Whether there is nothing to report.
    pub const fn is_empty(&self) -> bool {
        self.slow.is_empty() && self.silent.is_empty()
    }
}

/// The guarantee in a heartbeat response. The controllers do not remove the broker from any ISR for
/// missed heartbeats until `session_ms` minus `quorum_age_ms` have passed since the broker sent the
/// heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionLease {
    /// The duration of the lease in milliseconds. It never exceeds the current session timeout.
    pub session_ms: u64,
    /// Milliseconds since a majority last acknowledged the responding controller. Another
    /// controller may have been elected since then, and may have restarted the session as early as
    /// that moment.
    pub quorum_age_ms: u64,
    /// The offset of the first metadata record that was not yet decided. A broker that has applied
    /// all earlier records knows every change made before the heartbeat.
    pub metadata_end: MetadataOffset,
}

/// How short of space a log directory is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SpaceLevel {
    /// The directory has enough free space.
    #[default]
    Sufficient,
    /// Less than `log.dir.min.free.percent` is free. New replicas go elsewhere if they can.
    Low,
    /// Less than half of that is free, or writes have failed. Deleted topics are purged early.
    Critical,
}

/// What the controllers know about a log directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogDirectory {
    /// The directory's id.
    pub id: DirectoryId,
    /// The absolute path, by which `cordoned.log.dirs` names it.
    pub path: String,
    /// How short of space it is.
    pub space: SpaceLevel,
}

/// A broker's request to record another log directory for its replica, and to start a new leader
/// epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryAssignment {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The request applies only in this epoch, so a repeated or delayed one has no effect.
    pub partition_epoch: PartitionEpoch,
    /// The directory to record.
    pub directory: DirectoryId,
}

/// The part of a heartbeat that concerns log directories. It is ignored below `metadata.version` 8.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryReport {
    /// The broker's directories, or none if it has not measured them yet.
    pub directories: Vec<LogDirectory>,
    /// The replicas whose recorded directory must change.
    pub assignments: Vec<DirectoryAssignment>,
}
