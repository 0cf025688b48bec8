//! Numeric ids, epochs and offsets. Each has its own type, so that the compiler catches mix-ups.

use serde::{Deserialize, Serialize};

macro_rules! numbers {
    ($($(#[$about:meta])* $name:ident($number:ty);)*) => {$(
        $(#[$about])*
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(inline))]
        #[derive(
            Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name(pub $number);

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.fmt(f)
            }
        }
    )*};
}

numbers! {
    /// A broker's `node.id`, unique among the brokers of a cluster.
    BrokerId(u32);

    /// A controller's `node.id`, unique among the controllers of a cluster.
    ControllerId(u64);

    /// The index of a partition within its topic, starting at 0.
    PartitionIndex(u32);

    /// The epoch of a partition's leadership. A higher epoch deposes the leaders of all lower ones.
    ///
    /// It increases with every change that names a leader, even if the leader stays the same
    /// (KIP-631).
    LeaderEpoch(i32);

    /// The version of a partition's state. An ISR change must name the current one.
    PartitionEpoch(i32);

    /// Identifies one registration of a broker by the offset of its record in the metadata log.
    ///
    /// It increases across the whole cluster, so a request from an earlier registration is
    /// recognised (KIP-903).
    BrokerEpoch(u64);

    /// A position in a partition's log: the offset of a record, or the first offset after a range
    /// of records.
    ///
    /// The name of the value says which: `up_to` and `last` are inclusive, and `before` and `end`
    /// are exclusive. Valid offsets run from 0 to `i64::MAX`. An absent offset is `None`, never 0
    /// or -1.
    Offset(i64);

    /// The position of a record in the metadata log. It counts records, not Raft entries.
    ///
    /// A Raft entry holds many records, and its guard names the offset of the first. Offsets have
    /// no gaps across the entries that replay accepts, so they are the same on every node.
    #[derive(Default)]
    MetadataOffset(u64);

    /// The id that the cluster assigned to an idempotent producer. It is never negative (KIP-98).
    ProducerId(i64);

    /// The epoch of a producer id. A higher epoch fences all lower ones.
    ProducerEpoch(i16);

    /// Milliseconds since 1970-01-01 UTC, as stored in records. It is never used for deadlines.
    Timestamp(i64);
}

impl LeaderEpoch {
    /// The epoch of a partition that has just been created.
    pub const FIRST: Self = Self(0);

    /// Returns the next epoch. It saturates, so an epoch never decreases.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl PartitionEpoch {
    /// The epoch of a partition that has just been created.
    pub const FIRST: Self = Self(0);

    /// Returns the next epoch. It saturates, so an epoch never decreases.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Offset {
    /// The offset of the first record in a new log.
    pub const ZERO: Self = Self(0);

    /// Adds `count` to the offset, saturating at `i64::MAX`.
    #[must_use]
    pub const fn plus(self, count: i64) -> Self {
        Self(self.0.saturating_add(count))
    }

    /// Returns the next offset, saturating at `i64::MAX`.
    #[must_use]
    pub const fn next(self) -> Self {
        self.plus(1)
    }

    /// Returns `self` minus `earlier`, or 0 if that is negative.
    #[must_use]
    pub const fn distance_from(self, earlier: Self) -> i64 {
        let distance = self.0.saturating_sub(earlier.0);
        if distance < 0 { 0 } else { distance }
    }
}

impl MetadataOffset {
    /// The offset of the first metadata record of a new cluster.
    pub const ZERO: Self = Self(0);

    /// Adds `count` to the offset, saturating at `u64::MAX`.
    #[must_use]
    pub const fn plus(self, count: u64) -> Self {
        Self(self.0.saturating_add(count))
    }
}

impl ProducerId {
    /// The lowest of the ids that are derived from a request's idempotency key, one for each of its
    /// batches. The controllers assign only lower ids.
    pub const FIRST_KEY_DERIVED: Self = Self(1 << 62);

    /// Derives a producer id from the digest of an idempotency key, ignoring the digest's two
    /// lowest bits.
    pub const fn from_key_digest(digest: u64) -> Self {
        Self((digest >> 2).cast_signed() | Self::FIRST_KEY_DERIVED.0)
    }

    /// Returns whether the id was derived from an idempotency key. Such a producer sends exactly
    /// one batch.
    pub const fn is_key_derived(self) -> bool {
        self.0 >= Self::FIRST_KEY_DERIVED.0
    }
}
