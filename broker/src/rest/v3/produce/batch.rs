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
use trimaran_rest_body::v3::{Entries, parse_batch};
use trimaran_types::TopicName;

use super::chunk::{Chunk, ChunkContext};
use crate::ops::App;
use crate::ops::records::produce::RequestKey;
use crate::rest::params::{
    PathParams, check_cluster, idempotency_key, replayed_header, topic_name,
};
use crate::rest::v2::required_acks;
use crate::rest::v3::response::json;
use crate::rest::v3::strict_body::check_content_type;
use crate::rest::{Caller, HttpResult, request_body};

/// Produces a batch. Once the body has been parsed, the status is 207 regardless of the individual
/// results.
pub(in crate::rest) async fn batch(
    State(app): State<Arc<App>>,
    caller: Caller,
    path: PathParams,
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
        ..ChunkContext::open(&caller, topic, acks).await?
    };
    let Entries { ids, records } = parse_batch(&body.bytes)?;
    let chunk = Chunk::prepare(&caller, &context, records).await?;
    let mut results = BatchResults::default();
    let (receipts, is_replayed) = chunk.send_each(&app, &caller, &context).await;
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
    let response = json(StatusCode::MULTI_STATUS, &results)?;
    Ok((replayed_header(is_replayed), response).into_response())
}

/// Validates the path and headers, and returns the topic, the required acks and the idempotency
/// key.
fn parse_params<'a>(
    caller: &Caller,
    path: &PathParams,
    headers: &'a HeaderMap,
) -> Result<(TopicName, RequiredAcks, Option<&'a [u8]>), ApiError> {
    check_cluster(&caller.ops, path.at(0))?;
    let topic = topic_name(path.at(1))?;
    check_content_type(headers)?;
    Ok((topic, required_acks(headers)?, idempotency_key(headers)?))
}
