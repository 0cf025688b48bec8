//! Opens a produce stream: validates the request, then connects its body and the response to the
//! stream's task.

use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Version};
use axum::response::IntoResponse;
use bytes::Bytes;
use futures_util::StreamExt as _;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use trimaran_api::ApiError;
use trimaran_broker_ops::ByteShare;
use trimaran_broker_ops::response_body::budgeted_body;
use trimaran_broker_rest_common::cluster_request::ClusterRequest;
use trimaran_broker_rest_common::params::{QueryArgs, idempotency_key};
use trimaran_broker_rest_common::request_body::{
    TextBody, check_content_encoding, declared_bytes, discard,
};
use trimaran_broker_rest_common::strict_body::check_content_type;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_types::TopicName;

use super::chunk::ChunkContext;
use super::keyed;
use super::schema_fields::is_readable;
use super::stream::{ProduceStream, empty_body};
use crate::record_stream::UNBUFFERED;
use crate::v2::required_acks;

/// Maximum number of receipt chunks that are buffered for the client.
const UNREAD_MAX: usize = 8;

/// Responds with a body that delivers receipts as the records arrive.
pub(crate) async fn open(
    version: Version,
    query: QueryArgs,
    request: ClusterRequest,
) -> HttpResult {
    let name = request.topic();
    let ClusterRequest {
        app,
        caller,
        headers,
        body,
        ..
    } = request;
    let is_empty = body.is_end_stream() || declared_bytes(&headers) == Some(0);
    let admitted = validate_and_admit(&caller, name, &headers, &query, is_empty);
    let (context, permit) = match admitted.await {
        Ok(validated) => validated,
        Err(error) => {
            // The client may still be sending, and would miss the error if the connection closed
            // now.
            discard(body);
            return Err(error.into());
        }
    };
    if let Some(key) = idempotency_key(&headers)? {
        return keyed::send_buffered(&app, &caller, context, key, &headers, body).await;
    }
    let body = Body::new(TextBody::new(&headers, body)?);
    let (receipts, mut receipt_receiver) = mpsc::channel(UNREAD_MAX);
    let share = app.memory.for_work(&caller.context.principal).share();
    let stream = ProduceStream {
        app,
        caller: Arc::new(caller),
        context: Arc::new(context),
        receipts,
    };
    tokio::spawn(async move {
        stream.run(body).await;
        drop(permit);
    });
    let held = match is_buffered_by_proxy(version, &headers) {
        true => hold_receipts(&mut receipt_receiver, share).await,
        false => Body::empty(),
    };
    let body = held
        .into_data_stream()
        .chain(ReceiverStream::new(receipt_receiver).map(Ok));
    let content_type = [(CONTENT_TYPE, "application/json")];
    Ok((content_type, [UNBUFFERED], Body::from_stream(body)).into_response())
}

/// Returns whether a proxy has the whole request. nginx stops sending it as soon as the response begins. By
/// default it uses HTTP/1.0, and adds no header.
fn is_buffered_by_proxy(version: Version, headers: &HeaderMap) -> bool {
    let has_proxy_header = headers
        .keys()
        .map(|name| name.as_str())
        .any(|name| name.contains("forwarded") || name == "x-real-ip");
    declared_bytes(headers).is_some() && (version == Version::HTTP_10 || has_proxy_header)
}

/// Collects receipts until the stream ends, or they fill the memory of their principal.
async fn hold_receipts(receipts: &mut mpsc::Receiver<Bytes>, mut share: ByteShare) -> Body {
    let mut held = Vec::new();
    while let Some(chunk) = receipts.recv().await {
        held.extend_from_slice(&chunk);
        if !share.resize(held.capacity()) {
            break;
        }
    }
    budgeted_body(held.into(), share)
}

/// Performs the checks that do not need the body, and acquires a stream permit unless the request
/// has an idempotency key.
async fn validate_and_admit(
    caller: &Caller,
    name: Result<TopicName, ApiError>,
    headers: &HeaderMap,
    query: &QueryArgs,
    is_empty: bool,
) -> Result<(ChunkContext, Option<OwnedSemaphorePermit>), ApiError> {
    let name = name?;
    check_content_type(headers)?;
    check_content_encoding(headers)?;
    let acks = required_acks(headers)?;
    let is_stream = idempotency_key(headers)?.is_none();
    if is_empty {
        return Err(empty_body());
    }
    let context = ChunkContext::open(caller, name, acks, is_readable(query)?).await?;
    let permit = is_stream.then(|| caller.ops.records.admit_produce_stream(&caller.context));
    Ok((context, permit.transpose()?))
}
