//! Messages with which a leader that cannot reach the controllers checks whether a follower knows
//! of a newer leader.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, LeaderEpoch, MetadataOffset, TopicIdPartition};

/// Query of `GET /v1/replica/leaderships`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeadershipsQuery {
    /// The requesting broker.
    pub leader: BrokerId,
    /// The first metadata offset that the requesting broker has not applied.
    pub metadata_end: MetadataOffset,
}

/// Response to `GET /v1/replica/leaderships`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeadershipsResponse {
    /// The partitions that the requesting broker leads according to the responder's metadata, with their
    /// leader epochs. Absent if the responder has no metadata beyond `metadata_end`.
    pub newer: Option<Vec<(TopicIdPartition, LeaderEpoch)>>,
}
