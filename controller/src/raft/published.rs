//! [`Published`]: the applied metadata image and the most recently applied entries, shared with all
//! readers. Only the state machine updates them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_metadata::MetadataImage;

use super::types::LogData;

/// The applied image and the most recent entries.
///
/// The image is swapped atomically before its index is announced, so a task that waits for an index
/// always gets an image that includes it.
#[derive(Debug)]
pub(crate) struct Published {
    image: ArcSwap<MetadataImage>,
    /// The first unapplied index, or 0 if nothing has been applied.
    applied_end: watch::Sender<u64>,
    ring: Mutex<FeedRing>,
    /// The first index from which the log is known to hold only committed entries, up to the
    /// applied end.
    readable_log_start: AtomicU64,
}

impl Published {
    /// Creates an empty state whose entry cache holds at most `ring_bytes_max` bytes.
    pub(crate) fn new(ring_bytes_max: usize) -> Self {
        Self {
            image: ArcSwap::from_pointee(MetadataImage::default()),
            applied_end: watch::Sender::new(0),
            ring: Mutex::new(FeedRing::new(ring_bytes_max)),
            readable_log_start: AtomicU64::new(0),
        }
    }

    /// Returns the latest applied image.
    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    /// Returns the first unapplied index.
    pub(crate) fn applied_end(&self) -> u64 {
        *self.applied_end.borrow()
    }

    /// Subscribes to the first unapplied index.
    pub(crate) fn watch(&self) -> watch::Receiver<u64> {
        self.applied_end.subscribe()
    }

    /// Returns the cached entries from `index` on, if any; see `FeedRing::read_from`.
    pub(crate) fn recent_entries(&self, index: u64, bytes_max: usize) -> Option<Vec<AppliedEntry>> {
        self.ring.lock().read_from(index, bytes_max)
    }

    /// Clears the entry cache. Readers then get those entries from the log or a snapshot.
    pub(crate) fn clear_recent_entries(&self) {
        self.ring.lock().clear();
    }

    /// Publishes `image` and the applied `entries`, whose last index is `applied_end - 1`.
    pub(crate) fn advance(
        &self,
        image: MetadataImage,
        entries: Vec<AppliedEntry>,
        applied_end: u64,
    ) {
        {
            let mut ring = self.ring.lock();
            for entry in entries {
                ring.push(entry);
            }
        }
        self.image.store(Arc::new(image));
        self.applied_end.send_replace(applied_end);
    }

    /// Returns the first index from which the log may be read. Entries below it may never have been
    /// committed: a leader's snapshot replaced them, and Raft purges them later. Call this after
    /// [`Self::applied_end`].
    pub(crate) fn readable_log_start(&self) -> u64 {
        self.readable_log_start.load(Ordering::Acquire)
    }

    /// Publishes an image from a snapshot: either the leader's, or this node's own at start-up.
    pub(crate) fn publish_snapshot(
        &self,
        image: MetadataImage,
        applied_end: u64,
        is_from_leader: bool,
    ) {
        // Store this first, so that a reader that sees the new end also sees the new readable
        // start.
        if is_from_leader {
            self.readable_log_start
                .store(applied_end, Ordering::Release);
        }
        self.clear_recent_entries();
        self.image.store(Arc::new(image));
        self.applied_end.send_replace(applied_end);
    }
}

/// The maximum number of entries, regardless of their size.
const ENTRIES_MAX: usize = 20_000;

/// The estimated memory overhead of an entry in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// One applied entry of the log.
#[derive(Debug, Clone)]
pub(crate) struct AppliedEntry {
    /// Its raft index.
    pub index: u64,
    /// Its raft term.
    pub term: u64,
    /// Its records; absent on blank and membership entries.
    pub data: Option<LogData>,
}

impl AppliedEntry {
    /// Returns the bytes that the entry counts towards the limit of a page.
    fn page_bytes(&self) -> usize {
        let data = self.data.as_ref().map_or(0, |data| data.bytes().len());
        data.saturating_add(ENTRY_OVERHEAD_BYTES)
    }

    /// Returns the bytes that the entry counts towards the limit of the cache.
    fn memory_bytes(&self) -> usize {
        let data = self.data.as_ref().map_or(0, LogData::memory_bytes);
        data.saturating_add(ENTRY_OVERHEAD_BYTES)
    }
}

/// Consecutive entries that end at the last one applied.
#[derive(Debug)]
struct FeedRing {
    entries: VecDeque<AppliedEntry>,
    bytes: usize,
    bytes_max: usize,
}

impl FeedRing {
    /// Creates an empty ring that holds at most `bytes_max` bytes.
    fn new(bytes_max: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            bytes: 0,
            bytes_max,
        }
    }

    /// Appends the latest applied entry. Clears the ring first if the entry is not contiguous.
    fn push(&mut self, entry: AppliedEntry) {
        if self
            .entries
            .back()
            .is_some_and(|last| last.index.checked_add(1) != Some(entry.index))
        {
            self.clear();
        }
        self.bytes = self.bytes.saturating_add(entry.memory_bytes());
        self.entries.push_back(entry);
        while self.entries.len() > ENTRIES_MAX
            || (self.bytes > self.bytes_max && self.entries.len() > 1)
        {
            if let Some(oldest) = self.entries.pop_front() {
                self.bytes = self.bytes.saturating_sub(oldest.memory_bytes());
            }
        }
    }

    /// Removes all entries, for example after a snapshot has replaced the log.
    fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    /// Returns the entries from `index` on, up to `bytes_max` bytes; the first entry may exceed the
    /// limit. Returns `None` if the ring is empty or starts after `index`.
    fn read_from(&self, index: u64, bytes_max: usize) -> Option<Vec<AppliedEntry>> {
        let first = self.entries.front()?.index;
        let skip = usize::try_from(index.checked_sub(first)?).ok()?;
        let mut bytes = 0_usize;
        let mut selected = Vec::new();
        for entry in self.entries.iter().skip(skip) {
            bytes = bytes.saturating_add(entry.page_bytes());
            if bytes > bytes_max && !selected.is_empty() {
                break;
            }
            selected.push(entry.clone());
        }
        Some(selected)
    }
}

#[cfg(test)]
mod tests {
    use trimaran_metadata::record::NoOp;
    use trimaran_metadata::{MetadataEntry, MetadataRecord};
    use trimaran_types::{MetadataOffset, Timestamp};

    use super::*;

    fn entry(index: u64) -> AppliedEntry {
        AppliedEntry {
            index,
            term: 1,
            data: None,
        }
    }

    fn indexes(entries: &[AppliedEntry]) -> Vec<u64> {
        entries.iter().map(|entry| entry.index).collect()
    }

    #[test]
    fn retains_newest_entries_within_byte_limit() {
        let mut ring = FeedRing::new(ENTRY_OVERHEAD_BYTES * 4);
        for index in 1..=10 {
            ring.push(entry(index));
        }
        assert!(ring.read_from(6, 10_000).is_none());
        assert_eq!(indexes(&ring.read_from(7, 10_000).unwrap()), [7, 8, 9, 10]);
        assert_eq!(indexes(&ring.read_from(8, 1).unwrap()), [8]);
        assert_eq!(indexes(&ring.read_from(11, 1).unwrap()), [0; 0]);
    }

    #[test]
    fn decoded_records_count_towards_the_limit() {
        const RECORDS: usize = 100;
        const BYTES_MAX: usize = 1024 * 1024;
        let data = LogData::new(MetadataEntry {
            term: 1,
            base_offset: MetadataOffset(0),
            timestamp: Timestamp(0),
            records: vec![NoOp {}.into(); RECORDS],
        })
        .unwrap();
        let mut ring = FeedRing::new(BYTES_MAX);
        for index in 0..1_000 {
            let data = Some(data.clone());
            ring.push(AppliedEntry {
                data,
                ..entry(index)
            });
        }
        let entry_bytes = data.bytes().len() + RECORDS * size_of::<MetadataRecord>();
        let held_bytes = ring.entries.len() * entry_bytes;
        assert!(
            (BYTES_MAX / 2..=BYTES_MAX).contains(&held_bytes),
            "{held_bytes}"
        );
    }

    #[test]
    fn index_gap_clears_the_ring() {
        let mut ring = FeedRing::new(1_000_000);
        ring.push(entry(1));
        ring.push(entry(5));
        assert!(ring.read_from(1, 1).is_none());
        assert_eq!(indexes(&ring.read_from(5, 1).unwrap()), [5]);
        ring.clear();
        assert!(ring.read_from(5, 1).is_none());
    }
}
