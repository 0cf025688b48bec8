//! Operations on consumer groups and their committed offsets.
//!
//! Kafka clients connect to a group's coordinator themselves, and any other broker rejects their
//! requests with `NOT_COORDINATOR`. The operations that the REST API offers are forwarded to the
//! coordinator; see `forwarding`.

mod access;
mod classic;
mod consumer_heartbeat;
mod coordinator;
mod describe;
mod lag;
mod list;
mod metrics;
mod offsets;
mod partitions;
mod unread;

#[cfg(test)]
mod access_test;
#[cfg(test)]
mod groups_test;

pub(in crate::ops) use access::{
    caller_identity, is_denial, is_topic_visible, partition_details, require_on_topics,
};
pub(crate) use classic::{GroupSender, JoinGroup, JoinOutcome, SyncGroup};
pub(crate) use consumer_heartbeat::ConsumerGroupHeartbeat;
pub(in crate::ops) use coordinator::client_identity;
pub(crate) use coordinator::{CoordinatorKind, parse_group_id, parse_group_id_allowing_empty};
pub(in crate::ops) use describe::resolve_ids;
pub(crate) use describe::{AssignedTopic, DescribedGroup, DescribedMember};
pub(in crate::ops) use lag::lag_in_records;
pub(crate) use lag::{MeasureLag, PartitionLag};
pub(in crate::ops) use list::{is_listed, share_group_state};
pub(crate) use metrics::UnreadScans;
pub(in crate::ops) use metrics::query_leaders;
pub(crate) use offsets::{
    ClearOffsets, ListOffsets, OffsetCommitRequest, OffsetFetchRequest, SetOffsets,
};
pub(crate) use partitions::{PartitionResults, TopicEntries};
pub(in crate::ops) use partitions::{RequestedPartitions, reject_partitions};
// These types are part of the operations' signatures.
pub(crate) use trimaran_coordinator::{
    ClassicLeave, Client, CommitOptions, CommittedOffset, Committer, GroupId, GroupKind,
    GroupState, InstanceId, Join, MemberEpoch, MemberId, OffsetToCommit,
};

pub(crate) use crate::coordinators::groups::{DeleteGroup, DescribeGroup};
