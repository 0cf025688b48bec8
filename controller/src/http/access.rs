//! [`AccessControl`]: decides from the caller's credentials whether a request may reach its handler.
//!
//! Every route has a [`Rule`]. Controllers evaluate no ACLs: a broker authorises its client before it
//! sends the client's change here, and operators who connect directly must be super users.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::middleware::Next;
use serde_json::json;
use trimaran_api::{ApiError, headers};
use trimaran_logging::AuditLog;
use trimaran_security::{Principal, PrincipalMapping};
use trimaran_transport::{Caller, CertificateInfo, NodeName, NodeRole, NodeSecurity, Peer, Tls};
use trimaran_types::{BrokerId, KafkaError};

use super::app::App;
use super::audit;
use super::codec::{HandlerResult, HttpError, read_body};
use crate::config::{SecurityConfig, broker_name};
use crate::raft::source_node;

/// The listener's name in the audit log and the metrics.
pub(super) const LISTENER_NAME: &str = "CONTROLLER";
/// The maximum number of bytes of a path or a subject in an error or a log line.
const ECHOED_BYTES_MAX: usize = 255;

/// Decodes a request's body, and returns the node that claims to have sent it.
pub(super) type SenderInBody = fn(&HeaderMap, &[u8]) -> Result<NodeName, HttpError>;

/// The callers that may use a route.
#[derive(Debug, Clone, Copy)]
pub(super) enum Rule {
    /// Any caller, even without a certificate.
    Open,
    /// Any caller with a trusted certificate, or any caller at all if the listener has no TLS.
    AnyCertificate,
    /// Nodes and super users.
    View,
    /// Nodes and super users. The audit log records the change unless a node relays it.
    Change,
    /// Any broker, or a controller that forwards the request after this check.
    AnyBroker,
    /// The broker that the body names, or a controller that forwards the request after this check.
    BrokerInBody(SenderInBody),
    /// The broker whose id is the third segment of the path.
    BrokerInPath,
    /// The controller that the body names.
    ControllerInBody(SenderInBody),
    /// The controller that the Raft headers name.
    RaftPeer,
}

/// The credentials of the listener, and the settings that identify operators.
#[derive(Debug)]
pub(crate) struct AccessControl {
    nodes: NodeSecurity,
    super_users: Vec<Principal>,
    principal_mapping: PrincipalMapping,
    audit_log: AuditLog,
}

impl AccessControl {
    /// Creates the access control of a listener that `nodes` protects.
    pub(crate) fn new(config: &SecurityConfig, nodes: NodeSecurity, audit_log: AuditLog) -> Self {
        Self {
            nodes,
            super_users: config.super_users.clone(),
            principal_mapping: config.principal_mapping.clone(),
            audit_log,
        }
    }

    /// Returns the listener's certificates, if it uses TLS.
    pub(crate) const fn tls(&self) -> Option<&Tls> {
        self.nodes.tls.as_ref()
    }

    /// Returns the credentials of the connections to and from other nodes.
    pub(crate) const fn nodes(&self) -> &NodeSecurity {
        &self.nodes
    }

    /// Returns the audit log, which records nothing if it is off.
    pub(crate) const fn audit_log(&self) -> &AuditLog {
        &self.audit_log
    }

    /// Records a failed TLS handshake or login in the audit log.
    pub(crate) fn audit_failed_login(&self, mechanism: &str, address: SocketAddr, cause: &str) {
        let fields = json!({
            "cause": cause,
            "mechanism": mechanism,
            "listener": LISTENER_NAME,
            "address": address,
        });
        self.audit_log.record("login_failed", fields);
    }

    /// Returns whether the caller has presented a trusted certificate, or needs none.
    pub(super) fn is_authenticated(&self, peer: &Peer) -> bool {
        !matches!(self.nodes.caller(peer), Caller::Anonymous)
    }

    /// Returns whether the caller is a node, or is trusted like one.
    pub(super) fn is_node(&self, peer: &Peer) -> bool {
        match self.nodes.caller(peer) {
            Caller::AnyNode => true,
            Caller::Anonymous => false,
            Caller::Certified(certificate) => !certificate.nodes.is_empty(),
        }
    }

    /// Returns the caller's principal, or `None` if no mapping rule matches its certificate.
    pub(super) fn principal(&self, peer: &Peer) -> Option<Principal> {
        if let Some(user) = peer.node_user() {
            return Some(Principal::user(user));
        }
        match peer.certificate() {
            Some(certificate) => self.principal_mapping.principal(&certificate.subject),
            None => Some(Principal::anonymous()),
        }
    }

    /// Checks that the caller is `node`.
    ///
    /// # Errors
    /// Returns status 401 without a certificate, and 403 with another one.
    pub(super) fn require_node(
        &self,
        peer: &Peer,
        path: &str,
        node: NodeName,
    ) -> Result<(), HttpError> {
        let is_node = |certificate: &CertificateInfo| certificate.nodes.contains(&node);
        self.require(peer, path, is_node, || format!("the certificate of {node}"))
    }

    fn require_role(&self, peer: &Peer, path: &str, role: NodeRole) -> Result<(), HttpError> {
        let has_role = |certificate: &CertificateInfo| certificate.has_role(role);
        self.require(peer, path, has_role, || {
            format!("the certificate of a {role}")
        })
    }

    /// Checks that the caller is the node that it claims to be. A missing claim matches no
    /// certificate.
    fn require_claim(
        &self,
        peer: &Peer,
        path: &str,
        claim: Option<NodeName>,
    ) -> Result<(), HttpError> {
        match claim {
            Some(node) => self.require_node(peer, path, node),
            None => self.require(
                peer,
                path,
                |_| false,
                || "a valid id of the sending node, and that node's certificate".to_owned(),
            ),
        }
    }

    /// Returns whether the caller may use the views and the administrative routes. It logs nothing.
    pub(crate) fn is_node_or_super_user(&self, peer: &Peer) -> bool {
        let is_super_user = |principal| self.super_users.contains(&principal);
        let is_certified = matches!(self.nodes.caller(peer), Caller::Certified(_));
        self.is_node(peer) || (is_certified && self.principal(peer).is_some_and(is_super_user))
    }

    fn require_node_or_super_user(&self, peer: &Peer, path: &str) -> Result<(), HttpError> {
        let is_allowed = |_: &CertificateInfo| self.is_node_or_super_user(peer);
        self.require(peer, path, is_allowed, || {
            "the certificate of a node, or of a principal in this controller's super.users"
                .to_owned()
        })
    }

    /// Checks the caller's certificate with `is_allowed`, and logs and audits a denial.
    /// `requirement` describes the certificates that pass.
    fn require(
        &self,
        peer: &Peer,
        path: &str,
        is_allowed: impl FnOnce(&CertificateInfo) -> bool,
        requirement: impl FnOnce() -> String,
    ) -> Result<(), HttpError> {
        let certificate = match self.nodes.caller(peer) {
            Caller::AnyNode => return Ok(()),
            Caller::Certified(certificate) if is_allowed(certificate) => return Ok(()),
            Caller::Certified(certificate) => Some(certificate),
            Caller::Anonymous => None,
        };
        let path = truncated(path);
        let requirement = match self.nodes.login {
            Some(_) => "the login of a node".to_owned(),
            None => requirement(),
        };
        let (code, found) = match certificate {
            Some(certificate) => (
                KafkaError::ClusterAuthorizationFailed,
                self.describe(certificate),
            ),
            None => (
                KafkaError::SaslAuthenticationFailed,
                "no certificate".to_owned(),
            ),
        };
        let cause = format!("{path:?} requires {requirement}, but the caller presented {found}");
        tracing::warn!(address = ?peer.address(), %cause, "denied a request");
        if self.audit_log.is_enabled() {
            let mut fields = audit::caller_fields(self, peer, path);
            fields["cause"] = json!(cause);
            self.audit_log.record("denied", fields);
        }
        Err(ApiError::kafka(code, cause).into())
    }

    fn describe(&self, certificate: &CertificateInfo) -> String {
        let nodes: Vec<String> = certificate.nodes.iter().map(ToString::to_string).collect();
        if !nodes.is_empty() {
            return format!("that of {}", nodes.join(" and "));
        }
        match self.principal_mapping.principal(&certificate.subject) {
            Some(principal) => format!("that of {:?}", truncated(principal.as_str())),
            None => format!(
                "one for {:?}, which no rule in ssl.principal.mapping.rules matches",
                truncated(&certificate.subject)
            ),
        }
    }

    /// Checks that a caller in `role` is the sender that the body names, and returns the request with
    /// its body buffered. The body of any other caller is not read.
    async fn require_sender_in_body(
        &self,
        peer: &Peer,
        request: Request,
        role: NodeRole,
        sender: SenderInBody,
    ) -> Result<Request, HttpError> {
        if matches!(self.nodes.caller(peer), Caller::AnyNode) {
            return Ok(request);
        }
        let (parts, body) = request.into_parts();
        self.require_role(peer, parts.uri.path(), role)?;
        let body = read_body(body).await?;
        self.require_node(peer, parts.uri.path(), sender(&parts.headers, &body)?)?;
        Ok(Request::from_parts(parts, Body::from(body)))
    }
}

/// Middleware that enforces a route's rule.
pub(super) async fn enforce(
    State((app, rule)): State<(Arc<App>, Rule)>,
    peer: Peer,
    mut request: Request,
    next: Next,
) -> HandlerResult {
    let (access, path) = (app.access(), request.uri().path());
    match rule {
        Rule::Open => {}
        Rule::AnyCertificate if access.tls().is_none() => {}
        Rule::AnyCertificate => {
            access.require(&peer, path, |_| true, || "a trusted certificate".to_owned())?;
        }
        Rule::View => access.require_node_or_super_user(&peer, path)?,
        Rule::Change => {
            access.require_node_or_super_user(&peer, path)?;
            return audit::run_change(&app, &peer, request, next).await;
        }
        Rule::AnyBroker | Rule::BrokerInBody(_)
            if is_forwarded_by_controller(&peer, request.headers()) => {}
        Rule::AnyBroker => access.require_role(&peer, path, NodeRole::Broker)?,
        Rule::BrokerInBody(sender) => {
            let checked = access.require_sender_in_body(&peer, request, NodeRole::Broker, sender);
            request = checked.await?;
        }
        Rule::BrokerInPath => {
            let id = path.split('/').nth(3).and_then(|id| id.parse().ok());
            access.require_claim(&peer, path, id.map(BrokerId).map(broker_name))?;
        }
        Rule::ControllerInBody(sender) => {
            let checked =
                access.require_sender_in_body(&peer, request, NodeRole::Controller, sender);
            request = checked.await?;
        }
        Rule::RaftPeer => {
            let source = source_node(request.headers());
            let source = source.filter(|node| node.role == NodeRole::Controller);
            access.require_claim(&peer, path, source)?;
        }
    }
    Ok(next.run(request).await)
}

fn is_forwarded_by_controller(peer: &Peer, request_headers: &HeaderMap) -> bool {
    let is_controller = |certificate: &CertificateInfo| certificate.has_role(NodeRole::Controller);
    peer.certificate().is_some_and(is_controller)
        && request_headers.contains_key(headers::FORWARDED)
}

fn truncated(text: &str) -> &str {
    &text[..text.floor_char_boundary(ECHOED_BYTES_MAX)]
}
