//! Calculates a group's lag, in records and in seconds.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use trimaran_api::ApiError;
use trimaran_api::replica::{Isolation, ReadQuery};
use trimaran_coordinator::MemberDescription;
use trimaran_metadata::MetadataImage;
use trimaran_records::split;
use trimaran_types::{BrokerId, Offset, Timestamp, TopicIdPartition, TopicPartition};

use super::describe::assigned_partitions;
use crate::coordinators::groups::GroupSnapshot;
use crate::rest::Ops;
use crate::wall_clock;

/// Maximum number of partitions that are queried concurrently.
const QUERY_CONCURRENCY: usize = 32;

/// A group's lag in one partition.
#[derive(Debug, Clone)]
pub(super) struct PartitionLag {
    pub(super) partition: TopicPartition,
    /// The committed offset, which is the next record to read.
    pub(super) committed_offset: Option<Offset>,
    /// The offset after the last readable record.
    pub(super) high_watermark: Option<Offset>,
    /// The age of the next record, in seconds.
    pub(super) seconds: Option<f64>,
    pub(super) consumer: Option<MemberDescription>,
}

impl PartitionLag {
    /// Returns the number of records that remain to be read.
    pub(super) fn records(&self) -> Option<i64> {
        Some(lag_in_records(self.high_watermark?, self.committed_offset?))
    }
}

/// Returns the age of a record with this timestamp, in seconds.
#[expect(
    clippy::cast_precision_loss,
    reason = "f64 represents thousands of years in milliseconds exactly"
)]
pub(in crate::rest) fn age_seconds(timestamp: Timestamp) -> f64 {
    let ms = wall_clock::now().0.saturating_sub(timestamp.0);
    ms.max(0) as f64 / 1_000.0
}

/// Returns the number of records from offset `next` up to `high_watermark`.
pub(in crate::rest) fn lag_in_records(end: Offset, next: Offset) -> i64 {
    end.0.saturating_sub(next.0).max(0)
}

/// Returns a partition's id and its leader, or `None` if it does not exist or has no leader.
pub(in crate::rest) fn leadership(
    image: &MetadataImage,
    partition: &TopicPartition,
) -> Option<(TopicIdPartition, BrokerId)> {
    let id = TopicIdPartition {
        topic_id: image.topics.by_name(&partition.topic)?.topic_id,
        partition: partition.partition,
    };
    Some((id, image.partition(id)?.leader?))
}

/// Calculates the lag in every partition that has a committed offset or is assigned to a member of
/// the group.
pub(super) async fn group_lags(service: &Ops, group: &GroupSnapshot) -> Vec<PartitionLag> {
    let mut consumers: BTreeMap<TopicPartition, &MemberDescription> = BTreeMap::new();
    for member in &group.description.members {
        let assigned = assigned_partitions(service, &group.description, member);
        consumers.extend(assigned.into_iter().map(|partition| (partition, member)));
    }
    let partitions: BTreeSet<TopicPartition> = group
        .offsets
        .keys()
        .chain(consumers.keys())
        .cloned()
        .collect();
    let queries = partitions.into_iter().map(|partition| {
        let committed_offset = group.offsets.get(&partition).map(|it| it.next_offset);
        let consumer = consumers.get(&partition).map(|it| (*it).clone());
        measure_lag(service, partition, committed_offset, consumer)
    });
    stream::iter(queries)
        .buffered(QUERY_CONCURRENCY)
        .collect()
        .await
}

async fn measure_lag(
    service: &Ops,
    partition: TopicPartition,
    committed_offset: Option<Offset>,
    consumer: Option<MemberDescription>,
) -> PartitionLag {
    let leadership = leadership(&service.image(), &partition);
    let mut lag = PartitionLag {
        partition,
        committed_offset,
        high_watermark: None,
        seconds: None,
        consumer,
    };
    let Some((id, _)) = leadership else {
        return lag;
    };
    // If the leader does not respond, leave this partition's values unset; the other partitions are
    // still reported.
    let Ok(bounds) = service.router().offsets(id, None).await else {
        return lag;
    };
    lag.high_watermark = Some(bounds.high_watermark);
    let Some(committed_offset) = committed_offset else {
        return lag;
    };
    lag.seconds = if committed_offset >= bounds.high_watermark {
        Some(0.0)
    } else {
        let timestamp = record_timestamp(service, id, committed_offset.max(bounds.log_start)).await;
        timestamp.ok().flatten().map(age_seconds)
    };
    lag
}

/// Returns the timestamp of the record at `offset`, or of the next record that still exists.
pub(in crate::rest) async fn record_timestamp(
    service: &Ops,
    id: TopicIdPartition,
    offset: Offset,
) -> Result<Option<Timestamp>, ApiError> {
    let query = ReadQuery {
        offset,
        bytes_max: 1,
        bytes_min: 1,
        wait_ms: 0,
        isolation: Isolation::ReadUncommitted,
    };
    let read = service.router().read(id, query).await?;
    for batch in split(read.bytes).flatten() {
        let header = *batch.header();
        let Ok(views) = batch.record_views() else {
            // For a compressed batch, its maximum timestamp is a good enough approximation.
            return Ok(Some(header.max_timestamp));
        };
        let mut remaining = views.flatten().filter(|record| record.offset >= offset);
        if let Some(record) = remaining.next() {
            return Ok(Some(record.timestamp));
        }
    }
    Ok(None)
}
