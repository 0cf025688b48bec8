//! [`Shared`]: the state that a log's owner shares with its readers.
//!
//! The owner writes a batch to its file before publishing it here. A reader plans a read under the
//! lock, reads without the lock, and uses the result only if the generation is unchanged. The owner
//! increments the generation before it truncates anything.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use trimaran_types::Offset;

use crate::dir::context::LogContext;
use crate::dir::tail_budget::HasTail;
use crate::log::cleaner::CleaningGate;
use crate::log::read_positions::ReadPositions;
use crate::log::record_times::RecordTimes;
use crate::log::swap::purged_end::Purges;
use crate::log::tail::TailCache;
use crate::log::verified::VerifiedOffsets;
use crate::segment::aborted::{TxnIndexChecksums, TxnIndexTail};
use crate::segment::epochs::EpochCache;
use crate::segment::index::{IndexTail, OffsetEntry, TimeEntry};
use crate::segment::open_files::SegmentId;

/// One segment as readers see it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SegmentView {
    pub id: SegmentId,
    pub base: Offset,
    /// The size of the complete batches written so far.
    pub bytes: u64,
}

/// The mutable part of the shared state.
#[derive(Debug)]
pub(crate) struct ReadState {
    /// Incremented by every segment swap, and by every truncation before it modifies a file.
    pub generation: u64,
    /// Incremented only by truncations: before they lower any checkpoint, and again when a segment
    /// shrinks.
    pub truncations: u64,
    pub log_start: Offset,
    pub log_end: Offset,
    /// The epochs that have records. The owner may have a later epoch without records.
    pub epochs: EpochCache,
    /// Oldest first and never empty. The last segment is the active one.
    pub segments: Vec<SegmentView>,
    /// The active segment's offset index. `times` and `aborted` are its time and transaction indexes.
    pub offsets: IndexTail<OffsetEntry>,
    pub times: IndexTail<TimeEntry>,
    pub aborted: TxnIndexTail,
    /// The checksums of the transaction indexes of sealed segments.
    pub sealed_txn_checksums: TxnIndexChecksums,
    pub tail: TailCache,
}

impl ReadState {
    /// Returns the first offset for a reader that also sees the hidden records from `hidden_from` on.
    pub(crate) fn readable_start(&self, hidden_from: Option<Offset>) -> Offset {
        let hidden = hidden_from.map(|from| from.max(self.segments[0].base));
        hidden.map_or(self.log_start, |from| from.min(self.log_start))
    }
}

/// The state shared between a log's owner and its readers.
#[derive(Debug)]
pub(crate) struct Shared {
    pub context: LogContext,
    pub dir: Arc<Path>,
    /// Prevents a cleaner pass from running while or after the log is closed.
    pub cleaning: CleaningGate,
    pub record_times: Mutex<RecordTimes>,
    pub purges: Purges,
    pub verified: Mutex<VerifiedOffsets>,
    pub read_positions: Mutex<ReadPositions>,
    gaps_allowed: AtomicBool,
    is_retired: AtomicBool,
    state: RwLock<ReadState>,
    last_append: AtomicU64,
}

impl Shared {
    pub(crate) fn new(
        context: LogContext,
        dir: PathBuf,
        gaps_allowed: bool,
        state: ReadState,
    ) -> Self {
        Self {
            context,
            dir: dir.into(),
            cleaning: CleaningGate::new(),
            record_times: Mutex::new(RecordTimes::new()),
            purges: Purges::none(),
            verified: Mutex::new(VerifiedOffsets::new()),
            read_positions: Mutex::default(),
            gaps_allowed: AtomicBool::new(gaps_allowed),
            is_retired: AtomicBool::new(false),
            state: RwLock::new(state),
            last_append: AtomicU64::new(0),
        }
    }

    /// Returns whether compaction may have left offset gaps. Once true, it stays true.
    pub(crate) fn gaps_allowed(&self) -> bool {
        self.gaps_allowed.load(Ordering::Acquire)
    }

    /// Allows offset gaps from now on. The marker file must already be on disk.
    pub(crate) fn allow_gaps(&self) {
        self.gaps_allowed.store(true, Ordering::Release);
    }

    /// Returns whether the log's files are about to be removed, and possibly replaced by others of
    /// the same name. Check this after reading the state, because the state itself does not show that
    /// the log is retired.
    pub(crate) fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Acquire)
    }

    /// Retires the log, so that readers discard anything they read from its files.
    pub(crate) fn retire(&self) {
        self.is_retired.store(true, Ordering::Release);
        let mut state = self.write();
        state.generation += 1;
        for segment in &state.segments {
            self.context.files.close_segment(segment.id);
        }
    }

    /// Makes readers verify all batches again, because the page cache may no longer hold the bytes
    /// that were verified.
    pub(crate) fn forget_verified(&self) {
        *self.verified.lock() = VerifiedOffsets::new();
    }

    /// Locks the state for reading.
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, ReadState> {
        self.state.read()
    }

    /// Locks the state for writing. Only the log's owner modifies it, except for the tail cache.
    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, ReadState> {
        self.state.write()
    }

    /// Records an append, for the eviction order of tail caches.
    pub(crate) fn touch(&self) {
        self.last_append
            .store(self.context.tails.tick(), Ordering::Relaxed);
    }

    /// Modifies the tail cache and updates the memory accounting.
    pub(crate) fn with_tail(&self, state: &mut ReadState, change: impl FnOnce(&mut TailCache)) {
        let before = state.tail.bytes();
        change(&mut state.tail);
        self.context.tails.record_resize(before, state.tail.bytes());
    }
}

impl HasTail for Shared {
    fn last_append(&self) -> u64 {
        self.last_append.load(Ordering::Relaxed)
    }

    fn drop_tail(&self) {
        let mut state = self.write();
        self.with_tail(&mut state, TailCache::clear);
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        let tail_bytes = self.read().tail.bytes();
        self.context.tails.record_resize(tail_bytes, 0);
    }
}
