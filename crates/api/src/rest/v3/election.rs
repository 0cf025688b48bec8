//! v3 messages for leader elections.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, ClusterId, PartitionIndex, TopicName};

use super::Metadata;
use crate::controller::{ElectionType, PossibleLoss};
use crate::rest::lenient;

/// Body of `POST …/partitions/{partition}/election`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ElectionBody {
    /// `preferred` elects the first replica if it is in sync. `unclean` elects the replica with the
    /// most data for a leaderless partition, and may lose acknowledged records. If a replica keeps
    /// committed records that the leader lacks, `recover` elects it, and `discard` deletes them.
    #[serde(default)]
    pub election_type: ElectionType,
    /// Reports which replica would be elected, without electing it.
    #[serde(default, deserialize_with = "lenient::flag")]
    pub validate_only: bool,
}

/// The leader of a partition after an election.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ElectionData {
    /// `KafkaLeaderElection`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The topic.
    pub topic_name: TopicName,
    /// The partition.
    pub partition_id: PartitionIndex,
    /// The elected leader, or the candidate if the request was only validated.
    pub leader_id: BrokerId,
    /// The data that this election may lose; null if there is none.
    pub possible_loss: Option<PossibleLoss>,
}
