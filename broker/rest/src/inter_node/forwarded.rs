//! The operations on consumers, queues and transactions that other brokers forward.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::http::header::CONTENT_LENGTH;
use axum::response::IntoResponse as _;
use trimaran_api::forwarding::group_operation_path;
use trimaran_api::headers;
use trimaran_broker_ops::App;
use trimaran_broker_ops::consumers::{
    ChangeLeased, ChangeSubscription, CommitConsumer, Consume, ConsumeOutcome, CreateConsumer,
    DeleteConsumer, DeliveryId, DescribeConsumer, FetchConsumerOffsets, JudgeDelivery,
    ReceiveLeased, RecordStream, RemoveMember, SeekConsumer,
};
use trimaran_broker_ops::http_transactions::{CommitTransaction, StageProgress};
use trimaran_broker_ops::queues::{
    CorrectLeases, DescribeQueue, Exchange, ReleaseAll, Requeue, SeekQueue,
};
use trimaran_broker_rest_common::forwarded::{ForwardedRequest, route};
use trimaran_broker_rest_common::node_request::{NodeResult, msgpack_response};
use trimaran_transport::routing::post;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .merge(route::<CreateConsumer>(|ops| &ops.consumers))
        .merge(route::<DeleteConsumer>(|ops| &ops.consumers))
        .merge(route::<RemoveMember>(|ops| &ops.consumers))
        .merge(route::<DescribeConsumer>(|ops| &ops.consumers))
        .merge(route::<ChangeSubscription>(|ops| &ops.consumers))
        .merge(route::<SeekConsumer>(|ops| &ops.consumers))
        .merge(route::<CommitConsumer>(|ops| &ops.consumers))
        .merge(route::<FetchConsumerOffsets>(|ops| &ops.consumers))
        .merge(route::<JudgeDelivery>(|ops| &ops.consumers))
        .merge(route::<ReceiveLeased>(|ops| &ops.consumers))
        .merge(route::<ChangeLeased>(|ops| &ops.consumers))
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
