//! Leader elections on request (Kafka's ElectLeaders, KIP-183, KIP-460), and the records that they
//! may lose.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, MetadataOffset, Offset, Timestamp, TopicIdPartition};

/// Which replica an election chooses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ElectionType {
    /// The first replica of the assignment, if it is in sync.
    #[default]
    Preferred,
    /// The replica with the most records, for a partition without a leader. Acknowledged records
    /// may be lost.
    Unclean,
    /// The replica that keeps committed records which the leader lacks.
    Recover,
    /// The current leader, although it lacks committed records. The replicas that keep those
    /// records delete them.
    Discard,
}

/// Body of `POST /v1/leaders`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectLeadersRequest {
    /// The partitions, or `None` for all of them.
    #[serde(default)]
    pub partitions: Option<Vec<TopicIdPartition>>,
    /// The type of the election.
    #[serde(default)]
    pub election_type: ElectionType,
    /// Whether to report the result without applying it. Preferred elections ignore it.
    #[serde(default)]
    pub validate_only: bool,
}

/// The response to `POST /v1/leaders`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectLeadersResponse {
    /// A node that has applied all metadata records before this offset knows the new leaders.
    pub metadata_end: MetadataOffset,
    /// The result for each partition that had no leader. It applies only to unclean elections.
    #[serde(default)]
    pub elected: Vec<UncleanElection>,
}

/// The result of an unclean election for a partition that had no leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UncleanElection {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The new leader (or the one that would be elected), or `None` if no replica can lead.
    pub leader: Option<BrokerId>,
    /// The records that the election may lose, or `None` if it loses none.
    pub possible_loss: Option<PossibleLoss>,
}

/// The acknowledged records that the new leader may lack after an unclean election.
///
/// Only the replicas that have those records know their number, and those replicas are offline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PossibleLoss {
    /// Acknowledged records from this offset on may be lost. It is absent if the new leader did not report
    /// its log end.
    pub from_offset: Option<Offset>,
    /// The timestamp of the new leader's last record, in milliseconds since 1970. It is absent if
    /// its log is empty.
    pub since: Option<Timestamp>,
    /// The replicas that may have more records. When they return, they discard the records that the
    /// new leader lacks.
    pub held_by: Vec<BrokerId>,
}
