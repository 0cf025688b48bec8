//! The requests and responses that concern a single node: its log levels and its log directories.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use trimaran_types::PartitionIndex;

/// The log levels of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LogLevels {
    /// The level of each logger, such as `INFO` for `root`.
    pub levels: BTreeMap<String, String>,
}

/// Changes log levels until the node restarts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LogLevelChanges {
    /// The new level of each logger: `TRACE`, `DEBUG`, `INFO`, `WARN`, `ERROR` or `FATAL`. Null
    /// restores the configured level.
    pub levels: BTreeMap<String, Option<String>>,
}

/// The log directories of a broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LogDirList {
    /// The directories, in the order of `log.dirs`.
    pub log_dirs: Vec<LogDirStatus>,
}

/// A log directory and its replicas. Only the path of an offline directory is known.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LogDirStatus {
    /// The absolute path.
    pub path: PathBuf,
    /// Whether the directory has failed.
    pub is_offline: bool,
    /// Whether the directory is closed to new replicas.
    pub is_cordoned: bool,
    /// The size of the directory's file system.
    pub total_bytes: Option<u64>,
    /// The free space of that file system.
    pub free_bytes: Option<u64>,
    /// The replicas, by topic.
    pub topics: BTreeMap<String, Vec<ReplicaUsage>>,
}

/// A replica in a log directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaUsage {
    /// The partition.
    pub partition: PartitionIndex,
    /// The size of the replica's log.
    pub bytes: u64,
    /// The number of offsets by which the replica is behind the leader's high watermark. For a
    /// copy, it is an estimate of the offsets that it lacks.
    pub lag: u64,
    /// Whether this is the incomplete copy of a replica that is moving here from another directory.
    pub is_future: bool,
}

/// A request to move a replica to another log directory of its broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MoveReplicaRequest {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The absolute path of the directory. The replica's current directory cancels a move.
    pub path: PathBuf,
}
