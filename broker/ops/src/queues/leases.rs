//! The calls that workers' operations make to the group's coordinator. Each needs Read on the group;
//! the callers check the topics.
//!
//! Kafka workers send their requests to the partition's leader, so these calls are forwarded for
//! every listener.

use serde::{Deserialize, Serialize};
use trimaran_broker_coordinators::groups::CoordinatorHandle;
use trimaran_coordinator::{AcknowledgeError, Acknowledgement, GroupId, Lease};
use trimaran_security::acl::{Operation, Resource};

use super::{Exchange, QueueOps, ReleaseAll, Requeue};
use crate::forwarding::GroupOperation;
use crate::security::Access;
use crate::{OpResult, RequestContext};

/// The result of each acknowledgement of a request, in order.
pub(super) type Acknowledged = Vec<Result<(), AcknowledgeError>>;

impl QueueOps {
    /// Applies acknowledgements, and returns once they are as durable as records with `acks=all`.
    ///
    /// # Errors
    /// Fails if the coordinator is unavailable. The acknowledgements may then have been applied.
    pub(super) async fn acknowledge(
        &self,
        context: &RequestContext,
        group: &GroupId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> OpResult<Acknowledged> {
        self.require_queues()?;
        let exchange = Exchange {
            group: group.clone(),
            acknowledgements,
            leases: None,
        };
        Ok(self
            .forwarder
            .run_at_coordinator(self, context, &exchange)
            .await?
            .0)
    }
}

pub(super) fn require_read(access: &Access<'_>, group: &GroupId) -> OpResult<()> {
    access.require(Operation::Read, Resource::group(group.as_str()))
}

impl GroupOperation for Exchange {
    const NAME: &'static str = "exchange-leases";
    const IS_ALWAYS_FORWARDED: bool = true;
    type Subject = QueueOps;
    type Output = (Acknowledged, Vec<Lease>);

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.group)
    }

    async fn run(
        &self,
        _ops: &QueueOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<Self::Output> {
        let (acknowledged, pending) = coordinator.send(self.clone()).await?;
        let leases = context.connection.while_open(pending.wait()).await;
        Ok((acknowledged, leases.transpose()?.unwrap_or_default()))
    }
}

/// Reports leased offsets that a worker did not receive. It is never sent twice: a delayed copy could
/// end a later lease of the same holder.
#[derive(Debug, Serialize, Deserialize)]
pub struct CorrectLeases(pub(super) Exchange);

impl GroupOperation for CorrectLeases {
    const NAME: &'static str = "correct-leases";
    const UNKNOWN_OUTCOME: Option<&'static str> = Some("the leases may have been returned");
    type Subject = QueueOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.0.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        self.0.authorize(access)
    }

    async fn run(
        &self,
        _ops: &QueueOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        Ok(coordinator.send(self.0.clone()).await.map(drop)?)
    }
}

impl GroupOperation for ReleaseAll {
    const NAME: &'static str = "release-leases";
    const IS_ALWAYS_FORWARDED: bool = true;
    type Subject = QueueOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.group)
    }

    async fn run(
        &self,
        _ops: &QueueOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        Ok(coordinator.send(self.clone()).await?)
    }
}

impl GroupOperation for Requeue {
    const NAME: &'static str = "requeue-records";
    type Subject = QueueOps;
    type Output = Vec<bool>;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.group)
    }

    async fn run(
        &self,
        _ops: &QueueOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<Vec<bool>> {
        Ok(coordinator.send(self.clone()).await?)
    }
}
