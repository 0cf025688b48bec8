//! Truncates the indexes of a truncated segment, which becomes the active one.

use std::io;

use trimaran_types::Offset;

use crate::disk::{DiskFile, OpenMode};
use crate::log::Log;
use crate::log::shared::SegmentView;
use crate::log::truncate::index_prefix::IndexPrefix;
use crate::segment::index::{self, IndexEntry, IndexTail, Indexer, OffsetEntry, TimeEntry};
use crate::segment::names::SegmentFile;
use crate::segment::scan::{ScanRules, scan};

/// The state of the active segment's indexes after a truncation.
pub(crate) struct TruncatedIndexes {
    pub(crate) offsets: IndexTail<OffsetEntry>,
    pub(crate) times: IndexTail<TimeEntry>,
    pub(crate) indexer: Indexer,
}

impl Log {
    /// Truncates a segment's indexes to the batches below `end`. `was_active` is set if it was
    /// already the active segment.
    pub(crate) fn truncate_indexes(
        &mut self,
        segment: SegmentView,
        end: Offset,
        file: &dyn DiskFile,
        was_active: bool,
    ) -> io::Result<TruncatedIndexes> {
        if was_active {
            self.spill()?;
        }
        let open = |kind| self.shared.file(&segment, kind, OpenMode::OrCreate);
        let offset_file = open(SegmentFile::OffsetIndex)?;
        let time_file = open(SegmentFile::TimeIndex)?;
        let bytes_max = u64::from(self.config.index_bytes_max).saturating_mul(2);
        let offsets = index::load::<OffsetEntry>(offset_file.as_ref(), bytes_max)?;
        let times = index::load::<TimeEntry>(time_file.as_ref(), bytes_max)?;
        let prefix = match (offsets, times) {
            (Some(offsets), Some(times)) => {
                IndexPrefix::verified(file, segment.base, segment.bytes, end, offsets, times)?
            }
            _ => IndexPrefix::empty(segment.base),
        };
        offset_file.truncate((prefix.offsets.len() * OffsetEntry::BYTES) as u64)?;
        time_file.truncate((prefix.times.len() * TimeEntry::BYTES) as u64)?;
        self.reindex_after(segment, file, &prefix)
    }

    /// Removes indexes that could not be truncated, and rebuilds their entries in memory. They are
    /// derived from the records, so this is not fatal.
    pub(crate) fn drop_indexes(
        &self,
        segment: SegmentView,
        file: &dyn DiskFile,
        cause: &io::Error,
    ) -> io::Result<TruncatedIndexes> {
        tracing::warn!(
            dir = %self.dir().display(),
            %cause,
            "cannot truncate an index; it will be rebuilt from the records"
        );
        self.context().files.close_segment(segment.id);
        for kind in [SegmentFile::TimeIndex, SegmentFile::OffsetIndex] {
            self.shared.remove_segment_file(kind, segment.base)?;
        }
        self.reindex_after(segment, file, &IndexPrefix::empty(segment.base))
    }

    /// Combines the retained entries with those from scanning the remaining batches.
    fn reindex_after(
        &self,
        segment: SegmentView,
        file: &dyn DiskFile,
        prefix: &IndexPrefix,
    ) -> io::Result<TruncatedIndexes> {
        let rules = ScanRules {
            compacted: self.config.compacted,
            index_interval_bytes: self.config.index_interval_bytes,
        };
        let scanned = scan(
            file,
            segment.bytes,
            prefix.scan_start(segment.base, None),
            rules,
        )?;
        Ok(TruncatedIndexes {
            offsets: IndexTail {
                written: prefix.offsets.len(),
                pending: scanned.offsets,
            },
            times: IndexTail {
                written: prefix.times.len(),
                pending: scanned.times,
            },
            indexer: scanned.indexer,
        })
    }
}
