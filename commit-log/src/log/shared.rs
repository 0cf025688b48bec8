//! [`Shared`]: what the owner of a log and its readers both see.
//!
//! The owner writes a batch to its file first and shows it here afterwards. A reader takes a plan
//! under the lock, reads without it, and believes what it read only if the generation has not
//! changed: the owner raises it before it truncates anything.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use trimaran_types::Offset;

use crate::dir::context::LogContext;
use crate::dir::tail_budget::HasTail;
use crate::log::cleaner::CleaningGate;
use crate::log::record_times::RecordTimes;
use crate::log::swap::purged_end::Purges;
use crate::log::tail::HotTail;
use crate::segment::aborted::{AbortedSums, AbortedTail};
use crate::segment::epochs::EpochCache;
use crate::segment::index::{IndexTail, OffsetEntry, TimeEntry};
use crate::segment::open_files::SegmentId;

/// One segment as readers see it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SegmentView {
    pub id: SegmentId,
    pub base: Offset,
    /// Bytes of whole batches that are written.
    pub bytes: u64,
}

/// The part that changes.
#[derive(Debug)]
pub(crate) struct ReadState {
    /// Raised by every truncation, before it touches a file, and with every swap of segments.
    pub generation: u64,
    /// Raised by truncations alone, before they lower any checkpoint.
    pub truncations: u64,
    pub log_start: Offset,
    pub log_end: Offset,
    /// Those of the records; the owner may know a later one that has none yet.
    pub epochs: EpochCache,
    /// Oldest first, never empty; the last one is being written.
    pub segments: Vec<SegmentView>,
    /// Indexes of the last segment.
    pub offsets: IndexTail<OffsetEntry>,
    pub times: IndexTail<TimeEntry>,
    pub aborted: AbortedTail,
    /// Of finished segments that have a file of aborted transactions.
    pub aborted_in: AbortedSums,
    pub tail: HotTail,
}

/// A log, as its owner and its readers share it.
#[derive(Debug)]
pub(crate) struct Shared {
    pub context: LogContext,
    pub dir: PathBuf,
    /// Keeps the cleaner and the end of the log apart.
    pub cleaning: CleaningGate,
    pub record_times: Mutex<RecordTimes>,
    pub purges: Purges,
    gaps_allowed: AtomicBool,
    has_ended: AtomicBool,
    state: RwLock<ReadState>,
    last_append: AtomicU64,
}

impl Shared {
    pub(crate) const fn new(
        context: LogContext,
        dir: PathBuf,
        gaps_allowed: bool,
        state: ReadState,
    ) -> Self {
        Self {
            context,
            dir,
            cleaning: CleaningGate::open(),
            record_times: Mutex::new(RecordTimes::new()),
            purges: Purges::none(),
            gaps_allowed: AtomicBool::new(gaps_allowed),
            has_ended: AtomicBool::new(false),
            state: RwLock::new(state),
            last_append: AtomicU64::new(0),
        }
    }

    /// Whether compaction may have left gaps between offsets. Never goes back to no.
    pub(crate) fn gaps_allowed(&self) -> bool {
        self.gaps_allowed.load(Ordering::Acquire)
    }

    /// From now on there may be gaps; the mark on disk says so already.
    pub(crate) fn allow_gaps(&self) {
        self.gaps_allowed.store(true, Ordering::Release);
    }

    /// Whether the log's files are about to go, and perhaps to be followed by others of their names. To be
    /// asked after a look at the state: that of a log which had ended before does not say so.
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }

    /// From now on readers believe nothing that they read in the log's files.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::Release);
        let mut state = self.write();
        state.generation += 1;
        for segment in &state.segments {
            self.context.files.forget(segment.id);
        }
    }

    /// The state, to look at.
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, ReadState> {
        self.state.read()
    }

    /// The state, to change; only the owner of the log does, but for the tail.
    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, ReadState> {
        self.state.write()
    }

    /// Notes an append.
    pub(crate) fn touch(&self) {
        self.last_append
            .store(self.context.tails.tick(), Ordering::Relaxed);
    }

    /// Changes the tail and keeps the account of its memory.
    pub(crate) fn with_tail(&self, state: &mut ReadState, change: impl FnOnce(&mut HotTail)) {
        let before = state.tail.bytes();
        change(&mut state.tail);
        self.context.tails.changed(before, state.tail.bytes());
    }
}

impl HasTail for Shared {
    fn last_append(&self) -> u64 {
        self.last_append.load(Ordering::Relaxed)
    }

    fn drop_tail(&self) {
        let mut state = self.write();
        self.with_tail(&mut state, HotTail::clear);
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        let held = self.read().tail.bytes();
        self.context.tails.changed(held, 0);
    }
}
