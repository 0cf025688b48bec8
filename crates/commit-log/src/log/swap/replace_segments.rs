//! [`Log::replace_segments`] replaces a run of source segments with the segment that the cleaner
//! produced from them.
//!
//! The swap is crash-safe: a crash at any step leaves either the old segments or the new one,
//! regardless of the order in which renames reach the disk between two directory syncs. For a
//! segment with base offset `B`, the steps are:
//!
//! 0. The purged end offset is advanced if tombstones or markers are removed, and the log's entries
//!    are purged from the journal.
//! 1. The cleaner has already written `B.*.cleaned` and synced the files and the directory.
//! 2. `B.txnindex` (if present), `B.index`, `B.timeindex` and finally `B.log` are renamed from
//!    `.cleaned` to `.swap`, and the directory is synced. This commits the swap: after a crash,
//!    recovery completes the remaining steps.
//! 3. While readers are locked out, the other old files are renamed to `.deleted`, all `.swap`
//!    files except `B.timeindex.swap` get their final names, and the new segment is published. The
//!    directory is then synced.
//! 4. `B.timeindex.swap` gets its final name. Until then, its presence shows recovery that step 3
//!    may be incomplete. The time index serves this purpose because its absence only slows readers
//!    down.
//!
//! The new segment's last batch ends at the same offset as the old segments, so recovery can
//! determine from the file alone which segments it replaces.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::atomic_file::suffixed;
use crate::disk::{
    DirFailed, DiskDir, DiskFile, OpenMode, Remover, ignore_not_found, is_exhausted,
};
use crate::log::Log;
use crate::log::cleaner::CleanedSegment;
use crate::log::shared::{ReadState, SegmentView};
use crate::log::sync::checkpoint::CloseError;
use crate::segment::names::{CLEANED_SUFFIX, DELETED_SUFFIX, SWAP_SUFFIX, SegmentFile};

/// Why segments were not replaced.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplaceError {
    /// The directory is out of service, possibly because of this swap.
    #[error(transparent)]
    DirFailed(#[from] DirFailed),
    /// No file descriptor is available to sync the directory. Nothing was changed, and a retry may
    /// succeed.
    #[error("cannot open {} to sync it: {cause}", dir.display())]
    NoDescriptor {
        /// The log's directory.
        dir: PathBuf,
        /// The I/O error.
        cause: String,
    },
    /// The purged end offset could not be written because disk space or file descriptors are
    /// exhausted. Nothing was changed.
    #[error("cannot record removed tombstones in {}: {cause}", dir.display())]
    PurgeNotRecorded {
        /// The log's directory.
        dir: PathBuf,
        /// The I/O error.
        cause: String,
    },
    /// The log was truncated since the segments were read, or they are missing or not durable.
    #[error("the log has changed since it was read for compaction")]
    Changed,
}

/// The old files of a swap, which are removed outside the log's owner task.
#[derive(Debug)]
pub struct ReplacedFiles {
    obsolete_files: Vec<PathBuf>,
    /// The old log file that the rename unlinked. Its blocks are freed by truncating it and by
    /// closing its last descriptor.
    unlinked_file: Option<Arc<dyn DiskFile>>,
    remover: Arc<Remover>,
}

impl ReplacedFiles {
    /// Removes the old files, truncating large ones in steps. Blocks. Any that cannot be removed
    /// now are removed when the log is next opened.
    pub fn remove_old_files(self) {
        for path in &self.obsolete_files {
            if let Err(error) = self.remover.remove_file(path) {
                tracing::warn!(
                    file = %path.display(),
                    %error,
                    "cannot remove a file that compaction has replaced; it occupies disk space \
                     until the next start"
                );
            }
        }
        if let Some(file) = self.unlinked_file {
            self.remover.shrink(file.as_ref());
        }
    }
}

impl Log {
    /// Replaces the source segments with the cleaned segment. Concurrent reads retry. Blocks for
    /// two directory syncs.
    ///
    /// # Errors
    /// See [`ReplaceError`]. Unless the directory has failed, nothing was changed.
    pub fn replace_segments(
        &mut self,
        cleaned: &CleanedSegment,
    ) -> Result<ReplacedFiles, ReplaceError> {
        self.context().health.check()?;
        let first_index = self.check_replaceable(cleaned)?;
        let base = cleaned.base();
        let dir_handle = self.open_dir_for_swap()?;
        self.record_purge(cleaned.purged_end())
            .map_err(|error| match error {
                CloseError::DirFailed(failed) => failed.into(),
                CloseError::Io { dir, source } => ReplaceError::PurgeNotRecorded {
                    dir,
                    cause: source.to_string(),
                },
            })?;
        // The new segment reuses an old segment's name, so old journal entries must not be replayed
        // into it.
        self.purge_from_journal()?;
        let unlinked_file =
            self.shared
                .file(&cleaned.sources()[0], SegmentFile::Log, OpenMode::Existing);
        let swapped = self
            .commit(cleaned, dir_handle.as_ref())
            .and_then(|()| self.install(cleaned, first_index, dir_handle.as_ref()))
            .and_then(|obsolete_files| self.install_time_index(base).map(|()| obsolete_files));
        let obsolete_files = swapped.map_err(|error| {
            self.context()
                .health
                .fail("swap segments in", self.dir(), &error)
        })?;
        for source in cleaned.sources() {
            self.context().files.close_segment(source.id);
        }
        for source in &cleaned.sources()[1..] {
            if self.should_remove_snapshot(source.base) {
                self.snapshots.forget(source.base);
            }
        }
        // Stale checksums only make the next start replay more of the log.
        match self.write_txn_checksums() {
            Err(CloseError::DirFailed(failed)) => return Err(failed.into()),
            Err(error @ CloseError::Io { .. }) => {
                tracing::warn!(
                    dir = %self.dir().display(),
                    %error,
                    "cannot write the checksums of aborted transactions; the next start reads more \
                     of the log"
                );
            }
            Ok(()) => {}
        }
        Ok(ReplacedFiles {
            obsolete_files,
            unlinked_file: unlinked_file.ok(),
            remover: Arc::clone(&self.context().remover),
        })
    }

    /// Opens the directory before any file is renamed.
    fn open_dir_for_swap(&self) -> Result<Box<dyn DiskDir>, ReplaceError> {
        self.context().open_dir(self.dir()).map_err(|error| {
            let dir = self.dir().to_owned();
            if is_exhausted(&error) {
                let cause = error.to_string();
                ReplaceError::NoDescriptor { dir, cause }
            } else {
                self.context().health.fail("open", &dir, &error).into()
            }
        })
    }

    /// Returns the index of the first source segment, if the sources are unchanged and durable.
    fn check_replaceable(&self, cleaned: &CleanedSegment) -> Result<usize, ReplaceError> {
        let state = self.shared.read();
        let sources = cleaned.sources();
        let first_index = state
            .segments
            .iter()
            .position(|view| view.id == sources[0].id)
            .ok_or(ReplaceError::Changed)?;
        let next = state
            .segments
            .get(first_index + sources.len())
            .ok_or(ReplaceError::Changed)?;
        let is_unchanged = state.segments[first_index..first_index + sources.len()]
            .iter()
            .zip(sources)
            .all(|(current, original)| {
                current.id == original.id && current.bytes == original.bytes
            });
        let is_durable = next.base <= self.flush.flushed_end;
        if is_unchanged
            && is_durable
            && state.truncations == cleaned.truncations()
            && self.config.compacted
        {
            Ok(first_index)
        } else {
            Err(ReplaceError::Changed)
        }
    }

    /// Renames a file, using the reserve if necessary: a new name may need a directory block, and a
    /// started swap must not fail on a full disk.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let context = self.context();
        let rename = || context.disk.rename(from, to);
        context.reserve.with_reserve(0, rename)
    }

    /// Commits the swap by renaming the `.cleaned` files to `.swap` (step 2).
    fn commit(&self, cleaned: &CleanedSegment, dir_handle: &dyn DiskDir) -> io::Result<()> {
        let has_aborted = cleaned.aborted().entries > 0;
        let aborted = has_aborted.then_some(SegmentFile::TxnIndex);
        for kind in aborted.into_iter().chain(COMMIT_ORDER) {
            let path = self.shared.path(kind, cleaned.base());
            self.rename(
                &suffixed(&path, CLEANED_SUFFIX),
                &suffixed(&path, SWAP_SUFFIX),
            )?;
        }
        dir_handle.sync()
    }

    /// Installs and publishes the new segment (step 3), and returns the files to remove.
    fn install(
        &self,
        cleaned: &CleanedSegment,
        first_index: usize,
        dir_handle: &dyn DiskDir,
    ) -> io::Result<Vec<PathBuf>> {
        let mut obsolete_files = Vec::new();
        let mut state = self.shared.write();
        // Even if a rename fails, reads of the old files must retry.
        state.generation += 1;
        let swapped = self.rename_all(cleaned, &mut obsolete_files);
        if swapped.is_ok() {
            publish_segment(
                &mut state,
                cleaned,
                first_index,
                self.context().files.next_id(),
            );
            // Evict the tail cache, which would otherwise keep serving removed records.
            let end = state
                .segments
                .get(first_index + 1)
                .map_or(cleaned.base(), |next| next.base);
            self.shared
                .with_tail(&mut state, |tail| tail.evict_before(end));
        }
        drop(state);
        swapped?;
        dir_handle.sync()?;
        Ok(obsolete_files)
    }

    fn rename_all(
        &self,
        cleaned: &CleanedSegment,
        obsolete_files: &mut Vec<PathBuf>,
    ) -> io::Result<()> {
        let mut mark_deleted = |kind: SegmentFile, base| -> io::Result<()> {
            let path = self.shared.path(kind, base);
            let deleted_path = suffixed(&path, DELETED_SUFFIX);
            if ignore_not_found(self.rename(&path, &deleted_path))?.is_some() {
                obsolete_files.push(deleted_path);
            }
            Ok(())
        };
        for source in &cleaned.sources()[1..] {
            SegmentFile::ALL
                .into_iter()
                .filter(|kind| {
                    *kind != SegmentFile::Snapshot || self.should_remove_snapshot(source.base)
                })
                .try_for_each(|kind| mark_deleted(kind, source.base))?;
        }
        let mut to_install = vec![SegmentFile::OffsetIndex, SegmentFile::Log];
        if cleaned.aborted().entries > 0 {
            to_install.insert(0, SegmentFile::TxnIndex);
        } else {
            mark_deleted(SegmentFile::TxnIndex, cleaned.base())?;
        }
        for kind in to_install {
            let path = self.shared.path(kind, cleaned.base());
            self.rename(&suffixed(&path, SWAP_SUFFIX), &path)?;
        }
        Ok(())
    }

    /// Returns whether the producer snapshot at `base` is removed with its segment. Only the latest
    /// snapshot is kept.
    fn should_remove_snapshot(&self, base: trimaran_types::Offset) -> bool {
        self.snapshots.latest() != Some(base)
    }

    /// Gives the time index its final name, which marks the swap as finished (step 4).
    fn install_time_index(&self, base: trimaran_types::Offset) -> io::Result<()> {
        let path = self.shared.path(SegmentFile::TimeIndex, base);
        self.rename(&suffixed(&path, SWAP_SUFFIX), &path)
    }
}

/// The rename order. The log file is last, because its `.swap` file commits the swap.
const COMMIT_ORDER: [SegmentFile; 3] = [
    SegmentFile::OffsetIndex,
    SegmentFile::TimeIndex,
    SegmentFile::Log,
];

fn publish_segment(
    state: &mut ReadState,
    cleaned: &CleanedSegment,
    first_index: usize,
    id: crate::segment::open_files::SegmentId,
) {
    let view = SegmentView {
        id,
        base: cleaned.base(),
        bytes: cleaned.bytes(),
    };
    for source in cleaned.sources() {
        state.sealed_txn_checksums.remove(&source.base);
    }
    if cleaned.aborted().entries > 0 {
        state
            .sealed_txn_checksums
            .insert(cleaned.base(), cleaned.aborted());
    }
    let sources = first_index..first_index + cleaned.sources().len();
    state.segments.splice(sources, [view]);
}
