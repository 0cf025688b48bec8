//! Fetches pages of the metadata log, and snapshots, from a controller.
//!
//! Both include the users' credentials. A response in which they are blank is rejected, so that the
//! broker never publishes or checkpoints an image with which its users could not log in.

use std::time::Duration;

use http::HeaderMap;
use http::header::{ACCEPT, CONTENT_TYPE};
use trimaran_api::controller::{
    MetadataLogPage, MetadataLogQuery, SNAPSHOT_FRAME_BYTES_MAX, SNAPSHOT_STREAM, SnapshotFrame,
    SnapshotPointer, SnapshotReader,
};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{headers, paths};
use trimaran_metadata::{MetadataImage, MetadataRecord, SnapshotReplay};
use trimaran_types::{BrokerId, ClusterId};

use crate::ControllerClient;
use crate::controller_client::active_controller;

/// How long a controller may hold an idle poll. It is short, so that a hung controller is detected
/// within [`PAGE_TIMEOUT`].
const LONG_POLL_WAIT: Duration = Duration::from_millis(1_000);
/// How long a controller may send no part of a page. There is no overall timeout, because a large
/// page on a slow link would exceed it on every retry.
const PAGE_TIMEOUT: Duration = Duration::from_millis(2_000);
/// The page size during start-up, when no clients are served yet.
const PAGE_BYTES: usize = 1024 * 1024;
/// The page size after start-up. It is smaller because requests wait while a page is applied.
const SMALL_PAGE_BYTES: usize = 128 * 1024;

/// A page of the metadata log, and the controller that returned it.
pub(super) struct FetchedPage {
    pub(super) address: String,
    pub(super) page: MetadataLogPage,
    /// Whether that controller is in contact with a quorum. If not, an empty page proves nothing.
    pub(super) has_quorum: bool,
    /// The headers of the response, which name the voters.
    pub(super) headers: HeaderMap,
}

/// Whether the controller waits for new entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PollMode {
    /// Respond immediately, because the broker is waiting to learn whether it has caught up.
    Immediate,
    /// Wait briefly for new entries.
    Long,
}

/// What a request for a page says about this broker.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reader {
    pub(super) cluster_id: Option<ClusterId>,
    /// Its id, if it has metadata that the controllers have lost.
    pub(super) witness: Option<BrokerId>,
}

/// Fetches a page of the log that starts at index `from`.
pub(super) async fn fetch_page(
    controllers: &ControllerClient,
    reader: Reader,
    from: u64,
    poll: PollMode,
) -> Result<FetchedPage, CallError> {
    let (wait, bytes) = match poll {
        PollMode::Immediate => (Duration::ZERO, PAGE_BYTES),
        PollMode::Long => (LONG_POLL_WAIT, SMALL_PAGE_BYTES),
    };
    let query = MetadataLogQuery {
        from: Some(from),
        max_bytes: Some(bytes),
        wait_ms: Some(wait.as_millis() as u64),
    };
    let controller_address = controllers.address();
    let mut request = Request::get(paths::METADATA_LOG)
        .query(&query)
        .header(headers::WITH_CREDENTIALS, "1")
        .header(ACCEPT, headers::MSGPACK);
    if let Some(broker_id) = reader.witness {
        request = request.header(headers::LOST_METADATA, broker_id.to_string());
    }
    let opening = controllers.send(with_cluster_id(request, reader.cluster_id));
    let response = with_timeout(PAGE_TIMEOUT, opening, controllers, &controller_address).await?;
    let address = response.address().to_owned();
    let has_quorum = active_controller(response.headers()).is_some();
    let headers = response.headers().clone();
    let page = response
        .buffer_unless_stalled(PAGE_TIMEOUT)
        .await
        .and_then(|response| response.metadata_log_page())
        .inspect_err(|_| controllers.mark_failed(&address))?;
    for entry in &page.entries {
        require_credentials(&entry.records, &address)
            .inspect_err(|_| controllers.mark_failed(&address))?;
    }
    Ok(FetchedPage {
        address,
        page,
        has_quorum,
        headers,
    })
}

fn require_credentials(records: &[MetadataRecord], address: &str) -> Result<(), CallError> {
    if records.iter().any(MetadataRecord::has_blank_credential) {
        let cause = "the users' credentials are blank; check that this broker has a node \
                     certificate, and that it connects directly to a controller";
        return Err(unreadable(address, cause));
    }
    Ok(())
}

/// Runs `call` with a timeout, and switches to another controller if it expires.
async fn with_timeout<T>(
    timeout: Duration,
    call: impl Future<Output = Result<T, CallError>>,
    controllers: &ControllerClient,
    address: &str,
) -> Result<T, CallError> {
    let result = tokio::time::timeout(timeout, call).await;
    result.unwrap_or_else(|_| {
        controllers.mark_failed(address);
        let address = address.to_owned();
        Err(CallError::TimedOut { address })
    })
}

/// Adds the cluster id header, so that a controller of another cluster rejects the request.
fn with_cluster_id(request: Request, cluster_id: Option<ClusterId>) -> Request {
    match cluster_id {
        Some(id) => request.header(headers::CLUSTER_ID, id.to_string()),
        None => request,
    }
}

/// How long a controller may send nothing. There is no overall timeout, because a large image can
/// take arbitrarily long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A snapshot that was loaded from a controller.
pub(super) struct LoadedSnapshot {
    pub(super) cluster_id: ClusterId,
    pub(super) image: MetadataImage,
}

/// Loads the snapshot that `pointer` refers to from the controller at `address`.
///
/// Each frame is replayed as it arrives and only one is buffered, so the image may be as large as this
/// broker's memory allows.
pub(super) async fn load_snapshot(
    controllers: &ControllerClient,
    cluster_id: ClusterId,
    address: &str,
    pointer: &SnapshotPointer,
) -> Result<LoadedSnapshot, CallError> {
    let request = Request::get(&pointer.path)
        .header(headers::WITH_CREDENTIALS, "1")
        .header(ACCEPT, SNAPSHOT_STREAM);
    let call = controllers.send_to(address, with_cluster_id(request, Some(cluster_id)));
    let mut response = with_idle_timeout(call, address).await??;
    let kind = response.headers().get(CONTENT_TYPE);
    if kind.is_none_or(|kind| kind.as_bytes() != SNAPSHOT_STREAM.as_bytes()) {
        return Err(unreadable(address, "it is not a metadata snapshot"));
    }
    let mut partial = PartialSnapshot {
        reader: SnapshotReader::new(SNAPSHOT_FRAME_BYTES_MAX),
        loading: None,
    };
    while let Some(bytes) = with_idle_timeout(response.chunk(), address).await?? {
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
                    require_credentials(&records, address)?;
                    // Replaying a frame takes milliseconds, so keep it off the async worker
                    // threads.
                    let replaying = trimaran_runtime::spawn_blocking(move || {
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
