//! [`Transaction`]: the persistent state of a transactional id.

use std::collections::BTreeSet;

use trimaran_types::{ProducerEpoch, ProducerId, Timestamp, TopicPartition};

use super::TransactionState;

/// A producer id and epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerIdentity {
    /// The producer id.
    pub producer: ProducerId,
    /// The producer epoch. A higher epoch fences all lower ones.
    pub epoch: ProducerEpoch,
}

impl ProducerIdentity {
    /// Returns whether no further epoch can be given out for this producer id. The maximum epoch is
    /// reserved, so that the producer can always be fenced.
    pub(super) const fn is_epoch_exhausted(self) -> bool {
        self.epoch.0 >= i16::MAX - 1
    }

    /// Returns whether this is the maximum epoch, which is reserved for fencing.
    pub(super) const fn is_fencing_epoch(self) -> bool {
        self.epoch.0 == i16::MAX
    }

    /// Returns the identity with the next epoch, saturating at the maximum.
    pub(super) const fn bumped(self) -> Self {
        Self {
            producer: self.producer,
            epoch: ProducerEpoch(self.epoch.0.saturating_add(1)),
        }
    }
}

/// The version of the transaction protocol that a client uses (`transaction.version`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct TransactionVersion(pub i16);

impl TransactionVersion {
    /// Every transaction bumps the epoch, and a write adds its partition implicitly (KIP-890).
    pub const V2: Self = Self(2);

    pub(super) fn bumps_epoch_per_transaction(self) -> bool {
        self >= Self::V2
    }
}

/// The persistent state of a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The current producer id.
    pub producer: ProducerId,
    /// The latest epoch. While markers are being written, it is the epoch that they carry.
    pub epoch: ProducerEpoch,
    /// The epoch that the current producer held before the latest bump. `InitProducerId` still accepts it, because
    /// the producer may not know of the bump (KIP-360, KIP-588). `None` after another producer has taken over.
    pub last_epoch: Option<ProducerEpoch>,
    /// The previous producer id, whose epochs were exhausted.
    pub previous_producer: Option<ProducerId>,
    /// The producer id to switch to once the markers are written.
    pub next_producer: Option<ProducerId>,
    /// A transaction that lasts longer is aborted.
    pub timeout_ms: u32,
    /// The state of the latest transaction.
    pub state: TransactionState,
    /// The partitions of the transaction, until all their markers are written.
    pub partitions: BTreeSet<TopicPartition>,
    /// The time of the last state change.
    pub updated_at: Timestamp,
    /// When the transaction got its first partition.
    pub started_at: Option<Timestamp>,
    /// The client's transaction protocol version.
    pub protocol: TransactionVersion,
}

impl Transaction {
    /// Returns the current producer id and epoch.
    pub const fn identity(&self) -> ProducerIdentity {
        ProducerIdentity {
            producer: self.producer,
            epoch: self.epoch,
        }
    }

    /// Returns whether `identity` has the next producer id, which takes effect once the markers are
    /// written.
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

    /// Returns when the ongoing transaction times out, or when the idle id expires.
    pub(super) fn deadline(&self, id_expiration_ms: u64) -> Option<Timestamp> {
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
