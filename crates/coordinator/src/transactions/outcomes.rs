//! [`Outcomes`]: the responses of committed HTTP transactions, with which a coordinator recognises retries.
//!
//! ```text
//! key    "TR", the outcome's key (16 bytes)
//! value  committed at i64, fingerprint u64, response
//! ```
//!
//! Kafka's tools and earlier releases skip these records, because they do not know the key's version.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use trimaran_types::Timestamp;

use crate::EncodedRecord;

const KEY_VERSION: &[u8] = b"TR";
/// Every outcome is kept for this long.
const RETENTION_MS_MIN: i64 = 15 * 60 * 1_000;
/// Outcomes are kept for this long while the cluster has less than [`CLUSTER_BYTES_PREFERRED`].
const RETENTION_MS_MAX: i64 = 24 * 60 * 60 * 1_000;
const CLUSTER_BYTES_PREFERRED: usize = 32 * 1024 * 1024;
/// Beyond this size, new transactions are rejected.
const CLUSTER_BYTES_MAX: usize = 1024 * 1024 * 1024;
/// The memory of an outcome without its response.
const ENTRY_BYTES: usize = 160;
/// The most outcomes that one call expires, so that their records fit in one batch.
const EXPIRED_MAX: usize = 1_000;

/// A hash that all attempts at one request share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OutcomeKey(pub [u8; 16]);

impl OutcomeKey {
    /// Parses a record's key. Returns `None` if the record is not an outcome.
    pub fn parse(key: &[u8]) -> Option<Self> {
        key.strip_prefix(KEY_VERSION)?.try_into().ok().map(Self)
    }

    fn encode(self) -> Vec<u8> {
        [KEY_VERSION, &self.0].concat()
    }
}

/// The outcome of a committed transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredOutcome {
    /// When the transaction was committed.
    pub committed_at: Timestamp,
    /// A hash of the request's body.
    pub fingerprint: u64,
    /// The encoded response.
    pub response: Box<[u8]>,
}

impl StoredOutcome {
    fn parse(value: &[u8]) -> Option<Self> {
        let (time, rest) = value.split_first_chunk()?;
        let (fingerprint, response) = rest.split_first_chunk()?;
        Some(Self {
            committed_at: Timestamp(i64::from_be_bytes(*time)),
            fingerprint: u64::from_be_bytes(*fingerprint),
            response: response.into(),
        })
    }
}

/// The outcomes in one partition of `__transaction_state`.
#[derive(Debug)]
pub struct Outcomes {
    by_key: BTreeMap<OutcomeKey, StoredOutcome>,
    by_time: BTreeSet<(Timestamp, OutcomeKey)>,
    bytes: usize,
    /// The number of partitions, which share the limits equally.
    partition_count: usize,
}

impl Outcomes {
    /// Creates the empty state of one of `partition_count` partitions.
    pub fn new(partition_count: usize) -> Self {
        Self {
            by_key: BTreeMap::new(),
            by_time: BTreeSet::new(),
            bytes: 0,
            partition_count: partition_count.max(1),
        }
    }

    /// Applies a record from the log.
    pub fn replay(&mut self, key: OutcomeKey, value: Option<&[u8]>) {
        self.set(key, value.and_then(StoredOutcome::parse));
    }

    /// Returns the outcome of an earlier attempt.
    pub fn get(&self, key: OutcomeKey) -> Option<&StoredOutcome> {
        self.by_key.get(&key)
    }

    /// Returns whether new transactions must wait for outcomes to expire.
    pub const fn is_full(&self) -> bool {
        self.bytes >= CLUSTER_BYTES_MAX / self.partition_count
    }

    /// Adds an outcome, and returns its record, which must be in one batch with the decision to commit.
    pub fn insert(&mut self, key: OutcomeKey, outcome: StoredOutcome) -> EncodedRecord {
        let parts: [&[u8]; 3] = [
            &outcome.committed_at.0.to_be_bytes(),
            &outcome.fingerprint.to_be_bytes(),
            &outcome.response,
        ];
        let value = Some(parts.concat());
        self.set(key, Some(outcome));
        EncodedRecord {
            key: key.encode(),
            value,
        }
    }

    /// Returns when [`Self::expire`] must next be called.
    pub fn next_deadline(&self) -> Option<Timestamp> {
        let (oldest, _) = self.by_time.first()?;
        let is_crowded = self.bytes > CLUSTER_BYTES_PREFERRED / self.partition_count;
        let retention_ms = if is_crowded {
            RETENTION_MS_MIN
        } else {
            RETENTION_MS_MAX
        };
        Some(Timestamp(oldest.0.saturating_add(retention_ms)))
    }

    /// Removes outcomes that are due, and returns their tombstones.
    pub fn expire(&mut self, now: Timestamp) -> Vec<EncodedRecord> {
        let mut tombstones = Vec::new();
        while tombstones.len() < EXPIRED_MAX
            && self.next_deadline().is_some_and(|deadline| deadline <= now)
            && let Some(&(_, key)) = self.by_time.first()
        {
            self.set(key, None);
            tombstones.push(EncodedRecord {
                key: key.encode(),
                value: None,
            });
        }
        tombstones
    }

    fn set(&mut self, key: OutcomeKey, outcome: Option<StoredOutcome>) {
        if let Some(old) = self.by_key.remove(&key) {
            self.by_time.remove(&(old.committed_at, key));
            self.bytes -= ENTRY_BYTES + old.response.len();
        }
        if let Some(outcome) = outcome {
            self.by_time.insert((outcome.committed_at, key));
            self.bytes += ENTRY_BYTES + outcome.response.len();
            self.by_key.insert(key, outcome);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(time: i64, bytes: usize) -> StoredOutcome {
        StoredOutcome {
            committed_at: Timestamp(time),
            fingerprint: 7,
            response: vec![1; bytes].into(),
        }
    }

    #[test]
    fn replay_restores_and_removes_an_outcome() {
        let key = OutcomeKey([3; 16]);
        let mut written = Outcomes::new(1);
        let mut loaded = Outcomes::new(1);
        let record = written.insert(key, outcome(0, 5));
        loaded.replay(
            OutcomeKey::parse(&record.key).unwrap(),
            record.value.as_deref(),
        );
        assert_eq!(loaded.get(key), Some(&outcome(0, 5)));
        assert_eq!(written.expire(Timestamp(RETENTION_MS_MAX - 1)), []);
        let tombstone = written.expire(Timestamp(RETENTION_MS_MAX)).remove(0);
        loaded.replay(
            OutcomeKey::parse(&tombstone.key).unwrap(),
            tombstone.value.as_deref(),
        );
        assert_eq!((loaded.get(key), loaded.bytes), (None, 0));
    }

    #[test]
    fn full_partition_keeps_outcomes_for_the_minimum_time() {
        let mut outcomes = Outcomes::new(32 * 1024);
        outcomes.insert(OutcomeKey([1; 16]), outcome(0, 32 * 1024));
        outcomes.insert(OutcomeKey([2; 16]), outcome(1, 10));
        assert_eq!(outcomes.expire(Timestamp(RETENTION_MS_MIN - 1)), []);
        assert!(outcomes.is_full());
        assert_eq!(outcomes.expire(Timestamp(RETENTION_MS_MIN + 1)).len(), 1);
        assert!(!outcomes.is_full());
    }
}
