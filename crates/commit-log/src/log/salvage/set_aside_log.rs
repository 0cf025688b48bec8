//! [`SetAsideLog`]: reads the intact batches of a log that no broker serves, with their outcomes.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_records::{BatchHeader, RecordBatch, TransactionEnd};
use trimaran_types::{LeaderEpoch, Offset, ProducerId, TopicId};

use super::list_segments;
use super::survey::{Part, Survey, SurveyedSegment, changed_meanwhile, open_segment};
use super::transactions::{Ending, Transaction, TransactionScan};
use crate::dir::context::LogContext;
use crate::disk::overlay::OverlayDisk;
use crate::disk::{Disk, DiskFile, ReadOnlyDisk};
use crate::log::swap::finish_swap::finish_swap;
use crate::segment::header_iter::PositionedHeader;
use crate::segment::names::GAPS_ALLOWED;
use crate::segment::partition_metadata;

/// The most bytes that resolving an interrupted compaction may write to memory.
const OVERLAY_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// The bytes after which [`SetAsideLog::read`] returns.
const READ_BYTES: usize = 1024 * 1024;

/// Whether the records of a batch count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BatchOutcome {
    /// The batch belongs to a committed transaction, or to none.
    Committed,
    /// The batch belongs to an aborted transaction.
    Aborted,
    /// The log lacks the marker of the batch's transaction.
    Undecided,
}

/// A position for [`SetAsideLog::read`]: a segment's index, a part's index and a file position.
type Cursor = (usize, usize, u64);

/// Returns the offset and the leader epoch of the last intact record of the damaged log in `dir`. It verifies only
/// the segments from the one with that record on. Blocks.
///
/// # Errors
/// Fails on an I/O error.
pub fn last_intact_record(
    disk: &dyn Disk,
    dir: &Path,
) -> io::Result<Option<(Offset, LeaderEpoch)>> {
    for segment in list_segments(&disk.list(dir)?).into_iter().rev() {
        let survey = Survey {
            disk,
            dir,
            segments: [segment].into(),
            known_end: Offset::ZERO,
            gaps_allowed: true,
        };
        let segments = survey.run()?;
        let mut parts = segments.iter().flat_map(|segment| &segment.parts).rev();
        let last = parts.find_map(|part| match part {
            Part::Run(run) => Some((run.offsets.end.plus(-1), run.epoch)),
            Part::Hole(_) => None,
        });
        if last.is_some() {
            return Ok(last);
        }
    }
    Ok(None)
}

/// A log that is only read. It may be damaged, and its disk may be read-only.
#[derive(Debug)]
pub struct SetAsideLog {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    segments: Vec<SurveyedSegment>,
    /// The end offset and outcome of the transactions that were not committed, by producer and first offset.
    uncommitted: BTreeMap<(ProducerId, Offset), (Offset, BatchOutcome)>,
    cursor: Cursor,
}

impl SetAsideLog {
    /// Returns the offset from which the log had records before any compaction, or `None` if it has no segment.
    pub fn start(&self) -> Option<Offset> {
        self.segments.first().map(|segment| segment.base)
    }

    /// Verifies every batch in `dir`, and determines the outcome of every transaction. Blocks.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the files of an interrupted compaction are damaged.
    pub fn open(disk: Arc<dyn Disk>, dir: &Path) -> io::Result<Self> {
        let disk: Arc<dyn Disk> = Arc::new(OverlayDisk::new(
            ReadOnlyDisk::wrap(disk),
            OVERLAY_BYTES_MAX,
        ));
        let context = LogContext::standalone(Arc::clone(&disk), dir.parent().unwrap_or(dir));
        let entries = finish_swap(&context, dir, disk.list(dir)?).map_err(io::Error::other)?;
        let survey = Survey {
            disk: disk.as_ref(),
            dir,
            segments: list_segments(&entries),
            known_end: Offset::ZERO,
            gaps_allowed: entries.iter().any(|entry| entry.name == GAPS_ALLOWED),
        };
        let segments = survey.run()?;
        let mut uncommitted = BTreeMap::new();
        let mut on_ending = |ending| {
            let (transaction, outcome) = match ending {
                Ending::Marker(_, TransactionEnd::Commit) => return,
                Ending::Marker(it, TransactionEnd::Abort) => (it, BatchOutcome::Aborted),
                Ending::Hole(it) => (it.transaction, BatchOutcome::Undecided),
                Ending::Open(it) => (it, BatchOutcome::Undecided),
            };
            let Range { start, end } = transaction.offsets;
            uncommitted.insert((transaction.producer, start), (end, outcome));
        };
        let outlasts = |_: &Transaction, _: &Range<Offset>| Ok(false);
        let scan = TransactionScan::new(Vec::new(), &outlasts, &mut on_ending);
        scan.run(disk.as_ref(), dir, &segments)?;
        Ok(Self {
            disk,
            dir: dir.to_owned(),
            segments,
            uncommitted,
            cursor: Cursor::default(),
        })
    }

    /// Returns the topic id, if it is readable.
    pub fn topic_id(&self) -> Option<TopicId> {
        partition_metadata::read(self.disk.as_ref(), &self.dir)
    }

    /// Returns the number of bytes that belong to no intact batch.
    pub fn damaged_bytes(&self) -> u64 {
        let parts = self.segments.iter().flat_map(|segment| &segment.parts);
        let bytes = parts.map(|part| match part {
            Part::Hole(hole) => hole.bytes.end - hole.bytes.start,
            Part::Run(_) => 0,
        });
        bytes.sum()
    }

    /// Makes [`Self::read`] start again at the first batch.
    pub fn rewind(&mut self) {
        self.cursor = Cursor::default();
    }

    /// Returns the next data batches in offset order, or none at the end of the log. Blocks.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn read(&mut self) -> io::Result<Vec<(RecordBatch, BatchOutcome)>> {
        let (mut batches, mut bytes) = (Vec::new(), 0);
        while let Some(segment) = self.segments.get(self.cursor.0) {
            let Some(part) = segment.parts.get(self.cursor.1) else {
                self.cursor = (self.cursor.0 + 1, 0, 0);
                continue;
            };
            if let Part::Run(run) = part {
                let file = open_segment(self.disk.as_ref(), &self.dir, segment.base)?;
                let mut rest = run.clone();
                rest.bytes.start = rest.bytes.start.max(self.cursor.2);
                for positioned in rest.headers(file.as_ref()) {
                    let positioned = positioned?;
                    if bytes >= READ_BYTES {
                        self.cursor.2 = positioned.position;
                        return Ok(batches);
                    }
                    if !positioned.header.attributes.is_control() {
                        bytes += positioned.header.total_bytes();
                        batches.push(self.read_batch(file.as_ref(), &positioned)?);
                    }
                }
            }
            self.cursor.1 += 1;
        }
        Ok(batches)
    }

    fn read_batch(
        &self,
        file: &dyn DiskFile,
        positioned: &PositionedHeader,
    ) -> io::Result<(RecordBatch, BatchOutcome)> {
        let batch = positioned.read(file)?.map_err(changed_meanwhile)?;
        Ok((batch, self.outcome(&positioned.header)))
    }

    fn outcome(&self, header: &BatchHeader) -> BatchOutcome {
        let producer = header
            .producer
            .filter(|_| header.attributes.is_transactional());
        let uncommitted = producer.and_then(|producer| {
            let key = (producer.id, header.base_offset);
            let ((id, _), (end, outcome)) = self.uncommitted.range(..=key).next_back()?;
            (*id == producer.id && header.base_offset < *end).then_some(*outcome)
        });
        uncommitted.unwrap_or(BatchOutcome::Committed)
    }
}
