//! `DescribeCluster`: returns the cluster's id and its nodes.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the nodes of the cluster.
    pub struct DescribeClusterRequest {
        /// Whether to report the caller's permissions on the cluster.
        pub include_cluster_authorized_operations: bool,
        /// The nodes to list: 1 for brokers, 2 for controllers.
        pub endpoint_type: i8 [versions 1..] = 1,
        /// Whether to list fenced brokers too.
        pub include_fenced_brokers: bool [versions 2..],
    }

    /// The cluster's id and nodes.
    pub struct DescribeClusterResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The nodes that are listed: 1 for brokers, 2 for controllers.
        pub endpoint_type: i8 [versions 1..] = 1,
        /// The cluster's id.
        pub cluster_id: String,
        /// The node to which clients send admin requests, or -1.
        pub controller_id: i32 = -1,
        /// The nodes of the requested type.
        pub brokers: Vec<Broker>,
        /// The caller's permissions as a bit set, or `i32::MIN` if they were not requested.
        pub cluster_authorized_operations: i32 = i32::MIN,
    }

    /// The address and state of a node.
    pub struct Broker {
        /// The node's id.
        pub broker_id: i32,
        /// The host name or IP address.
        pub host: String,
        /// The TCP port.
        pub port: i32,
        /// The broker's rack, if it has one.
        pub rack: Option<String>,
        /// Whether the controller has fenced the broker.
        pub is_fenced: bool [versions 2..],
    }
}
