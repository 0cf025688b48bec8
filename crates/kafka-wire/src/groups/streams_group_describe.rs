//! `StreamsGroupDescribe`: describes the topologies, members and tasks of streams groups.

use super::streams_group_heartbeat::{Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo};
use super::streams_group_topology_description_update::TopologyDescription;
use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to describe groups.
    pub struct StreamsGroupDescribeRequest {
        /// The groups to describe.
        pub group_ids: Vec<String>,
        /// Whether to report the caller's permissions on each group.
        pub include_authorized_operations: bool,
        /// Whether to report the processors of each group.
        pub include_topology_description: bool [versions 1..],
    }

    /// The descriptions of the groups.
    pub struct StreamsGroupDescribeResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each group.
        pub groups: Vec<DescribedGroup>,
    }

    /// The description of one group.
    pub struct DescribedGroup {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The group's id.
        pub group_id: String,
        /// The name of the group's state.
        pub group_state: String,
        /// The epoch of the group's membership and topics.
        pub group_epoch: i32,
        /// The group epoch for which the assignment was computed.
        pub assignment_epoch: i32,
        /// The topics of the application.
        pub topology: Option<Topology>,
        /// The group's members.
        pub members: Vec<Member>,
        /// The caller's permissions as a bit set, or `i32::MIN` if they were not requested.
        pub authorized_operations: i32 = i32::MIN,
        /// The processors of the application.
        pub topology_description: Option<TopologyDescription> [versions 1..],
        /// 0 if the processors were not requested, and 1 if they are not stored.
        pub topology_description_status: i8 [versions 1..],
        /// The assignor that the group uses.
        pub assignor_name: Option<String> [versions 1..],
    }

    /// The topics of an application.
    pub struct Topology {
        /// The version of the topology.
        pub epoch: i32,
        /// The parts of the application.
        pub subtopologies: Option<Vec<Subtopology>>,
    }

    /// The topics of one part of an application.
    pub struct Subtopology {
        /// The part's id.
        pub subtopology_id: String,
        /// The user's topics that it reads.
        pub source_topics: Vec<String>,
        /// The repartition topics that it writes.
        pub repartition_sink_topics: Vec<String>,
        /// The topics that back up its state stores.
        pub state_changelog_topics: Vec<TopicInfo>,
        /// The repartition topics that it reads.
        pub repartition_source_topics: Vec<TopicInfo>,
    }

    /// The description of one member.
    pub struct Member {
        /// The member's id.
        pub member_id: String,
        /// The member's epoch.
        pub member_epoch: i32,
        /// The id of a static member.
        pub instance_id: Option<String>,
        /// The member's rack.
        pub rack_id: Option<String>,
        /// The member's `client.id`.
        pub client_id: String,
        /// The address from which the member connected.
        pub client_host: String,
        /// The version of the member's topology.
        pub topology_epoch: i32,
        /// The instance of the application that runs the member.
        pub process_id: String,
        /// The address at which that instance serves interactive queries.
        pub user_endpoint: Option<Endpoint>,
        /// The instance's tags.
        pub client_tags: Vec<KeyValue>,
        /// How far the member's local state reaches.
        pub task_offsets: Vec<TaskOffset>,
        /// The ends of the changelogs of that state.
        pub task_end_offsets: Vec<TaskOffset>,
        /// The member's tasks.
        pub assignment: Assignment,
        /// The tasks that the member is converging on.
        pub target_assignment: Assignment,
        /// Whether the member uses the classic protocol.
        pub is_classic: bool,
    }

    /// The tasks of a member.
    pub struct Assignment {
        /// The tasks that it processes.
        pub active_tasks: Vec<TaskIds>,
        /// The tasks whose state it copies.
        pub standby_tasks: Vec<TaskIds>,
        /// The tasks whose state it copies in order to take them over.
        pub warmup_tasks: Vec<TaskIds>,
    }
}
