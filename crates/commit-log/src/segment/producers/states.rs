//! [`ProducerStates`]: all producers of one log.

use std::collections::HashMap;

use trimaran_records::TransactionEnd;
use trimaran_types::{Offset, ProducerId, Timestamp};

use super::batch::{BatchKind, ProducerBatch};
use super::entry::{BatchMetadata, ProducerEntry, ProducerPosition};
use super::transactions::Transactions;
use super::{BATCHES_RETAINED, PRODUCERS_MAX, SnapshotProducer};
use crate::segment::aborted::AbortedTransaction;

/// The interval between checks for expired producers (`producer.id.expiration.check.interval.ms`),
/// unless the expiration time is shorter.
const EXPIRY_CHECK_MS: i64 = 10 * 60 * 1000;

/// The interval between checks for expired producers while the producer limit is reached.
const EXPIRY_CHECK_FULL_MS: i64 = 1000;

/// The state of all producers of one log, derived from its batches.
#[derive(Debug, Clone)]
pub(crate) struct ProducerStates {
    entries: HashMap<ProducerId, ProducerEntry>,
    transactions: Transactions,
    last_expiry: Option<Timestamp>,
    producers_max: usize,
}

impl Default for ProducerStates {
    fn default() -> Self {
        Self::with_max(PRODUCERS_MAX)
    }
}

impl ProducerStates {
    /// Creates an empty state limited to `producers_max` producers.
    pub(super) fn with_max(producers_max: usize) -> Self {
        Self {
            entries: HashMap::new(),
            transactions: Transactions::default(),
            last_expiry: None,
            producers_max,
        }
    }

    /// Creates an empty state with capacity for `producers` entries.
    pub(super) fn with_capacity(producers: usize) -> Self {
        Self {
            entries: HashMap::with_capacity(producers),
            ..Self::default()
        }
    }

    /// Returns whether there are no producers or transactions, in which case truncation cannot
    /// affect the state.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.transactions.is_empty()
    }

    pub(super) fn get(&self, producer: ProducerId) -> Option<&ProducerEntry> {
        self.entries.get(&producer)
    }

    pub(super) fn has_capacity_for(&self, additional: usize) -> bool {
        self.entries.len() + additional <= self.producers_max
    }

    /// Evicts idempotency-key producers if adding the new ids in `producers` would exceed the
    /// limit. At least the oldest tenth is evicted, so that this scan is rare.
    pub(crate) fn evict_keys_for(&mut self, producers: impl Iterator<Item = ProducerId>) {
        let additional = producers
            .filter(|id| !self.entries.contains_key(id))
            .count();
        if self.has_capacity_for(additional) {
            return;
        }
        let mut keys: Vec<(Option<Offset>, ProducerId)> = self
            .entries
            .iter()
            .filter(|(id, entry)| id.is_key_derived() && entry.transaction_start.is_none())
            .map(|(id, entry)| (entry.batches.back().map(|batch| batch.last_offset), *id))
            .collect();
        let count = additional.max(keys.len() / 10).min(keys.len());
        if count < keys.len() {
            keys.select_nth_unstable(count);
        }
        for (_, id) in keys.into_iter().take(count) {
            self.entries.remove(&id);
        }
    }

    /// Returns the state of one producer.
    pub(crate) fn find(&self, producer: ProducerId) -> Option<SnapshotProducer> {
        let entry = self.entries.get(&producer)?;
        Some(SnapshotProducer::from_entry(producer, entry))
    }

    /// Returns the state of all producers, sorted by id.
    pub(crate) fn all(&self) -> Vec<SnapshotProducer> {
        let all = self.sorted().into_iter();
        all.map(|(id, entry)| SnapshotProducer::from_entry(id, entry))
            .collect()
    }

    /// Returns all entries, sorted by producer id.
    pub(super) fn sorted(&self) -> Vec<(ProducerId, &ProducerEntry)> {
        let mut all: Vec<_> = self
            .entries
            .iter()
            .map(|(id, entry)| (*id, entry))
            .collect();
        all.sort_unstable_by_key(|(id, _)| *id);
        all
    }

    /// Returns the position of every producer, sorted by id.
    pub(crate) fn positions(&self) -> Vec<ProducerPosition> {
        let end = |(producer, entry): (ProducerId, &ProducerEntry)| ProducerPosition {
            producer,
            epoch: entry.epoch,
            last_offset: entry.batches.back().map(|batch| batch.last_offset),
            last_sequence: entry.last_sequence(),
        };
        self.sorted().into_iter().map(end).collect()
    }

    /// Inserts a producer loaded from a snapshot.
    pub(super) fn restore(&mut self, producer: ProducerId, entry: ProducerEntry) {
        if let Some(first) = entry.transaction_start {
            self.transactions.begin(first);
        }
        self.entries.insert(producer, entry);
    }

    /// Applies a batch that is in the log, and returns the transaction that it aborted, if any.
    /// `now` is `None` when replaying batches written before a restart.
    pub(crate) fn apply(
        &mut self,
        batch: &ProducerBatch,
        now: Option<Timestamp>,
    ) -> Option<AbortedTransaction> {
        if matches!(batch.kind, BatchKind::EmptyControl) {
            return None;
        }
        if !self.entries.contains_key(&batch.producer) {
            self.evict_keys_for(std::iter::once(batch.producer));
            if !self.has_capacity_for(1) {
                self.evict_oldest();
            }
        }
        let entry = self
            .entries
            .entry(batch.producer)
            .or_insert_with(|| ProducerEntry::new(batch.epoch));
        let open = entry.transaction_start;
        entry.apply(batch);
        entry.last_seen = now;
        match (batch.kind, open, entry.transaction_start) {
            (BatchKind::Data { .. }, None, Some(first)) => {
                self.transactions.begin(first);
                None
            }
            // A marker for a transaction without records has no effect on readers.
            (BatchKind::End(marker), Some(first), _) => {
                let last = batch.last_offset;
                let last_stable = self.transactions.end(first, last);
                (marker.end == TransactionEnd::Abort).then_some(AbortedTransaction {
                    producer: batch.producer,
                    first,
                    last,
                    last_stable,
                })
            }
            _ => None,
        }
    }

    /// Evicts the producer with the oldest last batch and no open transaction. This is needed when
    /// the log holds more producers than the limit allows.
    fn evict_oldest(&mut self) {
        let oldest = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.transaction_start.is_none())
            .min_by_key(|(id, entry)| (entry.batches.back().map(|b| b.last_offset), **id))
            .map(|(id, _)| *id);
        if let Some(oldest) = oldest {
            self.entries.remove(&oldest);
        }
    }

    /// Removes producers that have been inactive for `expiration_ms` (KIP-854). The check runs at
    /// most every ten minutes or every `expiration_ms`, whichever is shorter, and every second at
    /// the producer limit.
    ///
    /// Inactivity is measured from when this process applied the last batch, because the batch's
    /// own timestamp may be years old when a client loads historical data. For producers restored
    /// after a restart, it is measured from the first check. At the producer limit, old batch
    /// timestamps also cause expiry, so that frequent restarts cannot keep producers alive for
    /// ever.
    pub(crate) fn expire(&mut self, now: Timestamp, expiration_ms: u64) {
        let is_full = self.entries.len() >= self.producers_max;
        let since_last_check_ms = self
            .last_expiry
            .map_or(i64::MAX, |at| now.0.saturating_sub(at.0));
        let interval_ms = if is_full {
            EXPIRY_CHECK_FULL_MS
        } else {
            EXPIRY_CHECK_MS.min(i64::try_from(expiration_ms).unwrap_or(i64::MAX))
        };
        if self.entries.is_empty() || (0..interval_ms).contains(&since_last_check_ms) {
            return;
        }
        self.last_expiry = Some(now);
        let is_old = |at: Timestamp| {
            u64::try_from(now.0.saturating_sub(at.0)).is_ok_and(|age_ms| age_ms >= expiration_ms)
        };
        self.entries.retain(|_, entry| {
            let last_activity = *entry.last_seen.get_or_insert(now);
            entry.transaction_start.is_some() || !is_old(last_activity)
        });
        if self.entries.len() >= self.producers_max {
            self.entries.retain(|_, entry| {
                entry.transaction_start.is_some() || !is_old(entry.last_timestamp)
            });
        }
    }

    /// See [`Transactions::first_unstable`].
    pub(crate) fn first_unstable(&self) -> Option<Offset> {
        self.transactions.first_unstable()
    }

    /// See [`Transactions::prune_ended_before`].
    pub(crate) fn prune_ended_before(&mut self, high_watermark: Offset) {
        self.transactions.prune_ended_before(high_watermark);
    }

    /// Returns the offset before which the log must be searched for the producer's older batches,
    /// if `batch` may duplicate one that the snapshot did not store.
    pub(crate) fn backfill_before(&self, batch: &ProducerBatch) -> Option<Offset> {
        let BatchKind::Data { first, .. } = batch.kind else {
            return None;
        };
        let entry = self.entries.get(&batch.producer)?;
        let oldest = entry.batches.front()?;
        let last = first.plus(batch.offset_delta());
        let is_decidable = entry.find(first, last).is_some()
            || entry.last_sequence().is_followed_by(first)
            || entry.epoch != batch.epoch;
        (entry.may_have_older_batches && !is_decidable).then(|| oldest.first_offset())
    }

    /// Prepends the producer's older batches that were found in the log, given oldest first. The
    /// log is not searched again for this producer.
    pub(crate) fn backfill(&mut self, producer: ProducerId, older_batches: &[ProducerBatch]) {
        let Some(entry) = self.entries.get_mut(&producer) else {
            return;
        };
        entry.may_have_older_batches = false;
        for batch in older_batches
            .iter()
            .rev()
            .filter(|batch| batch.epoch == entry.epoch)
        {
            let BatchKind::Data { first, .. } = batch.kind else {
                continue;
            };
            let batch = BatchMetadata::new(batch, first);
            let front = entry.batches.front();
            let is_contiguous = front.is_some_and(|front| batch.last.is_followed_by(front.first()));
            if entry.batches.len() == BATCHES_RETAINED || !is_contiguous {
                return;
            }
            entry.batches.push_front(batch);
        }
    }

    /// Returns the producer's last sequence number.
    #[cfg(test)]
    pub(super) fn last_sequence(&self, producer: ProducerId) -> Option<super::Sequence> {
        self.get(producer).map(ProducerEntry::last_sequence)
    }
}
