//! Handlers that describe and administer brokers, replicas, features and the controller quorum.

mod alter_reassignments;
mod describe_cluster;
mod describe_log_dirs;
mod describe_quorum;
mod elect_leaders;
mod features;
mod list_reassignments;
mod unregister_broker;
mod update_features;

#[cfg(test)]
mod cluster_test;

use trimaran_kafka_wire::cluster::alter_partition_reassignments::AlterPartitionReassignmentsRequest;
use trimaran_kafka_wire::cluster::describe_cluster::DescribeClusterRequest;
use trimaran_kafka_wire::cluster::describe_log_dirs::DescribeLogDirsRequest;
use trimaran_kafka_wire::cluster::describe_quorum::DescribeQuorumRequest;
use trimaran_kafka_wire::cluster::elect_leaders::ElectLeadersRequest;
use trimaran_kafka_wire::cluster::list_partition_reassignments::ListPartitionReassignmentsRequest;
use trimaran_kafka_wire::cluster::unregister_broker::UnregisterBrokerRequest;
use trimaran_kafka_wire::cluster::update_features::UpdateFeaturesRequest;

use crate::kafka::apis::Api;
use crate::kafka::positional::positional_api;
pub(super) use features::advertised_features;

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    positional_api!(DescribeLogDirsRequest, describe_log_dirs::handle, 1..=4),
    positional_api!(ElectLeadersRequest, elect_leaders::handle, 0..=2),
    positional_api!(
        AlterPartitionReassignmentsRequest,
        alter_reassignments::handle,
        0..=1
    ),
    positional_api!(
        ListPartitionReassignmentsRequest,
        list_reassignments::handle,
        0..=0
    ),
    positional_api!(DescribeQuorumRequest, describe_quorum::handle, 0..=2),
    positional_api!(UpdateFeaturesRequest, update_features::handle, 0..=2),
    positional_api!(DescribeClusterRequest, describe_cluster::handle, 0..=2),
    positional_api!(UnregisterBrokerRequest, unregister_broker::handle, 0..=0),
];
