//! `StreamsGroupHeartbeat`: joins, stays in and leaves a streams group (KIP-1071).

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A member's heartbeat. Optional fields are `None` if they have not changed.
    pub struct StreamsGroupHeartbeatRequest {
        /// The group's id.
        pub group_id: String,
        /// The member's id.
        pub member_id: String,
        /// The member's epoch: 0 joins, -1 leaves, and -2 leaves temporarily as a static member.
        pub member_epoch: i32,
        /// The version of the endpoints' partitions that the member knows.
        pub endpoint_information_epoch: i32,
        /// The id of a static member.
        pub instance_id: Option<String>,
        /// The member's rack.
        pub rack_id: Option<String>,
        /// How long the member may take to release tasks, or -1 if unchanged.
        pub rebalance_timeout_ms: i32 = -1,
        /// The application's topology, which only a joining member sends.
        pub topology: Option<Topology>,
        /// The tasks that the member processes.
        pub active_tasks: Option<Vec<TaskIds>>,
        /// The tasks whose state the member copies.
        pub standby_tasks: Option<Vec<TaskIds>>,
        /// The tasks whose state the member copies in order to take them over.
        pub warmup_tasks: Option<Vec<TaskIds>>,
        /// The instance of the application that runs the member.
        pub process_id: Option<String>,
        /// The address at which that instance serves interactive queries.
        pub user_endpoint: Option<Endpoint>,
        /// The instance's tags.
        pub client_tags: Option<Vec<KeyValue>>,
        /// How far the member's local state reaches.
        pub task_offsets: Option<Vec<TaskOffset>>,
        /// The ends of the changelogs of that state.
        pub task_end_offsets: Option<Vec<TaskOffset>>,
        /// Whether all instances of the application must stop.
        pub shutdown_application: bool,
    }

    /// The topics of an application.
    pub struct Topology {
        /// The version of the topology.
        pub epoch: i32,
        /// The parts of the application.
        pub subtopologies: Vec<Subtopology>,
    }

    /// The topics of one part of an application.
    pub struct Subtopology {
        /// The part's id.
        pub subtopology_id: String,
        /// The user's topics that it reads.
        pub source_topics: Vec<String>,
        /// Patterns of further topics that it reads.
        pub source_topic_regex: Vec<String>,
        /// The topics that back up its state stores.
        pub state_changelog_topics: Vec<TopicInfo>,
        /// The repartition topics that it writes.
        pub repartition_sink_topics: Vec<String>,
        /// The repartition topics that it reads.
        pub repartition_source_topics: Vec<TopicInfo>,
        /// The sets of sources that it joins.
        pub copartition_groups: Vec<CopartitionGroup>,
    }

    /// Sources that must have the same partition count, as indexes into the lists of the subtopology.
    pub struct CopartitionGroup {
        /// The user's topics.
        pub source_topics: Vec<i16>,
        /// The patterns.
        pub source_topic_regex: Vec<i16>,
        /// The repartition topics.
        pub repartition_source_topics: Vec<i16>,
    }

    /// A topic that the cluster creates for the application.
    pub struct TopicInfo {
        /// The topic's name.
        pub name: String,
        /// The partition count, or 0 if it follows from the source topics.
        pub partitions: i32,
        /// The replication factor, or 0 for the cluster's default.
        pub replication_factor: i16,
        /// The topic's settings.
        pub topic_configs: Vec<KeyValue>,
    }

    /// A setting or a tag.
    pub struct KeyValue {
        /// The name.
        pub key: String,
        /// The value.
        pub value: String,
    }

    /// The address at which an instance serves interactive queries.
    pub struct Endpoint {
        /// The host name.
        pub host: String,
        /// The port.
        pub port: u16,
    }

    /// The sum of the offsets of a task's changelog partitions.
    pub struct TaskOffset {
        /// The task's subtopology.
        pub subtopology_id: String,
        /// The task's partition number.
        pub partition: i32,
        /// The sum.
        pub offset: i64,
    }

    /// Some tasks of one subtopology.
    pub struct TaskIds {
        /// The subtopology.
        pub subtopology_id: String,
        /// The partition numbers of the tasks.
        pub partitions: Vec<i32>,
    }

    /// The member's epoch and tasks.
    pub struct StreamsGroupHeartbeatResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The member's id.
        pub member_id: String,
        /// The epoch that the member must send next.
        pub member_epoch: i32,
        /// The delay before the next heartbeat.
        pub heartbeat_interval_ms: i32,
        /// Always 0.
        pub acceptable_recovery_lag_legacy: i32 [versions 0],
        /// The interval at which the member reports its task offsets.
        pub task_offset_interval_ms: i32,
        /// The lag up to which a copy of a task's state counts as current.
        pub acceptable_recovery_lag: i64 [versions 1..] = -1,
        /// The conditions that the application must know of.
        pub status: Option<Vec<Status>> = Some(Vec::new()),
        /// The tasks to process, or `None` if the assignment has not changed.
        pub active_tasks: Option<Vec<TaskIds>>,
        /// The tasks whose state the member must copy.
        pub standby_tasks: Option<Vec<TaskIds>>,
        /// The tasks whose state the member must copy in order to take them over.
        pub warmup_tasks: Option<Vec<TaskIds>>,
        /// Whether the member must send a description of its processors.
        pub topology_description_required: bool [versions 1..],
        /// The current version of the endpoints' partitions.
        pub endpoint_information_epoch: i32,
        /// The partitions of each member that has an endpoint, or `None` if the member knows them.
        pub partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>>,
    }

    /// A condition of the group or of the member.
    pub struct Status {
        /// The kind of condition.
        pub status_code: i8,
        /// The explanation.
        pub status_detail: String,
    }

    /// The source partitions whose state a member has.
    pub struct EndpointToPartitions {
        /// The member's endpoint.
        pub user_endpoint: Endpoint,
        /// The partitions of its active tasks.
        pub active_partitions: Vec<TopicPartitions>,
        /// The partitions of its standby tasks.
        pub standby_partitions: Vec<TopicPartitions>,
    }

    /// Some partitions of one topic.
    pub struct TopicPartitions {
        /// The topic's name.
        pub topic: String,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }
}
