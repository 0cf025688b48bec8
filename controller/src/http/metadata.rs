//! `/v1/metadata/...`: the feed, the snapshot and the tree. Any controller serves them from its
//! applied state.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use trimaran_api::controller::{
    MetadataLogQuery, MetadataSnapshot, MetadataSnapshotQuery, SNAPSHOT_PART_BYTES,
    SNAPSHOT_STREAM, SnapshotFrames,
};
use trimaran_api::{ApiError, describe_query_error};
use trimaran_metadata::{MetadataImage, Snapshot};
use trimaran_types::{ClusterId, KafkaError};

use super::codec::encode_response;
use super::{App, HandlerResult};
use crate::feed;
use crate::history::image_at;

/// A page of the committed log, after a wait when there is none yet.
pub(super) async fn log(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    query: Result<Query<MetadataLogQuery>, QueryRejection>,
) -> HandlerResult {
    let node = app.node()?;
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    encode_response(&headers, &feed::read_page(&node, &query).await?)
}

/// The image as records, in one piece or, where the caller accepts it, as a stream: the applied one, or that
/// of an earlier index.
pub(super) async fn snapshot(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    query: Result<Query<MetadataSnapshotQuery>, QueryRejection>,
) -> HandlerResult {
    let node = app.node()?;
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let image = match query.at {
        Some(index) => Arc::new(image_at(&node, index).await?),
        None => node.published().image(),
    };
    let cluster_id = node.identity().cluster_id;
    if accepts_stream(&headers) {
        return Ok(frames_of(cluster_id, image));
    }
    // A large image takes a while to write down; not on the threads that serve heartbeats.
    tokio::task::spawn_blocking(move || {
        let snapshot = MetadataSnapshot {
            cluster_id,
            snapshot: Snapshot::from_image(&image),
        };
        encode_response(&headers, &snapshot)
    })
    .await
    .map_err(|error| ApiError::new(500, error.to_string()))?
}

fn bad_query(error: &QueryRejection) -> ApiError {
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
fn frames_of(cluster_id: ClusterId, image: Arc<MetadataImage>) -> Response {
    let begin = move || {
        SnapshotFrames::new(
            cluster_id,
            Snapshot::from_image(&image),
            SNAPSHOT_PART_BYTES,
        )
    };
    let frames = stream::once(tokio::task::spawn_blocking(begin)).flat_map(|begun| {
        stream::unfold(begun.ok(), |frames| async {
            let mut frames = frames?;
            // Not on the threads that serve heartbeats.
            let next = tokio::task::spawn_blocking(move || (frames.next(), frames));
            match next.await {
                Ok((frame, frames)) => frame.map(|frame| (frame, Some(frames))),
                // The stream ends early, which the reader takes for what it is.
                Err(_) => None,
            }
        })
    });
    let mut response = Response::new(Body::from_stream(frames));
    let kind = HeaderValue::from_static(SNAPSHOT_STREAM);
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

/// The whole image as a tree.
pub(super) async fn tree(state: State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    subtree(state, Path(String::new()), headers).await
}

/// A part of the tree: `topics/flights/partitions/0`.
pub(super) async fn subtree(
    State(app): State<Arc<App>>,
    Path(path): Path<String>,
    headers: HeaderMap,
) -> HandlerResult {
    let image = app.node()?.published().image();
    tokio::task::spawn_blocking(move || {
        let tree = serde_json::to_value(image.as_ref())
            .map_err(|error| ApiError::new(500, error.to_string()))?;
        let value =
            trimaran_api::subtree(tree, &path).map_err(|cause| ApiError::new(404, cause))?;
        encode_response(&headers, &value)
    })
    .await
    .map_err(|error| ApiError::new(500, error.to_string()))?
}
