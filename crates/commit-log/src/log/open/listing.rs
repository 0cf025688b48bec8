//! [`Listing`] classifies the files in a log's directory. Leftovers of interrupted changes are
//! removed, large ones in the background.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use trimaran_types::Offset;

use super::error::{OpenError, sync_dir, write_error_at};
use crate::dir::context::LogContext;
use crate::disk::DiskEntry;
use crate::disk::atomic_file::TEMPORARY_SUFFIX;
use crate::segment::names::{DELETED_SUFFIX, SegmentFile};

/// The files in a log's directory, grouped by kind.
#[derive(Debug, Default)]
pub(in crate::log) struct Listing {
    /// The size of each segment, by base offset.
    pub segments: BTreeMap<Offset, u64>,
    /// The size of each offset index, by base offset.
    pub offset_indexes: BTreeMap<Offset, u64>,
    pub time_indexes: BTreeMap<Offset, u64>,
    /// The size of each aborted transaction index, by base offset.
    pub aborted: BTreeMap<Offset, u64>,
    /// The log end offsets at which producer snapshots were taken.
    pub snapshots: BTreeSet<Offset>,
}

/// Classifies the directory's files and removes leftovers of interrupted changes.
pub(super) fn list_and_clean_up(
    context: &LogContext,
    dir: &Path,
    entries: Vec<DiskEntry>,
) -> Result<Listing, OpenError> {
    let mut listing = Listing::default();
    let (mut leftovers, mut large_leftovers) = (Vec::new(), Vec::new());
    for entry in entries.into_iter().filter(|entry| !entry.is_dir) {
        match SegmentFile::parse(&entry.name) {
            Some((SegmentFile::Log, base)) => listing.segments.insert(base, entry.bytes),
            Some((SegmentFile::OffsetIndex, base)) => {
                listing.offset_indexes.insert(base, entry.bytes)
            }
            Some((SegmentFile::TimeIndex, base)) => listing.time_indexes.insert(base, entry.bytes),
            Some((SegmentFile::TxnIndex, base)) => listing.aborted.insert(base, entry.bytes),
            Some((SegmentFile::Snapshot, end)) => {
                listing.snapshots.insert(end);
                None
            }
            None => {
                let is_deleted = entry.name.ends_with(DELETED_SUFFIX);
                if is_deleted && context.remover.is_large(entry.bytes) {
                    large_leftovers.push(dir.join(entry.name));
                } else if is_deleted || entry.name.ends_with(TEMPORARY_SUFFIX) {
                    leftovers.push(dir.join(entry.name));
                }
                None
            }
        };
    }
    for (indexes, kind) in [
        (&mut listing.offset_indexes, SegmentFile::OffsetIndex),
        (&mut listing.time_indexes, SegmentFile::TimeIndex),
        (&mut listing.aborted, SegmentFile::TxnIndex),
    ] {
        indexes.retain(|base, _| {
            let has_segment = listing.segments.contains_key(base);
            if !has_segment {
                leftovers.push(kind.path(dir, *base));
            }
            has_segment
        });
    }
    for path in leftovers {
        context
            .disk
            .remove_file(&path)
            .map_err(write_error_at(context, &path))?;
    }
    if !large_leftovers.is_empty() {
        // The previous process may have exited before the renames were durable.
        sync_dir(context, dir).map_err(write_error_at(context, dir))?;
        context.remover.enqueue(large_leftovers);
    }
    Ok(listing)
}
