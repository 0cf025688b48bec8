//! [`Published`]: the applied metadata image, shared with all readers. Only the state machine updates the image.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_metadata::MetadataImage;

use crate::feed_ring::{AppliedEntry, FeedRing};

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

    /// Returns the cached entries from `index` on, if any; see [`FeedRing::read_from`].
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
