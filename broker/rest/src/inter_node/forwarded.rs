//! Runs the operations that another broker forwards together with its client's context. They run on
//! this broker or fail, and are never forwarded again.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _, to_bytes};
use axum::extract::{FromRequest, Request};
use axum::http::header::CONTENT_LENGTH;
use axum::response::IntoResponse as _;
use axum::routing::post;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use trimaran_api::forwarding::group_operation_path;
use trimaran_api::limits::Limit;
use trimaran_api::{ApiError, body, headers};
use trimaran_broker_ops::backup::RestoreQueueOffsets;
use trimaran_broker_ops::consumers::{
    ChangeSubscription, CommitConsumer, Consume, ConsumeOutcome, CreateConsumer, DeleteConsumer,
    DeliveryId, DescribeConsumer, FetchConsumerOffsets, JudgeDelivery, RecordStream, RemoveMember,
    SeekConsumer,
};
use trimaran_broker_ops::forwarding::{Forwarded, GroupOperation};
use trimaran_broker_ops::groups::{
    ClearOffsets, DeleteGroup, DescribeGroup, ListOffsets, MeasureLag, SetOffsets,
};
use trimaran_broker_ops::http_transactions::{CommitTransaction, StageProgress};
use trimaran_broker_ops::mirrors::{CopyOffsets, CopyQueue};
use trimaran_broker_ops::queues::{
    CorrectLeases, DescribeQueue, Exchange, ReleaseAll, Requeue, SeekQueue,
};
use trimaran_broker_ops::{App, ByteShare, Ops, RequestContext};
use trimaran_transport::Peer;
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;
use trimaran_types::{KafkaError, LeaderEpoch};

use super::{NodeError, NodeResult, msgpack_response};

/// Maximum size of a forwarded request, which may be larger than the client's body.
const BODY_BYTES_MAX: usize = 4 * REQUEST_BODY_BYTES_MAX;
/// How long a body may take to arrive. It holds its share of the budget in the meantime.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .merge(route::<DescribeGroup>(|ops| &ops.groups))
        .merge(route::<DeleteGroup>(|ops| &ops.groups))
        .merge(route::<MeasureLag>(|ops| &ops.groups))
        .merge(route::<ListOffsets>(|ops| &ops.groups))
        .merge(route::<SetOffsets>(|ops| &ops.groups))
        .merge(route::<ClearOffsets>(|ops| &ops.groups))
        .merge(route::<RestoreQueueOffsets>(|ops| &ops.groups))
        .merge(route::<CopyOffsets>(|ops| &ops.groups))
        .merge(route::<CopyQueue>(|ops| &ops.groups))
        .merge(route::<CreateConsumer>(|ops| &ops.consumers))
        .merge(route::<DeleteConsumer>(|ops| &ops.consumers))
        .merge(route::<RemoveMember>(|ops| &ops.consumers))
        .merge(route::<DescribeConsumer>(|ops| &ops.consumers))
        .merge(route::<ChangeSubscription>(|ops| &ops.consumers))
        .merge(route::<SeekConsumer>(|ops| &ops.consumers))
        .merge(route::<CommitConsumer>(|ops| &ops.consumers))
        .merge(route::<FetchConsumerOffsets>(|ops| &ops.consumers))
        .merge(route::<JudgeDelivery>(|ops| &ops.consumers))
        .merge(route::<Exchange>(|ops| &ops.queues))
        .merge(route::<CorrectLeases>(|ops| &ops.queues))
        .merge(route::<ReleaseAll>(|ops| &ops.queues))
        .merge(route::<Requeue>(|ops| &ops.queues))
        .merge(route::<DescribeQueue>(|ops| &ops.queues))
        .merge(route::<SeekQueue>(|ops| &ops.queues))
        .merge(route::<StageProgress>(|ops| &ops.http_transactions))
        .route(&group_operation_path(Consume::NAME), post(consume))
        .route(
            &group_operation_path(CommitTransaction::NAME),
            post(commit_transaction),
        )
}

/// Selects the subject that runs the operation `O`.
type SubjectOf<O> = fn(&Ops) -> &<O as GroupOperation>::Subject;

/// Returns the route on which other brokers forward the operation `O`.
fn route<O: GroupOperation>(subject: SubjectOf<O>) -> Router<Arc<App>> {
    Router::new().route(
        &group_operation_path(O::NAME),
        post(move |request| run::<O>(subject, request)),
    )
}

async fn run<O: GroupOperation>(subject: SubjectOf<O>, request: ForwardedRequest<O>) -> NodeResult {
    let (ops, context) = (&request.ops, &request.context);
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

async fn commit_transaction(request: ForwardedRequest<CommitTransaction>) -> NodeResult {
    let transactions = &request.ops.http_transactions;
    msgpack_response(
        &transactions
            .commit_transaction_locally(&request.context, request.operation)
            .await,
    )
}

/// Responds with the records themselves, so that neither broker copies them into a message.
async fn consume(request: ForwardedRequest<Consume>) -> NodeResult {
    let (ops, context) = (&request.ops, &request.context);
    let outcome = ops
        .consumers
        .consume_locally(context, &request.operation, request.leader_epoch);
    let describe = |kind: &'static str, token: Option<DeliveryId>| {
        (
            [(headers::CONSUMED_RECORDS, kind)],
            token.map(|it| [(headers::CONSUMER_TOKEN, it.to_string())]),
        )
    };
    let rejection = match outcome.await {
        Ok(ConsumeOutcome::Records {
            format,
            json,
            length,
            token,
        }) => {
            return Ok((
                describe(format.name(), token),
                [(CONTENT_LENGTH, length)],
                json,
            )
                .into_response());
        }
        Ok(ConsumeOutcome::Stream { records, token }) => {
            let frames = Body::from_stream(records.into_frames());
            return Ok((describe(RecordStream::NAME, token), frames).into_response());
        }
        Ok(ConsumeOutcome::Rejected(rejection)) => Ok(rejection),
        Err(error) => Err(error),
    };
    msgpack_response(&rejection)
}

/// Extracts a forwarded operation and its client's context. Like a client's own request, it fails
/// unless this broker accepts requests.
struct ForwardedRequest<T> {
    ops: Arc<Ops>,
    context: RequestContext,
    operation: T,
    leader_epoch: Option<LeaderEpoch>,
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
