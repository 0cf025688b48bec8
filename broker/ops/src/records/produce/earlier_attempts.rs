//! Finds the earlier attempt at a request, if that was divided or identified differently than the retry would be.
//!
//! Only the partitions that stored a request know its key. After partitions were added, or the cluster reached
//! `metadata.version` 12, a retry therefore first queries the partitions in each [`AttemptLayout`] of the recent past.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use trimaran_api::replica::RequiredAcks;
use trimaran_metadata::{MetadataImage, MetadataVersion, TopicImage};
use trimaran_types::{KafkaError, Timestamp, TopicIdPartition};

use super::PreparedRecords;
use super::request_key::lookup_of;
use crate::records::RecordOps;
use crate::{OpResult, RequestContext};

/// The most additions of partitions across which a retry is recognised.
const GROWTHS_MAX: usize = 8;
const CONCURRENT_LOOKUPS: usize = 64;

/// What decides the partitions and the producers of an attempt's batches, apart from the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AttemptLayout {
    pub(super) partition_count: u32,
    /// Whether the cluster is at `metadata.version` 12 or above.
    pub(super) is_level_12: bool,
    /// Whether the topic got this number of partitions by an addition at such a level. Only then do the keys of
    /// the REST Proxy API depend on the number, because earlier attempts under it may be unaware of that.
    pub(super) has_grown_at_level_12: bool,
}

impl RecordOps {
    /// Returns the layout of a new attempt, followed by those that an attempt whose key is still known may have had.
    pub(super) fn attempt_layouts(
        &self,
        image: &MetadataImage,
        topic: &TopicImage,
    ) -> Vec<AttemptLayout> {
        let is_recent = |time: Timestamp| self.remembers_keys_from(image, time);
        let upgraded_at = image.features.level_12_at();
        let is_level_12 = image.metadata_version() >= MetadataVersion::V12;
        let mut growths = topic.growths();
        let mut partition_count = u32::try_from(topic.partition_count()).unwrap_or(u32::MAX);
        // When the topic ceased to have this number of partitions.
        let mut until = Timestamp(i64::MAX);
        let mut layouts = Vec::new();
        for _ in 0..=GROWTHS_MAX {
            let growth = growths.next();
            let since = growth.and_then(|growth| growth.at);
            let has_grown_at_level_12 = is_level_12 && since.is_some() && since >= upgraded_at;
            let layout = |is_level_12| AttemptLayout {
                partition_count,
                is_level_12,
                has_grown_at_level_12,
            };
            if is_level_12 && Some(until) >= upgraded_at {
                layouts.push(layout(true));
            }
            if !is_level_12 || (!has_grown_at_level_12 && upgraded_at.is_some_and(is_recent)) {
                layouts.push(layout(false));
            }
            let Some((growth, since)) = growth.zip(since).filter(|(_, since)| is_recent(*since))
            else {
                break;
            };
            (partition_count, until) = (growth.from, since);
        }
        layouts
    }

    /// Returns whether one of the partitions of a request has stored its first batch.
    pub(super) async fn is_stored(
        &self,
        context: &RequestContext,
        prepared: &PreparedRecords,
    ) -> OpResult<bool> {
        let firsts = (0..prepared.partitions.len())
            .map(|partition| (partition, 0))
            .collect();
        Ok(!self
            .stored_batches(context, prepared, firsts)
            .await?
            .is_empty())
    }

    /// Returns the indexes of the stored records of a request in which each has a batch of its own.
    pub(super) async fn stored_records(
        &self,
        context: &RequestContext,
        prepared: &PreparedRecords,
    ) -> OpResult<Vec<usize>> {
        let partitions = prepared.partitions.iter().enumerate();
        let all = partitions
            .flat_map(|(partition, assigned)| {
                (0..assigned.batches.len()).map(move |batch| (partition, batch))
            })
            .collect();
        let stored = self.stored_batches(context, prepared, all).await?;
        Ok(stored
            .into_iter()
            .map(|(partition, batch)| prepared.partitions[partition].records[batch])
            .collect())
    }

    /// Returns the stored ones among `places`, each of which is an index into the partitions and one into their batches.
    async fn stored_batches(
        &self,
        context: &RequestContext,
        prepared: &PreparedRecords,
        places: Vec<(usize, usize)>,
    ) -> OpResult<Vec<(usize, usize)>> {
        let lookups = stream::iter(places.clone())
            .map(|(partition, batch)| self.has_batch(context, prepared, partition, batch));
        let found: Vec<bool> = Box::pin(lookups.buffered(CONCURRENT_LOOKUPS).try_collect()).await?;
        Ok(places
            .into_iter()
            .zip(found)
            .filter_map(|(place, is_found)| is_found.then_some(place))
            .collect())
    }

    async fn has_batch(
        &self,
        context: &RequestContext,
        prepared: &PreparedRecords,
        partition: usize,
        batch: usize,
    ) -> OpResult<bool> {
        let assigned = &prepared.partitions[partition];
        let Some(batch) = assigned.batches.get(batch) else {
            return Ok(false);
        };
        let id = TopicIdPartition {
            topic_id: prepared.topic_id,
            partition: assigned.partition,
        };
        let mut lookup = lookup_of(batch);
        // The second lookup is for a batch that was filled up to another size limit.
        let mut key = prepared.key.as_ref();
        while let Some(query) = lookup {
            let found = self
                .router
                .append(id, vec![query], RequiredAcks::All, context.deadline);
            let stored = match found.await {
                Ok(_) => return Ok(true),
                Err(error) if error.kafka_error() == KafkaError::OutOfOrderSequenceNumber => {
                    error.stored_records()
                }
                Err(error) => return Err(error.into()),
            };
            let stored = stored.filter(|stored| *stored <= assigned.records.len());
            lookup = key
                .take()
                .zip(stored)
                .and_then(|(key, stored)| key.lookup_with_count(batch, stored));
        }
        Ok(false)
    }
}

/// Returns those of `layouts` that a request of the REST Proxy API can tell apart, beginning with the current one.
pub(super) fn proxy_layouts(mut layouts: Vec<AttemptLayout>) -> Vec<AttemptLayout> {
    layouts.dedup_by_key(|layout| layout.partition_count);
    let distinct = layouts
        .iter()
        .take_while(|layout| layout.has_grown_at_level_12)
        .count()
        + 1;
    layouts.truncate(distinct);
    layouts
}
