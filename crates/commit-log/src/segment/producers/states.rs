//! [`ProducerStates`]: all producers of one log.

use std::collections::BTreeMap;

use trimaran_records::TransactionEnd;
use trimaran_types::{Offset, ProducerId, Timestamp};

use super::batch::{BatchKind, ProducerBatch};
use super::entry::{BatchMetadata, ProducerEntry, ProducerPosition};
use super::eviction::{ProducerAccount, eviction_quotas};
use super::transactions::Transactions;
use super::{BATCHES_RETAINED, PRODUCERS_MAX, SnapshotProducer};
use crate::segment::aborted::AbortedTransaction;

/// The interval between checks for expired producers (`producer.id.expiration.check.interval.ms`),
/// unless the expiration time is shorter.
const EXPIRY_CHECK_MS: i64 = 10 * 60 * 1000;

/// A producer without an open transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EvictableProducer {
    /// Its principal, if that is known.
    pub account: Option<ProducerAccount>,
    /// When it last wrote.
    pub last_activity: Timestamp,
}

/// The producers that a log has forgotten before they expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Evictions {
    /// Their number.
    pub count: u64,
    /// The last time at which one of them wrote. A retry of an earlier write may be stored again.
    pub latest_activity: Timestamp,
}

/// The state of all producers of one log, derived from its batches.
#[derive(Debug, Clone)]
pub(crate) struct ProducerStates {
    /// Unlike a hash table, a tree returns its memory when entries are evicted.
    entries: BTreeMap<ProducerId, ProducerEntry>,
    transactions: Transactions,
    /// The time of the first check for expiry, from which the inactivity of restored producers counts.
    first_expiry: Option<Timestamp>,
    last_expiry: Option<Timestamp>,
    /// The evictions that are not reported yet.
    evictions: Option<Evictions>,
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
            entries: BTreeMap::new(),
            transactions: Transactions::default(),
            first_expiry: None,
            last_expiry: None,
            evictions: None,
            producers_max,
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

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns whether evictions can make room for `additional` producers.
    pub(super) fn has_capacity_for(&self, additional: usize) -> bool {
        self.transactions.open_count() + additional <= self.producers_max
    }

    /// Charges a producer to `account`, if the log tracks it.
    pub(crate) fn charge(&mut self, producer: ProducerId, account: ProducerAccount) {
        if let Some(entry) = self.entries.get_mut(&producer) {
            entry.account = Some(account);
        }
    }

    fn without_transaction(&self) -> impl Iterator<Item = (&ProducerId, &ProducerEntry)> {
        self.entries
            .iter()
            .filter(|(_, entry)| entry.transaction_start.is_none())
    }

    pub(crate) fn evictable(&self) -> impl Iterator<Item = EvictableProducer> {
        self.without_transaction()
            .map(|(id, entry)| EvictableProducer {
                account: entry.account_of(*id),
                last_activity: entry.last_activity(),
            })
    }

    /// Evicts as many of each account's least recently active producers as `quotas` says.
    pub(crate) fn evict(&mut self, quotas: &BTreeMap<Option<ProducerAccount>, usize>) {
        let mut candidates: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, entry) in self.without_transaction() {
            let account = entry.account_of(*id);
            if quotas.contains_key(&account) {
                // A producer from before a restart is older than any other, whatever its timestamps say.
                let last_offset = entry.batches.back().map(|batch| batch.last_offset);
                let age = (entry.last_seen, last_offset, entry.last_timestamp);
                candidates.entry(account).or_default().push((age, *id));
            }
        }
        for (account, mut producers) in candidates {
            let quota = quotas[&account];
            if quota < producers.len() {
                producers.select_nth_unstable(quota);
            }
            for (_, id) in producers.into_iter().take(quota) {
                self.evict_one(id);
            }
        }
    }

    fn evict_one(&mut self, producer: ProducerId) {
        let Some(entry) = self.entries.remove(&producer) else {
            return;
        };
        debug_assert!(
            entry.transaction_start.is_none(),
            "an open transaction is never evicted"
        );
        let evictions = self.evictions.get_or_insert(Evictions {
            count: 0,
            latest_activity: entry.last_activity(),
        });
        evictions.count += 1;
        evictions.latest_activity = evictions.latest_activity.max(entry.last_activity());
    }

    /// Returns the evictions since the last call.
    pub(crate) const fn take_evictions(&mut self) -> Option<Evictions> {
        self.evictions.take()
    }

    /// Makes room for a new producer at the limit. It frees a tenth, so that this scan is rare.
    fn evict_if_full(&mut self) {
        if self.entries.len() < self.producers_max {
            return;
        }
        let mut counts = BTreeMap::new();
        for producer in self.evictable() {
            *counts.entry(producer.account).or_default() += 1;
        }
        let excess = self.entries.len() - self.producers_max + self.producers_max.div_ceil(10);
        self.evict(&eviction_quotas(&counts, excess));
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
        self.entries
            .iter()
            .map(|(id, entry)| (*id, entry))
            .collect()
    }

    /// Returns the idempotency keys whose batches lie before `end`.
    pub(crate) fn keys_before(&self, end: Offset) -> Self {
        let is_before = |entry: &ProducerEntry| {
            entry
                .batches
                .back()
                .is_some_and(|batch| batch.last_offset < end)
        };
        let keys = self
            .without_transaction()
            .filter(|(id, entry)| id.is_key_derived() && is_before(entry));
        Self {
            entries: keys.map(|(id, entry)| (*id, entry.clone())).collect(),
            ..Self::default()
        }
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
            self.evict_if_full();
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

    /// Removes producers that have been inactive for `expiration_ms` (KIP-854). The check runs at
    /// most every ten minutes or every `expiration_ms`, whichever is shorter.
    ///
    /// Inactivity is measured from when this process applied the last batch, because the batch's
    /// own timestamp may be years old when a client loads historical data. For producers restored
    /// after a restart, it is measured from the first check.
    pub(crate) fn expire(&mut self, now: Timestamp, expiration_ms: u64) {
        let since_last_check_ms = self
            .last_expiry
            .map_or(i64::MAX, |at| now.0.saturating_sub(at.0));
        let interval_ms = EXPIRY_CHECK_MS.min(i64::try_from(expiration_ms).unwrap_or(i64::MAX));
        if self.entries.is_empty() || (0..interval_ms).contains(&since_last_check_ms) {
            return;
        }
        self.last_expiry = Some(now);
        let restored_at = *self.first_expiry.get_or_insert(now);
        let is_old = |at: Timestamp| {
            u64::try_from(now.0.saturating_sub(at.0)).is_ok_and(|age_ms| age_ms >= expiration_ms)
        };
        self.entries.retain(|_, entry| {
            // Such a timestamp cannot be the time of the write, so it must not decide an eviction.
            if is_old(entry.last_timestamp) || entry.last_timestamp > now {
                entry.last_seen.get_or_insert(restored_at);
            }
            entry.transaction_start.is_some() || !is_old(entry.last_seen.unwrap_or(restored_at))
        });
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
