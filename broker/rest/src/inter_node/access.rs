//! [`require_node`]: decides by its credentials which routes a caller of the inter-node listener may use.
//!
//! Brokers are trusted with all data, and to state the principal of a forwarded request. If the brokers'
//! connections are better protected than the controllers', the routes that controllers call need only the
//! protection of the controllers' own port.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use serde_json::json;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, paths, with_outcome};
use trimaran_logging::AuditLog;
use trimaran_transport::{Caller, CertificateInfo, NodeRole, NodeSecurity, Peer};
use trimaran_types::KafkaError;

/// The number of characters of a path that a denial repeats.
const PATH_CHARS_MAX: usize = 256;

/// The callers that a route admits. Each group includes the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Audience {
    Brokers,
    Nodes,
    NodesAndSuperUsers,
    Anyone,
}

impl Audience {
    /// Returns the audience of a path. A new route admits only brokers.
    fn of(path: &str) -> Self {
        match path {
            paths::HEALTHZ => Self::Anyone,
            paths::READYZ | paths::METRICS | paths::PROBLEMS => Self::NodesAndSuperUsers,
            // Controllers query a broker's features, and its logs for an unclean election or a recovery.
            paths::CLUSTER
            | paths::REPLICA_ENDS
            | paths::MISSING_MARKERS
            | paths::LOAD_REPORT
            | paths::DELETED_LOGS_REPORT => Self::Nodes,
            _ => Self::Brokers,
        }
    }

    const fn requirement(self) -> &'static str {
        match self {
            Self::Brokers => "the certificate of a broker",
            Self::Nodes => "the certificate of a node",
            Self::NodesAndSuperUsers => {
                "the certificate of a node or of a principal in super.users"
            }
            Self::Anyone => "no certificate",
        }
    }
}

/// The protection of a broker's connections to each kind of node.
#[derive(Debug, Clone, Default)]
pub struct NodeLinks {
    /// The connections between brokers, and the inter-node listener.
    pub brokers: NodeSecurity,
    /// The connections to and from controllers. It has no credential that `brokers` lacks.
    pub controllers: NodeSecurity,
}

struct NodeAccess {
    links: NodeLinks,
    is_super_user: Box<dyn Fn(&CertificateInfo) -> bool + Send + Sync>,
    audit: AuditLog,
}

impl NodeAccess {
    fn admits(&self, audience: Audience, peer: &Peer) -> bool {
        let is_controller = || self.links.controllers.caller(peer) == Caller::AnyNode;
        let certificate = match self.links.brokers.caller(peer) {
            Caller::AnyNode => return true,
            _ if audience != Audience::Brokers && is_controller() => return true,
            Caller::Anonymous => return audience == Audience::Anyone,
            Caller::Certified(certificate) => certificate,
        };
        let is_node = !certificate.nodes.is_empty();
        match audience {
            Audience::Brokers => certificate.has_role(NodeRole::Broker),
            Audience::Nodes => is_node,
            Audience::NodesAndSuperUsers => is_node || (self.is_super_user)(certificate),
            Audience::Anyone => true,
        }
    }

    /// Logs and audits a denial, and returns its error.
    fn deny(&self, audience: Audience, peer: &Peer, path: &str) -> ApiError {
        let path: String = path.chars().take(PATH_CHARS_MAX).collect();
        let (code, presented) = match peer.certificate() {
            Some(certificate) => (
                KafkaError::ClusterAuthorizationFailed,
                format!("that of {}", certificate.holder()),
            ),
            None => (KafkaError::SaslAuthenticationFailed, "none".to_owned()),
        };
        let requirement = match self.links.brokers.login {
            Some(_) => "the login of a node",
            None => audience.requirement(),
        };
        let cause = format!(
            "{path:?} on the inter-node listener requires {requirement}, but the caller presented \
             {presented}"
        );
        let ip = peer.address().map(|address| address.ip());
        tracing::warn!(address = ip.map(tracing::field::display), %cause, "denied a request");
        let fields = json!({
            "subject": peer.certificate().map(|certificate| &certificate.subject),
            "address": peer.address(),
            "listener": "INTER_NODE",
            "path": path,
            "cause": cause,
        });
        self.audit.record("denied", fields);
        with_outcome(ApiError::kafka(code, cause), WriteOutcome::NothingWritten)
    }
}

/// Wraps the complete router of an inter-node listener that is protected. A caller without
/// credentials is rejected with 401, and one with the wrong certificate with 403.
///
/// Each admitted request gets `audit` as an extension, so that a handler can record a caller that
/// claims to be another broker. A caller that may claim that also gets [`Caller::AnyNode`].
pub fn require_node(
    router: Router,
    links: NodeLinks,
    is_super_user: impl Fn(&CertificateInfo) -> bool + Send + Sync + 'static,
    audit: AuditLog,
) -> Router {
    let access = Arc::new(NodeAccess {
        links,
        is_super_user: Box::new(is_super_user),
        audit,
    });
    router.layer(middleware::from_fn_with_state(access, check_caller))
}

async fn check_caller(
    State(access): State<Arc<NodeAccess>>,
    peer: Peer,
    mut request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let audience = Audience::of(path);
    if access.admits(audience, &peer) {
        request.extensions_mut().insert(access.audit.clone());
        if access.links.brokers.caller(&peer) == Caller::AnyNode {
            request.extensions_mut().insert(Caller::AnyNode);
        }
        next.run(request).await
    } else if path == paths::READYZ {
        readiness_without_details(next.run(request).await.status())
    } else {
        access.deny(audience, &peer, path).to_response()
    }
}

/// Builds the response for a readiness probe, which has no certificate. The full report names topics
/// and directories.
fn readiness_without_details(status: StatusCode) -> Response {
    (status, Json(json!({ "ready": status.is_success() }))).into_response()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio_util::sync::CancellationToken;
    use trimaran_api::rpc::{self, Connector};
    use trimaran_certificates::{Authority, Issued, valid_for_days};
    use trimaran_logging::AuditDestination;
    use trimaran_transport::{Limits, Tls, TlsSettings, bind, serve};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn node_certificate(authority: &Authority, name: &str) -> Issued {
        let issued = authority.issue_node(&[name.parse().unwrap()], &[], valid_for_days(1));
        issued.unwrap()
    }

    fn tls(authority: &Authority, issued: &Issued) -> TlsSettings {
        TlsSettings::from_pem(&issued.keystore_pem(), Some(authority.certificate_pem()))
    }

    fn connector(authority: &Authority, issued: &Issued) -> Connector {
        let tls = Tls::load(&tls(authority, issued)).unwrap();
        Connector::new(TIMEOUT).with_tls(Some(tls), NodeRole::Broker)
    }

    /// Serves `secret` at every path, to the callers that are admitted, and returns the address.
    async fn start(tls: Tls, audit: AuditLog) -> String {
        let router = Router::new().fallback(async || "secret");
        let security = NodeSecurity {
            tls: Some(tls.clone()),
            login: None,
        };
        let links = NodeLinks {
            brokers: security.clone(),
            controllers: security,
        };
        let router = require_node(router, links, |it| it.subject == "CN=operator", audit);
        let listener = bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let limits = Limits {
            tls: Some(tls),
            ..Limits::default()
        };
        tokio::spawn(serve(listener, router, limits, CancellationToken::new()));
        address
    }

    /// Returns the status of each kind of route. It is 0 for a success without the body.
    async fn statuses(connector: &Connector, address: &str) -> Vec<u16> {
        let mut statuses = Vec::new();
        for path in [
            paths::HEALTHZ,
            paths::READYZ,
            paths::METRICS,
            paths::PROBLEMS,
            paths::CLUSTER,
            paths::REPLICA_ENDS,
            paths::REPLICA_FETCH,
            "/healthz/../v1/new",
        ] {
            let response = rpc::Request::get(path).exchange(connector, address).await;
            let response = response.unwrap();
            let status = response.status().as_u16();
            let is_withheld = status == 200 && response.bytes().await.unwrap() != "secret";
            statuses.push(if is_withheld { 0 } else { status });
        }
        statuses
    }

    #[tokio::test]
    async fn each_certificate_reaches_only_its_routes() {
        let authority = Authority::create("CA", valid_for_days(1)).unwrap();
        let node = |name| node_certificate(&authority, name);
        let client = |name| authority.issue_client(name, valid_for_days(1)).unwrap();
        let mut settings = tls(&authority, &node("broker-1"));
        settings.allow_plaintext = true;
        let own = Tls::load_for_node(&settings, "broker-1".parse().unwrap()).unwrap();
        let address = start(own, AuditLog::default()).await;
        for (issued, expected) in [
            (node("broker-2"), [200; 8]),
            (
                node("controller-1"),
                [200, 200, 200, 200, 200, 200, 403, 403],
            ),
            (client("operator"), [200, 200, 200, 200, 403, 403, 403, 403]),
            (client("broker-2"), [200, 0, 403, 403, 403, 403, 403, 403]),
        ] {
            let connector = connector(&authority, &issued);
            assert_eq!(statuses(&connector, &address).await, expected);
        }
        assert_eq!(statuses(&Connector::new(TIMEOUT), &address).await, [200; 8]);
    }

    #[tokio::test]
    async fn caller_without_a_certificate_gets_only_health_checks_and_is_audited() {
        let authority = Authority::create("CA", valid_for_days(1)).unwrap();
        let broker = node_certificate(&authority, "broker-1");
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("audit.log");
        let audit = AuditLog::open(&AuditDestination::File(file.clone()), "broker-1").unwrap();
        // This listener requests no certificate, so the caller presents none.
        let own = Tls::load(&tls(&authority, &broker)).unwrap();
        let address = start(own, audit.clone()).await;
        let statuses = statuses(&connector(&authority, &broker), &address).await;
        assert_eq!(statuses, [200, 0, 401, 401, 401, 401, 401, 401]);
        audit.flush();
        let lines = std::fs::read_to_string(file).unwrap();
        assert_eq!(lines.matches(r#""event":"denied""#).count(), 6, "{lines}");
    }
}
