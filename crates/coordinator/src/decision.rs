//! [`Decision`]: the result of a coordinator operation.

use crate::Completion;

/// The result of an operation: records to append, and a reply to send once they are committed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "the records are already applied to the state: append them or drop the coordinator"]
pub struct Decision<T> {
    /// The records to append, as one batch, to the group's partition of `__consumer_offsets`. Often
    /// empty.
    pub records: Vec<EncodedRecord>,
    /// The reply to the request.
    pub reply: T,
    /// Responses to pending JoinGroup and SyncGroup requests. Like the reply, they are sent once
    /// the records are committed.
    pub completions: Vec<Completion>,
    /// The number of rebalances (new group epochs or generations) that the operation caused.
    pub rebalances: u64,
}

impl Decision<()> {
    pub(crate) const fn empty() -> Self {
        Self {
            records: Vec::new(),
            reply: (),
            completions: Vec::new(),
            rebalances: 0,
        }
    }

    pub(crate) fn extend(&mut self, later: Self) {
        self.records.extend(later.records);
        self.completions.extend(later.completions);
        self.rebalances += later.rebalances;
    }
}

/// A record of `__consumer_offsets`, encoded in Kafka's format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedRecord {
    /// The encoded key.
    pub key: Vec<u8>,
    /// The encoded value, or `None` for a tombstone.
    pub value: Option<Vec<u8>>,
}
