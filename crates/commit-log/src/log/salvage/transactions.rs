//! Follows the transactions of a surveyed log, and finds those whose markers may be lost in its holes.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;

use trimaran_records::{BatchHeader, EndMarker, RecordBatch, TransactionEnd};
use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::remains::LostMarkers;
use super::survey::{Hole, Part, Run, SurveyedSegment, changed_meanwhile, open_segment};
use crate::disk::{Disk, DiskFile};
use crate::segment::producers::{Sequence, SnapshotProducer};

/// The place of an intact batch.
#[derive(Debug, Clone)]
pub(super) struct BatchLocation {
    /// The base offset of its segment.
    pub segment: Offset,
    pub bytes: Range<u64>,
    pub header: BatchHeader,
}

/// The intact batches of a transaction.
#[derive(Debug, Clone)]
pub(super) struct Transaction {
    pub producer: ProducerId,
    pub epoch: ProducerEpoch,
    /// From its first to its last intact record.
    pub offsets: Range<Offset>,
    pub timestamp: Timestamp,
    /// `None` if all its batches precede the first segment.
    pub last_batch: Option<BatchLocation>,
}

impl Transaction {
    /// Returns the open transaction of a producer in a snapshot.
    pub(super) fn in_snapshot(state: &SnapshotProducer) -> Option<Self> {
        let first = state.transaction_start?;
        Some(Self {
            producer: state.producer,
            epoch: state.epoch,
            offsets: first..first.next(),
            timestamp: state.last_timestamp,
            last_batch: None,
        })
    }

    /// Returns whether the sequence number of `next` shows that `hole` held only this producer's records.
    fn fills(&self, hole: &Range<Offset>, next: &BatchHeader) -> bool {
        let last = self.last_batch.as_ref().map(|batch| batch.header);
        let count = u32::try_from(hole.end.distance_from(hole.start)).ok();
        let (Some(last), Some(next), Some(count)) = (last, next.producer, count) else {
            return false;
        };
        last.producer.is_some_and(|producer| {
            let sequence = Sequence(producer.base_sequence).plus(last.last_offset_delta);
            let is_contiguous = sequence
                .plus(count)
                .is_followed_by(Sequence(next.base_sequence));
            producer.base_sequence >= 0 && producer.epoch == next.epoch && is_contiguous
        })
    }
}

/// A transaction that was open at a hole which may have held its marker.
#[derive(Debug)]
pub(super) struct Interrupted {
    pub transaction: Transaction,
    /// The offsets of the hole.
    pub hole: Range<Offset>,
    /// The producer's next marker, unless a hole interrupts another of its transactions before it.
    pub next_marker: Option<TransactionEnd>,
}

/// How the intact batches of a transaction end.
#[derive(Debug)]
pub(super) enum Ending {
    Marker(Transaction, TransactionEnd),
    Hole(Interrupted),
    /// The transaction is open at the end of the log.
    Open(Transaction),
}

/// Returns whether a transaction is known to have been open after the hole with these offsets.
pub(super) type Outlasts<'a> = dyn Fn(&Transaction, &Range<Offset>) -> io::Result<bool> + 'a;

/// Reports each transaction of a log once.
pub(super) struct TransactionScan<'a> {
    open: BTreeMap<ProducerId, Transaction>,
    /// The transactions that holes have interrupted, until their producers' next markers.
    interrupted: BTreeMap<ProducerId, Interrupted>,
    /// The offsets of the latest hole that may have held a marker.
    last_hole: Option<Range<Offset>>,
    outlasts: &'a Outlasts<'a>,
    on_ending: &'a mut dyn FnMut(Ending),
}

impl<'a> TransactionScan<'a> {
    /// Creates a scan. The transactions `open` have begun before the first segment.
    pub(super) fn new(
        open: Vec<Transaction>,
        outlasts: &'a Outlasts<'a>,
        on_ending: &'a mut dyn FnMut(Ending),
    ) -> Self {
        Self {
            open: open.into_iter().map(|it| (it.producer, it)).collect(),
            interrupted: BTreeMap::new(),
            last_hole: None,
            outlasts,
            on_ending,
        }
    }

    pub(super) fn run(
        mut self,
        disk: &dyn Disk,
        dir: &Path,
        segments: &[SurveyedSegment],
    ) -> io::Result<()> {
        for segment in segments {
            let file = segment.bytes.map(|_| open_segment(disk, dir, segment.base));
            let file = file.transpose()?;
            for part in &segment.parts {
                match (part, &file) {
                    (Part::Run(run), Some(file)) => {
                        self.on_run(file.as_ref(), segment.base, run)?
                    }
                    (Part::Run(_), None) => {}
                    (Part::Hole(hole), _) => self.on_hole(hole)?,
                }
            }
        }
        for interrupted in self.interrupted.into_values() {
            (self.on_ending)(Ending::Hole(interrupted));
        }
        for transaction in self.open.into_values() {
            (self.on_ending)(Ending::Open(transaction));
        }
        Ok(())
    }

    fn on_run(&mut self, file: &dyn DiskFile, segment: Offset, run: &Run) -> io::Result<()> {
        for positioned in run.headers(file) {
            let positioned = positioned?;
            let (header, position) = (positioned.header, positioned.position);
            if header.attributes.is_control() {
                self.on_marker(&positioned.read(file)?.map_err(changed_meanwhile)?);
            } else if header.attributes.is_transactional() {
                self.on_data(BatchLocation {
                    segment,
                    bytes: position..position + header.total_bytes() as u64,
                    header,
                });
            }
        }
        Ok(())
    }

    fn on_data(&mut self, batch: BatchLocation) {
        let header = batch.header;
        let Some(producer) = header.producer else {
            return;
        };
        let mut earlier = self.open.remove(&producer.id);
        let continues = |it: &Interrupted| {
            self.last_hole.as_ref() == Some(&it.hole) && it.transaction.fills(&it.hole, &header)
        };
        if earlier.is_none() && self.interrupted.get(&producer.id).is_some_and(continues) {
            earlier = self
                .interrupted
                .remove(&producer.id)
                .map(|it| it.transaction);
        }
        let first = earlier.map_or(header.base_offset, |it| it.offsets.start);
        let transaction = Transaction {
            producer: producer.id,
            epoch: producer.epoch,
            offsets: first..header.next_offset(),
            timestamp: header.max_timestamp,
            last_batch: Some(batch),
        };
        self.open.insert(producer.id, transaction);
    }

    fn on_marker(&mut self, batch: &RecordBatch) {
        let (Some(producer), Some(marker)) = (batch.header().producer, EndMarker::read(batch))
        else {
            return;
        };
        if let Some(interrupted) = self.interrupted.remove(&producer.id) {
            (self.on_ending)(Ending::Hole(Interrupted {
                next_marker: Some(marker.end),
                ..interrupted
            }));
        }
        if let Some(transaction) = self.open.remove(&producer.id) {
            (self.on_ending)(Ending::Marker(transaction, marker.end));
        }
    }

    fn on_hole(&mut self, hole: &Hole) -> io::Result<()> {
        for marker in &hole.remains.markers {
            self.on_marker(marker);
        }
        let affected: Vec<ProducerId> = match hole.remains.lost_markers {
            LostMarkers::None => return Ok(()),
            LostMarkers::One(producer) if self.open.contains_key(&producer) => vec![producer],
            LostMarkers::One(_) | LostMarkers::Unknown => self.open.keys().copied().collect(),
        };
        self.last_hole = Some(hole.offsets.clone());
        for producer in affected {
            if !(self.outlasts)(&self.open[&producer], &hole.offsets)?
                && let Some(transaction) = self.open.remove(&producer)
            {
                let interrupted = Interrupted {
                    transaction,
                    hole: hole.offsets.clone(),
                    next_marker: None,
                };
                if let Some(earlier) = self.interrupted.insert(producer, interrupted) {
                    (self.on_ending)(Ending::Hole(earlier));
                }
            }
        }
        Ok(())
    }
}
