//! Inspects a log's transaction indexes and producer snapshots.

use std::path::Path;

use trimaran_types::Offset;

use super::reporter::{InspectStop, Reporter};
use super::{Finding, InspectEvent, Problem, Severity};
use crate::disk::{Disk, OpenMode, ignore_not_found};
use crate::segment::aborted::AbortedTransaction;
use crate::segment::index::{self, IndexEntry as _};
use crate::segment::names::SegmentFile;
use crate::segment::producers::read_snapshot;

/// The maximum transaction index size that is read, which equals the maximum segment size.
const FILE_BYTES_MAX: u64 = i32::MAX as u64;

/// Inspects the transaction index of the segment at `base`, if it exists. The file has no checksum;
/// one that ends in a partial entry is rebuilt from the batches.
pub(super) fn aborted(
    disk: &dyn Disk,
    dir: &Path,
    base: Offset,
    reporter: &mut Reporter<'_, '_>,
) -> Result<(), InspectStop> {
    let path = SegmentFile::TxnIndex.path(dir, base);
    let Some(file) = ignore_not_found(disk.open(&path, OpenMode::Existing))? else {
        return Ok(());
    };
    let bytes = file.bytes()?;
    let entry_bytes = AbortedTransaction::BYTES as u64;
    if !bytes.is_multiple_of(entry_bytes) {
        let problem = Problem::PartialEntry { bytes };
        return reporter.report(Finding::new(&path, Severity::Rebuilt, problem));
    }
    let entries = index::load::<AbortedTransaction>(file.as_ref(), FILE_BYTES_MAX)?;
    let entries = entries.unwrap_or_default();
    if entries.len() as u64 * entry_bytes != bytes {
        let problem = Problem::AbortedTransactions;
        return reporter.report(Finding::new(&path, Severity::Damage, problem));
    }
    let mut entries = entries.iter();
    entries.try_for_each(|entry| reporter.emit(&InspectEvent::Aborted(entry)))
}

/// Inspects every snapshot. A corrupt one only slows down the next start.
pub(super) fn snapshots(
    disk: &dyn Disk,
    dir: &Path,
    reporter: &mut Reporter<'_, '_>,
) -> Result<(), InspectStop> {
    let mut names: Vec<String> = disk
        .list(dir)?
        .into_iter()
        .map(|entry| entry.name)
        .filter(|name| matches!(SegmentFile::parse(name), Some((SegmentFile::Snapshot, _))))
        .collect();
    names.sort();
    for path in names.into_iter().map(|name| dir.join(name)) {
        let file = disk.open(&path, OpenMode::Existing)?;
        let Some(producers) = read_snapshot(file.as_ref())? else {
            reporter.report(Finding::new(&path, Severity::Rebuilt, Problem::Snapshot))?;
            continue;
        };
        reporter.emit(&InspectEvent::Snapshot {
            file: &path,
            producers: producers.len(),
        })?;
        for producer in &producers {
            reporter.emit(&InspectEvent::Producer(producer))?;
        }
    }
    Ok(())
}
