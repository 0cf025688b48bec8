//! [`CallingBroker`]: checks that a caller is the broker that its requests name.
//!
//! A fetch in another follower's name could advance the high watermark past records that this follower
//! has not stored.

use std::convert::Infallible;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use serde_json::json;
use trimaran_api::ApiError;
use trimaran_logging::AuditLog;
use trimaran_transport::{Caller, CertificateInfo, NodeName, Peer};
use trimaran_types::{BrokerId, KafkaError};

/// The sender of a request or of the frames on a stream.
#[derive(Debug)]
pub(super) struct CallingBroker {
    peer: Peer,
    /// Whether the listener has admitted the caller as [`Caller::AnyNode`].
    is_any_node: bool,
    audit: AuditLog,
}

impl<S: Sync> FromRequestParts<S> for CallingBroker {
    type Rejection = Infallible;

    async fn from_request_parts(request: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self {
            peer: request.extensions.get().cloned().unwrap_or_default(),
            is_any_node: request.extensions.get() == Some(&Caller::AnyNode),
            audit: request.extensions.get().cloned().unwrap_or_default(),
        })
    }
}

impl CallingBroker {
    /// Checks that the caller's certificate is that of the broker `claimed`. A plaintext connection is
    /// trusted, and so are credentials that name no node. `path` identifies the route in the audit log.
    ///
    /// # Errors
    /// Returns an error with status 403, after logging and auditing it.
    pub(super) fn require(&self, claimed: BrokerId, path: &str) -> Result<(), ApiError> {
        let certificate = self.peer.certificate();
        let proves_claim = |certificate: &CertificateInfo| {
            let id = i32::try_from(claimed.0);
            id.is_ok_and(|id| certificate.nodes.contains(&NodeName::broker(id)))
        };
        if self.is_any_node || !self.peer.is_tls() || certificate.is_some_and(proves_claim) {
            return Ok(());
        }
        let holder = certificate.map_or("no node".to_owned(), CertificateInfo::holder);
        let cause = format!(
            "the caller claims to be broker-{claimed}, but its certificate belongs to {holder}; \
             check its node.id and its keystore"
        );
        let ip = self.peer.address().map(|address| address.ip());
        tracing::warn!(address = ip.map(tracing::field::display), path, %cause, "denied a request");
        let fields = json!({
            "subject": certificate.map(|certificate| &certificate.subject),
            "address": self.peer.address(),
            "listener": "INTER_NODE",
            "path": path,
            "cause": cause,
        });
        self.audit.record("denied", fields);
        Err(ApiError::kafka(
            KafkaError::ClusterAuthorizationFailed,
            cause,
        ))
    }
}
