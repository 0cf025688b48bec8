//! Plans that balance the partitions across the brokers.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, DirectoryId, TopicIdPartition};

use crate::rest::ReassignmentPlan;

/// The body of `POST /v1/rebalance`, with which a broker requests a plan from the controllers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RebalanceRequest {
    /// A broker from which to move all replicas.
    pub without: Option<BrokerId>,
    /// The sizes of the largest partitions. All others count as empty.
    pub sizes: Vec<PartitionSize>,
}

/// The size of a partition's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionSize {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The size of one replica in bytes.
    pub bytes: u64,
}

/// The response to `GET /v1/rebalance`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RebalancePlan {
    /// The reassignments, in the form that `POST …/topics/-/partitions/-/reassignment` accepts.
    pub plan: ReassignmentPlan,
    /// Whether a further plan is needed once this one is done.
    pub has_more: bool,
    /// The load of each broker, ordered by id.
    pub brokers: Vec<BrokerLoad>,
    /// The partitions that cannot leave the broker that is being drained, each with the reason.
    pub stuck: Vec<String>,
    /// The brokers that are out of service and keep replicas. The plan leaves their partitions alone.
    #[serde(default)]
    pub out_of_service: Vec<BrokerId>,
    /// The first few moves that the plan omits for lack of space, each with the reason.
    #[serde(default)]
    pub waiting: Vec<String>,
}

/// A broker's load before and after the plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokerLoad {
    /// The broker.
    pub broker_id: BrokerId,
    /// The broker's rack.
    pub rack: Option<String>,
    /// The number of replicas on the broker once the reassignments in progress are complete.
    pub replicas: usize,
    /// The number of partitions whose preferred leader is this broker.
    pub preferred: usize,
    /// The number of replicas after the plan.
    pub replicas_after: usize,
    /// The number of preferred leaderships after the plan.
    pub preferred_after: usize,
    /// The bytes of the large partitions on the broker.
    #[serde(default)]
    pub bytes: u64,
    /// The bytes of the large partitions on the broker after the plan.
    #[serde(default)]
    pub bytes_after: u64,
}

/// What the planner of moves needs to know about a broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadReport {
    /// For each log directory, the bytes that it can take, or if negative, the bytes that it should
    /// lose.
    pub spare_bytes: Vec<(DirectoryId, i64)>,
    /// For each log directory, the bytes that it can take at an operator's request. Earlier releases
    /// omit it.
    #[serde(default)]
    pub usable_bytes: Vec<(DirectoryId, i64)>,
    /// The assigned replicas that none of the broker's directories can take.
    #[serde(default)]
    pub waiting: Vec<TopicIdPartition>,
    /// The replicas that are moving between the broker's directories.
    #[serde(default)]
    pub directory_moves: Vec<TopicIdPartition>,
    /// The sizes of the largest replicas.
    pub sizes: Vec<PartitionSize>,
    /// The bytes per second that the broker's clients produce to and fetch from the busiest
    /// partitions.
    pub traffic: Vec<(TopicIdPartition, u64)>,
}
