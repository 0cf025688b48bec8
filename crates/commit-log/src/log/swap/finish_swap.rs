//! Resolves a segment swap that a crash interrupted: completes it if it was committed, and rolls it
//! back otherwise. The steps are those of [`crate::log::swap::replace_segments`], and each is
//! idempotent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use trimaran_types::Offset;

use crate::dir::context::LogContext;
use crate::disk::atomic_file::suffixed;
use crate::disk::{DiskEntry, OpenMode, ignore_not_found};
use crate::log::open::{OpenError, io_error_at, sync_dir, write_error_at};
use crate::segment::damage::Damage;
use crate::segment::header_iter::{HeaderIter, HeaderIterError, PositionedHeader};
use crate::segment::index::{self, IndexEntry, OffsetEntry, TimeEntry};
use crate::segment::names::{CLEANED_SUFFIX, SWAP_SUFFIX, SegmentFile};

/// The files that a swap replaces. The log file is last, because indexes must not exist without it.
const KINDS: [SegmentFile; 4] = [
    SegmentFile::TxnIndex,
    SegmentFile::TimeIndex,
    SegmentFile::OffsetIndex,
    SegmentFile::Log,
];

#[derive(Debug, Default)]
struct SwapFiles {
    cleaned: BTreeSet<SegmentFile>,
    swap: BTreeSet<SegmentFile>,
}

/// Resolves any interrupted swaps and returns the updated directory listing.
pub(crate) fn finish_swap(
    context: &LogContext,
    dir: &Path,
    entries: Vec<DiskEntry>,
) -> Result<Vec<DiskEntry>, OpenError> {
    let mut swaps: BTreeMap<Offset, SwapFiles> = BTreeMap::new();
    let mut logs = BTreeSet::new();
    for entry in &entries {
        if let Some((SegmentFile::Log, base)) = SegmentFile::parse(&entry.name) {
            logs.insert(base);
        }
        for suffix in [CLEANED_SUFFIX, SWAP_SUFFIX] {
            let parsed = entry.name.strip_suffix(suffix).and_then(SegmentFile::parse);
            if let Some((kind, base)) = parsed {
                let swap_files = swaps.entry(base).or_default();
                let kinds = if suffix == SWAP_SUFFIX {
                    &mut swap_files.swap
                } else {
                    &mut swap_files.cleaned
                };
                kinds.insert(kind);
            }
        }
    }
    if swaps.is_empty() {
        return Ok(entries);
    }
    for (base, files) in swaps {
        let recovery = SwapRecovery {
            context,
            dir,
            base,
            logs: &logs,
        };
        let committed = recovery.is_committed(&files)?;
        if committed {
            recovery.complete(&files)?;
        } else {
            // Remove the `.swap` files first, because without the `.cleaned` files they would look
            // like a committed swap.
            recovery.remove(&files.swap, SWAP_SUFFIX)?;
            recovery.sync()?;
        }
        recovery.remove(&files.cleaned, CLEANED_SUFFIX)?;
        tracing::info!(
            dir = %dir.display(), base = base.0, committed,
            "recovered an interrupted compaction"
        );
    }
    context.disk.list(dir).map_err(io_error_at(dir))
}

/// An index entry that can be derived from its batch.
trait FromBatch: IndexEntry {
    /// Returns `None` if the batch's relative offset or position does not fit an index entry.
    fn from_batch(base: Offset, positioned: &PositionedHeader) -> Option<Self>;
}

fn relative_last_offset(base: Offset, positioned: &PositionedHeader) -> Option<u32> {
    u32::try_from(positioned.header.last_offset().distance_from(base)).ok()
}

impl FromBatch for OffsetEntry {
    fn from_batch(base: Offset, positioned: &PositionedHeader) -> Option<Self> {
        Some(Self {
            last: relative_last_offset(base, positioned)?,
            position: u32::try_from(positioned.position).ok()?,
        })
    }
}

impl FromBatch for TimeEntry {
    fn from_batch(base: Offset, positioned: &PositionedHeader) -> Option<Self> {
        Some(Self {
            timestamp: positioned.header.max_timestamp,
            relative_offset: relative_last_offset(base, positioned)?,
        })
    }
}

struct SwapRecovery<'a> {
    context: &'a LogContext,
    dir: &'a Path,
    base: Offset,
    /// The base offsets of all segments.
    logs: &'a BTreeSet<Offset>,
}

impl SwapRecovery<'_> {
    /// Returns whether the swap was committed. If only the `.timeindex.swap` marker indicates this,
    /// the log file must confirm it: either it overlaps later segments, or the new indexes match
    /// it.
    fn is_committed(&self, files: &SwapFiles) -> Result<bool, OpenError> {
        if files.swap.contains(&SegmentFile::Log) {
            return Ok(true);
        }
        let is_marked = files.swap.contains(&SegmentFile::TimeIndex)
            && !files.cleaned.contains(&SegmentFile::Log)
            && self.logs.contains(&self.base);
        if !is_marked {
            return Ok(false);
        }
        Ok(self.replaced(self.new_segment_end(files)?).next().is_some()
            || (self.is_index_of_log::<OffsetEntry>(files, SegmentFile::OffsetIndex)?
                && self.is_index_of_log::<TimeEntry>(files, SegmentFile::TimeIndex)?))
    }

    /// Returns whether every entry of the new index matches a batch of the log file, or the index
    /// has already been renamed.
    fn is_index_of_log<E: FromBatch>(
        &self,
        files: &SwapFiles,
        kind: SegmentFile,
    ) -> Result<bool, OpenError> {
        if !files.swap.contains(&kind) {
            return Ok(true);
        }
        let path = SegmentFile::Log.path(self.dir, self.base);
        let file = self.context.disk.open(&path, OpenMode::Existing);
        let file = file.map_err(io_error_at(&path))?;
        let bytes = file.bytes().map_err(io_error_at(&path))?;
        let path = suffixed(&kind.path(self.dir, self.base), SWAP_SUFFIX);
        let index = self.context.disk.open(&path, OpenMode::Existing);
        // An entry is smaller than its batch, so the log's size bounds the index.
        let entries = index.and_then(|index| index::load::<E>(index.as_ref(), bytes));
        let Some(entries) = entries.map_err(io_error_at(&path))? else {
            return Ok(false);
        };
        let mut unmatched = entries.iter().peekable();
        for positioned in HeaderIter::new(file.as_ref(), 0, bytes).map_while(Result::ok) {
            unmatched.next_if(|entry| E::from_batch(self.base, &positioned) == Some(**entry));
        }
        Ok(unmatched.next().is_none())
    }

    /// Returns the segments after the first that a new segment ending at `end` replaces.
    fn replaced(&self, end: Offset) -> impl Iterator<Item = Offset> {
        let later = self.logs.range(self.base.next()..);
        later.take_while(move |base| **base < end).copied()
    }

    /// Completes a committed swap. The old segments are removed first, because once the new one is
    /// renamed, only its time index marks the swap as unfinished.
    fn complete(&self, files: &SwapFiles) -> Result<(), OpenError> {
        let end = self.new_segment_end(files)?;
        for base in self.replaced(end) {
            for kind in KINDS {
                self.remove_file(&kind.path(self.dir, base))?;
            }
        }
        if files.swap.contains(&SegmentFile::Log) {
            // An index without a `.swap` file may belong to the old segment, so remove it. It is
            // rebuilt later.
            for kind in &KINDS[..3] {
                if !files.swap.contains(kind) {
                    self.remove_file(&kind.path(self.dir, self.base))?;
                }
            }
        }
        self.sync()?;
        for kind in [
            SegmentFile::TxnIndex,
            SegmentFile::OffsetIndex,
            SegmentFile::Log,
        ] {
            self.rename_to_final(files, kind)?;
        }
        self.sync()?;
        self.rename_to_final(files, SegmentFile::TimeIndex)?;
        self.sync()
    }

    fn rename_to_final(&self, files: &SwapFiles, kind: SegmentFile) -> Result<(), OpenError> {
        // All `.cleaned` files were durable before any was renamed to `.swap`.
        let suffix = if files.swap.contains(&kind) {
            SWAP_SUFFIX
        } else if files.cleaned.contains(&kind) {
            CLEANED_SUFFIX
        } else {
            return Ok(());
        };
        let path = kind.path(self.dir, self.base);
        let renamed = self.context.disk.rename(&suffixed(&path, suffix), &path);
        renamed.map_err(write_error_at(self.context, &path))
    }

    /// Returns the end offset of the new segment, which replaces all segments that start below it.
    ///
    /// Segments are deleted based on this offset, so it is verified: the last batch must have a
    /// valid checksum and be in order, and another segment must start there. One always does,
    /// because a swap replaces only sealed segments and syncs the directory before it commits.
    fn new_segment_end(&self, files: &SwapFiles) -> Result<Offset, OpenError> {
        let final_path = SegmentFile::Log.path(self.dir, self.base);
        let path = if files.swap.contains(&SegmentFile::Log) {
            suffixed(&final_path, SWAP_SUFFIX)
        } else {
            final_path
        };
        let file = self.context.open(&path, OpenMode::Existing);
        let file = file.map_err(io_error_at(&path))?;
        let bytes = file.bytes().map_err(io_error_at(&path))?;
        let corrupt = |position, offset, cause| OpenError::Corrupt {
            file: path.clone(),
            position,
            offset,
            cause,
        };
        let (mut end, mut last) = (self.base, None);
        for positioned in HeaderIter::new(file.as_ref(), 0, bytes) {
            let positioned = match positioned {
                Ok(positioned) => positioned,
                Err(HeaderIterError::Io(source)) => return Err(io_error_at(&path)(source)),
                Err(HeaderIterError::Batch { position, cause }) => {
                    return Err(corrupt(position, end, Damage::Batch(cause)));
                }
            };
            let (expected, found) = (end, positioned.header.base_offset);
            if found < expected {
                let cause = Damage::OffsetOutOfOrder { expected, found };
                return Err(corrupt(positioned.position, end, cause));
            }
            end = positioned.header.next_offset();
            last = Some(positioned);
        }
        if let Some(positioned) = last {
            let read = positioned.read(file.as_ref()).map_err(io_error_at(&path))?;
            read.map_err(|cause| {
                corrupt(
                    positioned.position,
                    positioned.header.base_offset,
                    cause.into(),
                )
            })?;
        }
        if last.is_none() || !self.logs.contains(&end) {
            let later = self.logs.range(end.next()..).next();
            let cause = Damage::SegmentNotContiguous {
                expected: end,
                found: *later.or(self.logs.last()).unwrap_or(&self.base),
            };
            return Err(corrupt(bytes, end, cause));
        }
        Ok(end)
    }

    fn remove(&self, kinds: &BTreeSet<SegmentFile>, suffix: &str) -> Result<(), OpenError> {
        kinds.iter().try_for_each(|kind| {
            self.remove_file(&suffixed(&kind.path(self.dir, self.base), suffix))
        })
    }

    fn remove_file(&self, path: &Path) -> Result<(), OpenError> {
        let removed = ignore_not_found(self.context.disk.remove_file(path)).map(drop);
        removed.map_err(write_error_at(self.context, path))
    }

    fn sync(&self) -> Result<(), OpenError> {
        sync_dir(self.context, self.dir).map_err(write_error_at(self.context, self.dir))
    }
}
