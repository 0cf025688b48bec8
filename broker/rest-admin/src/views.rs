//! Relays the controllers' read-only views through any broker, for the CLI and for operators.

use axum::body::Body;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, Uri};
use axum::response::Response;
use trimaran_api::controller::SNAPSHOT_STREAM;
use trimaran_api::{ApiError, headers, paths};
use trimaran_broker_ops::cluster::{ControllerView, ViewBody, ViewEncoding, ViewRequest};
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::{PathParams, topic_name};
use trimaran_broker_rest_common::{Caller, HttpResult};

/// Returns the identity of this broker and its cluster.
pub(super) async fn cluster(caller: Caller) -> HttpResult {
    json_response(&caller.ops.cluster.describe_node())
}

/// Relays the status of the quorum.
pub(super) async fn quorum(caller: Caller, uri: Uri, headers: HeaderMap) -> HttpResult {
    relay(&caller, ControllerView::Quorum, &uri, &headers).await
}

/// Relays one of the views whose path has no parameters.
pub(super) async fn view(caller: Caller, uri: Uri, headers: HeaderMap) -> HttpResult {
    let view = match uri.path() {
        paths::BROKERS => ControllerView::Brokers,
        paths::FEATURES => ControllerView::Features,
        paths::TOPICS => ControllerView::Topics,
        paths::METADATA_SNAPSHOT => ControllerView::MetadataSnapshot,
        paths::METADATA_TREE => ControllerView::MetadataTree,
        path => return Err(ApiError::new(404, format!("there is no view at {path}")).into()),
    };
    relay(&caller, view, &uri, &headers).await
}

/// Relays a page of the metadata log.
pub(super) async fn log(caller: Caller, uri: Uri, headers: HeaderMap) -> HttpResult {
    relay(&caller, ControllerView::MetadataLog, &uri, &headers).await
}

/// Relays the view of one topic.
pub(super) async fn topic(
    caller: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    let view = ControllerView::Topic(topic_name(&path.topic)?);
    relay(&caller, view, &uri, &headers).await
}

/// Relays a subtree of the metadata tree.
pub(super) async fn subtree(
    caller: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    let view = ControllerView::MetadataSubtree(path.remainder);
    relay(&caller, view, &uri, &headers).await
}

/// Relays a view to the client, with the client's query and in the encoding that it accepts.
async fn relay(
    caller: &Caller,
    view: ControllerView,
    uri: &Uri,
    headers: &HeaderMap,
) -> HttpResult {
    let request = ViewRequest {
        view,
        query: uri.query().map(str::to_owned),
        encoding: accepted_encoding(headers),
    };
    let view = caller
        .ops
        .cluster
        .relay_view(&caller.context, request)
        .await?;
    let mut response = Response::new(match view.body {
        ViewBody::Streamed(stream) => Body::from_stream(stream),
        ViewBody::Filtered(bytes) => Body::from(bytes),
    });
    if let Some(Ok(content_type)) = view.content_type.map(HeaderValue::try_from) {
        response.headers_mut().insert(CONTENT_TYPE, content_type);
    }
    Ok(response)
}

/// Interprets `Accept` as the controllers do, so that no header of a client needs to reach them.
fn accepted_encoding(request_headers: &HeaderMap) -> ViewEncoding {
    match request_headers
        .get(ACCEPT)
        .and_then(|accept| accept.to_str().ok())
    {
        Some(SNAPSHOT_STREAM) => ViewEncoding::SnapshotFrames,
        Some(accept) if accept.contains(headers::MSGPACK) => ViewEncoding::MessagePack,
        _ => ViewEncoding::Json,
    }
}
