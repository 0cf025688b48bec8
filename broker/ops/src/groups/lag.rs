//! Calculates a group's lag, in records and in seconds.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use trimaran_api::replica::PartitionOffsets;
use trimaran_broker_cluster::wall_clock;
use trimaran_broker_coordinators::groups::{CoordinatorHandle, GroupSnapshot, SnapshotGroup};
use trimaran_coordinator::GroupId;
use trimaran_metadata::MetadataImage;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, Offset, Timestamp, TopicIdPartition, TopicPartition};

use super::GroupOps;
use super::describe::DescribedGroup;
use crate::forwarding::GroupOperation;
use crate::security::{Access, is_topic_visible};
use crate::{OpResult, RequestContext};

/// Maximum number of partitions that are queried concurrently.
const QUERY_CONCURRENCY: usize = 32;

/// A group's lag in every partition that has a committed offset or is assigned to a member, and in the other
/// partitions of those topics unless they are empty.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct GroupLag {
    /// The partitions, sorted by topic name and index.
    pub partitions: Vec<PartitionLag>,
}

impl GroupLag {
    /// Returns the number of unconsumed records in the partitions whose lag is known.
    pub fn total_records(&self) -> i64 {
        let lags = self.partitions.iter();
        lags.filter_map(PartitionLag::records).sum()
    }

    /// Returns whether the totals omit a partition whose lag is unknown, or there is none to measure.
    pub fn is_incomplete(&self) -> bool {
        let is_unknown = |lag: &PartitionLag| {
            lag.records().is_none() && lag.high_watermark != Some(Offset::ZERO)
        };
        self.partitions.is_empty() || self.partitions.iter().any(is_unknown)
    }

    /// Returns the age of the oldest unconsumed record, in seconds.
    pub fn max_seconds(&self) -> f64 {
        let lags = self.partitions.iter();
        lags.filter_map(|lag| lag.seconds).fold(0.0, f64::max)
    }

    /// Returns the partition with the most unconsumed records.
    pub fn most_lagging(&self) -> Option<&PartitionLag> {
        self.partitions.iter().max_by_key(|lag| lag.records())
    }
}

/// A group's lag in one partition. The values that need the partition's leader are `None` if it
/// does not respond.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PartitionLag {
    /// The partition.
    pub partition: TopicPartition,
    /// The committed offset, which is the next record to read.
    pub committed_offset: Option<Offset>,
    /// The offset after the last readable record.
    pub high_watermark: Option<Offset>,
    /// The offsets between those two that are known to have no record. Earlier releases omit it.
    #[serde(default)]
    pub empty_offsets: i64,
    /// The age of the next record, in seconds.
    pub seconds: Option<f64>,
    /// The member to which the partition is assigned.
    pub consumer: Option<MemberIdentity>,
}

impl PartitionLag {
    /// Returns whether the partition has a committed offset or is assigned to a member.
    pub const fn is_used(&self) -> bool {
        self.committed_offset.is_some() || self.consumer.is_some()
    }

    /// Returns the number of records that remain to be read.
    pub fn records(&self) -> Option<i64> {
        Some(lag_in_records(
            self.high_watermark?,
            self.committed_offset?.plus(self.empty_offsets),
        ))
    }
}

/// The ids of a group member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberIdentity {
    /// The member id.
    pub member_id: String,
    /// The group instance id of a static member.
    pub instance_id: Option<String>,
    /// The client id.
    pub client_id: String,
}

impl GroupOps {
    /// Measures a group's lag.
    ///
    /// It needs Describe on the group, and leaves out the topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the group does not exist or its coordinator is unavailable.
    pub async fn group_lag(&self, context: &RequestContext, group: &GroupId) -> OpResult<GroupLag> {
        let group = group.clone();
        let mut lag = self
            .forwarder
            .run_at_coordinator(self, context, &MeasureLag { group })
            .await?;
        let access = self.authorizer.access(context);
        lag.partitions
            .retain(|it| is_topic_visible(&access, &it.partition.topic));
        Ok(lag)
    }
}

/// The part of [`GroupOps::group_lag`] that runs at the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub struct MeasureLag {
    group: GroupId,
}

impl GroupOperation for MeasureLag {
    const NAME: &'static str = "measure-lag";
    type Subject = GroupOps;
    type Output = GroupLag;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Describe, Resource::group(self.group.as_str()))
    }

    async fn run(
        &self,
        ops: &GroupOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<GroupLag> {
        let group = self.group.clone();
        let snapshot = coordinator.send(SnapshotGroup { group }).await?;
        let queries = unmeasured_lags(ops, snapshot).into_iter();
        let queries = stream::iter(queries.map(|lag| measure(ops, lag)));
        let mut partitions: Vec<PartitionLag> = queries.buffered(QUERY_CONCURRENCY).collect().await;
        partitions.retain(|lag| lag.is_used() || lag.high_watermark != Some(Offset::ZERO));
        Ok(GroupLag { partitions })
    }
}

/// Returns the group's partitions with the values that the coordinator knows.
fn unmeasured_lags(ops: &GroupOps, group: GroupSnapshot) -> Vec<PartitionLag> {
    let members = DescribedGroup::new(ops, group.description).members;
    let mut consumers = BTreeMap::new();
    for member in &members {
        let assigned = member.partitions().into_iter();
        consumers.extend(assigned.map(|partition| (partition, member)));
    }
    let partitions = with_sibling_partitions(ops, group.offsets.keys().chain(consumers.keys()));
    let lags = partitions.iter().map(|partition| PartitionLag {
        partition: partition.clone(),
        committed_offset: group.offsets.get(partition).map(|it| it.next_offset),
        high_watermark: None,
        empty_offsets: 0,
        seconds: None,
        consumer: consumers.get(partition).map(|member| MemberIdentity {
            member_id: member.member.to_string(),
            instance_id: member.instance.as_ref().map(ToString::to_string),
            client_id: member.client.id.clone(),
        }),
    });
    lags.collect()
}

/// Returns `partitions` and all other partitions of their topics.
pub(super) fn with_sibling_partitions<'a>(
    ops: &GroupOps,
    partitions: impl Iterator<Item = &'a TopicPartition>,
) -> BTreeSet<TopicPartition> {
    let mut all: BTreeSet<_> = partitions.cloned().collect();
    let names: BTreeSet<_> = all
        .iter()
        .map(|partition| partition.topic.clone())
        .collect();
    let image = ops.metadata.image();
    for topic in names.iter().filter_map(|name| image.topics.by_name(name)) {
        all.extend(topic.partitions().map(|(partition, _)| TopicPartition {
            topic: topic.name.clone(),
            partition,
        }));
    }
    all
}

/// Adds the values that the partition's leader knows, if it responds.
async fn measure(ops: &GroupOps, mut lag: PartitionLag) -> PartitionLag {
    let Some((id, _)) = leadership(&ops.metadata.image(), &lag.partition) else {
        return lag;
    };
    let Ok(bounds) = ops.router.offsets(id, None).await else {
        return lag;
    };
    lag.high_watermark = Some(bounds.high_watermark);
    if let Some(committed_offset) = lag.committed_offset {
        lag.empty_offsets = lag_in_records(bounds.log_start, committed_offset);
        lag.seconds = Some(0.0);
        if let Some(offset) = first_unconsumed_offset(&bounds, committed_offset) {
            let scan = ops.scan_unread(id, offset).await;
            lag.empty_offsets = lag
                .empty_offsets
                .saturating_add(scan.map_or(0, |it| it.empty_offsets));
            lag.seconds = scan.and_then(|it| it.age_seconds(bounds.high_watermark));
        }
    }
    lag
}

/// Returns the age of a record with this timestamp, in seconds.
#[expect(
    clippy::cast_precision_loss,
    reason = "f64 represents thousands of years in milliseconds exactly"
)]
pub(super) fn age_seconds(timestamp: Timestamp) -> f64 {
    let ms = wall_clock::now().0.saturating_sub(timestamp.0);
    ms.max(0) as f64 / 1_000.0
}

/// Returns the number of records from offset `next` up to `high_watermark`.
pub(crate) fn lag_in_records(high_watermark: Offset, next: Offset) -> i64 {
    high_watermark.0.saturating_sub(next.0).max(0)
}

/// Returns the offset of the first record that the group has not consumed, or `None` if it has
/// consumed all.
pub(super) fn first_unconsumed_offset(bounds: &PartitionOffsets, next: Offset) -> Option<Offset> {
    Some(next.max(bounds.log_start)).filter(|first| *first < bounds.high_watermark)
}

/// Returns a partition's id and its leader, or `None` if it does not exist or has no leader.
pub(super) fn leadership(
    image: &MetadataImage,
    partition: &TopicPartition,
) -> Option<(TopicIdPartition, BrokerId)> {
    let id = image.resolve_partition_id(partition)?;
    Some((id, image.partition(id)?.leader?))
}
