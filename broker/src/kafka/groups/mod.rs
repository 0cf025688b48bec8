//! Handlers for the classic and consumer group protocols and for committed offsets.
//!
//! Each group has one coordinator, which clients locate with `FindCoordinator`. Other brokers
//! return `NOT_COORDINATOR`, which makes the client look up the coordinator again.

mod assignment;
pub(super) mod consumer_describe;
pub(super) mod consumer_heartbeat;
pub(super) mod delete;
pub(super) mod describe;
pub(super) mod find_coordinator;
pub(super) mod heartbeat;
pub(super) mod join;
pub(super) mod leave;
pub(super) mod list;
pub(super) mod offset_commit;
pub(super) mod offset_delete;
pub(super) mod offset_fetch;
pub(super) mod partition_offsets;
mod sender;
pub(super) mod sync;

pub(crate) use assignment::decode_classic_assignment;
pub(super) use sender::Sender;

#[cfg(test)]
mod classic_test;
#[cfg(test)]
mod consumer_test;

use trimaran_coordinator::{Client, GroupError, GroupId};
use trimaran_types::{KafkaError, PartitionIndex, TopicName, TopicPartition};

use crate::coordinators::groups::{CoordinationError, CoordinatorHandle};
use crate::kafka::metadata::NO_OPERATIONS;
use crate::kafka::{Context, Request};

/// The maximum stored length of a client id. Longer ids are truncated.
const CLIENT_ID_BYTES_MAX: usize = 255;

/// The operations allowed on a group in the absence of ACLs, as a bit set: READ (3), DELETE (6),
/// DESCRIBE (8), DESCRIBE_CONFIGS (10) and ALTER_CONFIGS (11).
const ALL_OPERATIONS: i32 = 1 << 3 | 1 << 6 | 1 << 8 | 1 << 10 | 1 << 11;

/// Validates a group id, and returns the group's coordinator if it runs on this broker.
pub(super) fn local_coordinator(
    context: &Context,
    group: &str,
) -> Result<(GroupId, CoordinatorHandle), KafkaError> {
    if group.is_empty() {
        return Err(KafkaError::InvalidGroupId);
    }
    coordinator_allowing_empty_id(context, group)
}

/// Returns the group's coordinator as [`local_coordinator`] does, but accepts an empty group id,
/// which Kafka allows in some requests.
fn coordinator_allowing_empty_id(
    context: &Context,
    group: &str,
) -> Result<(GroupId, CoordinatorHandle), KafkaError> {
    let id = GroupId::allowing_empty(group).map_err(|_| KafkaError::InvalidGroupId)?;
    let handle = context.service.groups().local_for_key(group);
    Ok((id, handle.ok_or(KafkaError::NotCoordinator)?))
}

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
fn client_identity(context: &Context, request: &Request) -> Client {
    let id = request.client_id.as_deref().unwrap_or_default();
    Client {
        id: id[..id.floor_char_boundary(CLIENT_ID_BYTES_MAX)].to_owned(),
        host: context.address.ip().to_string(),
    }
}

/// Converts a topic name and partition index from a request. Returns `None` if either is invalid.
pub(super) fn parse_partition(topic: &str, index: i32) -> Option<TopicPartition> {
    Some(TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex(u32::try_from(index).ok()?),
    })
}

impl CoordinationError {
    /// Converts the error to a Kafka error from which group members can recover.
    pub(super) fn to_member_error(&self) -> KafkaError {
        match self {
            // Older clients treat timeouts and an unavailable coordinator as fatal.
            // `NOT_COORDINATOR` makes all clients look up the coordinator and retry.
            Self::NotCoordinator | Self::TimedOut { .. } | Self::Log(_) => {
                KafkaError::NotCoordinator
            }
            // A deleted group has no members, so the client must rejoin.
            Self::Group(GroupError::UnknownGroup { .. }) => KafkaError::UnknownMemberId,
            error => error.kafka_error(),
        }
    }

    /// Converts the error for commit requests whose version cannot report an unknown group.
    pub(super) fn to_legacy_commit_error(&self) -> KafkaError {
        match self {
            Self::Group(GroupError::UnknownGroup { .. }) => KafkaError::IllegalGeneration,
            error => error.to_member_error(),
        }
    }

    /// Converts the error for admin requests, which report an unknown group as such.
    fn to_admin_error(&self) -> KafkaError {
        match self {
            Self::Group(error) => error.kafka_error(),
            error => error.to_member_error(),
        }
    }
}
