//! Turns the security settings into running components: certificates, authenticators, the authoriser
//! and the audit log.

use std::sync::{Arc, OnceLock};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_broker_ops::App;
use trimaran_broker_ops::security::{AuthorizerMode, ListenerSecurity, Security};
use trimaran_broker_ops::status::security::SecurityStatus;
use trimaran_broker_rest::inter_node::NodeLinks;
use trimaran_logging::AuditLog;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_security::SecurityProtocol;
use trimaran_transport::{NodeName, NodeSecurity, Tls, keytab};

use super::Fatal;
use super::config::{BrokerConfig, ClientListenerConfig, INTER_NODE};
use super::tasks::Tasks;

/// The certificates and authenticators of all listeners.
#[derive(Debug)]
pub(super) struct ListenerGuards {
    /// One element for each client listener, in the order of `ListenersConfig::clients`.
    pub(super) clients: Vec<ClientGuard>,
    /// The credentials for the connections to and from other nodes.
    pub(super) nodes: NodeLinks,
}

/// The certificates and the authenticator of one client listener.
#[derive(Debug)]
pub(super) struct ClientGuard {
    pub(super) tls: Option<Tls>,
    pub(super) security: Arc<ListenerSecurity>,
}

/// Checks that the certificate files and the keytabs in `config` can be used.
///
/// # Errors
/// Returns the error with which the broker would fail to start.
pub fn check_certificates(config: &BrokerConfig) -> Result<(), Fatal> {
    ListenerGuards::load(config).map(drop)
}

impl ListenerGuards {
    /// Reads the certificates. This function blocks.
    pub(super) fn load(config: &BrokerConfig) -> Result<Self, Fatal> {
        let load_client = |listener: &ClientListenerConfig| {
            let (name, security) = (&listener.name, &listener.security);
            let tls = security.tls.as_ref().map(Tls::load).transpose();
            let authentication = security.authentication.clone();
            if let Some(kerberos) = &authentication.kerberos {
                keytab(kerberos).check().map_err(|error| Fatal::Kerberos {
                    listener: name.clone(),
                    error,
                })?;
            }
            Ok(ClientGuard {
                tls: tls.map_err(|error| Fatal::Tls {
                    listener: name.clone(),
                    error,
                })?,
                security: ListenerSecurity::new(name, listener.protocol, authentication),
            })
        };
        let clients = config.listeners.clients().map(load_client);
        let clients = clients.collect::<Result<_, Fatal>>()?;
        let nodes = &config.listeners.node_security;
        let brokers =
            NodeSecurity::load(nodes.tls.as_ref(), nodes.trust.as_ref(), node_name(config));
        let brokers = brokers.map_err(Fatal::NodeTls)?;
        let protocol = nodes.controller_protocol;
        let controllers = NodeSecurity {
            tls: (brokers.tls.clone()).filter(|_| protocol.is_none_or(SecurityProtocol::uses_tls)),
            login: (brokers.login.clone())
                .filter(|_| protocol.is_none_or(SecurityProtocol::uses_sasl)),
        };
        Ok(Self {
            clients,
            nodes: NodeLinks {
                brokers,
                controllers,
            },
        })
    }

    /// Keeps the certificates and the identity providers' keys up to date until `stop`, and reports
    /// their state.
    pub(super) fn maintain(&self, app: &App, tasks: &Tasks, stop: &CancellationToken) {
        let clients = self.clients.iter().map(|it| (&*it.security.name, &it.tls));
        let all = clients.chain([(INTER_NODE, &self.nodes.brokers.tls)]);
        let tls: Vec<(String, Tls)> = all
            .filter_map(|(name, tls)| Some((name.to_owned(), tls.clone()?)))
            .collect();
        for (_, tls) in &tls {
            tasks.run_forever("certificate reload", stop, tls.clone().reload_on_change());
        }
        let listeners: Vec<_> = self
            .clients
            .iter()
            .map(|it| Arc::clone(&it.security))
            .collect();
        for listener in &listeners {
            tasks.run_forever("token keys", stop, Arc::clone(listener).refresh_keys());
        }
        app.status.watch_security(SecurityStatus::new(
            Arc::clone(&app.security),
            tls,
            listeners,
        ));
    }
}

fn node_name(config: &BrokerConfig) -> NodeName {
    NodeName::broker(config.broker_id.0.cast_signed())
}

/// Opens the audit log, and combines it with the authoriser's settings.
pub(super) fn open_authorizer(config: &BrokerConfig) -> Result<Security, Fatal> {
    let settings = &config.authorization;
    let audit = AuditLog::open(&settings.audit_log, &format!("broker-{}", config.broker_id));
    let admin = settings.bootstrap_admin.as_ref();
    Ok(Security {
        mode: settings.mode,
        follows_cluster: settings.follows_cluster,
        is_cluster_open: OnceLock::new(),
        policy: settings.policy.clone(),
        bootstrap_admin: admin.map(|admin| admin.user.clone()),
        delegation_tokens: settings.delegation_tokens.clone(),
        scoped_token_lifetime_ms_max: settings.scoped_token_lifetime_ms_max,
        audit: audit.map_err(|cause| Fatal::AuditLog {
            destination: settings.audit_log.to_string(),
            cause,
        })?,
    })
}

/// Warns if the broker would deny every request, because then no client can read its problems.
pub(super) fn warn_if_locked_out(security: &Security, image: &MetadataImage) {
    let (mode, policy) = (security.mode(), &security.policy);
    let admits_nobody = policy.super_users.is_empty() && !policy.allow_if_no_acl;
    if mode == AuthorizerMode::Enforce && admits_nobody && image.acls.is_empty() {
        tracing::warn!(
            "every request will be denied, because there is no ACL and no super user; set \
             bootstrap.admin.user and bootstrap.admin.password.file, or super.users"
        );
    }
}

/// Reports the scoped tokens that last longer than a new one may.
pub(super) fn watch_token_lifetimes(
    config: &BrokerConfig,
    app: &App,
    images: watch::Receiver<Arc<MetadataImage>>,
) {
    let accepts_provider_tokens = (config.listeners.clients())
        .any(|it| it.protocol.is_http() && it.security.authentication.tokens.is_some());
    let security = Arc::clone(&app.security);
    app.status.problems.add_source(move || {
        let image = Arc::clone(&images.borrow());
        Vec::from_iter(security.long_lived_tokens(&image, accepts_provider_tokens))
    });
}

/// Reports the settings that cannot take effect until the cluster's `metadata.version` is raised.
pub(super) fn watch_metadata_version(
    config: &BrokerConfig,
    app: &App,
    images: watch::Receiver<Arc<MetadataImage>>,
) {
    let listeners = &config.listeners;
    let mut effects = Vec::new();
    if listeners.others.iter().any(|it| !it.protocol.is_http()) {
        let first = &listeners.kafka.name;
        effects.push(format!(
            "the clients of all Kafka listeners are given the addresses of {first}"
        ));
    }
    if config.authorization.bootstrap_admin.is_some() {
        effects.push("the first administrator cannot be created".to_owned());
    }
    if effects.is_empty() {
        return;
    }
    let problem = Problem {
        kind: kinds::METADATA_VERSION.to_owned(),
        severity: Severity::Degraded,
        summary: effects.join(", and "),
        cause: format!(
            "named listeners and users need metadata.version {}",
            MetadataVersion::V4
        ),
        remedy: "upgrade all nodes to this release, and run `trimaran features upgrade`".to_owned(),
        partitions: 0,
    };
    let is_too_old = move || images.borrow().metadata_version() < MetadataVersion::V4;
    if is_too_old() {
        tracing::warn!(
            cause = problem.cause,
            remedy = problem.remedy,
            "{}",
            problem.summary
        );
    }
    app.status
        .problems
        .add_source(move || Vec::from_iter(is_too_old().then(|| problem.clone())));
}
