//! [`Journal`]: the flush journal of a log directory. It lets one sync make the small appends of many logs durable.
//!
//! **Every entry is an exact copy** of a byte range in a segment. Recovery can therefore replay all
//! entries in any order and any number of times ([`ReplayedJournal`]).
//!
//! **A group** (`format`) holds the bytes appended to several logs since each was last durable, and
//! takes one write and one sync. The same bytes are also written to the segments, but not synced.
//!
//! **Eligible flushes** (`limits`) are small, consist only of appended bytes, and happen while many
//! logs are waiting. All other flushes sync the segment files, as do entries that do not fit. No
//! flush ever waits for journal space.
//!
//! **The journal has two halves** (`writer`), one file each. When one is full, the other is
//! overwritten from its start. Before that, all segment files with entries in it are synced one by
//! one (`unsynced_files`).
//!
//! **An entry** (`entry`) holds all bytes of its log from the durable position onwards.
//! Acknowledging it therefore never depends on another request that is still in flight. It accepts
//! further appends until it is written, so that every append joins the next sync.
//!
//! **Before a log's files change** other than by an append, the log cancels its pending entries,
//! and [`Journal::purge`] empties the halves that contain its data. An entry that is not written
//! has its file synced instead, which is slower but equally safe.
//!
//! **A corrupt group** is not replayed. Later entries of the same logs start at their durable
//! positions, so the missing bytes are detected when a log is opened. A failed write or sync fails
//! the directory.
//!
//! `docs/internals/invariants.md` states the underlying rules.

mod distrust;
mod entry;
mod format;
mod inspect;
mod limits;
mod overlay;
mod replay;
mod scan;
mod unsynced_files;
mod writer;

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use parking_lot::Mutex;

pub(super) use distrust::retire_distrusted_logs;
use entry::ClosedEntry;
pub(crate) use entry::{EntryContent, PendingEntry, Repeated};
pub use inspect::{JournalEntry, JournalFiles, JournalGroup, JournalSummary, inspect_journal};
pub use limits::{JOURNAL_BYTES_DEFAULT, JOURNAL_BYTES_MAX, JOURNAL_BYTES_MIN, JournalLimits};
pub use overlay::ReadThroughJournal;
pub(crate) use replay::ReplayedJournal;
use unsynced_files::DirtyFile;
pub(crate) use unsynced_files::file_id;

use crate::disk::change_error::{ChangeError, sync_entries};
use crate::disk::{DirFailed, DirHealth, Disk, OpenMode};
use format::BLOCK_BYTES;
use scan::HALVES;
use unsynced_files::UnsyncedFiles;
use writer::Writer;

/// The approximate maximum size of a group's entries. Further entries go into another group.
const GROUP_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The number of flushes that may still use the journal after the count of waiting logs falls below the
/// threshold. This hysteresis is needed because the journal itself keeps the queue short.
const CONTENDED_FLUSHES: u32 = 1_024;

/// The flush journal of one log directory.
#[derive(Debug)]
pub struct Journal {
    logs_dir: PathBuf,
    health: Arc<DirHealth>,
    limits: JournalLimits,
    /// This lock is taken before `unsynced_files`, and is held while a group is written.
    writer: Mutex<Writer>,
    unsynced_files: Mutex<UnsyncedFiles>,
    buffered_bytes: AtomicUsize,
    /// The number of further flushes that count as contended.
    contended_flushes: AtomicU32,
}

impl Journal {
    /// Opens the journal in `logs_dir`. Recovery must already have emptied it.
    ///
    /// # Errors
    /// Returns the I/O error. The call may be retried unless a sync failed.
    pub(crate) fn open(
        disk: &dyn Disk,
        health: Arc<DirHealth>,
        logs_dir: &Path,
        limits: JournalLimits,
    ) -> Result<Arc<Self>, ChangeError> {
        let dir_handle = disk.open_dir(logs_dir)?;
        let open = |name: &str| disk.open(&logs_dir.join(name), OpenMode::OrCreate);
        let files = [open(HALVES[0])?, open(HALVES[1])?];
        sync_entries(dir_handle.as_ref())?;
        Ok(Arc::new(Self {
            logs_dir: logs_dir.to_owned(),
            health,
            limits,
            writer: Mutex::new(Writer::new(files, limits)),
            unsynced_files: Mutex::default(),
            buffered_bytes: AtomicUsize::new(0),
            contended_flushes: AtomicU32::new(u32::from(limits.logs_min <= 1)),
        }))
    }

    /// Returns the size at and above which a flush bypasses the journal.
    pub(crate) const fn flush_bytes_limit(&self) -> usize {
        self.limits.flush_bytes_limit
    }

    /// Returns how many of a log's bytes the journal may make durable before their segment is synced.
    pub(crate) const fn journalled_bytes_max(&self) -> usize {
        self.limits.journalled_bytes_max
    }

    /// Returns whether the log in `dir` is in this journal's log directory.
    pub(crate) fn covers(&self, dir: &Path) -> bool {
        dir.parent() == Some(&self.logs_dir)
    }

    /// Durably removes all data of these logs from the journal. Their pending entries must already
    /// be cancelled.
    ///
    /// Call this before any change to a log's files other than an append. The other half stays
    /// writable, so small flushes of other logs continue while files are synced.
    pub(crate) fn purge(&self, names: &[Arc<str>]) -> Result<(), DirFailed> {
        self.health.check()?;
        while let Some(half) = self.half_to_empty(names) {
            self.sync_files_of(half)?;
            let mut writer = self.writer.lock();
            // The writer may have switched back to this half in the meantime.
            let can_empty = {
                let unsynced_files = self.unsynced_files.lock();
                unsynced_files.contains_any(half, names) && unsynced_files.is_clean(half)
            };
            if writer.inactive_half() == half && can_empty {
                self.empty_half(&mut writer, half)?;
            }
        }
        Ok(())
    }

    /// Syncs the files that [`Self::purge`] would have to sync for the log in `dir`, without
    /// purging anything. A background task calls this first, so that the log's owner is not blocked
    /// for long. Stops early when `should_continue` returns false.
    pub(crate) fn sync_files(
        &self,
        dir: &Path,
        should_continue: impl Fn() -> bool,
    ) -> Result<(), DirFailed> {
        self.health.check()?;
        let name = dir.file_name().and_then(OsStr::to_str);
        let Some(name) = name.filter(|_| self.covers(dir)) else {
            return Ok(());
        };
        let halves = self.unsynced_files.lock().halves_to_sync(name);
        for half in halves {
            let dirty = self.unsynced_files.lock().dirty(half);
            self.sync(dirty.into_iter().take_while(|_| should_continue()))?;
        }
        Ok(())
    }

    /// Returns the next half that must be emptied to purge these logs. The returned half is
    /// inactive.
    fn half_to_empty(&self, names: &[Arc<str>]) -> Option<usize> {
        let mut writer = self.writer.lock();
        let other = writer.inactive_half();
        let (in_inactive, in_active, is_clean) = {
            let unsynced_files = self.unsynced_files.lock();
            let has = |half| unsynced_files.contains_any(half, names);
            (has(other), has(1 - other), unsynced_files.is_clean(other))
        };
        if in_active && !in_inactive && is_clean {
            writer.switch();
            return Some(1 - other);
        }
        (in_active || in_inactive).then_some(other)
    }

    fn empty_half(&self, writer: &mut Writer, half: usize) -> Result<(), DirFailed> {
        let emptied = writer.empty(half);
        emptied.map_err(|error| self.fail_dir(&error))?;
        self.unsynced_files.lock().mark_emptied(half);
        Ok(())
    }

    /// Makes entries durable. Returns those that were cancelled or did not fit; the caller must
    /// sync their files instead.
    pub(crate) fn write(&self, entries: Vec<PendingEntry>) -> Result<Vec<PendingEntry>, DirFailed> {
        self.health.check()?;
        let mut writer = self.writer.lock();
        let mut entries: Vec<_> = entries.into_iter().map(PendingEntry::close).collect();
        let cancelled = entries.extract_if(.., |closed| !closed.entry.is_valid());
        let mut rejected: Vec<_> = cancelled.map(|closed| closed.entry).collect();
        // An earlier group may have all the bytes of an entry.
        entries.retain(|closed| !closed.chunks.is_empty());
        while !entries.is_empty() {
            let count = self.next_group_length(&entries);
            let mut group = writer.new_group();
            for ClosedEntry { entry, chunks } in &entries[..count] {
                group.push_bytes(&entry.name, entry.base, entry.position, chunks);
            }
            let grouped = entries[..count].iter().map(|closed| &closed.entry);
            let track_files = |half| self.unsynced_files.lock().record_write(half, grouped);
            let was_written = writer.try_write(&self.unsynced_files, group, track_files);
            if was_written.map_err(|error| self.fail_dir(&error))? {
                entries.drain(..count).for_each(|it| it.mark_durable());
            } else {
                rejected.extend(entries.drain(..count).map(|closed| closed.entry));
            }
        }
        Ok(rejected)
    }

    /// Returns how many of the first entries fit one group. It is at least one.
    fn next_group_length(&self, entries: &[ClosedEntry]) -> usize {
        let (bytes_max, mut bytes) = (self.group_bytes_max(), 0);
        let fitting = entries.iter().take_while(|entry| {
            bytes += entry.bytes_max();
            bytes <= bytes_max
        });
        fitting.count().max(1)
    }

    /// Returns the approximate maximum size of a group's entries.
    fn group_bytes_max(&self) -> usize {
        let half_bytes = usize::try_from(self.limits.half_bytes).unwrap_or(usize::MAX);
        GROUP_BYTES_MAX.min(half_bytes / 4).max(BLOCK_BYTES)
    }

    /// Records a new flush request. `are_waiting` returns whether at least that many logs wait for a flush.
    pub(crate) fn record_request(&self, are_waiting: impl FnOnce(usize) -> bool) {
        let contended_flushes = if are_waiting(self.limits.logs_min) {
            CONTENDED_FLUSHES
        } else {
            self.contended_flushes
                .load(Ordering::Relaxed)
                .saturating_sub(1)
        };
        self.contended_flushes
            .store(contended_flushes, Ordering::Relaxed);
    }

    /// Returns whether enough logs are flushing concurrently for the journal to pay off.
    pub(crate) fn is_contended(&self) -> bool {
        self.contended_flushes.load(Ordering::Relaxed) > 0
    }

    /// Returns the write sequence number that a file sync starting now covers, to pass to
    /// [`Self::record_sync`].
    pub(crate) fn write_seq(&self) -> u64 {
        self.unsynced_files.lock().write_seq()
    }

    /// Records the success of a file sync that started when [`Self::write_seq`] returned
    /// `write_seq`.
    pub(crate) fn record_sync(&self, file: usize, write_seq: u64) {
        self.unsynced_files.lock().record_sync(file, write_seq);
    }

    /// Returns whether files must be synced before the inactive half can be overwritten.
    pub(crate) fn needs_reclaim(&self) -> bool {
        self.unsynced_files.lock().next_to_reclaim().is_some()
    }

    /// Syncs one of the files that prevent reuse of the inactive half.
    pub(crate) fn reclaim_next(&self) -> Result<(), DirFailed> {
        let next = self.unsynced_files.lock().next_to_reclaim().cloned();
        self.sync(next)
    }

    /// Syncs every file that has entries in the journal, then empties and closes the journal.
    pub(crate) fn close(&self) -> Result<(), DirFailed> {
        self.health.check()?;
        let mut writer = self.writer.lock();
        writer.is_closed = true;
        for half in [0, 1] {
            self.sync_files_of(half)?;
            self.empty_half(&mut writer, half)?;
        }
        Ok(())
    }

    fn sync_files_of(&self, half: usize) -> Result<(), DirFailed> {
        let dirty = self.unsynced_files.lock().dirty(half);
        self.sync(dirty)
    }

    fn sync(&self, files: impl IntoIterator<Item = DirtyFile>) -> Result<(), DirFailed> {
        for dirty in files {
            let write_seq = self.write_seq();
            let synced = dirty.file.sync_data();
            synced.map_err(|error| self.health.fail("sync a file in", &dirty.log_dir, &error))?;
            self.record_sync(file_id(&dirty.file), write_seq);
        }
        Ok(())
    }

    fn fail_dir(&self, error: &std::io::Error) -> DirFailed {
        let operation = "write the flush journal in";
        self.health.fail(operation, &self.logs_dir, error)
    }

    /// Reserves `bytes` of the memory in which logs buffer data for the journal, and returns
    /// whether they were available.
    pub(crate) fn try_reserve_buffer(&self, bytes: usize) -> bool {
        let add_within_limit = |buffered: usize| {
            let after = buffered.checked_add(bytes)?;
            (after <= self.limits.buffered_bytes_max).then_some(after)
        };
        let ordering = Ordering::Relaxed;
        self.buffered_bytes
            .try_update(ordering, ordering, add_within_limit)
            .is_ok()
    }

    /// Releases memory reserved by [`Self::try_reserve_buffer`].
    pub(crate) fn release_buffer(&self, bytes: usize) {
        self.buffered_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[test]
    fn concurrent_logs_never_buffer_more_than_the_limit() {
        let dir = tempfile::tempdir().unwrap();
        let limits = JournalLimits {
            buffered_bytes_max: 1_000,
            ..JournalLimits::from_size(JOURNAL_BYTES_MIN).unwrap()
        };
        let health = Arc::new(DirHealth::new(dir.path()));
        let journal = &Journal::open(&RealDisk, health, dir.path(), limits).unwrap();
        let buffered = &AtomicUsize::new(0);
        std::thread::scope(|scope| {
            for thread in 0..8 {
                scope.spawn(move || {
                    // At most one of these reservations fits.
                    let bytes = 501 + thread;
                    for _ in 0..100_000 {
                        if journal.try_reserve_buffer(bytes) {
                            assert_eq!(buffered.fetch_add(bytes, Ordering::SeqCst), 0);
                            buffered.fetch_sub(bytes, Ordering::SeqCst);
                            journal.release_buffer(bytes);
                        }
                    }
                });
            }
        });
        assert!(journal.try_reserve_buffer(1_000));
        assert!(!journal.try_reserve_buffer(1));
    }
}
