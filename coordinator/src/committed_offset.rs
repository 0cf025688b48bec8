//! [`CommittedOffset`]: how far a group has come in a partition.

use trimaran_types::{Offset, Timestamp, TopicId};

/// How far a group has come in a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next record to read; negative if the client has cleared its position.
    pub next: Offset,
    /// The leader epoch of the last record that was read, where the client told it.
    pub leader_epoch: Option<i32>,
    /// The client's own note.
    pub metadata: String,
    /// When it was committed.
    pub committed_at: Timestamp,
    /// When it expires, where an old client asked for a time of its own.
    pub expires_at: Option<Timestamp>,
    /// The topic at that time. Under another id stands another topic of the same name, of which
    /// this offset says nothing.
    pub topic_id: Option<TopicId>,
}
