//! [`App`]: the state shared by all listeners, which open before the broker is ready to serve.

use std::sync::{Arc, OnceLock};

use trimaran_broker_cluster::peer::server::{LocalBroker, PeerServer};
use trimaran_metadata::MetadataVersion;
use trimaran_security::tokens::TokenId;
use trimaran_types::KafkaError;

use crate::diagnosis::support::{SupportConfig, SupportOps};
use crate::memory::MemoryBudgets;
use crate::readiness::Readiness;
use crate::security::authentication::{LoginContext, LoginError};
use crate::security::{AuthorizerMode, Security};
use crate::status::{StatusOps, StatusSources};
use crate::subjects::{Ops, OpsParts};
use crate::{OpError, OpResult, RequestsConfig, TokenScope};

/// State shared by all request handlers.
#[derive(Debug)]
pub struct App {
    /// Whether the broker is ready to serve requests.
    pub readiness: Arc<Readiness>,
    /// The operations on this broker's problems and metrics.
    pub status: Arc<StatusOps>,
    /// The reports of all nodes, for a support bundle.
    pub support: SupportOps,
    /// The memory budgets of requests and responses.
    pub memory: Arc<MemoryBudgets>,
    /// What the listeners need to verify logins.
    pub logins: LoginContext,
    /// The authoriser settings and the audit log.
    pub security: Arc<Security>,
    /// Serves other brokers' requests for this broker's partitions.
    pub peer_server: Arc<PeerServer>,
    ops: OnceLock<Arc<Ops>>,
}

impl App {
    /// Creates the state without the operations. Until they are set, all requests except health
    /// checks are rejected.
    pub fn new(readiness: Arc<Readiness>, config: &RequestsConfig, security: Security) -> Self {
        let security = Arc::new(security);
        let memory = Arc::new(MemoryBudgets::new(config, security.mode()));
        let (state, mode) = (Arc::clone(&readiness), security.mode());
        let peer_server = PeerServer::new(
            Arc::clone(&memory.bodies),
            Arc::clone(&memory.responses),
            move || not_ready_error(&state, mode).into(),
        );
        let status = Arc::new(StatusOps::new(
            Arc::clone(&readiness),
            Arc::clone(&security),
        ));
        Self {
            support: SupportOps {
                status: Arc::clone(&status),
                readiness: Arc::clone(&readiness),
                security: Arc::clone(&security),
                config: OnceLock::new(),
                started: OnceLock::new(),
            },
            status,
            memory,
            peer_server,
            logins: LoginContext::new(Arc::clone(&readiness), Arc::clone(&security)),
            readiness,
            security,
            ops: OnceLock::new(),
        }
    }

    /// Creates the operations, once the broker knows its cluster and has opened its logs. Only the first
    /// call takes effect.
    pub fn start(&self, parts: OpsParts) -> &Arc<Ops> {
        self.ops.get_or_init(|| {
            self.security.is_cluster_open.get_or_init(|| {
                let image = parts.image.borrow();
                image.features.level(MetadataVersion::OPTIONAL_AUTHORIZER) > 0
                    && image.acls.is_empty()
            });
            if self.security.mode() == AuthorizerMode::Enforce {
                parts.groups.enforce_acls(&self.security.policy);
            }
            self.readiness
                .enable_stop_probe(parts.broker_id, Arc::clone(&parts.controllers));
            let replicas = Arc::clone(parts.router.local());
            // The peer server starts first, because it checks the caller's cluster id for the operations too.
            self.peer_server.start(LocalBroker {
                broker_id: parts.broker_id,
                cluster_id: parts.cluster_id,
                images: parts.image.clone(),
                partitions: Arc::clone(&replicas),
                codecs: parts.codecs.clone(),
            });
            self.support.configure(SupportConfig {
                broker_id: parts.broker_id,
                file_settings: parts.file_settings.clone(),
                default_settings: parts.default_settings.clone(),
                controllers: Arc::clone(&parts.controllers),
            });
            let ops = Ops::new(parts, &self.security, &self.memory, &self.status);
            let diagnosis = Arc::clone(&ops.diagnosis);
            self.support.started.get_or_init(|| diagnosis);
            self.logins.start(Arc::clone(&ops.metadata));
            self.status.start(StatusSources {
                authorizer: Arc::clone(&ops.authorizer),
                security: Arc::clone(&ops.security),
                groups: Arc::clone(&ops.groups),
                queues: Arc::clone(&ops.queues),
                attached: ops.attached.clone(),
                transactions: Arc::clone(&ops.transactions),
                memory: Arc::clone(&self.memory),
                replicas,
            });
            Arc::new(ops)
        })
    }

    /// Returns the operations, or `None` while the broker is starting.
    pub fn ops(&self) -> Option<&Arc<Ops>> {
        self.ops.get()
    }

    /// Returns the operations for a client's request.
    ///
    /// # Errors
    /// Fails unless the broker accepts requests.
    pub fn ready_ops(&self) -> OpResult<&Arc<Ops>> {
        let ops = self.ops().filter(|_| self.readiness.accepts_requests());
        ops.ok_or_else(|| not_ready_error(&self.readiness, self.security.mode()))
    }

    /// Verifies a scoped token, which another broker may have issued a moment ago.
    ///
    /// # Errors
    /// Fails if the token is not valid, or if this broker cannot find that out.
    pub async fn verify_scoped_token(&self, id: &TokenId) -> Result<Arc<TokenScope>, LoginError> {
        let not_ready = |_| LoginError::NotReady(self.readiness.not_ready_error_without_details());
        let ops = self.ready_ops().map_err(not_ready)?;
        if ops
            .metadata
            .with_image(|image| image.tokens.get(id).is_none())
        {
            let message = "this broker does not know the token, and cannot confirm that its metadata is current; try again";
            let uncertain = |_| {
                LoginError::NotReady(
                    OpError::new(KafkaError::BrokerNotAvailable, message).with_retriable(true),
                )
            };
            ops.schemas
                .catch_up_with_registry()
                .await
                .map_err(uncertain)?;
        }
        let grant = ops
            .authorizer
            .valid_grant(id)
            .map_err(|error| LoginError::Invalid(error.message))?;
        Ok(Arc::new(TokenScope {
            id: id.clone(),
            grant,
        }))
    }

    /// Returns the operations for another node's request.
    ///
    /// # Errors
    /// Fails until the logs are open.
    pub fn started_ops(&self) -> OpResult<&Arc<Ops>> {
        self.ops()
            .ok_or_else(|| not_ready_error(&self.readiness, self.security.mode()))
    }
}

/// Returns the error for a request that arrives too early, with the reasons. A broker that
/// enforces ACLs omits their details, because even the error for a node may reach any client.
fn not_ready_error(readiness: &Readiness, mode: AuthorizerMode) -> OpError {
    match mode {
        AuthorizerMode::Enforce => readiness.not_ready_error_without_details(),
        AuthorizerMode::Off | AuthorizerMode::Report => readiness.not_ready_error(),
    }
}
