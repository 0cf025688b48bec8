//! Runs an operation on one consumer group at the group's coordinator, on this broker or another.
//!
//! The operation travels to another broker as a typed request, together with the client's context.
//! It is retried while the coordinator moves or loads. The broker that receives it never forwards
//! it again.
//!
//! The broker that the client contacted authorises the request before it looks for the coordinator.
//! An enforcing coordinator repeats that check, because the other broker may not enforce ACLs yet,
//! and adds the checks that depend on the group's state.

mod relay;
mod retry;

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use trimaran_api::forwarding::group_operation_path;
use trimaran_api::rpc::{CallError, Request, Response};
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_coordinators::groups::{
    CoordinationError, CoordinatorHandle, GroupCoordinators,
};
use trimaran_coordinator::{GroupError, GroupId};
use trimaran_types::limits::LONG_POLL_MS_MAX;
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch};

use crate::metadata::BrokerMetadata;
use crate::security::{Access, Authorizer};
use crate::{ClientListener, ForwardedContext, OpError, OpResult, Reason, RequestContext};

pub use relay::{RelayOutcome, without_forwarding};
pub use retry::is_coordinator_unavailable;

/// Timeout for the coordinator's response: the longest long poll plus time for processing.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_millis(LONG_POLL_MS_MAX + 15_000);
/// Timeout for a response that is a stream of records.
pub const STREAM_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);
/// How long a forwarded stream may stay idle. This covers several keep-alive intervals.
pub const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// An operation that runs on the broker that coordinates its group. Its serialised form is a
/// message between brokers, so it must stay readable by the neighbouring releases.
pub trait GroupOperation: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The unique name of the operation, which is the last segment of its inter-node path.
    const NAME: &'static str;

    /// For an operation that is not idempotent, what may have happened if the coordinator's
    /// response is lost. Such an operation then fails instead of being retried.
    const UNKNOWN_OUTCOME: Option<&'static str> = None;

    /// Whether the operation is also forwarded for Kafka clients, which send it to another broker than
    /// the coordinator.
    const IS_ALWAYS_FORWARDED: bool = false;

    /// The operations of the subject to which this one belongs.
    type Subject: Sync;

    /// The result of a successful operation.
    type Output: Serialize + DeserializeOwned + Send;

    /// Returns the group whose coordinator runs the operation.
    fn group(&self) -> &GroupId;

    /// Checks the permissions that follow from the request alone.
    ///
    /// # Errors
    /// Fails if the caller lacks one of them.
    fn authorize(&self, access: &Access<'_>) -> OpResult<()>;

    /// Runs one attempt on the coordinator's broker.
    fn run(
        &self,
        ops: &Self::Subject,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> impl Future<Output = OpResult<Self::Output>> + Send;
}

/// The body of a forwarded request.
#[derive(Debug, Serialize, Deserialize)]
pub struct Forwarded<T> {
    pub context: ForwardedContext,
    pub operation: T,
    /// The coordinator's leader epoch, as the sender knew it. Earlier releases omit it.
    #[serde(default)]
    pub leader_epoch: Option<LeaderEpoch>,
}

/// Another broker that coordinates a group.
#[derive(Debug, Clone)]
pub(super) struct RemoteCoordinator {
    broker_id: BrokerId,
    address: String,
    leader_epoch: Option<LeaderEpoch>,
}

impl RemoteCoordinator {
    /// Encodes the operation `name` and its client's context for this coordinator.
    pub(super) fn request(
        &self,
        name: &str,
        context: &RequestContext,
        operation: &impl Serialize,
    ) -> Request {
        Request::post(group_operation_path(name)).msgpack(&Forwarded {
            context: context.to_forwarded(),
            operation,
            leader_epoch: self.leader_epoch,
        })
    }
}

/// Runs operations at the coordinators of their groups.
#[derive(Debug, Clone)]
pub struct Forwarder {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) peers: PeerClient,
    pub(crate) group_coordinators: Arc<GroupCoordinators>,
}

impl Forwarder {
    /// Authorises `operation`, and runs it at its group's coordinator.
    ///
    /// # Errors
    /// Returns the operation's error, or fails if no coordinator is available in time.
    pub async fn run_at_coordinator<O: GroupOperation>(
        &self,
        ops: &O::Subject,
        context: &RequestContext,
        operation: &O,
    ) -> OpResult<O::Output> {
        self.reject_unidentified_relay()?;
        operation.authorize(&self.authorizer.access(context))?;
        if !O::IS_ALWAYS_FORWARDED && !may_forward(context) {
            let coordinator = self.local_coordinator(operation.group())?;
            return operation.run(ops, context, &coordinator).await;
        }
        let run_locally = |coordinator: CoordinatorHandle| async move {
            operation.run(ops, context, &coordinator).await
        };
        let forward = |coordinator: RemoteCoordinator| async move {
            let request = coordinator.request(O::NAME, context, operation);
            let request = request.timeout(RESPONSE_TIMEOUT);
            let response = self.forward(coordinator, request).await?;
            response.buffer().await?.msgpack()
        };
        let group = operation.group().as_str();
        self.retry_at_coordinator(group, O::UNKNOWN_OUTCOME, run_locally, forward)
            .await
    }

    /// Runs an operation that another broker has forwarded, once and only on this broker.
    ///
    /// # Errors
    /// Returns the operation's error, or `NOT_COORDINATOR`.
    pub async fn run_at_local_coordinator<O: GroupOperation>(
        &self,
        ops: &O::Subject,
        context: &RequestContext,
        operation: &O,
        leader_epoch: Option<LeaderEpoch>,
    ) -> OpResult<O::Output> {
        self.authorizer
            .recheck_access(context, |access| operation.authorize(access))?;
        let coordinator = self.addressed_coordinator(operation.group(), leader_epoch)?;
        operation.run(ops, context, &coordinator).await
    }

    /// Returns the coordinator of `group`, or `NOT_COORDINATOR` unless it runs on this broker.
    pub(super) fn local_coordinator(&self, group: &GroupId) -> OpResult<CoordinatorHandle> {
        let coordinator = self.group_coordinators.local_for_key(group.as_str());
        let message = "this broker does not coordinate the group";
        coordinator.ok_or_else(|| OpError::new(KafkaError::NotCoordinator, message))
    }

    /// Returns the local coordinator of `group` for a request that was forwarded in `leader_epoch`.
    ///
    /// A request from an earlier epoch gets `NOT_COORDINATOR`. Its sender may have repeated it at
    /// another broker while the network delayed it, and a new coordinator cannot detect that.
    pub(super) fn addressed_coordinator(
        &self,
        group: &GroupId,
        leader_epoch: Option<LeaderEpoch>,
    ) -> OpResult<CoordinatorHandle> {
        let coordinator = self.local_coordinator(group)?;
        if leader_epoch.is_some()
            && leader_epoch < self.group_coordinators.leader_epoch(group.as_str())
        {
            let message = "the request was forwarded to an earlier coordinator of the group";
            return Err(OpError::new(KafkaError::NotCoordinator, message));
        }
        Ok(coordinator)
    }

    /// Sends a forwarded request, and returns the response with its body unread.
    pub(super) async fn forward(
        &self,
        RemoteCoordinator {
            broker_id, address, ..
        }: RemoteCoordinator,
        request: Request,
    ) -> Result<Response, CallError> {
        match self.peers.send(broker_id, &address, request).await {
            Err(CallError::Refused(error)) if error.status == http::StatusCode::NOT_FOUND => {
                let message = format!(
                    "the group's coordinator, broker {broker_id}, runs an older release that does \
                     not support this request"
                );
                Err(trimaran_api::ApiError::kafka(KafkaError::UnsupportedVersion, message).into())
            }
            result => result,
        }
    }
}

/// Returns whether an operation may leave this broker. Kafka clients find the coordinator themselves.
pub(super) fn may_forward(context: &RequestContext) -> bool {
    context.listener != ClientListener::Kafka && !relay::is_relayed()
}

impl From<CoordinationError> for OpError {
    fn from(error: CoordinationError) -> Self {
        use CoordinationError as E;
        // The errors of all coordinators pass through here, including those of delayed joins.
        if let Some(limit) = error.limit() {
            limit.report(&error);
        }
        let reason = match &error {
            E::UnknownInstance { .. } => Some(Reason::UnknownConsumer),
            E::InstanceExists { .. } | E::InstanceDiffers { .. } => Some(Reason::ConsumerExists),
            E::LeaseEnded => Some(Reason::LeaseEnded),
            E::ConflictingSubscription
            | E::NotSubscribed
            | E::OtherConsumerApi
            | E::ReadsOtherTopic
            | E::ReaderReplaced
            | E::UnknownDeliveries(_)
            | E::OutdatedPoll { .. }
            | E::CannotResume
            | E::PollConflict(_)
            | E::NotAssigned { .. }
            | E::OffsetRejected {
                error: KafkaError::IllegalGeneration,
                ..
            }
            | E::Group(GroupError::CommitByNonMember { .. }) => Some(Reason::ConsumerConflict),
            _ => None,
        };
        let details = match &error {
            E::InstanceDiffers { settings, .. } => Some(json!({ "differing_settings": settings })),
            E::LeaseEnded => Some(json!({ "cause": "lease_ended" })),
            _ => None,
        };
        Self {
            reason,
            details: details.map(Box::new),
            ..Self::new(error.kafka_error(), error.to_string())
        }
    }
}
