//! Reads the committed log: in pages for the metadata feed, and as the image at an earlier index.
//!
//! Recent entries come from memory and older ones from the Raft store. A request for a purged index
//! returns a pointer to a snapshot. A reader that is ahead of this controller gets an empty page,
//! because its position is valid and this controller is merely lagging.

use std::io;
use std::ops::Range;
use std::time::Duration;

use openraft::EntryPayload;
use trimaran_api::controller::{FeedEntry, MetadataLogPage, MetadataLogQuery, SnapshotPointer};
use trimaran_api::{ApiError, paths};
use trimaran_metadata::MetadataImage;
use trimaran_raft_store::{LogReader, StoredEntry};
use trimaran_types::KafkaError;
use trimaran_types::limits::LONG_POLL_MS_MAX;

use super::node::RaftNode;
use super::published::AppliedEntry;
use super::state_machine::read_image;
use super::store::StoredCodec;
use super::types::TypeConfig;

/// The soft size limit of a page if the query specifies none.
const PAGE_BYTES_DEFAULT: usize = 1024 * 1024;
/// The largest size limit that a query may specify.
const PAGE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A page whose entries still share their records with the log.
pub(crate) struct Page {
    /// The response without its entries.
    header: MetadataLogPage,
    entries: Vec<AppliedEntry>,
}

impl Page {
    /// Returns the indexes of the entries, or `None` if the page has none.
    pub(crate) fn indexes(&self) -> Option<Range<u64>> {
        Some(self.entries.first()?.index..self.header.next)
    }

    /// Returns the first index that this controller had not applied.
    pub(crate) const fn applied_end(&self) -> u64 {
        self.header.applied_end
    }

    /// Copies the records into the response.
    pub(crate) fn into_message(self) -> MetadataLogPage {
        MetadataLogPage {
            entries: self.entries.into_iter().map(feed_entry).collect(),
            ..self.header
        }
    }
}

/// Returns the page that `query` requests, long-polling if there are no new entries.
///
/// # Errors
/// Fails if the Raft store cannot be read, or if this controller is stopping and has no new
/// entries.
pub(crate) async fn read_page(node: &RaftNode, query: &MetadataLogQuery) -> Result<Page, ApiError> {
    let bytes_max = query
        .max_bytes
        .unwrap_or(PAGE_BYTES_DEFAULT)
        .clamp(1, PAGE_BYTES_MAX);
    let wait = Duration::from_millis(query.wait_ms.unwrap_or(0).min(LONG_POLL_MS_MAX));
    let oldest = node.log_start();
    let from = query.from.unwrap_or(oldest);
    let mut applied = node.published().watch();
    let stop = node.stopping();
    // A timeout, shutdown or closed channel ends the wait; the page then holds whatever is
    // available.
    tokio::select! {
        _ = tokio::time::timeout(wait, applied.wait_for(|end| *end > from)) => {}
        () = stop.cancelled() => {}
    }
    let applied_end = node.published().applied_end();
    let readable_start = node.published().readable_log_start();
    let header = MetadataLogPage {
        cluster_id: node.identity().cluster_id,
        entries: Vec::new(),
        next: from,
        applied_end,
        history: node.published().image().history(),
        snapshot: None,
    };
    let mut page = Page {
        header,
        entries: Vec::new(),
    };
    if from >= applied_end {
        // Returning an empty page immediately would make the reader poll in a busy loop.
        if stop.is_cancelled() {
            let message = "this controller is stopping";
            return Err(ApiError::kafka(KafkaError::NotController, message).retriable());
        }
        return Ok(page);
    }
    let entries = match node.published().recent_entries(from, bytes_max) {
        Some(entries) => entries,
        None if from < readable_start => Vec::new(),
        None => read_stored_entries(node, from, applied_end, bytes_max).await?,
    };
    match entries.first() {
        Some(first) if first.index == from => {
            page.header.next = entries
                .last()
                .map_or(from, |last| last.index.saturating_add(1));
            page.entries = entries;
        }
        // The entry was purged, before or during the read, or was replaced by a snapshot.
        _ => {
            let position = node.published().image().position;
            page.header.next = position.index.saturating_add(1);
            page.header.snapshot = Some(SnapshotPointer {
                index: position.index,
                term: position.term,
                path: paths::METADATA_SNAPSHOT.to_owned(),
            });
        }
    }
    Ok(page)
}

async fn read_stored_entries(
    node: &RaftNode,
    from: u64,
    applied_end: u64,
    bytes_max: usize,
) -> Result<Vec<AppliedEntry>, ApiError> {
    let entries = node
        .log_reader()
        .read(from, applied_end, bytes_max)
        .await
        .map_err(|error| {
            ApiError::kafka(
                KafkaError::KafkaStorageError,
                format!("cannot read the log: {error}"),
            )
        })?;
    let applied = entries.into_iter().map(|entry| AppliedEntry {
        index: entry.log_id.index,
        term: entry.log_id.leader_id.term,
        data: match entry.payload {
            EntryPayload::Normal(data) => Some(data),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        },
    });
    Ok(applied.collect())
}

fn feed_entry(applied: AppliedEntry) -> FeedEntry {
    let entry = applied.data.as_ref().map(|data| data.entry());
    FeedEntry {
        index: applied.index,
        term: applied.term,
        timestamp: entry.map(|entry| entry.timestamp),
        base_offset: entry.map(|entry| entry.base_offset),
        decided_in_term: entry.map(|entry| entry.term),
        records: entry.map(|entry| entry.records.clone()).unwrap_or_default(),
    }
}

/// The maximum number of bytes read from the store at a time during replay.
const REPLAY_BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Returns the image after the entry at `index`.
///
/// # Errors
/// Returns 404 if `index` is no longer retained or not yet applied, and a storage error if the
/// store cannot be read.
pub(crate) async fn image_at(node: &RaftNode, index: u64) -> Result<MetadataImage, ApiError> {
    let current_image = node.published().image();
    if index > current_image.position.index {
        let message = format!(
            "the metadata log ends at index {}; index {index} does not exist yet",
            current_image.position.index
        );
        return Err(ApiError::new(404, message));
    }
    if index == current_image.position.index {
        return Ok(current_image.as_ref().clone());
    }
    let stored = node.snapshots().current();
    let earliest_index = stored
        .as_ref()
        .map_or(0, |stored| stored.meta.last_log_id.map_or(0, |id| id.index));
    let image = match stored {
        Some(stored) if earliest_index <= index => read_image(&stored.body, &current_image)
            .await
            .map_err(storage_error)?,
        // Nothing has been purged yet, so replay from the first entry.
        _ if node.log_start() == 0 && node.published().readable_log_start() == 0 => {
            MetadataImage::default()
        }
        _ => {
            let message = format!(
                "the metadata at index {index} is not kept any more; the earliest is \
                 {earliest_index}"
            );
            return Err(ApiError::new(404, message));
        }
    };
    replay_to(node.log_reader(), image, index, |_| {})
        .await
        .map_err(storage_error)
}

/// Replays the stored entries up to `index` onto `image`, calling `visit` for each entry.
///
/// # Errors
/// Fails if the store cannot be read or an entry is missing.
pub(crate) async fn replay_to(
    reader: &LogReader<TypeConfig, StoredCodec>,
    mut image: MetadataImage,
    index: u64,
    mut visit: impl FnMut(&StoredEntry<TypeConfig>),
) -> Result<MetadataImage, io::Error> {
    let mut next_index = match image.position.index {
        0 => 0,
        last_applied => last_applied.saturating_add(1),
    };
    while next_index <= index {
        let end = index.saturating_add(1);
        let entries = reader.read(next_index, end, REPLAY_BATCH_BYTES_MAX).await?;
        if entries
            .first()
            .is_none_or(|first| first.log_id.index != next_index)
        {
            let message = format!("index {next_index} is not kept any more");
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        for entry in entries {
            visit(&entry);
            let (entry_index, term) = (entry.log_id.index, entry.log_id.leader_id.term);
            image = match &entry.payload {
                EntryPayload::Normal(data) => image.apply(entry_index, term, data.entry()).0,
                EntryPayload::Blank | EntryPayload::Membership(_) => {
                    image.advance(entry_index, term)
                }
            };
            next_index = entry_index.saturating_add(1);
        }
    }
    Ok(image)
}

fn storage_error(error: io::Error) -> ApiError {
    let message = format!("cannot read the metadata log: {error}");
    ApiError::kafka(KafkaError::KafkaStorageError, message)
}
