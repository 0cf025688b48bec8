//! [`PendingOffsets`]: offsets written by open transactions.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{ProducerEpoch, ProducerId, TopicId, TopicPartition};

use crate::{CommittedOffset, GroupId};

/// The group and partition that an offset belongs to.
pub(crate) type OffsetKey = (GroupId, TopicPartition);

/// The offsets that one producer has written in its open transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OpenTransaction {
    pub(crate) epoch: ProducerEpoch,
    /// Each offset with its sequence number in log order.
    offsets: BTreeMap<OffsetKey, (u64, CommittedOffset)>,
    /// Partitions for which a later commit has replaced this transaction's offset. Kafka reports them as
    /// unstable until the transaction ends.
    superseded: BTreeSet<OffsetKey>,
}

impl OpenTransaction {
    /// Returns the offsets that a commit would store.
    pub(crate) fn offsets(&self) -> impl Iterator<Item = (&OffsetKey, &CommittedOffset)> {
        self.offsets.iter().map(|(key, (_, offset))| (key, offset))
    }

    /// Returns the topic of each offset.
    pub(crate) fn topic_ids(&self) -> impl Iterator<Item = TopicId> {
        self.offsets
            .values()
            .filter_map(|(_, offset)| offset.topic_id)
    }
}

/// Offsets that take effect when their transactions commit. Of several offsets for one partition,
/// the one written last wins, whichever transaction ends first, because that is the record that
/// compaction retains.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct PendingOffsets {
    /// The number of offsets written so far, transactional or not.
    write_sequence: u64,
    open: BTreeMap<ProducerId, OpenTransaction>,
}

impl PendingOffsets {
    pub(crate) fn open_transaction(&self, producer: ProducerId) -> Option<&OpenTransaction> {
        self.open.get(&producer)
    }

    /// Records an offset written in a transaction.
    pub(crate) fn add(
        &mut self,
        producer: ProducerId,
        epoch: ProducerEpoch,
        key: OffsetKey,
        offset: CommittedOffset,
    ) {
        self.write_sequence += 1;
        let open = self.open.entry(producer).or_insert(OpenTransaction {
            epoch,
            offsets: BTreeMap::new(),
            superseded: BTreeSet::new(),
        });
        open.epoch = epoch;
        open.offsets.insert(key, (self.write_sequence, offset));
    }

    /// Discards the pending offsets of `key` in all open transactions, because the offset was deleted.
    pub(crate) fn delete(&mut self, key: &OffsetKey) {
        for open in self.open.values_mut() {
            open.offsets.remove(key);
            open.superseded.remove(key);
        }
    }

    /// Records a non-transactional commit, which supersedes the pending offsets of `key`.
    pub(crate) fn supersede(&mut self, key: &OffsetKey) {
        self.write_sequence += 1;
        self.discard_older_than(self.write_sequence, key);
    }

    /// Discards the pending offsets of `key` that were written before the committed one at
    /// `sequence`.
    pub(crate) fn discard_older_than(&mut self, sequence: u64, key: &OffsetKey) {
        for open in self.open.values_mut() {
            if open
                .offsets
                .get(key)
                .is_some_and(|(written_at, _)| *written_at < sequence)
            {
                open.offsets.remove(key);
                open.superseded.insert(key.clone());
            }
        }
    }

    /// Ends a transaction and returns its offsets, which the caller applies if it committed.
    pub(crate) fn end(
        &mut self,
        producer: ProducerId,
    ) -> BTreeMap<OffsetKey, (u64, CommittedOffset)> {
        let open = self.open.remove(&producer);
        open.map(|open| open.offsets).unwrap_or_default()
    }

    /// Returns whether an open transaction has an offset for `key`.
    pub(crate) fn contains(&self, key: &OffsetKey) -> bool {
        let mut open = self.open.values();
        open.any(|open| open.offsets.contains_key(key))
    }

    /// The partitions for which an open transaction has written an offset.
    pub(crate) fn unstable(&self) -> impl Iterator<Item = &OffsetKey> {
        let open = self.open.values();
        open.flat_map(|open| open.offsets.keys().chain(&open.superseded))
    }

    /// Iterates over all pending offsets.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&OffsetKey, &CommittedOffset)> {
        let offsets = self.open.values().flat_map(|open| &open.offsets);
        offsets.map(|(key, (_, offset))| (key, offset))
    }
}
