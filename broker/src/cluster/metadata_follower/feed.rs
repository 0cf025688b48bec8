//! Fetching a page of the metadata log from a controller.

use std::time::Duration;

use http::header::ACCEPT;
use trimaran_api::client::CallError;
use trimaran_api::controller::{MetadataLogPage, MetadataLogQuery};
use trimaran_api::{headers, paths};
use trimaran_types::ClusterId;

use crate::cluster::controller_link::{ControllerLink, active_controller};

/// How long a controller may hold an idle poll. It is short, so that a hung controller is detected
/// within [`PAGE_TIMEOUT`].
const LONG_POLL_WAIT: Duration = Duration::from_millis(1_000);
const PAGE_TIMEOUT: Duration = Duration::from_millis(2_000);
/// Extra timeout per KiB of a page. An entry can be 8 MiB, which on a slow link would otherwise
/// time out on every retry.
const TIMEOUT_PER_KIB: Duration = Duration::from_millis(4);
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
}

/// Whether the controller waits for new entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PollMode {
    /// Respond immediately, because the broker is waiting to learn whether it has caught up.
    Immediate,
    /// Wait briefly for new entries.
    Long,
}

/// Fetches a page of the log that starts at index `from`.
pub(super) async fn fetch_page(
    link: &ControllerLink,
    cluster_id: Option<ClusterId>,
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
    let controller_address = link.address();
    let opening = link.send_request(|http, base| {
        let request = http
            .get(format!("{base}{}", paths::METADATA_LOG))
            .query(&query)
            .header(ACCEPT, headers::MSGPACK);
        with_cluster_id(request, cluster_id)
    });
    let (address, response) =
        with_timeout(PAGE_TIMEOUT, opening, (link, &controller_address)).await?;
    let has_quorum = active_controller(response.headers()).is_some();
    let timeout = page_timeout(response.content_length().unwrap_or_default());
    let reading = link.decode_response(response, &address);
    let page = with_timeout(timeout, reading, (link, &address)).await?;
    Ok(FetchedPage {
        address,
        page,
        has_quorum,
    })
}

/// Returns the timeout for reading a page of `bytes` bytes.
fn page_timeout(bytes: u64) -> Duration {
    let kib = u32::try_from(bytes / 1024).unwrap_or(u32::MAX);
    PAGE_TIMEOUT.saturating_add(TIMEOUT_PER_KIB.saturating_mul(kib))
}

/// Runs `call` with a timeout, and switches to another controller if it expires.
async fn with_timeout<T>(
    timeout: Duration,
    call: impl Future<Output = Result<T, CallError>>,
    (link, address): (&ControllerLink, &str),
) -> Result<T, CallError> {
    let result = tokio::time::timeout(timeout, call).await;
    result.unwrap_or_else(|_| {
        link.mark_failed(address);
        let address = address.to_owned();
        Err(CallError::TimedOut { address })
    })
}

/// Adds the cluster id header, so that a controller of another cluster rejects the request.
pub(super) fn with_cluster_id(
    request: reqwest::RequestBuilder,
    cluster_id: Option<ClusterId>,
) -> reqwest::RequestBuilder {
    match cluster_id {
        Some(id) => request.header(headers::CLUSTER_ID, id.to_string()),
        None => request,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_timeout_grows_with_page_size() {
        assert_eq!(page_timeout(1_000), PAGE_TIMEOUT);
        assert!(page_timeout(8 * 1024 * 1024) > Duration::from_secs(30));
        assert!(page_timeout(u64::MAX) > PAGE_TIMEOUT);
    }
}
