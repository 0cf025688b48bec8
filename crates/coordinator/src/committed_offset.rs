//! [`CommittedOffset`]: a group's committed position in a partition.

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, Timestamp, TopicId};

/// A group's committed position in a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedOffset {
    /// The next record to read; negative if the client has cleared its position.
    pub next_offset: Offset,
    /// The leader epoch of the last consumed record, if the client sent it.
    pub leader_epoch: Option<i32>,
    /// Client-defined metadata.
    pub metadata: String,
    /// The time of the commit.
    pub committed_at: Timestamp,
    /// The expiry time, if an old client requested its own retention time.
    pub expires_at: Option<Timestamp>,
    /// The topic's id at the time of the commit. The offset does not apply to a topic that was
    /// re-created under the same name.
    pub topic_id: Option<TopicId>,
}

impl CommittedOffset {
    /// The metadata of an offset that a request under `/v1/groups` has committed.
    pub const LEASE_METADATA: &str = "http-lease";
    /// The metadata of an offset that an HTTP transaction has committed. It has a leader epoch if that had a receipt.
    pub const TRANSACTION_METADATA: &str = "http-transaction";

    /// Returns whether the offset belongs to a group under `/v1`. Its leader epoch is then certain to be that of the
    /// preceding record, and it does not expire.
    pub fn is_native(&self) -> bool {
        self.metadata == Self::LEASE_METADATA
            || (self.metadata == Self::TRANSACTION_METADATA && self.leader_epoch.is_some())
    }
}
