//! A stream of records under an idempotency key: read to its end, then sent at once, so that the same body
//! makes the same batches each time.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use bytes::Bytes;
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_types::limits::REQUEST_RECORDS_MAX;

use super::chunk::{Chunk, ChunkContext};
use super::receipt::push;
use super::splitter::Splitter;
use super::stream::{broken, empty_body};
use crate::http::app::App;
use crate::http::idempotency_key::replayed;
use crate::http::{Answer, Service, request_body};
use crate::produce::RequestKey;

/// Answers when every record has its receipt. A body that is no stream of records is refused whole.
pub(super) async fn send_whole(
    (app, service): (&App, &Service),
    context: ChunkContext,
    key: &[u8],
    (headers, body): (&HeaderMap, Body),
) -> Answer {
    let bytes_max = request_body::produce_limit(service, &context.topic, headers).await;
    let body = request_body::read_up_to(bytes_max, &app.body_budget, headers, body).await?;
    // The time that the client took to send it does not count.
    let deadline = Instant::now() + service.request_timeout();
    let context = ChunkContext {
        key: Some(RequestKey::new(key, &body.bytes)),
        ..context
    };
    let objects = objects(&body.bytes)?;
    let mut chunk = Chunk::prepare(service, &context, &objects);
    if let Some(error) = chunk.end.take() {
        return Err(error.into());
    }
    let (records, bytes) = chunk.volume();
    let (receipts, is_replayed) = chunk.send_each(service, &context, deadline).await;
    let mut out = Vec::with_capacity(objects.len().saturating_mul(200));
    for receipt in receipts {
        push(&mut out, receipt);
    }
    // The body's share of the memory stood for the batches, too.
    drop(body);
    app.metrics.produced(records, bytes);
    let kind = [(CONTENT_TYPE, "application/json")];
    Ok((kind, replayed(is_replayed), out).into_response())
}

fn objects(body: &[u8]) -> Result<Vec<Bytes>, ApiError> {
    let mut splitter = Splitter::new(body.len());
    splitter.push(body);
    let mut objects = Vec::new();
    while let Some(object) = splitter.next().map_err(broken)? {
        if objects.len() == REQUEST_RECORDS_MAX {
            let message = format!(
                "a request with an Idempotency-Key has {REQUEST_RECORDS_MAX} records at most"
            );
            return Err(ApiError::new(413, message));
        }
        objects.push(object);
    }
    splitter.finish().map_err(broken)?;
    if objects.is_empty() {
        return Err(empty_body());
    }
    Ok(objects)
}
