//! [`Context`]: calls the controller's HTTP routes on behalf of a Kafka client.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Method, Request, Uri};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tower::ServiceExt as _;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::{ErrorBody, paths};
use trimaran_kafka_admin::ResponseError;
use trimaran_transport::Peer;
use trimaran_types::KafkaError;

use crate::http::{App, Node};

/// What the handlers of one connection use.
pub(super) struct Context {
    pub(super) app: Arc<App>,
    pub(super) routes: Router,
    pub(super) peer: Peer,
}

impl Context {
    /// Returns the node and its view of the quorum. Every handler starts with this, because the
    /// route admits the same callers as all other views and administrative changes.
    ///
    /// # Errors
    /// Fails if the route denies the caller, or while the node is starting.
    pub(super) async fn authorize(&self) -> Result<(Arc<Node>, QuorumStatus), ResponseError> {
        let status = self.get(paths::QUORUM).await?;
        let node = self.app.node().map_err(|it| to_response_error(*it.body))?;
        Ok((node, status))
    }

    /// Returns what [`Self::authorize`] does, for a handler that needs the current state.
    ///
    /// # Errors
    /// Also returns `NOT_CONTROLLER`, after which clients look up the active controller.
    pub(super) async fn authorize_on_active(
        &self,
    ) -> Result<(Arc<Node>, QuorumStatus), ResponseError> {
        let (node, status) = self.authorize().await?;
        if !node.is_active() || status.leader_id != Some(status.observed_by) {
            let message = format!("controller {} is not the active one", status.observed_by);
            return Err(ResponseError::new(KafkaError::NotController, message));
        }
        Ok((node, status))
    }

    /// Returns a view.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        path: &'static str,
    ) -> Result<T, ResponseError> {
        decode(&self.call(Method::GET, path, Body::empty()).await?)
    }

    /// Runs a change on the active controller, and returns the body of the response.
    pub(super) async fn post(
        &self,
        path: &'static str,
        change: impl Serialize,
    ) -> Result<Bytes, ResponseError> {
        let body = serde_json::to_vec(&change).map_err(internal_error)?;
        self.call(Method::POST, path, body.into()).await
    }

    async fn call(
        &self,
        method: Method,
        path: &'static str,
        body: Body,
    ) -> Result<Bytes, ResponseError> {
        let mut request = Request::new(body);
        *request.method_mut() = method;
        *request.uri_mut() = Uri::from_static(path);
        request.extensions_mut().insert(self.peer.clone());
        let Ok(response) = self.routes.clone().oneshot(request).await;
        let is_success = response.status().is_success();
        let body = to_bytes(response.into_body(), usize::MAX).await;
        let body = body.map_err(internal_error)?;
        match is_success {
            true => Ok(body),
            false => Err(to_response_error(decode(&body)?)),
        }
    }
}

/// Decodes the body of a route's response.
pub(super) fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, ResponseError> {
    serde_json::from_slice(body).map_err(internal_error)
}

fn internal_error(error: impl ToString) -> ResponseError {
    ResponseError::new(KafkaError::UnknownServerError, error.to_string())
}

fn to_response_error(error: ErrorBody) -> ResponseError {
    let code = match error.kafka_error {
        // Forwarding has failed, and the change may still take effect.
        Some(KafkaError::NetworkException) => KafkaError::RequestTimedOut,
        Some(code) => code,
        None if error.retriable => KafkaError::NotController,
        None => KafkaError::InvalidRequest,
    };
    ResponseError::new(code, error.message)
}
