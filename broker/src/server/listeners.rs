//! Opens the listeners. This happens first, because their ports are part of the registration.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use trimaran_config::Address;
use trimaran_transport::{AllowedHost, BindError, BrowserPolicy, Limits, Listener, bind, serve};

use super::Fatal;
use super::advertised::advertised_address;
use super::tasks::Tasks;
use crate::kafka;
use crate::ops::App;
use crate::rest::client_router;
use crate::server::config::{BrokerConfig, ListenersConfig};

/// How long a closing listener still responds, to make its clients disconnect.
const LINGER: Duration = Duration::from_millis(200);

/// The advertised addresses of this broker.
#[derive(Debug, Clone)]
pub(super) struct Addresses {
    pub(super) client: String,
    pub(super) inter_node: String,
    pub(super) kafka: String,
}

/// Opens the listeners and serves them until `stop`.
pub(super) async fn open(
    broker: &BrokerConfig,
    app: &Arc<App>,
    inter_node_routes: Router,
    tasks: &Tasks,
    stop: &CancellationToken,
) -> Result<Addresses, Fatal> {
    let (config, controllers) = (&broker.listeners, &broker.controllers);
    let client = bind_listener("listeners.client", &config.client, config).await?;
    let inter_node = bind_listener("listeners.inter_node", &config.inter_node, config).await?;
    let kafka_listener = bind_kafka_listener(config).await?;
    let resolve_advertised =
        async |configured: &Option<Address>, listening, listener: &Listener| {
            let bound = listener.local_addr().map_err(|cause| Fatal::System {
                what: "the address of a listener",
                cause,
            })?;
            advertised_address(configured.as_ref(), listening, bound, controllers).await
        };
    let addresses = Addresses {
        client: resolve_advertised(&config.advertised_client, &config.client, &client).await?,
        inter_node: resolve_advertised(
            &config.advertised_inter_node,
            &config.inter_node,
            &inter_node,
        )
        .await?,
        kafka: resolve_advertised(&config.advertised_kafka, &config.kafka, &kafka_listener).await?,
    };
    tracing::info!(
        client = addresses.client,
        kafka = addresses.kafka,
        inter_node = addresses.inter_node,
        "listening"
    );
    let limits = Limits {
        connections_max: config.connections_max,
        linger: LINGER,
        browser_policy: Arc::new(inter_node_browser_policy(config, &addresses)),
        ..Limits::default()
    };
    // Only clients may half-close. Between nodes, a closed connection means that the peer is down.
    let client_limits = Limits {
        half_close: true,
        browser_policy: Arc::new(client_browser_policy(config, &addresses)),
        ..limits
    };
    let run = |task, serving: BoxFuture<'static, ()>| {
        tasks.run(task, stop, async move {
            serving.await;
            Ok::<(), Fatal>(())
        });
    };
    let clients = client_router(Arc::clone(app), broker.rest_compat);
    run(
        "client listener",
        serve(client, clients, client_limits, stop.clone()).boxed(),
    );
    run(
        "inter-node listener",
        serve(inter_node, inter_node_routes, limits.clone(), stop.clone()).boxed(),
    );
    run(
        "Kafka listener",
        kafka::serve(kafka_listener, Arc::clone(app), limits, stop.clone()).boxed(),
    );
    Ok(addresses)
}

fn client_browser_policy(config: &ListenersConfig, addresses: &Addresses) -> BrowserPolicy {
    BrowserPolicy {
        origins: config.allowed_origins.clone(),
        hosts: allowed_hosts(config, [config.client.host(), &addresses.client]),
        // A poll moves the consumer's position, and may commit it.
        get_changes_state: |path| path.starts_with("/consumers/"),
    }
}

/// Returns the browser policy of the inter-node listener. It rejects all cross-origin requests,
/// regardless of the origins allowed on the client listener.
fn inter_node_browser_policy(config: &ListenersConfig, addresses: &Addresses) -> BrowserPolicy {
    BrowserPolicy {
        origins: Vec::new(),
        hosts: allowed_hosts(config, [config.inter_node.host(), &addresses.inter_node]),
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

async fn bind_listener(
    key: &'static str,
    address: &Address,
    config: &ListenersConfig,
) -> Result<Listener, Fatal> {
    let bound = bind(&address.to_string(), config.allow_insecure).await;
    bound.map_err(|error| Fatal::Bind { key, error })
}

/// Binds the Kafka listener. If its port is not configured and the default is in use, a free port
/// is chosen, so that several brokers can run on one machine.
async fn bind_kafka_listener(config: &ListenersConfig) -> Result<Listener, Fatal> {
    let key = "listeners.kafka";
    match bind_listener(key, &config.kafka, config).await {
        Err(error) if config.is_kafka_port_default && is_address_in_use(&error) => {
            tracing::warn!(
                %error,
                "the default Kafka port is in use, so a free port is used instead; set \
                 listeners.kafka to choose the port"
            );
            bind_listener(key, &config.kafka.with_port(0), config).await
        }
        bound => bound,
    }
}

fn is_address_in_use(error: &Fatal) -> bool {
    let Fatal::Bind { error, .. } = error else {
        return false;
    };
    matches!(error, BindError::Io { cause, .. } if cause.kind() == ErrorKind::AddrInUse)
}
