//! Fallback handlers for unknown paths and unsupported methods.

use axum::extract::Request;
use trimaran_api::ApiError;

use super::HttpError;

/// Responds with 404 on the client listener.
pub(super) async fn unknown_path(request: Request) -> HttpError {
    let path: String = request.uri().path().chars().take(256).collect();
    ApiError::new(404, format!("no resource exists at {path}")).into()
}

/// Responds with 404 on the inter-node listener, and points the caller to the client listener.
pub(crate) async fn unknown_inter_node_path(request: Request) -> HttpError {
    let path: String = request.uri().path().chars().take(256).collect();
    let message = format!(
        "no resource exists at {path}: this port is for other brokers; clients must use the port \
         of listeners.client"
    );
    ApiError::new(404, message).into()
}

/// Responds with 405.
pub(super) async fn unknown_method(request: Request) -> HttpError {
    let path: String = request.uri().path().chars().take(256).collect();
    ApiError::new(
        405,
        format!("{} is not allowed on {path}", request.method()),
    )
    .into()
}
