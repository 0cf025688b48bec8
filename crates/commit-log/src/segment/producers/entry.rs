//! [`ProducerEntry`]: the state of one producer in one log.

use std::collections::VecDeque;

use trimaran_records::EndMarker;
use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::batch::{BatchKind, ProducerBatch};
use super::{BATCHES_RETAINED, ProducerAccount, Sequence};

/// The metadata of a recent batch, used to detect and acknowledge a duplicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchMetadata {
    pub last: Sequence,
    pub last_offset: Offset,
    pub offset_delta: u32,
    /// The batch's max timestamp.
    pub timestamp: Timestamp,
}

impl BatchMetadata {
    /// Creates the metadata of a data batch whose first sequence number is `first`.
    pub(super) fn new(batch: &ProducerBatch, first: Sequence) -> Self {
        let offset_delta = batch.offset_delta();
        Self {
            last: first.plus(offset_delta),
            last_offset: batch.last_offset,
            offset_delta,
            timestamp: batch.timestamp,
        }
    }

    pub(crate) const fn first(&self) -> Sequence {
        self.last.minus(self.offset_delta)
    }

    pub(crate) fn first_offset(&self) -> Offset {
        Offset(
            self.last_offset
                .0
                .saturating_sub(i64::from(self.offset_delta)),
        )
    }
}

/// A producer's latest position in a log, which the cleaner must preserve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerPosition {
    /// The producer.
    pub producer: ProducerId,
    /// Its latest epoch.
    pub epoch: ProducerEpoch,
    /// The last offset of its last data batch in that epoch, if any.
    pub last_offset: Option<Offset>,
    /// The last sequence number in that epoch; [`Sequence::NONE`] without a batch.
    pub last_sequence: Sequence,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProducerEntry {
    pub epoch: ProducerEpoch,
    /// The most recent batches of the epoch, oldest first; at most [`BATCHES_RETAINED`].
    pub batches: VecDeque<BatchMetadata>,
    /// The epoch of the coordinator that sent the last marker.
    pub coordinator_epoch: Option<i32>,
    /// The timestamp of the last batch or marker.
    pub last_timestamp: Timestamp,
    /// The first offset of the open transaction, if any.
    pub transaction_start: Option<Offset>,
    /// The wall-clock time at which this process applied the last batch; `None` if it was written
    /// before a restart.
    pub last_seen: Option<Timestamp>,
    /// Whether the log may hold older batches of this epoch that belong in `batches`. This happens
    /// after loading a snapshot, which stores only the last batch rather than [`BATCHES_RETAINED`].
    pub may_have_older_batches: bool,
    /// The principal of a Kafka producer, if this process has received its first batch as the leader.
    pub account: Option<ProducerAccount>,
}

impl ProducerEntry {
    /// Creates the entry for a new producer, before its first batch.
    pub(crate) const fn new(epoch: ProducerEpoch) -> Self {
        Self {
            epoch,
            batches: VecDeque::new(),
            coordinator_epoch: None,
            last_timestamp: Timestamp(-1),
            transaction_start: None,
            last_seen: None,
            may_have_older_batches: false,
            account: None,
        }
    }

    /// Returns the account to which the entry of `producer` is charged, if that is known.
    pub(super) fn account_of(&self, producer: ProducerId) -> Option<ProducerAccount> {
        self.account
            .or(ProducerAccount::from_batch(producer, self.epoch))
    }

    /// Returns when the producer last wrote. Before a restart, only the batch's timestamp shows that.
    pub(super) fn last_activity(&self) -> Timestamp {
        self.last_seen.unwrap_or(self.last_timestamp)
    }

    /// The last sequence number of the epoch.
    pub(crate) fn last_sequence(&self) -> Sequence {
        self.batches
            .back()
            .map_or(Sequence::NONE, |batch| batch.last)
    }

    /// Returns the retained batch with exactly this sequence range.
    pub(crate) fn find(&self, first: Sequence, last: Sequence) -> Option<BatchMetadata> {
        let matches_range = |batch: &&BatchMetadata| batch.first() == first && batch.last == last;
        self.batches.iter().find(matches_range).copied()
    }

    /// Updates the entry for a batch that is in the log.
    pub(crate) fn apply(&mut self, batch: &ProducerBatch) {
        match batch.kind {
            BatchKind::Data {
                first,
                transactional,
            } => {
                self.set_epoch(batch.epoch);
                if self.batches.len() == BATCHES_RETAINED {
                    self.batches.pop_front();
                    self.may_have_older_batches = false;
                }
                // Most producers are idempotency keys, which have one batch.
                self.batches.reserve_exact(1);
                self.batches.push_back(BatchMetadata::new(batch, first));
                self.last_timestamp = batch.timestamp;
                if transactional && self.transaction_start.is_none() {
                    self.transaction_start = Some(batch.first_offset);
                }
            }
            BatchKind::End(EndMarker {
                coordinator_epoch,
                timestamp,
                ..
            }) => {
                self.set_epoch(batch.epoch);
                self.coordinator_epoch = Some(coordinator_epoch);
                self.last_timestamp = timestamp;
                self.transaction_start = None;
            }
            BatchKind::EmptyControl => {}
        }
    }

    fn set_epoch(&mut self, epoch: ProducerEpoch) {
        if self.epoch != epoch {
            self.epoch = epoch;
            self.batches.clear();
            self.may_have_older_batches = false;
        }
    }
}
