//! [`FailoverPoint`]: one topic's part of a consistent cut through a standby's source (ADR 0065).

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicId};

/// A mirrored topic's failover point has moved. One entry moves the points of all topics that have changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FailoverPoint {
    /// The topic's id in this cluster.
    pub topic_id: TopicId,
    /// When the cut was requested.
    pub taken_at: Timestamp,
    /// Whether the cut is consistent, and all its records are here. Otherwise it only limits deletions.
    pub is_complete: bool,
    /// The offsets of the partitions, by index.
    pub partitions: Vec<PartitionPoint>,
    /// The groups and queues that read the topic.
    pub groups: Vec<GroupPoint>,
}

impl FailoverPoint {
    /// Returns the offsets of a partition. One that was added later was empty.
    pub fn partition(&self, index: PartitionIndex) -> PartitionPoint {
        self.partitions
            .get(index.0 as usize)
            .copied()
            .unwrap_or(PartitionPoint::EMPTY)
    }

    /// Returns whether only the times differ.
    pub fn has_same_content(&self, other: &Self) -> bool {
        self.is_complete == other.is_complete
            && self.partitions == other.partitions
            && self.groups == other.groups
    }
}

/// The offsets of a source's partition at a cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PartitionPoint {
    /// The log start offset. A standby deletes no later record.
    pub start: Offset,
    /// The last stable offset. A standby compacts no later record.
    pub stable_end: Offset,
    /// The high watermark.
    pub end: Offset,
}

impl PartitionPoint {
    /// The offsets of a partition that has never had a record.
    pub const EMPTY: Self = Self {
        start: Offset::ZERO,
        stable_end: Offset::ZERO,
        end: Offset::ZERO,
    };
}

/// The positions of a consumer group or a queue in one topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupPoint {
    /// The group id.
    pub id: String,
    /// Whether it is a share group.
    pub is_queue: bool,
    /// The positions, by partition.
    pub positions: Vec<(PartitionIndex, GroupPosition)>,
}

/// Where a consumer group or a queue continues in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupPosition {
    /// The committed offset of a consumer group, or the first offset that a queue has never delivered.
    pub next_offset: Offset,
    /// The metadata of the commit.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub metadata: String,
    /// The earlier records that a queue must deliver again, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfinished: Vec<UnfinishedRun>,
}

impl GroupPosition {
    /// Returns the position that has passed exactly the records before `next_offset`.
    pub const fn at(next_offset: Offset) -> Self {
        Self {
            next_offset,
            metadata: String::new(),
            unfinished: Vec::new(),
        }
    }

    /// Returns the first offset that is not finished.
    pub fn start(&self) -> Offset {
        self.unfinished
            .first()
            .map_or(self.next_offset, |run| run.first)
    }

    /// Returns the position at which all records from `end` on are new.
    #[must_use]
    pub fn limited_to(mut self, end: Offset) -> Self {
        self.next_offset = self.next_offset.min(end);
        self.unfinished.retain(|run| run.first < end);
        for run in &mut self.unfinished {
            run.end = run.end.min(end);
        }
        self
    }
}

/// Consecutive records of a queue that no worker has finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnfinishedRun {
    /// The first offset.
    pub first: Offset,
    /// The offset after the last.
    pub end: Offset,
    /// How often they were delivered.
    pub delivery_count: u16,
    /// The end of their delay, if they have one.
    pub due_at: Option<Timestamp>,
}
