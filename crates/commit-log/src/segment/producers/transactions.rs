//! [`Transactions`] tracks open transactions, and ended ones whose markers are not yet below the
//! high watermark.

use std::collections::BTreeMap;

use trimaran_types::Offset;

/// The transactions of one log that hold back the last stable offset.
///
/// Each producer has at most one open transaction, which bounds their number. An ended transaction
/// is removed when the high watermark passes its marker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Transactions {
    /// The first offsets of open transactions.
    open: std::collections::BTreeSet<Offset>,
    /// Maps the first offset of each ended transaction to the offset of its marker.
    ended: BTreeMap<Offset, Offset>,
}

impl Transactions {
    pub(super) fn begin(&mut self, first: Offset) {
        self.open.insert(first);
    }

    /// Ends the transaction that began at `first` with a marker at offset `marker`. Returns the
    /// resulting last stable offset: the start of the earliest open transaction, or the offset
    /// after the marker.
    pub(super) fn end(&mut self, first: Offset, marker: Offset) -> Offset {
        self.open.remove(&first);
        self.ended.insert(first, marker);
        self.open.first().copied().unwrap_or_else(|| marker.next())
    }

    /// Removes ended transactions whose markers are below `high_watermark`.
    pub(super) fn prune_ended_before(&mut self, high_watermark: Offset) {
        if !self.ended.is_empty() {
            self.ended.retain(|_, marker| *marker >= high_watermark);
        }
    }

    /// Returns the first offset of the earliest unstable transaction.
    pub(super) fn first_unstable(&self) -> Option<Offset> {
        let ended = self.ended.keys().next();
        self.open.first().into_iter().chain(ended).min().copied()
    }

    pub(super) fn open_count(&self) -> usize {
        self.open.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.ended.is_empty()
    }
}
