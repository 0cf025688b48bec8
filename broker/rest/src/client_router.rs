//! The routes of the client listener. They include no inter-node operations.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::Uri;
use axum::http::uri::PathAndQuery;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::{delete, get, post};
use tower::ServiceExt as _;
use trimaran_api::paths;
use trimaran_broker_ops::security::ListenerSecurity;

use super::common_routes::{self, with_common_routes};
use super::compat::with_default_compat;
use super::content_type::{require_supported_accept, with_v2_middleware};
use super::fast_path::{ClientRoutes, TOPIC};
use super::group_forwarding::{self, GroupRoutesState};
use super::openapi::{self, DocumentedRoutes};
use super::{
    App, RestCompat, cluster_changes, console, diagnosis, queues, schemas, search, security,
    summary, v2, v3, views,
};

/// Builds the router of the client listener. Every route is documented in `openapi/describe`.
pub fn client_router(
    app: Arc<App>,
    compat: RestCompat,
    security: Arc<ListenerSecurity>,
) -> ClientRoutes {
    let forward_to_coordinator = |routes: DocumentedRoutes, prefix| {
        let state = GroupRoutesState {
            app: Arc::clone(&app),
            prefix,
        };
        let layer = from_fn_with_state(state, group_forwarding::route_to_coordinator);
        routes.map_router(|router| router.route_layer(layer))
    };
    let router = routes(&forward_to_coordinator).into_router();
    let router = allow_trailing_slash(with_common_routes(router, Arc::clone(&app)));
    let router = with_default_compat(router, compat);
    ClientRoutes::new(router, app, compat, security)
}

/// Returns the paths of all routes of the client listener.
pub(super) fn route_paths() -> Vec<String> {
    let routes = routes(&|routes, _| routes);
    routes.merge(common_routes::routes()).into_paths()
}

/// Returns the routes for a single consumer group, as served by its coordinator to other brokers.
pub(super) fn coordinated_routes() -> DocumentedRoutes {
    with_v2_conventions(coordinated_v2_routes()).nest("/v3", coordinated_v3_routes())
}

/// Returns all routes. `forward_to_coordinator` wraps the routes for a single group so that they
/// run at the group's coordinator; its second argument is the prefix that the router strips from
/// their paths.
fn routes(
    forward_to_coordinator: &dyn Fn(DocumentedRoutes, &'static str) -> DocumentedRoutes,
) -> DocumentedRoutes {
    let v3 = || {
        let routes = v3_routes().merge(forward_to_coordinator(coordinated_v3_routes(), "/v3"));
        routes.map_router(|router| router.layer(from_fn(require_supported_accept)))
    };
    let v2 = v2_routes().merge(forward_to_coordinator(coordinated_v2_routes(), ""));
    DocumentedRoutes::new()
        .merge(with_v2_conventions(v2))
        .nest("/v3", v3())
        .nest("/kafka/v3", v3())
        .merge(view_routes())
        .merge(diagnosis::routes())
        .merge(summary::routes())
        .merge(crate::maintenance::routes())
        .merge(crate::mirrors::routes())
        .merge(crate::backup::routes())
        .merge(crate::native::routes())
        .merge(search::routes())
        .merge(queues::routes())
        .merge(security::routes())
        .merge(schemas::routes())
        .merge(console::routes())
        .route("/openapi.json", get(openapi::description))
        .route("/docs", get(openapi::page))
        .map_router(|router| router.fallback(common_routes::unknown_path))
}

fn with_v2_conventions(routes: DocumentedRoutes) -> DocumentedRoutes {
    routes.map_router(|router| {
        with_v2_middleware(router.method_not_allowed_fallback(common_routes::unknown_method))
    })
}

/// Returns the v2 routes for consumer instances.
fn coordinated_v2_routes() -> DocumentedRoutes {
    use v2::consumers;
    let subpath = |path: &str| format!("/consumers/{{group}}/instances/{{instance}}{path}");
    DocumentedRoutes::new()
        .route("/consumers/{group}", post(consumers::create))
        .route(&subpath(""), delete(consumers::delete))
        .route(
            &subpath("/subscription"),
            get(consumers::subscription)
                .post(consumers::subscribe)
                .delete(consumers::unsubscribe),
        )
        .route(
            &subpath("/assignments"),
            get(consumers::assignments).post(consumers::assign),
        )
        .route(&subpath("/records"), get(consumers::records))
        .route(
            &subpath("/topics/{topic}"),
            get(consumers::records_of_topic),
        )
        .route(
            &subpath("/offsets"),
            get(consumers::committed).post(consumers::commit),
        )
        .route(&subpath("/positions"), post(consumers::seek))
        .route(
            &subpath("/positions/beginning"),
            post(consumers::seek_to_beginning),
        )
        .route(&subpath("/positions/end"), post(consumers::seek_to_end))
}

fn v2_routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route("/brokers", get(v2::brokers))
        .route("/topics", get(v2::topics))
        .route(TOPIC, get(v2::topic).post(v2::produce_to_topic))
        .route("/topics/{topic}/partitions", get(v2::partitions))
        .route(
            "/topics/{topic}/partitions/{partition}",
            get(v2::partition).post(v2::produce_to_partition),
        )
        .route(
            "/topics/{topic}/partitions/{partition}/offsets",
            get(v2::offsets),
        )
        .route(
            "/topics/{topic}/partitions/{partition}/records",
            get(v2::records),
        )
        .route(
            "/topics/{topic}/partitions/{partition}/messages",
            get(v2::messages),
        )
}

fn v3_routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route("/clusters", get(v3::clusters))
        .route("/clusters/{cluster}", get(v3::cluster))
        .route(
            "/clusters/{cluster}/acls",
            get(v3::acls).post(v3::create_acl).delete(v3::delete_acls),
        )
        .route("/clusters/{cluster}/acls:batch", post(v3::create_acls))
        .route(
            "/clusters/{cluster}/consumer-groups",
            get(v3::consumer_groups::groups),
        )
        .merge(v3_broker_routes("/clusters/{cluster}"))
        .route(
            "/clusters/{cluster}/topics",
            get(v3::topics).post(v3::create),
        )
        .route(
            "/clusters/{cluster}/topics/{topic}",
            get(v3::topic).patch(v3::add_partitions).delete(v3::delete),
        )
        .route(
            "/clusters/{cluster}/topics/-/partitions/-/reassignment",
            get(v3::reassignments).post(v3::begin_reassignments),
        )
        .route(
            "/clusters/{cluster}/topics/-/configs",
            get(v3::all_topic_configs),
        )
        .route(
            "/clusters/{cluster}/topics/-/configs:alter",
            post(v3::alter_topics),
        )
        .merge(v3_topic_routes("/clusters/{cluster}/topics/{topic}"))
}

/// Returns the v3 routes under a single consumer group.
fn coordinated_v3_routes() -> DocumentedRoutes {
    use v3::consumer_groups as groups;
    let subpath = |path: &str| format!("/clusters/{{cluster}}/consumer-groups/{{group}}{path}");
    DocumentedRoutes::new()
        .route(&subpath(""), get(groups::group).delete(groups::delete))
        .route(&subpath("/consumers"), get(groups::members))
        .route(
            &subpath("/consumers/{consumer}"),
            get(groups::member).delete(groups::remove_member),
        )
        .route(
            &subpath("/consumers/{consumer}/assignments"),
            get(groups::assignments),
        )
        .route(
            &subpath("/consumers/{consumer}/assignments/{topic}/partitions/{partition}"),
            get(groups::assignment),
        )
        .route(&subpath("/lag-summary"), get(groups::lag_summary))
        .route(&subpath("/lags"), get(groups::lags))
        .route(
            &subpath("/lags/{topic}/partitions/{partition}"),
            get(groups::lag),
        )
        .route(
            &subpath("/offsets"),
            get(groups::offsets)
                .put(groups::set_offsets)
                .delete(groups::delete_offsets),
        )
}

/// Returns the v3 routes for brokers and their subresources.
fn v3_broker_routes(cluster: &str) -> DocumentedRoutes {
    let subpath = |path: &str| format!("{cluster}{path}");
    DocumentedRoutes::new()
        .route(&subpath("/brokers"), get(v3::brokers))
        .route(&subpath("/brokers/{broker}"), get(v3::broker))
        .route(
            &subpath("/brokers/{broker}/configs"),
            get(v3::broker_configs),
        )
        .route(
            &subpath("/brokers/{broker}/configs/{name}"),
            get(v3::broker_config)
                .put(v3::set_broker_config)
                .delete(v3::reset_broker_config),
        )
        .route(
            &subpath("/brokers/{broker}/configs:alter"),
            post(v3::batch_alter_broker_configs),
        )
        .route(&subpath("/brokers/-/configs"), get(v3::all_broker_configs))
        .route(
            &subpath("/brokers/{broker}/partition-replicas"),
            get(v3::broker_replicas),
        )
        .route(&subpath("/broker-configs"), get(v3::cluster_configs))
        .route(
            &subpath("/broker-configs/{name}"),
            get(v3::cluster_config)
                .put(v3::set_cluster_config)
                .delete(v3::reset_cluster_config),
        )
        .route(
            &subpath("/broker-configs:alter"),
            post(v3::batch_alter_cluster_configs),
        )
}

/// Returns the v3 routes under a single topic.
fn v3_topic_routes(topic: &str) -> DocumentedRoutes {
    let subpath = |path: &str| format!("{topic}{path}");
    DocumentedRoutes::new()
        .route(&subpath("/partitions"), get(v3::partitions))
        .route(
            &subpath("/partitions/{partition}"),
            get(v3::partition).post(v3::truncate),
        )
        .route(
            &subpath("/partitions/{partition}/replicas"),
            get(v3::replicas),
        )
        .route(
            &subpath("/partitions/{partition}/replicas/{broker}"),
            get(v3::replica),
        )
        .route(
            &subpath("/partitions/{partition}/offset"),
            get(v3::partition_offset),
        )
        .route(
            &subpath("/partitions/-/reassignment"),
            get(v3::topic_reassignments),
        )
        .route(
            &subpath("/partitions/{partition}/reassignment"),
            get(v3::reassignment)
                .post(v3::begin_reassignment)
                .delete(v3::cancel_reassignment),
        )
        .route(
            &subpath("/partitions/{partition}/election"),
            post(v3::elect),
        )
        .route(&subpath("/configs"), get(v3::configs))
        .route(
            &subpath("/configs/{name}"),
            get(v3::config)
                .put(v3::set_topic_config)
                .delete(v3::reset_topic_config),
        )
        .route(
            &subpath("/configs:alter"),
            post(v3::batch_alter_topic_configs),
        )
        .route(&subpath("/records"), post(v3::produce::open))
        .route(&subpath("/records:batch"), post(v3::produce::batch))
}

/// Returns the routes for the controllers' views and for cluster-level changes.
fn view_routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::CLUSTER, get(views::cluster))
        .route(paths::QUORUM, get(views::quorum))
        .route(
            paths::QUORUM_TRANSFER,
            post(cluster_changes::transfer_leadership),
        )
        .route(paths::QUORUM_ADD, post(cluster_changes::add_controller))
        .route(
            paths::QUORUM_REMOVE,
            post(cluster_changes::remove_controller),
        )
        .route(paths::BROKERS, get(views::view))
        .route(
            paths::BROKER_REMOVE,
            post(cluster_changes::handle_remove_broker),
        )
        .route(
            paths::FEATURES,
            get(views::view).post(cluster_changes::update_features),
        )
        .route(paths::REBALANCE, get(cluster_changes::plan_rebalance))
        .route(paths::TOPICS, get(views::view))
        .route(paths::TOPIC, get(views::topic))
        .route(paths::METADATA_LOG, get(views::log))
        .route(paths::METADATA_SNAPSHOT, get(views::view))
        .route(paths::METADATA_TREE, get(views::view))
        .route(paths::METADATA_GET, get(views::subtree))
}

/// Makes every route of `router` reachable with a trailing slash, because some clients end every
/// path with one.
///
/// A request that matches no route is routed a second time with its trailing slashes removed, and
/// with a registry's `/contexts/NAME` prefix resolved.
fn allow_trailing_slash(router: Router) -> Router {
    let fallback = router
        .clone()
        .map_request(|request| schemas::resolve_context_path(without_slash(request)));
    router.fallback_service(fallback)
}

fn without_slash(mut request: Request) -> Request {
    let path = request.uri().path();
    if path.len() > 1
        && path.ends_with('/')
        && let Some(uri) = trimmed(request.uri())
    {
        *request.uri_mut() = uri;
    }
    request
}

fn trimmed(uri: &Uri) -> Option<Uri> {
    let path = uri.path().trim_end_matches('/');
    let path = if path.is_empty() { "/" } else { path };
    let path_and_query = match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    };
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(path_and_query).ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trailing_slashes_of_the_path_are_removed() {
        for (input, expected) in [
            ("/topics/", "/topics"),
            ("/topics//?a=b/", "/topics?a=b/"),
            ("//", "/"),
        ] {
            let uri: Uri = input.parse().unwrap();
            assert_eq!(trimmed(&uri).unwrap().to_string(), expected);
        }
    }
}
