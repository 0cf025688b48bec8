//! Handlers for the classic, consumer, streams and share group protocols and for the groups' offsets.
//!
//! Each group has one coordinator, which clients locate with `FindCoordinator`. Other brokers
//! return `NOT_COORDINATOR`, which makes the client look up the coordinator again.

mod admin;
mod classic;
mod consumer_heartbeat;
mod find_coordinator;
mod offsets;
mod share_members;
mod share_offsets;
mod streams;

#[cfg(test)]
mod classic_test;
#[cfg(test)]
mod consumer_test;
#[cfg(test)]
mod newest_versions_test;

use trimaran_kafka_wire::groups::consumer_group_describe::ConsumerGroupDescribeRequest;
use trimaran_kafka_wire::groups::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use trimaran_kafka_wire::groups::delete_groups::DeleteGroupsRequest;
use trimaran_kafka_wire::groups::describe_groups::DescribeGroupsRequest;
use trimaran_kafka_wire::groups::find_coordinator::FindCoordinatorRequest;
use trimaran_kafka_wire::groups::heartbeat::HeartbeatRequest;
use trimaran_kafka_wire::groups::join_group::JoinGroupRequest;
use trimaran_kafka_wire::groups::leave_group::LeaveGroupRequest;
use trimaran_kafka_wire::groups::list_groups::ListGroupsRequest;
use trimaran_kafka_wire::groups::offset_commit::OffsetCommitRequest;
use trimaran_kafka_wire::groups::offset_delete::OffsetDeleteRequest;
use trimaran_kafka_wire::groups::offset_fetch::OffsetFetchRequest;
use trimaran_kafka_wire::groups::streams_group_describe::StreamsGroupDescribeRequest;
use trimaran_kafka_wire::groups::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use trimaran_kafka_wire::groups::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;
use trimaran_kafka_wire::groups::sync_group::SyncGroupRequest;
use trimaran_kafka_wire::share::alter_share_group_offsets::AlterShareGroupOffsetsRequest;
use trimaran_kafka_wire::share::delete_share_group_offsets::DeleteShareGroupOffsetsRequest;
use trimaran_kafka_wire::share::describe_share_group_offsets::DescribeShareGroupOffsetsRequest;
use trimaran_kafka_wire::share::share_group_describe::ShareGroupDescribeRequest;
use trimaran_kafka_wire::share::share_group_heartbeat::ShareGroupHeartbeatRequest;

use crate::apis::{Api, api};

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    api!(FindCoordinatorRequest, find_coordinator::handle),
    api!(JoinGroupRequest, classic::join),
    api!(SyncGroupRequest, classic::sync),
    api!(HeartbeatRequest, classic::heartbeat),
    api!(LeaveGroupRequest, classic::leave),
    api!(ConsumerGroupHeartbeatRequest, consumer_heartbeat::handle),
    api!(OffsetCommitRequest, offsets::commit),
    api!(OffsetFetchRequest, offsets::fetch),
    api!(OffsetDeleteRequest, offsets::delete),
    api!(ListGroupsRequest, admin::list),
    api!(DescribeGroupsRequest, admin::describe),
    api!(
        ConsumerGroupDescribeRequest,
        admin::describe_consumer_groups
    ),
    api!(DeleteGroupsRequest, admin::delete),
    api!(StreamsGroupHeartbeatRequest, streams::heartbeat),
    api!(StreamsGroupDescribeRequest, streams::describe),
    api!(
        StreamsGroupTopologyDescriptionUpdateRequest,
        streams::update_topology_description
    ),
    api!(ShareGroupHeartbeatRequest, share_members::heartbeat),
    api!(ShareGroupDescribeRequest, share_members::describe),
    api!(
        DescribeShareGroupOffsetsRequest,
        share_offsets::describe_offsets
    ),
    api!(AlterShareGroupOffsetsRequest, share_offsets::alter_offsets),
    api!(
        DeleteShareGroupOffsetsRequest,
        share_offsets::delete_offsets
    ),
];
