//! Reads the offsets and the records of the source's partitions.

use std::collections::BTreeMap;

use trimaran_kafka_client::{Target, check};
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::records::fetch::{self, FetchRequest, FetchResponse};
use trimaran_kafka_wire::records::list_offsets::{self, ListOffsetsRequest};
use trimaran_types::{KafkaError, Offset, ProducerId, Timestamp, TopicId};

use super::{Source, SourceCluster, SourceError};
use crate::rules::batches::SourceBatches;

/// How often, and for how long each time, a read waits for records that the source must have.
const EMPTY_FETCHES_MAX: usize = 5;
const REMOTE_WAIT_MS: i32 = 1_000;

/// An offset that [`Source::offsets`] looks up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Boundary {
    /// The log start offset.
    Start,
    /// The last stable offset.
    Stable,
    /// The high watermark.
    End,
    /// The first record with at least this timestamp. It is the largest offset if there is none.
    Since(Timestamp),
}

/// An offset of each partition whose leader has reported it, by topic.
pub type SourceOffsets = BTreeMap<String, Vec<Option<Offset>>>;

/// A partition in a fetch request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FetchTarget<'a> {
    pub topic: &'a str,
    pub topic_id: Option<TopicId>,
    pub partition: i32,
    /// The source rejects the fetch if it has another leader epoch, unless this is -1.
    pub leader_epoch: i32,
    pub offset: Offset,
}

impl Source {
    /// Looks up an offset of every partition in `cluster`. It is `None` if the leader does not
    /// report it.
    pub async fn offsets(&mut self, cluster: &SourceCluster, boundary: Boundary) -> SourceOffsets {
        let mut offsets = BTreeMap::new();
        let mut by_leader: BTreeMap<i32, Vec<(&str, i32, i32)>> = BTreeMap::new();
        for (name, topic) in &cluster.topics {
            offsets.insert(name.clone(), vec![None; topic.leaders.len()]);
            for (index, &(leader, epoch)) in (0..).zip(&topic.leaders) {
                by_leader
                    .entry(leader)
                    .or_default()
                    .push((name, index, epoch));
            }
        }
        by_leader.retain(|leader, _| cluster.brokers.contains_key(leader));
        for (leader, partitions) in by_leader {
            let (target, request) = (
                Target::Broker(leader),
                list_offsets_request(partitions, boundary),
            );
            let response = self.client.call(&target, &request, |_| Ok(())).await;
            for topic in response.into_iter().flat_map(|it| it.topics) {
                let found = topic
                    .partitions
                    .iter()
                    .filter(|it| it.error_code == ErrorCode::NONE);
                for partition in found {
                    let slots = offsets.get_mut(&topic.name);
                    if let Some(slot) =
                        slots.and_then(|it| it.get_mut(partition.partition_index as usize))
                    {
                        *slot = match (partition.offset, boundary) {
                            (offset @ 0.., _) => Some(Offset(offset)),
                            (_, Boundary::Since(_)) => Some(Offset(i64::MAX)),
                            _ => None,
                        };
                    }
                }
            }
        }
        offsets
    }

    /// Reads about `bytes_max` from `offset` on, including aborted and open transactions.
    ///
    /// # Errors
    /// Fails if the partition's leader does not respond, or does not have the offset.
    pub async fn read(
        &mut self,
        topic: (&str, Option<TopicId>),
        partition: u32,
        offset: Offset,
        bytes_max: i32,
    ) -> Result<SourceBatches, SourceError> {
        let response = self
            .fetch(topic, partition, offset, bytes_max, false)
            .await?;
        Ok(SourceBatches::parse(response.records.into_bytes()))
    }

    /// Reads before the last stable offset. It also returns that offset, and the producer and the first offset of each
    /// aborted transaction.
    ///
    /// # Errors
    /// Fails as [`Self::read`] does.
    pub async fn read_committed(
        &mut self,
        topic: (&str, Option<TopicId>),
        partition: u32,
        offset: Offset,
        bytes_max: i32,
    ) -> Result<(SourceBatches, Offset, Vec<(ProducerId, Offset)>), SourceError> {
        let response = self
            .fetch(topic, partition, offset, bytes_max, true)
            .await?;
        let aborted = response
            .aborted_transactions
            .into_iter()
            .flatten()
            .map(|aborted| {
                (
                    ProducerId(aborted.producer_id),
                    Offset(aborted.first_offset),
                )
            });
        Ok((
            SourceBatches::parse(response.records.into_bytes()),
            Offset(response.last_stable_offset),
            aborted.collect(),
        ))
    }

    /// Returns the offset before which the source has deleted a partition's records. It lies below the log start offset if a Trimaran
    /// source has lost its oldest segments. `readable` is any offset of the log.
    ///
    /// # Errors
    /// Fails as [`Self::read`] does.
    pub async fn deleted_before(
        &mut self,
        topic: (&str, Option<TopicId>),
        partition: u32,
        readable: Offset,
    ) -> Result<Offset, SourceError> {
        let response = self.fetch(topic, partition, readable, 1, false).await?;
        Ok(Offset(response.log_start_offset))
    }

    async fn fetch(
        &mut self,
        (topic, topic_id): (&str, Option<TopicId>),
        partition: u32,
        offset: Offset,
        bytes_max: i32,
        is_committed: bool,
    ) -> Result<fetch::ResponsePartition, SourceError> {
        let target = FetchTarget {
            topic,
            topic_id,
            partition: partition.cast_signed(),
            leader_epoch: -1,
            offset,
        };
        let mut response = self.fetch_once(target, bytes_max, is_committed, 0).await?;
        // A broker responds without records while it is still reading them from its bucket.
        for _ in 0..EMPTY_FETCHES_MAX {
            let end = if is_committed {
                response.last_stable_offset
            } else {
                response.high_watermark
            };
            if offset.0 >= end || !response.records.clone().into_bytes().is_empty() {
                break;
            }
            response = self
                .fetch_once(target, bytes_max, is_committed, REMOTE_WAIT_MS)
                .await?;
        }
        Ok(response)
    }

    async fn fetch_once(
        &mut self,
        target: FetchTarget<'_>,
        bytes_max: i32,
        is_committed: bool,
        wait_ms: i32,
    ) -> Result<fetch::ResponsePartition, SourceError> {
        let request = FetchRequest {
            isolation_level: is_committed.into(),
            ..fetch_request([target], bytes_max, bytes_max, wait_ms)
        };
        let verify = |response: &FetchResponse| {
            check(response.error_code, &None)?;
            let first = response
                .responses
                .iter()
                .flat_map(|it| &it.partitions)
                .next();
            // A throttled response has no partitions.
            check(first.ok_or(KafkaError::RequestTimedOut)?.error_code, &None)
        };
        let leader = Target::Leader(target.topic.to_owned(), target.partition);
        let response = self.client.call(&leader, &request, verify).await?;
        let first = response
            .responses
            .into_iter()
            .flat_map(|it| it.partitions)
            .next();
        Ok(first.unwrap_or_default())
    }
}

/// Builds a `read_uncommitted` fetch that keeps the order of `targets`. `read_committed` would withhold
/// markers.
pub(crate) fn fetch_request<'a>(
    targets: impl IntoIterator<Item = FetchTarget<'a>>,
    max_bytes: i32,
    partition_max_bytes: i32,
    max_wait_ms: i32,
) -> FetchRequest {
    let mut topics: Vec<fetch::RequestTopic> = Vec::new();
    for target in targets {
        let partition = fetch::RequestPartition {
            partition: target.partition,
            current_leader_epoch: target.leader_epoch,
            fetch_offset: target.offset.0,
            partition_max_bytes,
            ..Default::default()
        };
        match topics.last_mut().filter(|it| it.topic == target.topic) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(fetch::RequestTopic {
                topic: target.topic.to_owned(),
                topic_id: target.topic_id.map(TopicId::as_uuid).unwrap_or_default(),
                partitions: vec![partition],
            }),
        }
    }
    FetchRequest {
        max_wait_ms,
        min_bytes: 1,
        max_bytes,
        topics,
        ..Default::default()
    }
}

/// Builds the request for partitions, each given as topic, index and leader epoch.
pub(crate) fn list_offsets_request<'a>(
    partitions: impl IntoIterator<Item = (&'a str, i32, i32)>,
    boundary: Boundary,
) -> ListOffsetsRequest {
    let mut by_topic: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (topic, partition_index, current_leader_epoch) in partitions {
        by_topic
            .entry(topic)
            .or_default()
            .push(list_offsets::RequestPartition {
                partition_index,
                current_leader_epoch,
                timestamp: match boundary {
                    Boundary::Start => -2,
                    Boundary::Stable | Boundary::End => -1,
                    Boundary::Since(time) => time.0.max(0),
                },
            });
    }
    let topic = |(name, partitions): (&str, _)| list_offsets::RequestTopic {
        name: name.to_owned(),
        partitions,
    };
    ListOffsetsRequest {
        replica_id: -1,
        isolation_level: (boundary == Boundary::Stable).into(),
        topics: by_topic.into_iter().map(topic).collect(),
        timeout_ms: 5_000,
    }
}
