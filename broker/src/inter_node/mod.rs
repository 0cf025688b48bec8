//! The front end for the requests of other nodes that need the operations.
//!
//! - `access` checks the certificate of every caller of the listener.
//! - `forwarded` runs the operations on groups and consumers that another broker forwards to their
//!   coordinator.
//! - `queries` reports the state that only this broker has, such as its settings and its groups.
//!
//! The requests for this broker's partitions are served by `peer::server` instead, on the same
//! listener. Requests are never forwarded from here.

mod access;
mod forwarded;
mod queries;

use std::sync::Arc;

use axum::Router;
use axum::extract::FromRequestParts;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use trimaran_api::{ApiError, body, headers};

use crate::ops::{App, Ops};
pub(crate) use access::require_node;
pub(crate) use queries::open_routes;

/// Returns the routes that only the nodes of this cluster may call.
pub(crate) fn routes() -> Router<Arc<App>> {
    forwarded::routes().merge(queries::routes())
}

/// Extracts the operations. It fails until the logs are open, but not while the broker is fenced.
#[derive(Debug)]
struct StartedOps(Arc<Ops>);

impl FromRequestParts<Arc<App>> for StartedOps {
    type Rejection = NodeError;

    async fn from_request_parts(_: &mut Parts, app: &Arc<App>) -> NodeResult<Self> {
        Ok(Self(Arc::clone(app.started_ops()?)))
    }
}

/// The result of a request handler.
type NodeResult<T = Response> = Result<T, NodeError>;

/// An error that converts into a response with its status and JSON body.
#[derive(Debug)]
struct NodeError(ApiError);

impl<E: Into<ApiError>> From<E> for NodeError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for NodeError {
    fn into_response(self) -> Response {
        self.0.to_response()
    }
}

fn msgpack_response(value: &impl Serialize) -> NodeResult {
    let bytes = body::to_msgpack(value).map_err(|error| ApiError::new(500, error.to_string()))?;
    Ok(([(CONTENT_TYPE, headers::MSGPACK)], bytes).into_response())
}
