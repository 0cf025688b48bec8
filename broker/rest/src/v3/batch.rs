//! `POST /v3/clusters/{cluster}/topics/{topic}/records:batch`: produces several records and reports
//! the result of each under its id.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::replica::RequiredAcks;
use trimaran_api::rest::{BatchFailure, BatchResults, BatchSuccess};
use trimaran_broker_ops::App;
use trimaran_broker_ops::records::produce::RequestKey;
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::params::{
    PathParams, QueryArgs, check_cluster, idempotency_key, replayed_header, topic_name,
};
use trimaran_broker_rest_common::strict_body::check_content_type;
use trimaran_broker_rest_common::{Caller, HttpResult, request_body};
use trimaran_rest_body::v3::{Entries, parse_batch};
use trimaran_types::TopicName;

use super::chunk::{Chunk, ChunkContext};
use super::schema_fields::is_readable;
use crate::v2::required_acks;

/// Produces a batch. Once the body has been parsed, the status is 207 regardless of the individual
/// results.
pub(crate) async fn batch(
    State(app): State<Arc<App>>,
    caller: Caller,
    path: PathParams,
    query: QueryArgs,
    headers: HeaderMap,
    body: Body,
) -> HttpResult {
    let (topic, acks, key) = match parse_params(&caller, &path, &headers) {
        Ok(params) => params,
        Err(error) => {
            request_body::discard(body);
            return Err(error.into());
        }
    };
    let body = caller
        .read_produce_body(&app, &topic, &headers, body)
        .await?;
    let context = ChunkContext {
        key: key.map(|key| RequestKey::new(key, &body.bytes)),
        ..ChunkContext::open(&caller, topic, acks, is_readable(&query)?).await?
    };
    let Entries { ids, records } = parse_batch(&body.bytes)?;
    let chunk = Chunk::prepare(&caller, &context, records).await?;
    let mut results = BatchResults::default();
    let (receipts, is_replayed) = chunk.send_each(&caller, &context).await;
    for (id, receipt) in ids.into_iter().zip(receipts) {
        match receipt {
            Ok(receipt) => results.successes.push(BatchSuccess::new(id, receipt)),
            Err(error) => results.failures.push(BatchFailure {
                id,
                error: *error.body,
            }),
        }
    }
    // Release the body's budget share only now, because it also covered the batches.
    drop(body);
    let response = json_with_status(StatusCode::MULTI_STATUS, &results)?;
    Ok((replayed_header(is_replayed), response).into_response())
}

/// Validates the path and headers, and returns the topic, the required acks and the idempotency
/// key.
fn parse_params<'a>(
    caller: &Caller,
    path: &PathParams,
    headers: &'a HeaderMap,
) -> Result<(TopicName, RequiredAcks, Option<&'a [u8]>), ApiError> {
    check_cluster(&caller.ops, &path.cluster)?;
    let topic = topic_name(&path.topic)?;
    check_content_type(headers)?;
    Ok((topic, required_acks(headers)?, idempotency_key(headers)?))
}
