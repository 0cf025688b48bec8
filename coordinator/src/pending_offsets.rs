//! [`PendingOffsets`]: offsets of transactions that have not ended.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{ProducerEpoch, ProducerId, TopicPartition};

use crate::{CommittedOffset, GroupId};

/// Whose offset it is, and where.
pub(crate) type Place = (GroupId, TopicPartition);

/// What one producer has written in its transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OpenTransaction {
    pub(crate) epoch: ProducerEpoch,
    /// With the place of each in the log's order.
    offsets: BTreeMap<Place, (u64, CommittedOffset)>,
    /// Partitions for which a later commit has replaced this transaction's offset. Kafka reports them as
    /// unstable until the transaction ends.
    superseded: BTreeSet<Place>,
}

/// Offsets that count once their transactions are committed. Of several for one partition the one that was
/// written last counts, whichever transaction ends first: that is what compaction leaves.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct PendingOffsets {
    /// How many offsets were written, of transactions and others.
    written: u64,
    open: BTreeMap<ProducerId, OpenTransaction>,
}

impl PendingOffsets {
    pub(crate) fn open(&self, producer: ProducerId) -> Option<&OpenTransaction> {
        self.open.get(&producer)
    }

    /// An offset was written in a transaction.
    pub(crate) fn add(
        &mut self,
        producer: ProducerId,
        epoch: ProducerEpoch,
        place: Place,
        offset: CommittedOffset,
    ) {
        self.written += 1;
        let open = self.open.entry(producer).or_insert(OpenTransaction {
            epoch,
            offsets: BTreeMap::new(),
            superseded: BTreeSet::new(),
        });
        open.epoch = epoch;
        open.offsets.insert(place, (self.written, offset));
    }

    /// An offset was deleted, which also discards what open transactions have written for it.
    pub(crate) fn delete(&mut self, place: &Place) {
        for open in self.open.values_mut() {
            open.offsets.remove(place);
            open.superseded.remove(place);
        }
    }

    /// An offset was written outside of transactions.
    pub(crate) fn overtake(&mut self, place: &Place) {
        self.written += 1;
        self.forget_before(self.written, place);
    }

    /// Forgets the offsets of a place that were written before the one at `order`, which counts.
    pub(crate) fn forget_before(&mut self, order: u64, place: &Place) {
        for open in self.open.values_mut() {
            if open.offsets.get(place).is_some_and(|(at, _)| *at < order) {
                open.offsets.remove(place);
                open.superseded.insert(place.clone());
            }
        }
    }

    /// Ends a transaction; gives its offsets, which count if it is committed.
    pub(crate) fn end(&mut self, producer: ProducerId) -> BTreeMap<Place, (u64, CommittedOffset)> {
        let open = self.open.remove(&producer);
        open.map(|open| open.offsets).unwrap_or_default()
    }

    /// Whether a transaction may yet bring another offset.
    pub(crate) fn has(&self, place: &Place) -> bool {
        let mut open = self.open.values();
        open.any(|open| open.offsets.contains_key(place))
    }

    /// The partitions for which an open transaction has written an offset.
    pub(crate) fn unstable(&self) -> impl Iterator<Item = &Place> {
        let open = self.open.values();
        open.flat_map(|open| open.offsets.keys().chain(&open.superseded))
    }

    /// Every offset that may yet count.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Place, &CommittedOffset)> {
        let offsets = self.open.values().flat_map(|open| &open.offsets);
        offsets.map(|(place, (_, offset))| (place, offset))
    }
}
