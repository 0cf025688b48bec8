//! Opens the listeners, and connects them to the front ends.
//!
//! The listeners open first, because their ports are part of the registration. They serve only
//! health checks until the logs are open.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use trimaran_api::paths;
use trimaran_config::Address;
use trimaran_security::SecurityProtocol;
use trimaran_transport::{AllowedHost, BindError, BrowserPolicy, Limits, Listener, bind, serve};

use super::Fatal;
use super::advertised::advertised_address;
use super::tasks::Tasks;
use crate::inter_node;
use crate::kafka;
use crate::ops::security::ListenerSecurity;
use crate::ops::{App, Ops};
use crate::peer::server::PeerServer;
use crate::rest::{client_router, common_routes, group_forwarding};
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
        ..limits.clone()
    };
    let run = |task, serving: BoxFuture<'static, ()>| {
        tasks.run(task, stop, async move {
            serving.await;
            Ok::<(), Fatal>(())
        });
    };
    let clients = client_router(
        Arc::clone(app),
        broker.rest_compat,
        ListenerSecurity::open(SecurityProtocol::Http),
    );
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
        kafka::serve(
            kafka_listener,
            Arc::clone(app),
            ListenerSecurity::open(SecurityProtocol::Plaintext),
            limits,
            stop.clone(),
        )
        .boxed(),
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

/// Creates the server of the partition routes, which shares the memory budgets of `app`.
pub(crate) fn peer_server(app: &Arc<App>) -> Arc<PeerServer> {
    let (bodies, responses) = (
        Arc::clone(&app.body_budget),
        Arc::clone(&app.response_budget),
    );
    let app = Arc::clone(app);
    PeerServer::new(bodies, responses, move || app.not_ready_error().into())
}

/// Builds the router of the inter-node listener. No route for other nodes is reachable through the
/// client listener.
pub(crate) fn inter_node_router(app: &Arc<App>, peer_server: &Arc<PeerServer>) -> Router {
    let group_routes = group_forwarding::routes_for_other_brokers();
    let routes = peer_server
        .routes_with(inter_node::routes().nest(paths::COORDINATOR, group_routes))
        .merge(inter_node::open_routes())
        .fallback(common_routes::unknown_inter_node_path);
    common_routes::with_common_routes(routes, Arc::clone(app))
}

/// Makes the partitions and the operations available to requests.
pub(crate) fn start_serving(app: &App, peer_server: &PeerServer, ops: Ops) {
    // The peer server starts first, because it checks the caller's cluster id for the operations too.
    peer_server.start(ops.local_broker());
    app.set_ops(ops);
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::Request;
    use trimaran_api::headers;

    use super::*;
    use crate::rest::test_client::{TestBroker, cluster_id};

    #[tokio::test]
    async fn every_route_for_nodes_requires_the_cluster_id() {
        let broker = TestBroker::serving();
        let group = format!(
            "{}/consumers/g/instances/a/subscription",
            paths::COORDINATOR
        );
        for (path, status) in [
            (paths::REPLICA_FETCH, 409),
            (paths::FILE_SETTINGS, 409),
            (&group, 409),
            (paths::CLUSTER, 200),
            (paths::HEALTHZ, 200),
        ] {
            let request = Request::get(path).body(Body::empty()).unwrap();
            assert_eq!(
                broker.request_as_node(request).await.status,
                status,
                "{path}"
            );
        }
    }

    #[tokio::test]
    async fn wrong_method_gets_a_json_error() {
        let request = Request::delete(paths::REPLICA_FETCH)
            .header(headers::CLUSTER_ID, cluster_id().to_string())
            .body(Body::empty());
        let response = TestBroker::serving()
            .request_as_node(request.unwrap())
            .await;
        assert_eq!(response.error_code(), 405);
    }
}
