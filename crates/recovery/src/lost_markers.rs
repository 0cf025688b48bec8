//! [`Transactions`]: follows the transactions of a partition's objects, and replaces the markers of a lost one.
//!
//! Without its marker, a transaction would end like the next one of its producer. The index of every segment
//! lists the aborted transactions that overlap it, so the outcome of each intact record is known.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use trimaran_types::replica::AbortedRange;
use trimaran_types::{Offset, ProducerEpoch, ProducerId};

/// A transaction whose marker is not uploaded yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTransaction {
    /// Its producer.
    pub producer: ProducerId,
    /// The producer's epoch.
    pub epoch: ProducerEpoch,
    /// The offset of its first record.
    pub first: Offset,
}

impl OpenTransaction {
    /// Applies the next transactional batch, which this value describes, to the `open` transactions.
    pub fn apply_to(self, open: &mut Vec<Self>, is_marker: bool) {
        if is_marker {
            open.retain(|it| it.producer != self.producer);
        } else if open.iter().all(|it| it.producer != self.producer) {
            open.push(self);
        }
    }
}

/// A marker in place of a lost one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    /// The transaction that it ends.
    pub transaction: OpenTransaction,
    /// Whether it aborts the transaction.
    pub is_abort: bool,
}

/// The transactions at the end of the objects so far.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transactions {
    open: Vec<OpenTransaction>,
    /// The aborted transactions whose markers come later.
    aborted: Vec<AbortedRange>,
}

impl Transactions {
    /// Begins before the first object. The `aborted` transactions take precedence over those in the indexes.
    pub const fn new(aborted: Vec<AbortedRange>) -> Self {
        Self {
            open: Vec::new(),
            aborted,
        }
    }

    /// Passes an intact segment that ends at `end`. Each of its `batches` comes with whether it is a marker.
    pub fn pass(
        &mut self,
        batches: &[(OpenTransaction, bool)],
        aborted: &[AbortedRange],
        end: Offset,
    ) {
        for (batch, is_marker) in batches.iter().filter(|(batch, _)| batch.first < end) {
            batch.apply_to(&mut self.open, *is_marker);
        }
        for range in aborted {
            if !self.aborted.contains(range) {
                self.aborted.push(*range);
            }
        }
        self.aborted.retain(|range| range.last >= end);
    }

    /// Passes the `lost` offsets, and returns the markers to write there. `unfinished` are the transactions that are
    /// open at the end of the last object.
    pub fn pass_lost(
        &mut self,
        lost: Range<Offset>,
        unfinished: &[OpenTransaction],
    ) -> BTreeMap<Offset, Marker> {
        let mut markers = BTreeMap::new();
        let mut committed = Vec::new();
        for transaction in std::mem::take(&mut self.open) {
            let covers = |producer, first| producer == transaction.producer && first < lost.start;
            let abort = (self.aborted.iter()).find(|it| covers(it.producer, it.first));
            let is_unfinished = unfinished.iter().any(|it| covers(it.producer, it.first));
            match abort {
                None if !is_unfinished => committed.push(transaction),
                Some(abort) if !is_unfinished && abort.last < lost.end => {
                    markers.insert(abort.last, Marker::of(transaction, true));
                }
                _ => self.open.push(transaction),
            }
        }
        // A commit's marker may also come later. An early one then only divides the transaction.
        for transaction in committed {
            let mut offsets = (lost.start.0..lost.end.0).map(Offset);
            match offsets.find(|offset| !markers.contains_key(offset)) {
                Some(free) => drop(markers.insert(free, Marker::of(transaction, false))),
                None => self.open.push(transaction),
            }
        }
        self.aborted.retain(|range| range.last >= lost.end);
        markers
    }

    /// Returns the aborted transactions whose markers have not been passed.
    pub fn aborted(&self) -> &[AbortedRange] {
        &self.aborted
    }

    /// Returns the transactions that no marker has ended.
    pub fn open(&self) -> &[OpenTransaction] {
        &self.open
    }
}

impl Marker {
    const fn of(transaction: OpenTransaction, is_abort: bool) -> Self {
        Self {
            transaction,
            is_abort,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(producer: i64, offset: i64) -> OpenTransaction {
        OpenTransaction {
            producer: ProducerId(producer),
            epoch: ProducerEpoch(3),
            first: Offset(offset),
        }
    }

    fn aborted(ranges: &[[i64; 3]]) -> Vec<AbortedRange> {
        let ranges = ranges.iter().map(|&[producer, first, last]| AbortedRange {
            producer: ProducerId(producer),
            first: Offset(first),
            last: Offset(last),
        });
        ranges.collect()
    }

    /// Returns the markers as text, and then the producers that stay open.
    fn lose(state: &mut Transactions, lost: Range<i64>, unfinished: &[OpenTransaction]) -> String {
        let markers = state.pass_lost(Offset(lost.start)..Offset(lost.end), unfinished);
        let markers = markers.iter().map(|(offset, marker)| {
            let end = if marker.is_abort { "abort" } else { "commit" };
            format!("{end} {} at {offset}", marker.transaction.producer.0)
        });
        let open = (state.open().iter()).map(|it| format!("{} is open", it.producer.0));
        markers.chain(open).collect::<Vec<_>>().join(", ")
    }

    /// Producers 1 and 2 are open before the lost offsets 10 and 11. Producer 3 has ended.
    #[test]
    fn every_open_transaction_keeps_its_outcome() {
        let table: [(&[[i64; 3]], &[OpenTransaction], _); 8] = [
            (&[], &[], "commit 1 at 10, commit 2 at 11"),
            (&[[2, 6, 10]], &[], "abort 2 at 10, commit 1 at 11"),
            (&[[1, 5, 11]], &[], "commit 2 at 10, abort 1 at 11"),
            (&[[1, 5, 12]], &[], "commit 2 at 10, 1 is open"),
            // These are an earlier and a later transaction of the same producer.
            (
                &[[1, 2, 4], [2, 10, 11]],
                &[],
                "commit 1 at 10, commit 2 at 11",
            ),
            (&[], &[batch(1, 5)], "commit 2 at 10, 1 is open"),
            (&[[1, 5, 11]], &[batch(1, 5)], "commit 2 at 10, 1 is open"),
            (&[], &[batch(1, 10)], "commit 1 at 10, commit 2 at 11"),
        ];
        for (ranges, unfinished, expected) in table {
            let batches = [
                (batch(3, 4), false),
                (batch(1, 5), false),
                (batch(2, 6), false),
                (batch(1, 7), false),
                (batch(3, 8), true),
                // A truncation has removed this marker from the segment.
                (batch(1, 10), true),
            ];
            let mut state = Transactions::default();
            state.pass(&batches, &aborted(ranges), Offset(10));
            assert_eq!(lose(&mut state, 10..12, unfinished), expected, "{ranges:?}");
        }
    }

    #[test]
    fn abort_is_remembered_across_indexes_that_omit_it_and_across_losses() {
        let mut state = Transactions::default();
        let ranges = aborted(&[[1, 0, 20]]);
        state.pass(&[(batch(1, 0), false)], &ranges, Offset(3));
        state.pass(&[], &ranges, Offset(5));
        state.pass(&[], &[], Offset(10));
        assert_eq!(state.aborted(), ranges);
        assert_eq!(lose(&mut state, 10..20, &[]), "1 is open");
        assert_eq!(lose(&mut state, 20..21, &[]), "abort 1 at 20");
        assert_eq!(state.aborted(), []);
    }

    #[test]
    fn abort_of_an_earlier_restore_counts_and_a_full_gap_leaves_a_commit_open() {
        let mut state = Transactions::new(aborted(&[[1, 0, 10]]));
        let batches = [(batch(1, 0), false), (batch(2, 1), false)];
        state.pass(&batches, &aborted(&[[1, 0, 50]]), Offset(10));
        assert_eq!(lose(&mut state, 10..11, &[]), "abort 1 at 10, 2 is open");
    }
}
