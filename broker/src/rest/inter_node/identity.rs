//! Checks that an inter-node request comes from this cluster and is addressed to this broker.
//!
//! A wrong address or a reused port must not move data between clusters.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, headers, with_outcome};
use trimaran_types::KafkaError;

use crate::rest::{App, HttpError, Ops};

/// Middleware that checks the identity headers on every inter-node route.
pub(super) async fn check(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    // If the service is not set yet, the handler rejects the request itself.
    if let Some(service) = app.ops()
        && let Err(error) = check_identity_headers(service, &request)
    {
        tracing::warn!(
            error = %error,
            "rejected a request from another cluster or for another broker: check the addresses \
             in the caller's configuration"
        );
        let error = with_outcome(error, WriteOutcome::NothingWritten);
        return HttpError(error).into_response();
    }
    next.run(request).await
}

fn check_identity_headers(service: &Ops, request: &Request) -> Result<(), ApiError> {
    let header = |name: &str| {
        let value = request.headers().get(name)?;
        value.to_str().ok()
    };
    let reject = |message| Err(ApiError::kafka(KafkaError::InconsistentClusterId, message));
    let cluster_id = service.cluster_id().to_string();
    match header(headers::CLUSTER_ID) {
        Some(cluster) if cluster == cluster_id => {}
        Some(cluster) => {
            let cluster: String = cluster.chars().take(64).collect();
            return reject(format!(
                "this broker belongs to cluster {cluster_id}, the caller to {cluster}"
            ));
        }
        None => {
            return reject(format!(
                "the request has no cluster id; this broker belongs to cluster {cluster_id}"
            ));
        }
    }
    let node_name = format!("broker-{}", service.broker_id());
    match header(headers::TARGET_NODE) {
        Some(target) if target != node_name => {
            let target: String = target.chars().take(64).collect();
            reject(format!(
                "this is {node_name}, but the request is meant for {target}"
            ))
        }
        _ => Ok(()),
    }
}
