//! Opens the listeners, and connects them to the front ends.
//!
//! The listeners open first, because their ports are part of the registration. They serve only
//! health checks until the logs are open.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use trimaran_api::forwarding::is_client_request;
use trimaran_api::paths;
use trimaran_broker_ops::App;
use trimaran_broker_ops::security::LoginAttempt;
use trimaran_broker_rest::client_router;
use trimaran_broker_rest::inter_node::{self, NodeLinks};
use trimaran_metadata::ListenerEndpoint;
use trimaran_transport::{
    AllowedHost, BindError, BrowserPolicy, CertificateInfo, Limits, Listener, RejectionObserver,
    Reserve, Tls, bind, serve,
};

use super::Fatal;
use super::advertised::{advertised_address, host_of};
use super::dynamic_settings::ConnectionLimits;
use super::security::ListenerGuards;
use super::tasks::Tasks;
use crate::server::config::{
    BrokerConfig, ClientListenerConfig, INTER_NODE, ListenerAddresses, ListenersConfig,
};

/// How long a closing listener still responds, to make its clients disconnect.
const LINGER: Duration = Duration::from_millis(200);

/// The advertised addresses of this broker.
#[derive(Debug, Clone)]
pub(super) struct Addresses {
    /// The address of the first HTTP listener.
    pub(super) client: String,
    pub(super) inter_node: String,
    /// The address of the first Kafka listener.
    pub(super) kafka: String,
    /// All client listeners, or none if the addresses above are for clients of any listener.
    pub(super) named: Vec<ListenerEndpoint>,
}

/// A bound port and the address under which it is advertised.
#[derive(Debug)]
struct BoundListener {
    listener: Listener,
    advertised: String,
}

/// Opens the listeners and serves them until `stop`. Also returns the limits that they follow.
pub(super) async fn open(
    broker: &BrokerConfig,
    app: &Arc<App>,
    guards: &ListenerGuards,
    inter_node_routes: Router,
    tasks: &Tasks,
    stop: &CancellationToken,
) -> Result<(Addresses, ConnectionLimits), Fatal> {
    let config = &broker.listeners;
    let client_limits = ConnectionLimits::new(config).await?;
    let (addresses, clients, inter_node) = bind_all(broker).await?;
    let buffers = config.socket_buffers.within_kernel_limits();
    for bound in clients.iter().chain([&inter_node]) {
        let result = bound.listener.set_buffers(buffers);
        result.map_err(|cause| Fatal::System {
            what: "the buffers of a listener",
            cause,
        })?;
    }
    let run = |task, serving: BoxFuture<'static, ()>| {
        tasks.run(task, stop, async move {
            serving.await;
            Ok::<(), Fatal>(())
        });
    };
    for ((client, guard), bound) in config.clients().zip(&guards.clients).zip(clients) {
        log_client_listener(client, guard.tls.as_ref(), &bound.advertised);
        let mut limits = limits(config, app, &client.name, guard.tls.as_ref());
        limits.per_address = Some(Arc::clone(&client_limits.per_address));
        limits.accept_rate = client.accept_rate;
        match client.connections_max {
            Some(own) => limits.connections_max = own,
            None => limits.dynamic_connection_limit = Some(client_limits.per_listener.subscribe()),
        }
        let (app, security) = (Arc::clone(app), Arc::clone(&guard.security));
        if client.protocol.is_http() {
            // Only clients may half-close. Between nodes, a closed connection means that the peer is down.
            limits.half_close = true;
            limits.offers_http2 = true;
            limits.reserve = Some(MONITORING_RESERVE);
            limits.browser_policy = Arc::new(client_browser_policy(config, client, &bound));
            let routes = client_router(app, broker.rest_compat, security);
            run(
                "client listener",
                serve(bound.listener, routes, limits, stop.clone()).boxed(),
            );
        } else {
            let serving =
                trimaran_broker_kafka::serve(bound.listener, app, security, limits, stop.clone());
            run("Kafka listener", serving.boxed());
        }
    }
    let mut limits = inter_node_limits(config, app, &guards.nodes);
    limits.browser_policy = Arc::new(inter_node_browser_policy(config, &inter_node));
    let routes = restrict_to_nodes(inter_node_routes, config, &guards.nodes, app);
    run(
        "inter-node listener",
        serve(inter_node.listener, routes, limits, stop.clone()).boxed(),
    );
    Ok((addresses, client_limits))
}

/// Binds the client listeners, in the order of `ListenersConfig::clients`, and the inter-node listener.
async fn bind_all(
    broker: &BrokerConfig,
) -> Result<(Addresses, Vec<BoundListener>, BoundListener), Fatal> {
    let config = &broker.listeners;
    // The ports of these listeners are fixed, so they are bound before any that can move.
    let mut others = Vec::new();
    for other in &config.others {
        others.push(bind_listener(broker, &other.addresses, other.weakness()).await?);
    }
    let http = bind_or_move(broker, &config.http.addresses, config.http.weakness()).await?;
    let weakness = config.node_security.weakness();
    let inter_node = bind_or_move(broker, &config.inter_node, weakness).await?;
    let kafka = bind_or_move(broker, &config.kafka.addresses, config.kafka.weakness()).await?;
    let mut addresses = Addresses {
        client: http.advertised.clone(),
        inter_node: inter_node.advertised.clone(),
        kafka: kafka.advertised.clone(),
        named: Vec::new(),
    };
    tracing::info!(
        client = addresses.client,
        kafka = addresses.kafka,
        inter_node = addresses.inter_node,
        "listening"
    );
    let clients: Vec<_> = [http, kafka].into_iter().chain(others).collect();
    if !config.matches_any_listener_name() {
        let listeners = config.clients().zip(&clients);
        addresses
            .named
            .extend(listeners.map(|(client, bound)| ListenerEndpoint {
                name: client.name.clone(),
                address: bound.advertised.clone(),
                protocol: client.protocol,
            }));
    }
    Ok((addresses, clients, inter_node))
}

/// Binds one listener. `weakness` explains why it is unsafe beyond loopback, if it is.
async fn bind_listener(
    broker: &BrokerConfig,
    addresses: &ListenerAddresses,
    weakness: Option<String>,
) -> Result<BoundListener, Fatal> {
    let ListenerAddresses {
        key,
        listen,
        advertised,
        ..
    } = addresses;
    let may_be_exposed = broker.listeners.allow_insecure || weakness.is_none();
    let bound = bind(&listen.to_string(), may_be_exposed).await;
    let listener = bound.map_err(|error| match (error, weakness.clone()) {
        (BindError::NotLoopback { address }, Some(weakness)) => Fatal::Insecure {
            key,
            address,
            weakness,
        },
        (error, _) => Fatal::Bind { key, error },
    })?;
    let system_error = |cause| Fatal::System {
        what: "the address of a listener",
        cause,
    };
    let is_exposed = |address: &SocketAddr| !address.ip().to_canonical().is_loopback();
    let exposed = listener
        .addresses()
        .map_err(system_error)?
        .into_iter()
        .find(is_exposed);
    if let (Some(address), Some(weakness)) = (exposed, weakness) {
        tracing::warn!(%address, "INSECURE: listening beyond loopback, although {weakness}");
    }
    let bound = listener.local_addr().map_err(system_error)?;
    let advertised = advertised_address(advertised.as_ref(), listen, bound, &broker.controllers);
    Ok(BoundListener {
        advertised: advertised.await?,
        listener,
    })
}

/// Binds one listener. If its port is taken and may change, a free port is chosen, so that several
/// brokers can run on one machine.
async fn bind_or_move(
    broker: &BrokerConfig,
    addresses: &ListenerAddresses,
    weakness: Option<String>,
) -> Result<BoundListener, Fatal> {
    match bind_listener(broker, addresses, weakness.clone()).await {
        Err(error) if addresses.may_change_port && is_address_in_use(&error) => {
            tracing::warn!(
                %error,
                "a default port is in use, so a free port is used instead; set {} to choose the port",
                addresses.key
            );
            let any_port = ListenerAddresses {
                listen: addresses.listen.with_port(0),
                ..addresses.clone()
            };
            bind_listener(broker, &any_port, weakness).await
        }
        bound => bound,
    }
}

/// Logs a client listener, and warns if clients would reject its certificate.
fn log_client_listener(client: &ClientListenerConfig, tls: Option<&Tls>, advertised: &str) {
    let listener = client.name.as_str();
    tracing::info!(listener, protocol = %client.protocol, advertised, "opened a client listener");
    if let Some(description) = client.describe_inherited_logins() {
        tracing::info!("{description}");
    }
    let certificate = tls.map(|tls| tls.status().certificate);
    if let Some(certificate) = certificate.filter(|it| !it.names_host(host_of(advertised))) {
        tracing::warn!(
            listener,
            advertised,
            hosts = ?certificate.hosts,
            "the certificate does not name the advertised host, so clients that verify host names \
             will reject it; change advertised.listeners, or add the host with 'trimaran certs \
             create-node --host'"
        );
    }
}

/// Keeps a full HTTP listener available to health checks, probes, scrapes and the commands that
/// diagnose the cause.
const MONITORING_RESERVE: Reserve = Reserve {
    connections: 64,
    is_for_nodes: false,
    is_essential: |_, uri| {
        matches!(
            uri.path(),
            paths::HEALTH
                | paths::PROBLEMS
                | paths::BROKER_PROBLEMS
                | paths::HEALTHZ
                | paths::READYZ
                | paths::METRICS
                | paths::CAN_STOP
                | paths::CLIENTS
                | paths::QUORUM
                | paths::METADATA_TREE
                | paths::METADATA_LOG
                | paths::SUMMARY_BROKERS
                | paths::SUMMARY_TOPICS
                | paths::SUMMARY_GROUPS
                | paths::SUPPORT_NODES
                | paths::SUPPORT_REPORT
        )
    },
};

/// Returns the limits that all kinds of listener share. Failed TLS handshakes count as failed logins.
fn limits(config: &ListenersConfig, app: &App, name: &str, tls: Option<&Tls>) -> Limits {
    Limits {
        connections_max: config.connections_max,
        linger: LINGER,
        tls: tls.cloned(),
        on_rejected: tls.map(|_| audit_rejections(app, name, "tls")),
        ..Limits::default()
    }
}

fn inter_node_limits(config: &ListenersConfig, app: &App, links: &NodeLinks) -> Limits {
    links.brokers.protect(Limits {
        reserve: Some(Reserve {
            connections: Reserve::CONNECTIONS,
            is_for_nodes: true,
            is_essential: |_, uri| !is_client_request(uri),
        }),
        accepts_plaintext: links.controllers.tls.is_none(),
        on_login_rejected: Some(audit_rejections(app, INTER_NODE, "SCRAM-SHA-256")),
        ..limits(config, app, INTER_NODE, links.brokers.tls.as_ref())
    })
}

fn audit_rejections(app: &App, listener: &str, mechanism: &'static str) -> RejectionObserver {
    let (security, listener) = (Arc::clone(&app.security), listener.to_owned());
    RejectionObserver::new(move |address, cause: &str| {
        let attempt = LoginAttempt {
            listener: &listener,
            address: Some(address),
            mechanism,
            user: None,
            client_id: None,
        };
        security.audit_login(attempt, Err(cause));
    })
}

/// Admits only other nodes and super users to the inter-node routes, if the listener is protected.
fn restrict_to_nodes(
    routes: Router,
    config: &ListenersConfig,
    links: &NodeLinks,
    app: &App,
) -> Router {
    if !config.node_security.authenticates() {
        return routes;
    }
    let mapping = config.node_security.principal_mapping.clone();
    let security = Arc::clone(&app.security);
    let is_super_user = move |certificate: &CertificateInfo| {
        let principal = mapping.principal(&certificate.subject);
        principal.is_some_and(|it| !it.is_anonymous() && security.policy.is_super_user(&it))
    };
    inter_node::require_node(
        routes,
        links.clone(),
        is_super_user,
        app.security.audit.clone(),
    )
}

fn client_browser_policy(
    config: &ListenersConfig,
    client: &ClientListenerConfig,
    bound: &BoundListener,
) -> BrowserPolicy {
    BrowserPolicy {
        origins: config.allowed_origins.clone(),
        hosts: allowed_hosts(config, [client.addresses.listen.host(), &bound.advertised]),
        // A poll moves the consumer's position, and may commit it.
        get_changes_state: |path| path.starts_with("/consumers/"),
    }
}

/// Returns the browser policy of the inter-node listener. It rejects all cross-origin requests,
/// regardless of the origins allowed on the client listeners.
fn inter_node_browser_policy(config: &ListenersConfig, bound: &BoundListener) -> BrowserPolicy {
    BrowserPolicy {
        origins: Vec::new(),
        hosts: allowed_hosts(config, [config.inter_node.listen.host(), &bound.advertised]),
        get_changes_state: |path| path.starts_with("/v1/"),
    }
}

/// Returns the host names in `http.allowed.hosts` and in the listener's own addresses.
fn allowed_hosts(config: &ListenersConfig, own_addresses: [&str; 2]) -> Vec<AllowedHost> {
    let own_hosts = own_addresses
        .into_iter()
        .filter_map(AllowedHost::from_address);
    own_hosts
        .chain(config.allowed_hosts.iter().cloned())
        .collect()
}

fn is_address_in_use(error: &Fatal) -> bool {
    let Fatal::Bind { error, .. } = error else {
        return false;
    };
    matches!(error, BindError::Io { cause, .. } if cause.kind() == ErrorKind::AddrInUse)
}
