//! Relays a client's raw HTTP request to a group's coordinator, in a cluster that may still
//! contain brokers that do not accept typed requests.

use trimaran_api::ApiError;
use trimaran_api::rpc::{CallError, Request, Response};
use trimaran_metadata::MetadataVersion;
use trimaran_types::KafkaError;

use super::{Forwarder, RemoteCoordinator, is_coordinator_unavailable};
use crate::security::AuthorizerMode;
use crate::{OpError, OpResult};

tokio::task_local! {
    /// Set while the handler of a relayed request runs.
    static RELAYED: ();
}

/// Where a relayed request ran, and its response.
#[derive(Debug)]
pub enum RelayOutcome<T> {
    /// This broker is the coordinator.
    Local(T),
    /// Another broker returned a successful response, whose body is unread.
    Remote(Response),
    /// Another broker rejected the request, and a retry would not help.
    Rejected(ApiError),
}

impl Forwarder {
    /// Returns whether a coordinator may run a release without typed requests. A broker's
    /// registration does not name its release, but the cluster's `metadata.version` is raised only
    /// once every broker supports the new level.
    ///
    /// A relayed request carries no principal, so a broker that enforces ACLs never relays.
    pub fn needs_raw_relay(&self) -> bool {
        self.authorizer.security.mode() != AuthorizerMode::Enforce
            && self.metadata.image().metadata_version() < MetadataVersion::V3
    }

    /// Fails if this broker enforces ACLs and the current request was relayed, because its caller is
    /// then unknown.
    pub(crate) fn reject_unidentified_relay(&self) -> OpResult<()> {
        if self.authorizer.security.mode() != AuthorizerMode::Enforce || !is_relayed() {
            return Ok(());
        }
        let message = "the group's coordinator enforces ACLs, but the broker that relayed this request \
             cannot identify its caller; upgrade all brokers and raise metadata.version";
        tracing::warn!("rejected a request: {message}");
        Err(OpError::new(KafkaError::GroupAuthorizationFailed, message))
    }

    /// Sends `request` to the coordinator of `group`, or calls `run_locally` if that is this broker.
    /// The retries are those of a typed request.
    ///
    /// It checks no permission: the operations of the handler do, wherever it runs.
    ///
    /// # Errors
    /// Fails if no coordinator is available in time.
    pub async fn relay_to_coordinator<T, L: Future<Output = OpResult<T>>>(
        &self,
        group: &str,
        request: &Request,
        unknown_outcome: Option<&str>,
        run_locally: impl Fn() -> L,
    ) -> OpResult<RelayOutcome<T>> {
        let run_locally = |_| {
            let attempt = without_forwarding(run_locally());
            async move { attempt.await.map(RelayOutcome::Local) }
        };
        let relay = |RemoteCoordinator {
                         broker_id, address, ..
                     }| async move {
            let is_final = |error: &ApiError| {
                !error
                    .body
                    .kafka_error
                    .is_some_and(is_coordinator_unavailable)
            };
            match self.peers.send(broker_id, &address, request.clone()).await {
                Ok(response) => Ok(Ok(RelayOutcome::Remote(response))),
                Err(CallError::Refused(error)) if is_final(&error) => {
                    Ok(Ok(RelayOutcome::Rejected(error)))
                }
                Err(error) => Err(error),
            }
        };
        self.retry_at_coordinator(group, unknown_outcome, run_locally, relay)
            .await
    }
}

/// Runs the handler of a relayed request. Its operations fail with `NOT_COORDINATOR` instead of
/// being forwarded, because the relaying broker retries them.
pub fn without_forwarding<F: Future>(handler: F) -> impl Future<Output = F::Output> {
    RELAYED.scope((), handler)
}

pub(super) fn is_relayed() -> bool {
    RELAYED.try_with(|()| ()).is_ok()
}
