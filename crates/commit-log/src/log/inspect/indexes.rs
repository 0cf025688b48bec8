//! Checks a segment's index files against its batches.
//!
//! Trailing zeros are ignored, because Kafka preallocates index files until the segment is rolled.

use std::path::Path;

use trimaran_types::{Offset, Timestamp};

use super::reporter::{InspectStop, Reporter};
use super::{Finding, InspectEvent, Problem, Severity};
use crate::disk::{Disk, OpenMode, ignore_not_found};
use crate::segment::index::{IndexEntry, OffsetEntry, TimeEntry};
use crate::segment::names::SegmentFile;

/// The maximum index size that is inspected; `segment.index.bytes` has 31 bits.
const INDEX_BYTES_MAX: u64 = i32::MAX as u64;

/// The scanned batches that the indexes are checked against. Each entry holds a batch's last offset
/// relative to the base, its position, and the largest timestamp up to that batch.
#[derive(Debug, Default)]
pub(super) struct ScannedBatches {
    batches: Vec<(u32, u64, Timestamp)>,
}

impl ScannedBatches {
    /// Records a batch. Batches must be added in file order.
    pub(super) fn add(&mut self, base: Offset, last: Offset, position: u64, max: Timestamp) {
        let Ok(relative) = u32::try_from(last.distance_from(base)) else {
            return;
        };
        let largest = self
            .batches
            .last()
            .map_or(max, |previous| previous.2.max(max));
        self.batches.push((relative, position, largest));
    }

    fn ending_with(&self, last: u32) -> Option<&(u32, u64, Timestamp)> {
        let at = self
            .batches
            .binary_search_by_key(&last, |batch| batch.0)
            .ok()?;
        self.batches.get(at)
    }

    fn end(&self) -> Option<u32> {
        self.batches.last().map(|batch| batch.0)
    }
}

/// Checks both indexes of the segment at `base`. Unless `is_complete` is set, the scan stopped
/// early, so entries after the last valid batch cannot be checked.
pub(super) fn inspect(
    disk: &dyn Disk,
    dir: &Path,
    base: Offset,
    scanned: &ScannedBatches,
    is_complete: bool,
    reporter: &mut Reporter<'_, '_>,
) -> Result<(), InspectStop> {
    let is_checkable = |last: u32| is_complete || scanned.end().is_some_and(|end| last <= end);
    let offset_problem = |number: u64, entry: OffsetEntry| {
        let matching = scanned.ending_with(entry.last);
        let agrees = matching.is_some_and(|batch| batch.1 == u64::from(entry.position));
        (!agrees && is_checkable(entry.last)).then_some(Problem::NoSuchBatch {
            number,
            position: entry.position,
            last: base.plus(i64::from(entry.last)),
        })
    };
    let offset_event = |entry: OffsetEntry| InspectEvent::OffsetEntry {
        last: base.plus(i64::from(entry.last)),
        position: entry.position,
    };
    let file = SegmentFile::OffsetIndex.path(dir, base);
    inspect_index(disk, &file, offset_problem, offset_event, reporter)?;
    let time_problem = |number: u64, entry: TimeEntry| {
        let largest = scanned
            .ending_with(entry.relative_offset)
            .map(|batch| batch.2);
        let differs = largest != Some(entry.timestamp);
        (differs && is_checkable(entry.relative_offset)).then_some(Problem::WrongTimestamp {
            number,
            timestamp: entry.timestamp,
            last: base.plus(i64::from(entry.relative_offset)),
            largest,
        })
    };
    let time_event = |entry: TimeEntry| InspectEvent::TimeEntry {
        timestamp: entry.timestamp,
        last: base.plus(i64::from(entry.relative_offset)),
    };
    let file = SegmentFile::TimeIndex.path(dir, base);
    inspect_index(disk, &file, time_problem, time_event, reporter)
}

fn inspect_index<E: IndexEntry>(
    disk: &dyn Disk,
    file: &Path,
    problem: impl Fn(u64, E) -> Option<Problem>,
    to_event: impl Fn(E) -> InspectEvent<'static>,
    reporter: &mut Reporter<'_, '_>,
) -> Result<(), InspectStop> {
    // A sealed segment may have no index; readers then scan its batches.
    let Some(open) = ignore_not_found(disk.open(file, OpenMode::Existing))? else {
        return Ok(());
    };
    let bytes = open.bytes()?;
    let entry_finding = |number: u64, problem| Finding {
        position: Some(number * E::BYTES as u64),
        ..Finding::new(file, Severity::Rebuilt, problem)
    };
    if bytes > INDEX_BYTES_MAX || bytes % E::BYTES as u64 != 0 {
        let problem = Problem::PartialEntry { bytes };
        return reporter.report(Finding::new(file, Severity::Rebuilt, problem));
    }
    let mut content = Vec::new();
    let bytes_max = usize::try_from(bytes).unwrap_or(usize::MAX);
    open.read_at(0, bytes_max, &mut content)?;
    let content = trim_trailing_zeros(&content, E::BYTES);
    let mut previous: Option<E> = None;
    for (number, entry) in (0..).zip(content.chunks_exact(E::BYTES).filter_map(E::decode)) {
        if previous.is_some_and(|previous| !entry.follows(previous)) {
            // Lookups use binary search, so one unordered entry invalidates the file.
            return reporter.report(entry_finding(number, Problem::NotIncreasing { number }));
        }
        previous = Some(entry);
        if let Some(problem) = problem(number, entry) {
            reporter.report(entry_finding(number, problem))?;
        }
    }
    let mut entries = content.chunks_exact(E::BYTES).filter_map(E::decode);
    entries.try_for_each(|entry| reporter.emit(&to_event(entry)))
}

/// Removes trailing all-zero entries. Only the first entry of an index can legitimately be zero.
fn trim_trailing_zeros(content: &[u8], entry_bytes: usize) -> &[u8] {
    let used = content
        .chunks_exact(entry_bytes)
        .rposition(|entry| entry.iter().any(|byte| *byte != 0));
    let entries = used.map_or(0, |last| last + 1);
    &content[..entries * entry_bytes]
}
