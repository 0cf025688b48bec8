//! `/v1/metadata/...`: the feed, the snapshot and the tree. Any controller serves them from its
//! applied state.
//!
//! Credentials are blank unless a node asks for them. The tree never has them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use serde::Deserialize;
use trimaran_api::controller::{
    MetadataLogQuery, MetadataSnapshot, MetadataSnapshotQuery, SNAPSHOT_PART_BYTES,
    SNAPSHOT_STREAM, SnapshotFrames,
};
use trimaran_api::{ApiError, describe_query_error, headers};
use trimaran_metadata::{MetadataImage, MetadataRecord, Snapshot};
use trimaran_transport::Peer;
use trimaran_types::{BrokerId, ClusterId, KafkaError};

use super::app::App;
use super::codec::{Format, HandlerResult, encode_response};
use super::page_cache::PageKey;
use crate::raft::{image_at, read_page};

/// Whether a response includes the salts and keys of the users' credentials.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Credentials {
    Included,
    Blank,
}

impl Credentials {
    fn for_request(app: &App, peer: &Peer, request_headers: &HeaderMap) -> Self {
        if request_headers.contains_key(headers::WITH_CREDENTIALS) && app.access().is_node(peer) {
            Self::Included
        } else {
            Self::Blank
        }
    }
}

/// Returns a page of the committed log, waiting for new entries if there are none yet.
pub(super) async fn log(
    State(app): State<Arc<App>>,
    peer: Peer,
    headers: HeaderMap,
    query: Result<Query<MetadataLogQuery>, QueryRejection>,
) -> HandlerResult {
    let node = app.node()?;
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let witness = headers.get(headers::LOST_METADATA);
    if let Some(broker_id) = witness.and_then(|it| it.to_str().ok()?.parse().ok().map(BrokerId))
        && app.access().is_node(&peer)
    {
        let now = node.raft.clock().now();
        node.loss_reported_at.lock().insert(broker_id, now);
    }
    let page = read_page(&node.raft, &query).await?;
    let Some(entries) = page.indexes() else {
        return encode_response(&headers, &page.into_message());
    };
    let format = Format::accepted(&headers);
    let credentials = Credentials::for_request(&app, &peer, &headers);
    let key = PageKey {
        entries,
        applied_end: page.applied_end(),
        format,
        credentials,
    };
    let body = app.feed_pages().get_or_encode(key, || {
        let mut page = page.into_message();
        if credentials == Credentials::Blank {
            let records = page.entries.iter_mut().flat_map(|entry| &mut entry.records);
            records.for_each(MetadataRecord::blank_credential);
        }
        format.encode(&page)
    })?;
    Ok(format.response(body))
}

/// Returns a snapshot of the applied image, or of the image at an earlier index. The snapshot is
/// streamed if the caller accepts a stream, and is sent as one message otherwise.
pub(super) async fn snapshot(
    State(app): State<Arc<App>>,
    peer: Peer,
    headers: HeaderMap,
    query: Result<Query<MetadataSnapshotQuery>, QueryRejection>,
) -> HandlerResult {
    let node = app.node()?;
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let image = match query.at {
        Some(index) => Arc::new(image_at(&node.raft, index).await?),
        None => node.raft.published().image(),
    };
    let cluster_id = node.raft.identity().cluster_id;
    let credentials = Credentials::for_request(&app, &peer, &headers);
    if accepts_stream(&headers) {
        return Ok(stream_snapshot(cluster_id, image, credentials));
    }
    // Encoding a large image is slow, so keep it off the threads that serve heartbeats.
    trimaran_runtime::spawn_blocking(move || {
        let snapshot = MetadataSnapshot {
            cluster_id,
            snapshot: take_snapshot(&image, credentials),
        };
        encode_response(&headers, &snapshot)
    })
    .await
    .map_err(|error| ApiError::new(500, error.to_string()))?
}

fn take_snapshot(image: &MetadataImage, credentials: Credentials) -> Snapshot {
    let mut snapshot = Snapshot::from_image(image);
    if credentials == Credentials::Blank {
        snapshot.blank_credentials();
    }
    snapshot
}

pub(super) fn bad_query(error: &QueryRejection) -> ApiError {
    ApiError::kafka(
        KafkaError::InvalidRequest,
        describe_query_error(&error.body_text()),
    )
    .with_code(400)
}

fn accepts_stream(headers: &HeaderMap) -> bool {
    headers
        .get_all(header::ACCEPT)
        .iter()
        .any(|value| value.as_bytes() == SNAPSHOT_STREAM.as_bytes())
}

/// Streams the image as frames, encoding each when the connection is ready for it.
fn stream_snapshot(
    cluster_id: ClusterId,
    image: Arc<MetadataImage>,
    credentials: Credentials,
) -> Response {
    let create_frames = move || {
        SnapshotFrames::new(
            cluster_id,
            take_snapshot(&image, credentials),
            SNAPSHOT_PART_BYTES,
        )
    };
    let frames =
        stream::once(trimaran_runtime::spawn_blocking(create_frames)).flat_map(|created| {
            stream::unfold(created.ok(), |frames| async {
                let mut frames = frames?;
                // Keep encoding off the threads that serve heartbeats.
                let next = trimaran_runtime::spawn_blocking(move || (frames.next(), frames));
                match next.await {
                    Ok((frame, frames)) => frame.map(|frame| (frame, Some(frames))),
                    // End the stream early. The client detects that the snapshot is truncated.
                    Err(_) => None,
                }
            })
        });
    let mut response = Response::new(Body::from_stream(frames));
    let content_type = HeaderValue::from_static(SNAPSHOT_STREAM);
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, content_type);
    response
}

/// The query of a view that grows with the number of partitions.
#[derive(Debug, Default, Deserialize)]
pub(super) struct DetailQuery {
    partitions: Option<bool>,
}

impl DetailQuery {
    pub(super) fn includes_partitions(&self) -> bool {
        self.partitions.unwrap_or(true)
    }
}

/// Returns the whole image as a tree.
pub(super) async fn tree(
    state: State<Arc<App>>,
    query: Result<Query<DetailQuery>, QueryRejection>,
    headers: HeaderMap,
) -> HandlerResult {
    subtree(state, Path(String::new()), query, headers).await
}

/// Returns the subtree at a path such as `topics/flights/partitions/0`.
pub(super) async fn subtree(
    State(app): State<Arc<App>>,
    Path(path): Path<String>,
    query: Result<Query<DetailQuery>, QueryRejection>,
    headers: HeaderMap,
) -> HandlerResult {
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let image = app.node()?.raft.published().image();
    trimaran_runtime::spawn_blocking(move || {
        let tree = serde_json::to_value(image.excerpt(&path, query.includes_partitions()))
            .map_err(|error| ApiError::new(500, error.to_string()))?;
        let value =
            trimaran_api::subtree(tree, &path).map_err(|cause| ApiError::new(404, cause))?;
        encode_response(&headers, &value)
    })
    .await
    .map_err(|error| ApiError::new(500, error.to_string()))?
}
