//! [`Evidence`]: what a log's producer snapshots and transaction indexes show about its holes.
//!
//! Both were written while the lost batches were intact, and both have checksums.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use trimaran_records::TransactionEnd;
use trimaran_types::{Offset, ProducerId};

use super::transactions::Transaction;
use crate::disk::{Disk, DiskEntry, OpenMode, atomic_file, ignore_not_found};
use crate::segment::aborted::{AbortedTransaction, parse_sums};
use crate::segment::names::{SegmentFile, TXN_INDEX_CHECKSUMS};
use crate::segment::producers::{ProducerStates, load_snapshot};

/// A producer snapshot and its offset.
pub(super) type Snapshot = (Offset, Rc<ProducerStates>);

pub(super) struct Evidence<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    snapshots: BTreeSet<Offset>,
    /// The snapshot that was loaded last. Holes are visited in order, so one is enough.
    loaded: RefCell<Option<Snapshot>>,
    /// The entries of the verified indexes, by producer and first offset.
    aborted: BTreeMap<(ProducerId, Offset), AbortedTransaction>,
    /// The offsets at which there may have been abort markers that `aborted` lacks.
    unindexed: Vec<Range<Offset>>,
}

impl<'a> Evidence<'a> {
    /// Reads the files among `entries`. The checksums of the indexes are current below `recovery_point`.
    pub(super) fn read(
        disk: &'a dyn Disk,
        dir: &'a Path,
        entries: &[DiskEntry],
        recovery_point: Offset,
    ) -> io::Result<Self> {
        let bases_of = |kind: SegmentFile| -> BTreeSet<Offset> {
            let files = entries.iter().filter_map(|it| SegmentFile::parse(&it.name));
            files.filter(|it| it.0 == kind).map(|it| it.1).collect()
        };
        let sums = atomic_file::read_text(disk, &dir.join(TXN_INDEX_CHECKSUMS))?;
        let sums = sums.as_deref().and_then(parse_sums);
        // Without the checksums, a log that has lost its indexes looks like one without aborts.
        let indexed_end = sums.as_ref().map_or(Offset::ZERO, |_| recovery_point);
        let mut evidence = Self {
            disk,
            dir,
            snapshots: bases_of(SegmentFile::Snapshot),
            loaded: RefCell::default(),
            aborted: BTreeMap::new(),
            unindexed: vec![indexed_end..Offset(i64::MAX)],
        };
        let (sums, segments) = (sums.unwrap_or_default(), bases_of(SegmentFile::Log));
        let mut indexes = bases_of(SegmentFile::TxnIndex);
        indexes.extend(sums.keys());
        for base in indexes {
            let sum = sums.get(&base).copied().unwrap_or_default();
            let path = SegmentFile::TxnIndex.path(dir, base);
            let mut is_complete = false;
            if let Some(file) = ignore_not_found(disk.open(&path, OpenMode::Existing))?
                && let Some(entries) = sum.read_from(file.as_ref())?
            {
                is_complete = sum.bytes() == Some(file.bytes()?);
                let keyed = entries.into_iter().map(|it| ((it.producer, it.first), it));
                evidence.aborted.extend(keyed);
            }
            if !is_complete {
                let next = segments.range(base.next()..).next();
                let end = next.copied().unwrap_or(Offset(i64::MAX));
                evidence.unindexed.push(base..end);
            }
        }
        Ok(evidence)
    }

    /// Returns the first valid snapshot at or after `offset`.
    pub(super) fn snapshot_from(&self, offset: Offset) -> io::Result<Option<Snapshot>> {
        let mut loaded = self.loaded.borrow_mut();
        for &end in self.snapshots.range(offset..) {
            if loaded.as_ref().is_none_or(|(at, _)| *at != end) {
                *loaded = load_snapshot(self.disk, self.dir, end)?.map(|it| (end, Rc::new(it)));
            }
            if loaded.is_some() {
                return Ok(loaded.clone());
            }
        }
        Ok(None)
    }

    fn abort_of(&self, transaction: &Transaction) -> Option<&AbortedTransaction> {
        let (producer, first) = (transaction.producer, transaction.offsets.start);
        let (_, entry) = self.aborted.range(..=(producer, first)).next_back()?;
        (entry.producer == producer && entry.last > first).then_some(entry)
    }

    /// Returns whether `transaction` is known to have been open after `hole`.
    pub(super) fn outlasts(
        &self,
        transaction: &Transaction,
        hole: &Range<Offset>,
    ) -> io::Result<bool> {
        if let Some(abort) = self.abort_of(transaction) {
            return Ok(abort.last >= hole.end);
        }
        let snapshot = self.snapshot_from(hole.end)?;
        let state = snapshot.and_then(|(_, states)| states.find(transaction.producer));
        let start = state.and_then(|state| state.transaction_start);
        Ok(start.is_some_and(|start| start <= transaction.offsets.start))
    }

    /// Returns the outcome of a transaction that is not known to outlast `hole`, if there is proof.
    pub(super) fn outcome(
        &self,
        transaction: &Transaction,
        hole: &Range<Offset>,
    ) -> io::Result<Option<TransactionEnd>> {
        if self.abort_of(transaction).is_some() {
            return Ok(Some(TransactionEnd::Abort));
        }
        // The transaction has ended before the snapshot, and all aborts until then are known.
        let is_committed = self.snapshot_from(hole.end)?.is_some_and(|(end, _)| {
            let mut unindexed = self.unindexed.iter();
            !unindexed.any(|range| range.start < end && hole.start < range.end)
        });
        Ok(is_committed.then_some(TransactionEnd::Commit))
    }
}
