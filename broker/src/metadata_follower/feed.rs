//! The call for a page of the log.

use std::time::Duration;

use http::header::ACCEPT;
use trimaran_api::client::CallError;
use trimaran_api::controller::{MetadataLogPage, MetadataLogQuery};
use trimaran_api::{headers, paths};
use trimaran_types::ClusterId;

use crate::controller_link::{ControllerLink, active_controller};

/// How long a controller may keep a poll open while nothing happens. Short, so that one that hangs
/// is noticed within [`PAGE_TIMEOUT`].
const WAIT: Duration = Duration::from_millis(1_000);
const PAGE_TIMEOUT: Duration = Duration::from_millis(2_000);
/// Added for each KiB of a page. An entry may have 8 MiB; on a slow link it would be asked for again for ever.
const TIMEOUT_OF_KIB: Duration = Duration::from_millis(4);
/// A page at the start, when nobody is served yet.
const PAGE_BYTES: usize = 1024 * 1024;
/// A page later: no client is answered while it is applied.
const SMALL_PAGE_BYTES: usize = 128 * 1024;

/// A page, and who gave it.
pub(super) struct Page {
    pub(super) address: String,
    pub(super) page: MetadataLogPage,
    /// Whether that controller is in contact with a quorum. If not, an empty page proves nothing.
    pub(super) has_quorum: bool,
}

/// Whether a page is waited for when there is nothing new.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Poll {
    /// Answer at once: somebody waits to know whether there is anything.
    Now,
    /// Wait a moment.
    Long,
}

/// Asks for the log from `from` on.
pub(super) async fn page(
    link: &ControllerLink,
    cluster_id: Option<ClusterId>,
    from: u64,
    poll: Poll,
) -> Result<Page, CallError> {
    let (wait, bytes) = match poll {
        Poll::Now => (Duration::ZERO, PAGE_BYTES),
        Poll::Long => (WAIT, SMALL_PAGE_BYTES),
    };
    let query = MetadataLogQuery {
        from: Some(from),
        max_bytes: Some(bytes),
        wait_ms: Some(wait.as_millis() as u64),
    };
    let asked = link.address();
    let opening = link.open(|http, base| {
        let request = http
            .get(format!("{base}{}", paths::METADATA_LOG))
            .query(&query)
            .header(ACCEPT, headers::MSGPACK);
        of_cluster(request, cluster_id)
    });
    let (address, response) = within(PAGE_TIMEOUT, opening, (link, &asked)).await?;
    let has_quorum = active_controller(response.headers()).is_some();
    let time = time_for(response.content_length().unwrap_or_default());
    let reading = link.read(response, &address);
    let page = within(time, reading, (link, &address)).await?;
    Ok(Page {
        address,
        page,
        has_quorum,
    })
}

/// How long a page of so many bytes may take.
fn time_for(bytes: u64) -> Duration {
    let kib = u32::try_from(bytes / 1024).unwrap_or(u32::MAX);
    PAGE_TIMEOUT.saturating_add(TIMEOUT_OF_KIB.saturating_mul(kib))
}

/// A controller that needs longer is left for another one.
async fn within<T>(
    time: Duration,
    step: impl Future<Output = Result<T, CallError>>,
    (link, address): (&ControllerLink, &str),
) -> Result<T, CallError> {
    let in_time = tokio::time::timeout(time, step).await;
    in_time.unwrap_or_else(|_| {
        link.failed(address);
        let address = address.to_owned();
        Err(CallError::TimedOut { address })
    })
}

/// A request that only a controller of this cluster answers.
pub(super) fn of_cluster(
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
    fn a_large_page_gets_more_time() {
        assert_eq!(time_for(1_000), PAGE_TIMEOUT);
        assert!(time_for(8 * 1024 * 1024) > Duration::from_secs(30));
        assert!(time_for(u64::MAX) > PAGE_TIMEOUT);
    }
}
