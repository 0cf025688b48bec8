//! The status of the quorum and changes to it, in the terms of Kafka's `kafka-metadata-quorum`.

use serde::{Deserialize, Serialize};
use trimaran_disk_health::DiskStatus;
use trimaran_types::{ClusterId, ControllerId, DirectoryId};

use crate::problems::Problem;

/// The response to `GET /v1/quorum`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QuorumStatus {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The responding controller (the observer). The other fields show its view.
    pub observed_by: ControllerId,
    /// The active controller. It is absent while there is none.
    pub leader_id: Option<ControllerId>,
    /// The raft term.
    pub leader_epoch: u64,
    /// First index that is not committed.
    pub high_watermark: u64,
    /// Index of the last entry applied to the observer's image.
    pub applied_index: Option<u64>,
    /// Index of the last entry in the observer's snapshot.
    pub snapshot_index: Option<u64>,
    /// First index still in the observer's log.
    pub log_start: u64,
    /// All voters, ordered by id.
    pub voters: Vec<VoterStatus>,
    /// How fast the observer's metadata directory is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskStatus>,
    /// What the active controller has found: missing voters, and the work of self-healing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<Problem>,
}

/// The Raft role of a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum VoterRole {
    /// The voter is the leader.
    Leader,
    /// The voter follows the leader.
    Follower,
    /// The voter is a candidate in an election.
    Candidate,
    /// The controller is catching up and does not vote yet.
    Learner,
    /// The observer does not know the role.
    Unknown,
}

/// One voter as the observer sees it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VoterStatus {
    /// The voter's id.
    pub controller_id: ControllerId,
    /// The id of the voter's metadata directory.
    pub directory_id: DirectoryId,
    /// The address of the voter's listener.
    pub address: String,
    /// The voter's role.
    pub role: VoterRole,
    /// The index after the last entry in the voter's log. Only the leader knows it for other
    /// voters, and only after they have responded to it.
    pub log_end: Option<u64>,
    /// The number of entries by which the voter is behind the leader.
    pub lag: Option<u64>,
    /// Milliseconds since the leader's last contact with the voter. Only the leader knows it.
    pub last_contact_ms: Option<u64>,
    /// The fault of the voter's disk, if the quorum cannot rely on it. Only the leader knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_fault: Option<String>,
    /// Whether the voter lacks entries that were committed seconds ago. Only the leader knows it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_catching_up: bool,
}

/// Body of `POST /v1/quorum/transfer`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TransferLeadershipRequest {
    /// The new leader. The default is the voter with the most complete log.
    #[serde(default)]
    pub to: Option<ControllerId>,
}

/// Body of `POST /v1/quorum/add`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AddControllerRequest {
    /// The new voter.
    pub controller_id: ControllerId,
    /// The address of its listener, as `host:port`.
    pub address: String,
}

/// Body of `POST /v1/quorum/remove`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RemoveControllerRequest {
    /// The voter to remove.
    pub controller_id: ControllerId,
}

/// The response to a change of the quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QuorumChange {
    /// The current leader, as far as the responding controller knows.
    pub leader_id: Option<ControllerId>,
    /// The voters after the change.
    pub voters: Vec<ControllerId>,
}
