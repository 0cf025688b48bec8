//! Loads a metadata snapshot from a stream of bounded frames, replaying each frame as it arrives.
//!
//! Only one frame is buffered at a time, so the image may be as large as this broker's memory
//! allows.

use std::time::Duration;

use futures_util::StreamExt as _;
use http::header::{ACCEPT, CONTENT_TYPE};
use trimaran_api::client::{CallError, call_bytes};
use trimaran_api::controller::{
    SNAPSHOT_FRAME_BYTES_MAX, SNAPSHOT_STREAM, SnapshotFrame, SnapshotPointer, SnapshotReader,
};
use trimaran_metadata::{MetadataImage, SnapshotReplay};
use trimaran_types::ClusterId;

use super::feed::with_cluster_id;
use crate::cluster::controller_link::ControllerLink;

/// How long a controller may send nothing. There is no overall timeout, because a large image can
/// take arbitrarily long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A snapshot that was loaded from a controller.
pub(super) struct LoadedSnapshot {
    pub(super) cluster_id: ClusterId,
    pub(super) image: MetadataImage,
}

/// Loads the snapshot that `pointer` refers to from the controller at `address`.
pub(super) async fn load(
    link: &ControllerLink,
    cluster_id: ClusterId,
    address: &str,
    pointer: &SnapshotPointer,
) -> Result<LoadedSnapshot, CallError> {
    let request = link
        .http()
        .get(format!("http://{address}{}", pointer.path))
        .header(ACCEPT, SNAPSHOT_STREAM);
    let call = call_bytes(with_cluster_id(request, Some(cluster_id)), address);
    let response = with_idle_timeout(call, address).await??;
    let kind = response.headers().get(CONTENT_TYPE);
    if kind.is_none_or(|kind| kind.as_bytes() != SNAPSHOT_STREAM.as_bytes()) {
        return Err(unreadable(address, "it is not a metadata snapshot"));
    }
    let mut partial = PartialSnapshot {
        reader: SnapshotReader::new(SNAPSHOT_FRAME_BYTES_MAX),
        loading: None,
    };
    let mut body = response.bytes_stream();
    while let Some(bytes) = with_idle_timeout(body.next(), address).await? {
        let bytes = bytes.map_err(|error| CallError::of(&error, address))?;
        partial.reader.fill(&bytes);
        partial = partial.replay_frames(address).await?;
    }
    partial.finish(address)
}

/// The part of a snapshot that has been received so far.
struct PartialSnapshot {
    reader: SnapshotReader,
    loading: Option<(ClusterId, SnapshotReplay)>,
}

impl PartialSnapshot {
    async fn replay_frames(mut self, address: &str) -> Result<Self, CallError> {
        while let Some(piece) = self
            .reader
            .next_frame()
            .map_err(|error| unreadable(address, error))?
        {
            match (piece, self.loading.take()) {
                (SnapshotFrame::Header(head), _) => {
                    let replay = SnapshotReplay::begin(head.position);
                    self.loading = Some((head.cluster_id, replay));
                }
                (SnapshotFrame::Records(records), Some((cluster_id, mut replay))) => {
                    // Replaying a frame takes milliseconds, so keep it off the async worker
                    // threads.
                    let replaying = tokio::task::spawn_blocking(move || {
                        replay.replay(&records).map(|()| replay)
                    });
                    let replayed = replaying.await;
                    let replayed = replayed.map_err(|error| unreadable(address, error))?;
                    let replay =
                        replayed.map_err(|error| unreadable(address, format!("{error:?}")))?;
                    self.loading = Some((cluster_id, replay));
                }
                (SnapshotFrame::Records(_), None) => {
                    return Err(unreadable(address, "records precede the header"));
                }
            }
        }
        Ok(self)
    }

    fn finish(self, address: &str) -> Result<LoadedSnapshot, CallError> {
        let result = self.reader.finish();
        result.map_err(|error| unreadable(address, error))?;
        let (cluster_id, replay) = self
            .loading
            .ok_or_else(|| unreadable(address, "the stream ended without a snapshot"))?;
        let image = replay.finish();
        Ok(LoadedSnapshot { cluster_id, image })
    }
}

async fn with_idle_timeout<T>(
    future: impl Future<Output = T>,
    address: &str,
) -> Result<T, CallError> {
    let result = tokio::time::timeout(IDLE_TIMEOUT, future).await;
    result.map_err(|_| CallError::TimedOut {
        address: address.to_owned(),
    })
}

fn unreadable(address: &str, cause: impl ToString) -> CallError {
    CallError::Unreadable {
        address: address.to_owned(),
        cause: cause.to_string(),
    }
}
