//! Handlers for the classic and consumer group protocols and for committed offsets.
//!
//! Each group has one coordinator, which clients locate with `FindCoordinator`. Other brokers
//! return `NOT_COORDINATOR`, which makes the client look up the coordinator again.

mod assignment;
mod consumer_describe;
mod consumer_heartbeat;
mod delete;
mod describe;
mod find_coordinator;
mod heartbeat;
mod join;
mod leave;
mod list;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod sync;

pub(crate) use assignment::decode_classic_assignment;

#[cfg(test)]
mod classic_test;
#[cfg(test)]
mod consumer_test;

use trimaran_coordinator::Client;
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
use trimaran_kafka_wire::groups::sync_group::SyncGroupRequest;

use crate::kafka::apis::Api;
use crate::kafka::authorized_operations::NO_OPERATIONS;
use crate::kafka::positional::positional_api;
use crate::kafka::{Context, Request};

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    positional_api!(OffsetCommitRequest, offset_commit::handle, 2..=9),
    positional_api!(OffsetFetchRequest, offset_fetch::handle, 1..=9),
    positional_api!(FindCoordinatorRequest, find_coordinator::handle, 0..=6),
    positional_api!(JoinGroupRequest, join::handle, 0..=9),
    positional_api!(HeartbeatRequest, heartbeat::handle, 0..=4),
    positional_api!(LeaveGroupRequest, leave::handle, 0..=5),
    positional_api!(SyncGroupRequest, sync::handle, 0..=5),
    positional_api!(DescribeGroupsRequest, describe::handle, 0..=5),
    positional_api!(ListGroupsRequest, list::handle, 0..=5),
    positional_api!(DeleteGroupsRequest, delete::handle, 0..=2),
    positional_api!(OffsetDeleteRequest, offset_delete::handle, 0..=0),
    positional_api!(
        ConsumerGroupHeartbeatRequest,
        consumer_heartbeat::handle,
        0..=1
    ),
    positional_api!(
        ConsumerGroupDescribeRequest,
        consumer_describe::handle,
        0..=1
    ),
];

/// The maximum stored length of a client id. Longer ids are truncated.
const CLIENT_ID_BYTES_MAX: usize = 255;

/// The operations allowed on a group in the absence of ACLs, as a bit set: READ (3), DELETE (6),
/// DESCRIBE (8), DESCRIBE_CONFIGS (10) and ALTER_CONFIGS (11).
const ALL_OPERATIONS: i32 = 1 << 3 | 1 << 6 | 1 << 8 | 1 << 10 | 1 << 11;

/// Returns the `AuthorizedOperations` field of a described group.
const fn authorized_operations(is_included: bool) -> i32 {
    if is_included {
        ALL_OPERATIONS
    } else {
        NO_OPERATIONS
    }
}

/// Formats a member's address as Kafka does, with a leading slash.
fn client_host(client_identity: &Client) -> String {
    match client_identity.host.parse::<std::net::IpAddr>() {
        Ok(address) => format!("/{address}"),
        Err(_) => client_identity.host.clone(),
    }
}

/// Returns the client id and host of the request's sender.
fn client_identity<B>(context: &Context, request: &Request<B>) -> Client {
    let id = request.context.client_id.as_deref().unwrap_or_default();
    Client {
        id: id[..id.floor_char_boundary(CLIENT_ID_BYTES_MAX)].to_owned(),
        host: context.address.ip().to_string(),
    }
}
