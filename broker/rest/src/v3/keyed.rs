//! Handles a record stream that has an idempotency key. The body is read completely and then sent
//! as one chunk, so that the same body always produces the same batches.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use bytes::Bytes;
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_broker_ops::App;
use trimaran_broker_ops::records::produce::RequestKey;
use trimaran_broker_rest_common::params::replayed_header;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_rest_body::v3::Splitter;
use trimaran_types::limits::REQUEST_RECORDS_MAX;

use super::chunk::{Chunk, ChunkContext, parse_objects};
use super::stream::{empty_body, split_error_to_api_error};

/// Sends all records, and responds once each has a receipt. A body that is not a valid record
/// stream is rejected as a whole.
pub(super) async fn send_buffered(
    app: &App,
    caller: &Caller,
    context: ChunkContext,
    key: &[u8],
    headers: &HeaderMap,
    body: Body,
) -> HttpResult {
    let body = caller
        .read_produce_body(app, context.topic.name(), headers, body)
        .await?;
    let context = ChunkContext {
        key: Some(RequestKey::new(key, &body.bytes)),
        ..context
    };
    let objects = split_objects(&body.bytes)?;
    let (records, syntax_error) = parse_objects(&objects);
    let chunk = Chunk::prepare(caller, &context, records).await?;
    if let Some(error) = syntax_error {
        return Err(error.into());
    }
    let (out, is_replayed) = chunk.send(caller, &context).await;
    // Release the body's budget share only now, because it also covered the batches.
    drop(body);
    let content_type = [(CONTENT_TYPE, "application/json")];
    Ok((content_type, replayed_header(is_replayed), out).into_response())
}

fn split_objects(body: &[u8]) -> Result<Vec<Bytes>, ApiError> {
    let mut splitter = Splitter::new(body.len());
    splitter.push(body);
    let mut objects = Vec::new();
    while let Some(object) = splitter.next_object().map_err(split_error_to_api_error)? {
        if objects.len() == REQUEST_RECORDS_MAX {
            let message = format!(
                "a request with an Idempotency-Key may have at most {REQUEST_RECORDS_MAX} records"
            );
            return Err(ApiError::new(413, message).with_limit(Limit::RequestItems));
        }
        objects.push(object);
    }
    splitter.finish().map_err(split_error_to_api_error)?;
    if objects.is_empty() {
        return Err(empty_body());
    }
    Ok(objects)
}
