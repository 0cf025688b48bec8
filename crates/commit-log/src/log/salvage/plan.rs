//! [`Plan`]: the edits that turn a surveyed log into a valid one.
//!
//! A hole is replaced with batches without records, like those that compaction leaves, and with the
//! markers that it must provide. No such batch spans a boundary between two lost batches, because a
//! follower's log may end there. The other lost offsets therefore become a gap.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use trimaran_records::{
    BatchHeader, BatchProducer, EndMarker, RecordBatch, TransactionEnd, fillers,
};
use trimaran_types::offset_ranges::merged;
use trimaran_types::{LeaderEpoch, Offset};

use super::evidence::Evidence;
use super::survey::{Hole, Part, Run, SurveyedSegment, open_segment, runs};
use super::transactions::{Ending, Interrupted, Transaction, TransactionScan};
use crate::disk::{Disk, DiskFile};
use crate::segment::epochs::EpochCache;
use crate::segment::loss_report::LossReport;
use crate::segment::producers::SnapshotProducer;

/// The position of the leader epoch in a batch.
const EPOCH_BYTES: Range<u64> = 12..16;

/// The bytes that an [`Edit`] inserts.
#[derive(Debug)]
pub(super) enum Content {
    Bytes(Vec<u8>),
    /// A part of another file.
    File(Arc<dyn DiskFile>, Range<u64>),
}

/// Replaces some bytes of a segment.
#[derive(Debug)]
pub(super) struct Edit {
    pub bytes: Range<u64>,
    pub replacement: Content,
    /// The first offset of the replaced bytes, if they held records and are therefore saved.
    pub saved_as: Option<Offset>,
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The edits of each segment that changes, by base offset.
    pub edits: BTreeMap<Offset, Vec<Edit>>,
    /// Whether the edits leave offsets that no batch covers.
    pub leaves_gaps: bool,
    pub loss: LossReport,
}

/// A marker that a hole must provide.
struct RequiredMarker {
    transaction: Transaction,
    /// `None` if the outcome is lost, in which case the transaction is aborted.
    outcome: Option<TransactionEnd>,
}

/// The inputs of a [`Plan`].
pub(super) struct Planner<'a> {
    pub disk: &'a dyn Disk,
    pub dir: &'a Path,
    pub segments: &'a [SurveyedSegment],
    pub evidence: &'a Evidence<'a>,
    pub epochs: &'a EpochCache,
    pub current_epoch: LeaderEpoch,
    /// Records below this offset were deleted, so their loss is not reported.
    pub log_start: Offset,
    pub gaps_allowed: bool,
}

impl Planner<'_> {
    pub(super) fn run(&self) -> io::Result<Plan> {
        let mut plan = Plan::default();
        let mut markers = self.required_markers(&mut plan)?;
        let mut later_epochs = runs(self.segments).map(|run| run.epoch).peekable();
        let mut latest = LeaderEpoch::FIRST;
        let parts = self
            .segments
            .iter()
            .flat_map(|segment| segment.parts.iter().map(move |part| (segment.base, part)));
        for (base, part) in parts {
            match part {
                Part::Run(run) => {
                    latest = later_epochs.next().unwrap_or(latest);
                    self.correct_epoch(&mut plan, base, run)?;
                }
                Part::Hole(hole) => {
                    let next = later_epochs.peek().copied();
                    let epochs = (latest, next.unwrap_or(self.current_epoch).max(latest));
                    let key = (hole.offsets.start, hole.offsets.end);
                    let markers = markers.remove(&key).unwrap_or_default();
                    let replacement = Content::Bytes(self.fill(&mut plan, hole, markers, epochs)?);
                    plan.edits.entry(base).or_default().push(Edit {
                        bytes: hole.bytes.clone(),
                        replacement,
                        saved_as: Some(hole.offsets.start),
                    });
                }
            }
        }
        plan.loss.lost = self.normalise(plan.loss.lost);
        plan.loss.aborted = self.normalise(plan.loss.aborted);
        Ok(plan)
    }

    /// Returns the markers that each hole must provide, by the hole's offsets.
    fn required_markers(
        &self,
        plan: &mut Plan,
    ) -> io::Result<BTreeMap<(Offset, Offset), Vec<RequiredMarker>>> {
        let mut required: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for interrupted in self.interrupted_transactions()? {
            let Interrupted {
                transaction,
                hole,
                next_marker,
            } = interrupted;
            let outcome = self.evidence.outcome(&transaction, &hole)?;
            if outcome.is_none() {
                plan.loss.aborted.push(transaction.offsets.clone());
            }
            if next_marker != Some(outcome.unwrap_or(TransactionEnd::Abort)) {
                let marker = RequiredMarker {
                    transaction,
                    outcome,
                };
                required
                    .entry((hole.start, hole.end))
                    .or_default()
                    .push(marker);
            }
        }
        Ok(required)
    }

    fn interrupted_transactions(&self) -> io::Result<Vec<Interrupted>> {
        let mut parts = self.segments.iter().flat_map(|segment| &segment.parts);
        if !parts.any(|part| matches!(part, Part::Hole(_))) {
            return Ok(Vec::new());
        }
        let first = self.segments[0].base;
        let snapshot = self.evidence.snapshot_from(first)?;
        let producers = snapshot.filter(|it| it.0 == first).map(|it| it.1.all());
        let open = producers.iter().flatten();
        let open = open.filter_map(Transaction::in_snapshot).collect();
        let mut interrupted = Vec::new();
        let mut on_ending = |ending| {
            if let Ending::Hole(transaction) = ending {
                interrupted.push(transaction);
            }
        };
        let outlasts = |it: &Transaction, hole: &Range<Offset>| self.evidence.outlasts(it, hole);
        let scan = TransactionScan::new(open, &outlasts, &mut on_ending);
        scan.run(self.disk, self.dir, self.segments)?;
        Ok(interrupted)
    }

    fn correct_epoch(&self, plan: &mut Plan, base: Offset, run: &Run) -> io::Result<()> {
        if run.stored_epoch == Some(run.epoch) {
            return Ok(());
        }
        let file = open_segment(self.disk, self.dir, base)?;
        for batch in run.headers(file.as_ref()) {
            let position = batch?.position;
            plan.edits.entry(base).or_default().push(Edit {
                bytes: position + EPOCH_BYTES.start..position + EPOCH_BYTES.end,
                replacement: Content::Bytes(run.epoch.0.to_be_bytes().to_vec()),
                saved_as: None,
            });
        }
        Ok(())
    }

    /// Returns the batches that replace a hole. Their epochs are between `lowest` and `highest`.
    fn fill(
        &self,
        plan: &mut Plan,
        hole: &Hole,
        mut markers: Vec<RequiredMarker>,
        (lowest, highest): (LeaderEpoch, LeaderEpoch),
    ) -> io::Result<Vec<u8>> {
        let mut batches = Replacement::new(hole.offsets.clone());
        for marker in &hole.remains.markers {
            batches.insert(marker.header().base_offset, marker.clone());
        }
        plan.loss.lost.extend(batches.free_ranges());
        // A producer whose last batch is lost can continue with its next sequence number.
        let snapshot = self.evidence.snapshot_from(hole.offsets.end)?;
        for producer in snapshot.iter().flat_map(|(_, states)| states.all()) {
            batches.insert_last_batch_of(&producer);
        }
        if !self.gaps_allowed {
            for offsets in &hole.remains.data {
                batches.insert_filler(offsets.clone());
            }
        }
        markers.sort_by_key(|marker| marker.outcome.is_none());
        for marker in markers {
            // A follower whose log ends within the hole is most likely to fetch the last offsets.
            match batches.free_ranges().last() {
                Some(free) => batches.insert(free.end.plus(-1), marker.to_batch()),
                None => self.abort_in_place(plan, marker),
            }
        }
        let epoch_starts = self.epochs.entries().iter().map(|entry| entry.start);
        for offset in epoch_starts.chain([hole.offsets.end.plus(-1)]) {
            batches.insert_filler(offset..offset.next());
        }
        plan.leaves_gaps |= !batches.free_ranges().is_empty();
        let mut bytes = Vec::new();
        for (offset, batch) in batches.batches {
            let epoch = self.epochs.epoch_at(offset).unwrap_or(lowest);
            bytes.extend_from_slice(batch.stamped(offset, epoch.clamp(lowest, highest)).bytes());
        }
        Ok(bytes)
    }

    /// Aborts a transaction for whose marker the hole has no offset, by replacing its last batch.
    fn abort_in_place(&self, plan: &mut Plan, marker: RequiredMarker) {
        let Some(last) = marker.transaction.last_batch.clone() else {
            return;
        };
        let offsets = last.header.base_offset..last.header.next_offset();
        let run = runs(self.segments).find(|run| run.offsets.contains(&offsets.start));
        let epoch = run.map_or(LeaderEpoch::FIRST, |run| run.epoch);
        if marker.outcome == Some(TransactionEnd::Commit) {
            plan.loss.aborted.push(marker.transaction.offsets.clone());
        }
        let abort = RequiredMarker {
            outcome: None,
            ..marker
        };
        let abort = abort.to_batch().stamped(last.header.last_offset(), epoch);
        plan.edits.entry(last.segment).or_default().push(Edit {
            bytes: last.bytes,
            replacement: Content::Bytes(abort.bytes().to_vec()),
            saved_as: Some(offsets.start),
        });
        plan.leaves_gaps |= last.header.last_offset_delta > 0;
        plan.loss.lost.push(offsets);
    }

    /// Sorts and merges ranges, and removes the offsets below the log start.
    fn normalise(&self, ranges: Vec<Range<Offset>>) -> Vec<Range<Offset>> {
        let kept = ranges
            .into_iter()
            .map(|it| it.start.max(self.log_start)..it.end);
        merged(kept, usize::MAX)
    }
}

impl RequiredMarker {
    fn to_batch(&self) -> RecordBatch {
        let marker = EndMarker {
            end: self.outcome.unwrap_or(TransactionEnd::Abort),
            // The lowest epoch fences no coordinator.
            coordinator_epoch: 0,
            timestamp: self.transaction.timestamp,
        };
        marker.to_batch(self.transaction.producer, self.transaction.epoch)
    }
}

/// The batches that replace a hole, by base offset.
struct Replacement {
    offsets: Range<Offset>,
    batches: BTreeMap<Offset, RecordBatch>,
}

fn end_of(base: Offset, batch: &RecordBatch) -> Offset {
    base.plus(i64::from(batch.header().last_offset_delta) + 1)
}

impl Replacement {
    const fn new(offsets: Range<Offset>) -> Self {
        Self {
            offsets,
            batches: BTreeMap::new(),
        }
    }

    /// Adds a batch at `base`, unless one of its offsets is taken or lies outside the hole.
    fn insert(&mut self, base: Offset, batch: RecordBatch) {
        let end = end_of(base, &batch);
        let previous = self.batches.range(..end).next_back();
        let is_free = previous.is_none_or(|(at, previous)| end_of(*at, previous) <= base);
        if is_free && self.offsets.start <= base && end <= self.offsets.end {
            self.batches.insert(base, batch);
        }
    }

    fn insert_filler(&mut self, offsets: Range<Offset>) {
        if self.offsets.contains(&offsets.start) {
            for filler in fillers(offsets.start, offsets.end) {
                self.insert(filler.header().base_offset, filler);
            }
        }
    }

    /// Adds an empty copy of a producer's last batch, if that is in the hole. An idempotency key gets
    /// none, so that its retry is stored.
    fn insert_last_batch_of(&mut self, state: &SnapshotProducer) {
        let lost = state
            .last_batch
            .filter(|(first, _)| self.offsets.contains(first) && !state.producer.is_key_derived());
        let Some(filler) = lost.and_then(|(first, last)| fillers(first, last.next()).next()) else {
            return;
        };
        let filler = *filler.header();
        let producer = Some(BatchProducer {
            id: state.producer,
            epoch: state.epoch,
            base_sequence: state.last_sequence.minus(filler.last_offset_delta).0,
        });
        if let Ok(batch) = RecordBatch::assemble(&BatchHeader { producer, ..filler }, &[]) {
            self.insert(filler.base_offset, batch);
        }
    }

    fn free_ranges(&self) -> Vec<Range<Offset>> {
        let (mut free, mut start) = (Vec::new(), self.offsets.start);
        for (base, batch) in &self.batches {
            free.push(start..*base);
            start = end_of(*base, batch);
        }
        free.push(start..self.offsets.end);
        free.retain(|range| !range.is_empty());
        free
    }
}
