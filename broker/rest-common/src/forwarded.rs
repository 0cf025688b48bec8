//! Runs an operation that another broker forwards together with its client's context. It runs on
//! this broker or fails, and is never forwarded again.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _, to_bytes};
use axum::extract::{FromRequest, Request};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use trimaran_api::forwarding::group_operation_path;
use trimaran_api::limits::Limit;
use trimaran_api::{ApiError, body};
use trimaran_broker_ops::forwarding::{Forwarded, GroupOperation};
use trimaran_broker_ops::{App, ByteShare, Ops, RequestContext};
use trimaran_transport::Peer;
use trimaran_transport::routing::post;
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;
use trimaran_types::{KafkaError, LeaderEpoch};

use crate::node_request::{NodeError, NodeResult, msgpack_response};

/// Maximum size of a forwarded request, which may be larger than the client's body.
const BODY_BYTES_MAX: usize = 4 * REQUEST_BODY_BYTES_MAX;
/// How long a body may take to arrive. It holds its share of the budget in the meantime.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Selects the subject that runs the operation `O`.
type SubjectOf<O> = fn(&Ops) -> &<O as GroupOperation>::Subject;

/// Returns the route on which other brokers forward the operation `O`.
pub fn route<O: GroupOperation>(subject: SubjectOf<O>) -> Router<Arc<App>> {
    Router::new().route(
        &group_operation_path(O::NAME),
        post(move |request| run::<O>(subject, request)),
    )
}

async fn run<O: GroupOperation>(subject: SubjectOf<O>, request: ForwardedRequest<O>) -> NodeResult {
    let ForwardedRequest { ops, context, .. } = &request;
    msgpack_response(
        &ops.forwarder
            .run_at_local_coordinator(
                subject(ops),
                context,
                &request.operation,
                request.leader_epoch,
            )
            .await,
    )
}

/// Extracts a forwarded operation and its client's context. Like a client's own request, it fails
/// unless this broker accepts requests.
#[derive(Debug)]
pub struct ForwardedRequest<T> {
    pub ops: Arc<Ops>,
    pub context: RequestContext,
    pub operation: T,
    pub leader_epoch: Option<LeaderEpoch>,
    /// Charges the operation to the budget of request bodies.
    _share: ByteShare,
}

impl<T: DeserializeOwned> FromRequest<Arc<App>> for ForwardedRequest<T> {
    type Rejection = NodeError;

    async fn from_request(request: Request, app: &Arc<App>) -> NodeResult<Self> {
        let ops = Arc::clone(app.ready_ops()?);
        let connection: Peer = request.extensions().get().cloned().unwrap_or_default();
        let length = request.body().size_hint().exact();
        let length = length.and_then(|length| usize::try_from(length).ok());
        let Some(length) = length.filter(|length| *length <= BODY_BYTES_MAX) else {
            let message =
                format!("the body must declare a length of at most {BODY_BYTES_MAX} bytes");
            return Err(ApiError::new(413, message).into());
        };
        let mut share = app.memory.bodies.share();
        if !share.grow_within_or_alone(length) {
            let message = "request bodies fill queued.max.request.bytes; try again in a moment";
            Limit::RequestMemory.report(message);
            return Err(ApiError::throttled(message).into());
        }
        let bytes = read_body(request.into_body(), length).await?;
        let Forwarded {
            context,
            operation,
            leader_epoch,
        } = body::from_msgpack(&bytes)
            .map_err(|error| ApiError::kafka(KafkaError::InvalidRequest, error.to_string()))?;
        Ok(Self {
            ops,
            context: context.into_context(connection),
            operation,
            leader_epoch,
            _share: share,
        })
    }
}

async fn read_body(body: Body, length: usize) -> Result<Bytes, ApiError> {
    let cause = match tokio::time::timeout(READ_TIMEOUT, to_bytes(body, length)).await {
        Ok(Ok(bytes)) => return Ok(bytes),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("it did not arrive within {} s", READ_TIMEOUT.as_secs()),
    };
    let message = format!("failed to read the forwarded request: {cause}");
    Err(ApiError::kafka(KafkaError::NetworkException, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_body_times_out() {
        let stalled = futures_util::stream::pending::<std::io::Result<Bytes>>();
        let error = read_body(Body::from_stream(stalled), 1).await.unwrap_err();
        assert_eq!(error.body.kafka_error, Some(KafkaError::NetworkException));
    }
}
