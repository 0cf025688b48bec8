//! [`Transaction`]: what the log says of a transactional id.

use std::collections::BTreeSet;

use trimaran_types::{ProducerEpoch, ProducerId, Timestamp, TopicPartition};

use super::TransactionState;

/// A producer id in the hands of one of its holders.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerIdentity {
    /// The id.
    pub producer: ProducerId,
    /// Which holder. A higher epoch fences the lower ones.
    pub epoch: ProducerEpoch,
}

impl ProducerIdentity {
    /// Whether no holder may come after this one under the same id: the last epoch is kept, so that it can
    /// always be fenced.
    pub(super) const fn is_last(self) -> bool {
        self.epoch.0 >= i16::MAX - 1
    }

    /// Whether this is the epoch that is kept for fencing.
    pub(super) const fn is_spent(self) -> bool {
        self.epoch.0 == i16::MAX
    }

    /// The next holder; the last epoch has none.
    pub(super) const fn next(self) -> Self {
        Self {
            producer: self.producer,
            epoch: ProducerEpoch(self.epoch.0.saturating_add(1)),
        }
    }
}

/// How a client does transactions (`transaction.version`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Protocol(pub i16);

impl Protocol {
    /// Each transaction has an epoch of its own, and what is written adds its partition (KIP-890).
    pub const EPOCH_EACH: Self = Self(2);

    pub(super) fn has_epoch_each(self) -> bool {
        self >= Self::EPOCH_EACH
    }
}

/// What the log says of a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The producer id that it writes under.
    pub producer: ProducerId,
    /// The latest epoch; while markers are written, theirs.
    pub epoch: ProducerEpoch,
    /// The epoch that the current producer held before the latest bump. `InitProducerId` still accepts it, because
    /// the producer may not know of the bump (KIP-360, KIP-588). `None` after another producer has taken over.
    pub last_epoch: Option<ProducerEpoch>,
    /// The id before, whose epochs were used up.
    pub previous_producer: Option<ProducerId>,
    /// The id to go on with once the markers are written.
    pub next_producer: Option<ProducerId>,
    /// A transaction that lasts longer is aborted.
    pub timeout_ms: u32,
    /// How far it is.
    pub state: TransactionState,
    /// Where records or offsets were written, and no marker yet.
    pub partitions: BTreeSet<TopicPartition>,
    /// When this was written.
    pub updated_at: Timestamp,
    /// When the transaction got its first partition.
    pub started_at: Option<Timestamp>,
    /// How the client does transactions.
    pub protocol: Protocol,
}

impl Transaction {
    /// The holder of the id.
    pub const fn identity(&self) -> ProducerIdentity {
        ProducerIdentity {
            producer: self.producer,
            epoch: self.epoch,
        }
    }

    /// Whether the holder was told to go on as this one, which waits for the markers.
    pub(super) fn continues_as(&self, identity: ProducerIdentity) -> bool {
        self.next_producer == Some(identity.producer)
    }

    /// Whether the latest transaction ended after its timeout.
    pub(super) fn has_timed_out(&self) -> bool {
        let duration_ms = |since: Timestamp| self.updated_at.0.saturating_sub(since.0);
        self.started_at
            .is_some_and(|since| duration_ms(since) >= i64::from(self.timeout_ms))
    }

    pub(super) const fn set_identity(&mut self, identity: ProducerIdentity) {
        self.producer = identity.producer;
        self.epoch = identity.epoch;
    }

    /// When something happens to it by itself: its transaction is aborted, or it is forgotten.
    pub(super) fn due(&self, id_expiration_ms: u64) -> Option<Timestamp> {
        let after = |at: Timestamp, ms: u64| {
            Timestamp(at.0.saturating_add(i64::try_from(ms).unwrap_or(i64::MAX)))
        };
        match self.state {
            TransactionState::Ongoing => {
                let since = self.started_at.unwrap_or(self.updated_at);
                Some(after(since, self.timeout_ms.into()))
            }
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => None,
            _ => Some(after(self.updated_at, id_expiration_ms)),
        }
    }
}
