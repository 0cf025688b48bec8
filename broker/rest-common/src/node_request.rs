//! The extractors and responses of the routes for other nodes.

use std::sync::Arc;

use axum::Json;
use axum::extract::FromRequestParts;
use axum::extract::rejection::JsonRejection;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use trimaran_api::{ApiError, body, headers};
use trimaran_broker_ops::{App, Ops};
use trimaran_types::KafkaError;

/// Extracts the operations. It fails until the logs are open, but not while the broker is fenced.
#[derive(Debug)]
pub struct StartedOps(pub Arc<Ops>);

impl FromRequestParts<Arc<App>> for StartedOps {
    type Rejection = NodeError;

    async fn from_request_parts(_: &mut Parts, app: &Arc<App>) -> NodeResult<Self> {
        Ok(Self(Arc::clone(app.started_ops()?)))
    }
}

/// The result of a request handler.
pub type NodeResult<T = Response> = Result<T, NodeError>;

/// An error that converts into a response with its status and JSON body.
#[derive(Debug)]
pub struct NodeError(ApiError);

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

/// A JSON request body, or the reason why it cannot be parsed.
pub type JsonBody<T> = Result<Json<T>, JsonRejection>;

pub fn parse_body<T>(body: JsonBody<T>) -> NodeResult<T> {
    let Json(value) =
        body.map_err(|error| ApiError::kafka(KafkaError::InvalidRequest, error.body_text()))?;
    Ok(value)
}

pub fn msgpack_response(value: &impl Serialize) -> NodeResult {
    let bytes = body::to_msgpack(value).map_err(|error| ApiError::new(500, error.to_string()))?;
    Ok(([(CONTENT_TYPE, headers::MSGPACK)], bytes).into_response())
}
