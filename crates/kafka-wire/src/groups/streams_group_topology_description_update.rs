//! `StreamsGroupTopologyDescriptionUpdate`: sends the processors of a Kafka Streams application to a
//! broker that has asked for them.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A member's description of its processors.
    pub struct StreamsGroupTopologyDescriptionUpdateRequest {
        /// The group's id.
        pub group_id: String,
        /// The member's id.
        pub member_id: String,
        /// The version of the topology.
        pub topology_epoch: i32,
        /// The processors.
        pub topology_description: TopologyDescription,
    }

    /// The processors of an application.
    pub struct TopologyDescription {
        /// The parts of the application.
        pub subtopologies: Vec<Subtopology>,
        /// The stores that every instance has in full.
        pub global_stores: Vec<GlobalStore>,
    }

    /// The processors of one part of an application.
    pub struct Subtopology {
        /// The part's id.
        pub subtopology_id: String,
        /// Its sources, processors and sinks.
        pub nodes: Vec<Node>,
    }

    /// A source, a processor or a sink.
    pub struct Node {
        /// The node's name.
        pub name: String,
        /// The kind of node.
        pub node_type: i8,
        /// The topics that a source reads.
        pub source_topics: Vec<String>,
        /// The topic that a sink writes.
        pub sink_topic: Option<String>,
        /// The stores that a processor uses.
        pub stores: Vec<String>,
        /// The nodes that receive its records.
        pub successors: Vec<String>,
    }

    /// A store that every instance has in full.
    pub struct GlobalStore {
        /// The node that reads its topic.
        pub source: Node,
        /// The node that updates it.
        pub processor: Node,
    }

    /// The result of the update.
    pub struct StreamsGroupTopologyDescriptionUpdateResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
