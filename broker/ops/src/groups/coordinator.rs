//! Locates coordinators, and validates the ids with which requests address a group.

use trimaran_broker_coordinators::groups::CoordinatorHandle;
use trimaran_broker_coordinators::runtime::CoordinatorLocation;
use trimaran_coordinator::{Client, GroupId, InstanceId};
use trimaran_metadata::BrokerRegistration;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, KafkaError};

use super::GroupOps;
use crate::{OpError, OpResult, RequestContext};

/// The maximum stored length of a client id. Longer ids are truncated.
const CLIENT_ID_BYTES_MAX: usize = 255;

/// What the key of a coordinator lookup identifies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CoordinatorKind {
    /// A consumer group or a share group.
    Group,
    /// A transactional id.
    Transaction,
    /// A partition of a share group, which only Kafka's brokers look up.
    Share,
}

/// The broker that coordinates a group or a transactional id.
#[derive(Debug, Clone)]
pub struct CoordinatorBroker {
    /// The broker's id.
    pub broker_id: BrokerId,
    /// The broker's registration, unless it has just been removed.
    pub registration: Option<BrokerRegistration>,
}

impl GroupOps {
    /// Finds the coordinator of `key`, and creates the internal topic for its state on first use.
    ///
    /// It needs Describe on the group or the transactional id. A denied request creates nothing.
    ///
    /// # Errors
    /// Fails if there is currently no coordinator.
    pub async fn find_coordinator(
        &self,
        context: &RequestContext,
        kind: CoordinatorKind,
        key: &str,
    ) -> OpResult<CoordinatorBroker> {
        let remote = match kind {
            CoordinatorKind::Group => {
                self.authorizer
                    .access(context)
                    .require(Operation::Describe, Resource::group(key))?;
                self.group_coordinators.find(key).await.map(remote_broker)
            }
            CoordinatorKind::Transaction => {
                self.authorizer
                    .access(context)
                    .require(Operation::Describe, Resource::transactional_id(key))?;
                self.transaction_coordinators
                    .find(key)
                    .await
                    .map(remote_broker)
            }
            CoordinatorKind::Share => {
                self.authorizer
                    .access(context)
                    .require(Operation::ClusterAction, Resource::CLUSTER)?;
                let message = "there is no separate share coordinator; a share group has coordinator type 0 (group)";
                return Err(OpError::new(KafkaError::InvalidRequest, message));
            }
        };
        let remote = remote.map_err(OpError::relayed)?;
        let broker_id = remote.unwrap_or_else(|| self.metadata.broker_id());
        Ok(CoordinatorBroker {
            broker_id,
            registration: self.metadata.image().brokers.get(broker_id).cloned(),
        })
    }

    /// Validates a group id, and returns the group's coordinator.
    ///
    /// # Errors
    /// Fails if the id is invalid or the coordinator does not run on this broker.
    pub(crate) fn local_group_coordinator(
        &self,
        group: &str,
    ) -> OpResult<(GroupId, CoordinatorHandle)> {
        let group = parse_group_id(group)?;
        let coordinator = self.forwarder.local_coordinator(&group)?;
        Ok((group, coordinator))
    }
}

fn remote_broker<S>(location: CoordinatorLocation<S>) -> Option<BrokerId> {
    match location {
        CoordinatorLocation::Local(_) => None,
        CoordinatorLocation::Remote { broker_id, .. } => Some(broker_id),
    }
}

/// Validates a group id.
pub fn parse_group_id(text: &str) -> OpResult<GroupId> {
    GroupId::new(text).map_err(|_| invalid_group_id())
}

/// Validates a group id that may be empty, which Kafka allows where no membership is involved.
pub fn parse_group_id_allowing_empty(text: &str) -> OpResult<GroupId> {
    GroupId::allowing_empty(text).map_err(|_| invalid_group_id())
}

fn invalid_group_id() -> OpError {
    let message = "the group id is empty or too long";
    OpError::new(KafkaError::InvalidGroupId, message)
}

/// Validates the instance id of a static member.
pub(super) fn parse_instance_id(text: Option<&str>) -> OpResult<Option<InstanceId>> {
    text.map(InstanceId::new).transpose().map_err(|_| {
        let message = "the instance id is empty or too long";
        OpError::new(KafkaError::InvalidRequest, message)
    })
}

/// Returns the client id and host of the caller.
pub(crate) fn client_identity(context: &RequestContext) -> Client {
    let id = context.client_id.as_deref().unwrap_or_default();
    let host = context.peer_address.map(|address| address.ip().to_string());
    Client {
        id: truncate_client_id(id).to_owned(),
        host: host.unwrap_or_default(),
    }
}

pub(super) fn truncate_client_id(id: &str) -> &str {
    &id[..id.floor_char_boundary(CLIENT_ID_BYTES_MAX)]
}
