//! The records of tiered storage and of restores: [`RemotePartition`] (ADR 0058) and [`TopicClosure`] (ADR 0078).

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, TopicId, TopicIdPartition};

/// A partition got a manifest in the bucket, or no longer has one.
///
/// No local segment is deleted in favour of a remote one before this record. So a leader knows that it
/// must find a manifest, and an emptied or exchanged bucket is an error instead of a shorter log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemotePartition {
    /// The partition.
    pub partition: TopicIdPartition,
    /// Where the manifest came from, or `None` if the bucket no longer has any of its records.
    pub state: Option<RemoteState>,
}

/// The origin of a partition's manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemoteState {
    /// A leader created it.
    Uploaded,
    /// The partition was restored. Its replicas begin at this offset, where the bucket's records end.
    RestoredAt(Offset),
    /// The partition is being restored from a copy, which its leader must append up to this offset.
    LoadingUntil(Offset),
}

/// A restore has closed a topic that it creates, or has opened it.
///
/// A closed topic serves no clients and loses no records, so none sees it before its records and offsets are in place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicClosure {
    /// The topic.
    pub topic_id: TopicId,
    /// Whether it is closed now.
    pub is_closed: bool,
}
