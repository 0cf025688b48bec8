//! The keys of consumer groups, of both protocols, and of committed offsets.
//!
//! A group belongs to one broker, which `FindCoordinator` names. Every other one answers `NOT_COORDINATOR`,
//! and the client asks again where the group is.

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
pub(super) mod named_offsets;
pub(super) mod offset_commit;
pub(super) mod offset_delete;
pub(super) mod offset_fetch;
mod sender;
pub(super) mod sync;

pub(crate) use assignment::from_classic_words;
pub(super) use sender::Sender;

#[cfg(test)]
mod classic_test;
#[cfg(test)]
mod consumer_test;

use trimaran_coordinator::{Client, GroupError, GroupId};
use trimaran_types::{KafkaError, PartitionIndex, TopicName, TopicPartition};

use crate::groups::{CoordinationError, CoordinatorHandle};
use crate::kafka::metadata::NO_OPERATIONS;
use crate::kafka::{Context, Request};

/// Longest name of a client that is kept.
const CLIENT_ID_BYTES_MAX: usize = 255;

/// What a client may do with a group while there are no ACLs: the bits of the operations `READ` (3),
/// `DELETE` (6), `DESCRIBE` (8), `DESCRIBE_CONFIGS` (10) and `ALTER_CONFIGS` (11).
const ALL_OPERATIONS: i32 = 1 << 3 | 1 << 6 | 1 << 8 | 1 << 10 | 1 << 11;

/// Validates a group id, and returns the group's coordinator if it runs on this broker.
pub(super) fn coordinator(
    context: &Context,
    group: &str,
) -> Result<(GroupId, CoordinatorHandle), KafkaError> {
    if group.is_empty() {
        return Err(KafkaError::InvalidGroupId);
    }
    coordinator_allowing_empty_id(context, group)
}

/// [`coordinator`] for the requests in which Kafka accepts the empty group id.
fn coordinator_allowing_empty_id(
    context: &Context,
    group: &str,
) -> Result<(GroupId, CoordinatorHandle), KafkaError> {
    let id = GroupId::allowing_empty(group).map_err(|_| KafkaError::InvalidGroupId)?;
    let handle = context.service.groups().here(group);
    Ok((id, handle.ok_or(KafkaError::NotCoordinator)?))
}

/// The `AuthorizedOperations` field of a described group.
const fn authorized_operations(is_included: bool) -> i32 {
    if is_included {
        ALL_OPERATIONS
    } else {
        NO_OPERATIONS
    }
}

/// A member's address in the form that Kafka reports, with a leading slash.
fn client_host(client: &Client) -> String {
    match client.host.parse::<std::net::IpAddr>() {
        Ok(address) => format!("/{address}"),
        Err(_) => client.host.clone(),
    }
}

/// Who a member says it is.
fn client(context: &Context, request: &Request) -> Client {
    let id = request.client_id.as_deref().unwrap_or_default();
    Client {
        id: id[..id.floor_char_boundary(CLIENT_ID_BYTES_MAX)].to_owned(),
        host: context.address.ip().to_string(),
    }
}

/// A partition as a client names it, if there can be one of this name.
pub(super) fn partition(topic: &str, number: i32) -> Option<TopicPartition> {
    Some(TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex(u32::try_from(number).ok()?),
    })
}

impl CoordinationError {
    /// The error as a group's members know how to go on after it.
    pub(super) fn for_members(&self) -> KafkaError {
        match self {
            // What Kafka calls a timeout or a missing coordinator, older clients take for the end. This one
            // has all of them look for the coordinator and try again.
            Self::NotCoordinator | Self::Slow { .. } | Self::Log(_) => KafkaError::NotCoordinator,
            // Of a group that is gone nobody is a member: they join again.
            Self::Group(GroupError::UnknownGroup { .. }) => KafkaError::UnknownMemberId,
            error => error.kafka(),
        }
    }

    /// The error of a commit whose request version cannot report an unknown group.
    pub(super) fn for_old_commits(&self) -> KafkaError {
        match self {
            Self::Group(GroupError::UnknownGroup { .. }) => KafkaError::IllegalGeneration,
            error => error.for_members(),
        }
    }

    /// The same for those who look after groups: that there is none is what they want to know.
    fn for_operators(&self) -> KafkaError {
        match self {
            Self::Group(error) => error.kafka(),
            error => error.for_members(),
        }
    }
}
