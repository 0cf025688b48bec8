//! The routes of the client listener. They include no inter-node operations.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::Uri;
use axum::http::uri::PathAndQuery;
use axum::middleware::{from_fn, from_fn_with_state};
use tower::ServiceExt as _;
use trimaran_broker_ops::App;
use trimaran_broker_ops::security::ListenerSecurity;
use trimaran_broker_rest_admin as admin;
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::error::unknown_path;
use trimaran_transport::routing::{FurtherMethods as _, delete, get, post};

use super::common_routes::{self, with_common_routes};
use super::compat::with_default_compat;
use super::content_type::{require_supported_accept, with_v2_middleware};
use super::fast_path::{ClientRoutes, TOPIC};
use super::group_forwarding::{self, GroupRoutesState};
use super::{RestCompat, native, openapi, queues, search, v2, v3};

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
#[cfg(test)]
pub(super) fn route_paths() -> Vec<String> {
    let routes = routes(&|routes, _| routes);
    routes.merge(common_routes::routes()).into_paths()
}

/// Returns the routes for a single consumer group, as served by its coordinator to other brokers.
pub(super) fn coordinated_routes() -> DocumentedRoutes {
    with_v2_conventions(coordinated_v2_routes()).nest("/v3", admin::v3::coordinated_routes())
}

/// Returns all routes. `forward_to_coordinator` wraps the routes for a single group so that they
/// run at the group's coordinator; its second argument is the prefix that the router strips from
/// their paths.
fn routes(
    forward_to_coordinator: &dyn Fn(DocumentedRoutes, &'static str) -> DocumentedRoutes,
) -> DocumentedRoutes {
    let v3 = || {
        let routes = v3::routes()
            .merge(admin::v3::routes())
            .merge(forward_to_coordinator(
                admin::v3::coordinated_routes(),
                "/v3",
            ));
        routes.map_router(|router| router.layer(from_fn(require_supported_accept)))
    };
    let v2 = v2_routes().merge(forward_to_coordinator(coordinated_v2_routes(), ""));
    DocumentedRoutes::new()
        .merge(with_v2_conventions(v2))
        .nest("/v3", v3())
        .nest("/kafka/v3", v3())
        .merge(native::routes())
        .merge(search::routes())
        .merge(queues::routes())
        .merge(admin::routes())
        .route("/openapi.json", get(openapi::description))
        .route("/docs", get(openapi::page))
        .map_router(|router| router.fallback(unknown_path))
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
                .or_post(consumers::subscribe)
                .or_delete(consumers::unsubscribe),
        )
        .route(
            &subpath("/assignments"),
            get(consumers::assignments).or_post(consumers::assign),
        )
        .route(&subpath("/records"), get(consumers::records))
        .route(
            &subpath("/topics/{topic}"),
            get(consumers::records_of_topic),
        )
        .route(
            &subpath("/offsets"),
            get(consumers::committed).or_post(consumers::commit),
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
        .route(TOPIC, get(v2::topic).or_post(v2::produce_to_topic))
        .route("/topics/{topic}/partitions", get(v2::partitions))
        .route(
            "/topics/{topic}/partitions/{partition}",
            get(v2::partition).or_post(v2::produce_to_partition),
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

/// Makes every route of `router` reachable with a trailing slash, because some clients end every
/// path with one.
///
/// A request that matches no route is routed a second time with its trailing slashes removed, and
/// with a registry's `/contexts/NAME` prefix resolved.
fn allow_trailing_slash(router: Router) -> Router {
    let fallback = router
        .clone()
        .map_request(|request| admin::resolve_context_path(without_slash(request)));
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
