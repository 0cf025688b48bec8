//! The requests of the members of a streams group, and the heartbeat reply.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{PartitionIndex, TopicName};

use super::{InternalTopic, Task, TaskOffsets, Tasks, Topology};
use crate::{Client, GroupId, InstanceId, Leave, MemberEpoch, MemberId};

/// A heartbeat, with which a member joins, renews its session or reports its tasks.
///
/// A field that is `None` keeps its previous value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsHeartbeat {
    /// The group, which is created by its first member.
    pub group: GroupId,
    /// The member id, which the client generates for each stream thread.
    pub member: MemberId,
    /// [`MemberEpoch::JOIN`], or the epoch of the last reply.
    pub epoch: MemberEpoch,
    /// The group instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The member's rack.
    pub rack: Option<String>,
    /// The client id and host.
    pub client: Client,
    /// How long the member may take to release tasks before it is removed.
    pub rebalance_timeout_ms: Option<u32>,
    /// The application's topology, which only a joining member sends.
    pub topology: Option<Topology>,
    /// The tasks that the member runs. A revoked task counts as released once it is absent.
    pub owned: Option<Vec<Task>>,
    /// The instance of the application. Its members share their local state.
    pub process: Option<String>,
    /// The address at which the instance serves interactive queries.
    pub endpoint: Option<Endpoint>,
    /// The instance's `client.tag.*` settings.
    pub tags: Option<BTreeMap<String, String>>,
    /// How far the member's local state reaches.
    pub task_offsets: Option<TaskOffsets>,
    /// The ends of the changelogs of that state.
    pub task_end_offsets: Option<TaskOffsets>,
    /// The version of the endpoints' partitions that the member knows.
    pub endpoints_epoch: i32,
    /// Whether the member asks all instances of the application to stop.
    pub requests_shutdown: bool,
}

/// A request to leave a streams group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsLeave {
    /// The member that leaves.
    pub leave: Leave,
    /// Whether the member asks all instances of the application to stop.
    pub requests_shutdown: bool,
}

/// The reply to a heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsHeartbeatReply {
    /// The epoch to send with the next heartbeat and with commits.
    pub epoch: i32,
    /// The time until the next heartbeat is due.
    pub heartbeat_interval_ms: u32,
    /// The interval at which the member reports its task offsets.
    pub task_offset_interval_ms: u32,
    /// The lag up to which a copy of a task's state counts as current.
    pub acceptable_recovery_lag: i64,
    /// The conditions that the application must know of.
    pub statuses: Vec<StreamsStatus>,
    /// The member's tasks, or `None` if they have not changed.
    pub tasks: Option<Tasks>,
    /// The current version of the endpoints' partitions.
    pub endpoints_epoch: i32,
    /// The partitions of each member that has an endpoint, or `None` if the member knows them.
    pub endpoints: Option<Vec<EndpointPartitions>>,
    /// The internal topics that the broker must create on the member's behalf.
    pub missing_topics: Vec<InternalTopic>,
}

/// A condition of the group or of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsStatus {
    /// The kind of condition.
    pub code: StatusCode,
    /// The explanation that the client logs.
    pub detail: String,
}

/// The kinds of [`StreamsStatus`], with Kafka's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i8)]
pub enum StatusCode {
    /// The member's topology is older than the group's.
    StaleTopology = 0,
    /// A source topic does not exist.
    MissingSourceTopics = 1,
    /// Joined topics differ in their partition counts, or an internal topic has the wrong count.
    IncorrectlyPartitionedTopics = 2,
    /// A changelog or repartition topic does not exist yet.
    MissingInternalTopics = 3,
    /// A member has asked all instances to stop.
    ShutdownApplication = 4,
    /// The next assignment waits for further members.
    AssignmentDelayed = 5,
    /// The member lacks a tag by which standby tasks are placed.
    MissingClientTags = 6,
}

/// The address at which an instance serves interactive queries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The host name.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// The source partitions whose state a member has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointPartitions {
    /// The member's endpoint.
    pub endpoint: Endpoint,
    /// The partitions of its active tasks.
    pub active: BTreeMap<TopicName, BTreeSet<PartitionIndex>>,
    /// The partitions of its standby tasks.
    pub standby: BTreeMap<TopicName, BTreeSet<PartitionIndex>>,
}
