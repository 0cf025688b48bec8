//! Checks that a request belongs to this cluster and is addressed to this controller.
//!
//! A wrong address or reused port must not move metadata between clusters. The identity headers are
//! optional, but a mismatch is rejected on every route. Routes for registered brokers require the
//! cluster id.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use trimaran_api::{ApiError, headers};
use trimaran_transport::Peer;
use trimaran_types::KafkaError;

use super::app::App;
use super::codec::HttpError;

/// The maximum number of header characters echoed in an error.
const ECHOED_CHARS_MAX: usize = 64;

/// Middleware that validates the identity headers on every route except the Raft routes, which have
/// stricter checks.
pub(super) async fn check(
    State(app): State<Arc<App>>,
    peer: Peer,
    request: Request,
    next: Next,
) -> Response {
    match validate(&app, request.headers(), false) {
        Ok(()) => next.run(request).await,
        Err(error) if app.access().is_authenticated(&peer) => rejection_response(error),
        // Brokers derive the salts of unknown users from the cluster id, so a caller that knows it
        // can tell which users exist.
        Err(mut error) => {
            "the request is meant for another cluster or controller"
                .clone_into(&mut error.body.message);
            rejection_response(error)
        }
    }
}

/// Middleware that requires the cluster id header on the routes that only registered brokers call.
pub(super) async fn require_cluster_id(
    State(app): State<Arc<App>>,
    request: Request,
    next: Next,
) -> Response {
    match validate(&app, request.headers(), true) {
        Ok(()) => next.run(request).await,
        Err(error) => rejection_response(error),
    }
}

fn validate(app: &App, map: &HeaderMap, is_required: bool) -> Result<(), ApiError> {
    // Without a node, the handler returns the error itself.
    let Ok(node) = app.node() else {
        return Ok(());
    };
    check_headers(
        &node.raft.identity().cluster_id.to_string(),
        app.name(),
        map,
        is_required,
    )
}

fn rejection_response(error: ApiError) -> Response {
    tracing::warn!(
        error = %error,
        "rejected a request from another cluster or for another controller: check the addresses \
         in the caller's configuration"
    );
    HttpError(error).into_response()
}

/// Validates the identity headers of a request to controller `name` of `cluster`.
fn check_headers(
    cluster: &str,
    name: &str,
    map: &HeaderMap,
    is_required: bool,
) -> Result<(), ApiError> {
    match header_value(map, headers::CLUSTER_ID) {
        Some(caller_cluster) if caller_cluster == cluster => {}
        Some(caller_cluster) => {
            let message = format!(
                "this controller belongs to cluster {cluster}, the caller to {caller_cluster}"
            );
            return Err(ApiError::kafka(KafkaError::InconsistentClusterId, message).with_code(409));
        }
        None if is_required => {
            let message = format!(
                "the request has no cluster id header; this controller belongs to cluster \
                 {cluster}"
            );
            return Err(ApiError::kafka(KafkaError::InconsistentClusterId, message).with_code(409));
        }
        None => {}
    }
    match header_value(map, headers::TARGET_NODE) {
        Some(target) if target != name => {
            let message = format!("this is {name}, the call is meant for {target}");
            Err(ApiError::kafka(KafkaError::InvalidRequest, message).with_code(409))
        }
        _ => Ok(()),
    }
}

/// Returns a header value, truncated for display.
fn header_value(map: &HeaderMap, name: &str) -> Option<String> {
    let value = String::from_utf8_lossy(map.get(name)?.as_bytes()).into_owned();
    Some(value.chars().take(ECHOED_CHARS_MAX).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_map(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        pairs
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
            .collect()
    }

    #[test]
    fn request_for_another_cluster_or_controller_is_rejected() {
        let validate = |pairs: &[(&'static str, &'static str)], is_required| {
            check_headers("own", "controller-1", &header_map(pairs), is_required)
                .map_err(|error| error.status.as_u16())
        };
        let (cluster, target) = (headers::CLUSTER_ID, headers::TARGET_NODE);
        assert_eq!(validate(&[], false), Ok(()));
        assert_eq!(validate(&[], true), Err(409));
        for is_required in [false, true] {
            assert_eq!(validate(&[(cluster, "own")], is_required), Ok(()));
            assert_eq!(validate(&[(cluster, "foreign")], is_required), Err(409));
            let both = [(cluster, "own"), (target, "controller-1")];
            assert_eq!(validate(&both, is_required), Ok(()));
            let both = [(cluster, "own"), (target, "controller-9")];
            assert_eq!(validate(&both, is_required), Err(409));
        }
    }
}
