//! Handlers that describe and administer brokers, replicas, features and the controller quorum.

mod addresses;
mod brokers;
mod elect_leaders;
mod features;
mod log_dirs;
mod quorum;
mod reassignments;
mod source;

#[cfg(test)]
mod access_test;
#[cfg(test)]
mod cluster_test;
#[cfg(test)]
mod quorum_test;

use trimaran_broker_ops::cluster::RequestedPartition;
use trimaran_kafka_admin::saturating_i64;
use trimaran_kafka_wire::cluster::add_raft_voter::AddRaftVoterRequest;
use trimaran_kafka_wire::cluster::alter_partition_reassignments::AlterPartitionReassignmentsRequest;
use trimaran_kafka_wire::cluster::alter_replica_log_dirs::AlterReplicaLogDirsRequest;
use trimaran_kafka_wire::cluster::describe_cluster::DescribeClusterRequest;
use trimaran_kafka_wire::cluster::describe_log_dirs::DescribeLogDirsRequest;
use trimaran_kafka_wire::cluster::describe_quorum::DescribeQuorumRequest;
use trimaran_kafka_wire::cluster::describe_source::DescribeSourceRequest;
use trimaran_kafka_wire::cluster::elect_leaders::ElectLeadersRequest;
use trimaran_kafka_wire::cluster::list_partition_reassignments::ListPartitionReassignmentsRequest;
use trimaran_kafka_wire::cluster::remove_raft_voter::RemoveRaftVoterRequest;
use trimaran_kafka_wire::cluster::unregister_broker::UnregisterBrokerRequest;
use trimaran_kafka_wire::cluster::update_features::UpdateFeaturesRequest;
use trimaran_security::acl::{Operation, Resource};

use crate::apis::{Api, api};
use crate::{Context, Request, ResponseError};
pub(super) use addresses::BrokerAddresses;

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    api!(AlterReplicaLogDirsRequest, log_dirs::alter),
    api!(DescribeLogDirsRequest, log_dirs::describe),
    api!(ElectLeadersRequest, elect_leaders::handle),
    api!(AlterPartitionReassignmentsRequest, reassignments::alter),
    api!(ListPartitionReassignmentsRequest, reassignments::list),
    api!(DescribeQuorumRequest, quorum::describe),
    api!(UpdateFeaturesRequest, features::update),
    api!(DescribeClusterRequest, brokers::describe_cluster),
    api!(UnregisterBrokerRequest, brokers::unregister),
    api!(AddRaftVoterRequest, quorum::add_voter),
    api!(RemoveRaftVoterRequest, quorum::remove_voter),
    api!(DescribeSourceRequest, source::describe),
];

/// Rejects a request without the permission for `operation` on the cluster. Handlers call this
/// first, because Kafka reports a denial before any error in the request.
fn reject_if_denied<B>(
    context: &Context,
    request: &Request<B>,
    operation: Operation,
) -> Result<(), ResponseError> {
    let (ops, caller) = (&context.ops, &request.context);
    Ok(ops
        .authorizer
        .reject_if_denied(caller, operation, Resource::CLUSTER)?)
}

/// Pairs a request's topic with each of its partition indexes.
fn requested_partitions<'a>(
    topic: &'a str,
    indexes: &'a [i32],
) -> impl Iterator<Item = RequestedPartition<'a>> {
    let indexes = indexes.iter().copied();
    indexes.map(move |index| RequestedPartition { topic, index })
}
