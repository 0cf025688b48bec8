//! Describes, sets and deletes the start offsets of share groups for Kafka's admin clients, which
//! send these requests to the group's coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use serde_json::json;
use tokio::time::{Instant, timeout_at};
use trimaran_broker_coordinators::groups::queues::{
    DeleteShareOffsets, ResetShareOffsets, SnapshotQueue,
};
use trimaran_coordinator::{GroupId, SharePartitionDescription};
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{
    KafkaError, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicIdPartition, TopicName,
};

use super::QueueOps;
use crate::groups::parse_group_id_allowing_empty;
use crate::security::{Access, is_topic_visible, partition_details};
use crate::{OpError, OpResult, RequestContext};

/// How long a description waits for the leaders. It leaves out the lag of those that are late.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// The most partitions whose leaders are queried concurrently.
const CONCURRENCY: usize = 8;

/// The results for some partitions of a topic.
#[derive(Debug)]
pub struct ShareTopicResults<T> {
    /// The topic's name, as given in the request.
    pub name: String,
    /// The topic's id, unless the topic is unknown or denied.
    pub topic_id: Option<TopicId>,
    /// The partition indexes, which may be invalid, each with its result.
    pub partitions: Vec<(i32, Result<T, KafkaError>)>,
}

/// A share group's progress in one partition.
#[derive(Debug, Clone, Copy)]
pub struct SharePosition {
    /// The first unfinished offset.
    pub start_offset: Offset,
    /// The partition's current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The number of unfinished offsets, unless the leader is unavailable.
    pub lag: Option<u64>,
}

impl QueueOps {
    /// Returns a group's progress in the requested partitions, or in all that it has begun to read if
    /// `topics` is `None`. As in Kafka, an unknown group, topic or partition has no position and is
    /// not an error.
    ///
    /// It needs Describe on the group and on each topic. A request for all partitions leaves out the
    /// other topics.
    ///
    /// # Errors
    /// Fails if this broker does not coordinate the group.
    pub async fn describe_share_offsets(
        &self,
        context: &RequestContext,
        group: &str,
        topics: Option<Vec<(String, Vec<i32>)>>,
    ) -> OpResult<Vec<ShareTopicResults<Option<SharePosition>>>> {
        self.require_queues()?;
        self.authorizer
            .access(context)
            .require(Operation::Describe, Resource::group(group))?;
        if topics.as_ref().is_some_and(Vec::is_empty) {
            return Ok(Vec::new());
        }
        let group = parse_group_id_allowing_empty(group)?;
        let states = self.share_partition_states(&group).await?;
        let positions = self.measure_positions(&states).await;
        let (access, image) = (self.authorizer.access(context), self.metadata.image());
        let topics = topics.unwrap_or_else(|| self.started_topics(&access, &group, &states));
        let topics = topics.into_iter().map(|(name, indexes)| {
            let topic = find_topic(&access, &image, Operation::Describe, &name);
            let topic = topic.map_err(|error| error.code);
            let position = |index| match topic {
                Ok(topic) => {
                    Ok(find_partition(topic, index).and_then(|id| positions.get(&id).copied()))
                }
                Err(KafkaError::UnknownTopicOrPartition) => Ok(None),
                Err(error) => Err(error),
            };
            ShareTopicResults {
                name,
                topic_id: topic.ok().map(|it| it.topic_id),
                partitions: indexes.into_iter().map(|it| (it, position(it))).collect(),
            }
        });
        Ok(topics.collect())
    }

    /// Sets start offsets, and creates the group if necessary. The unfinished records of those
    /// partitions are forgotten.
    ///
    /// It needs Read on the group and on each topic.
    ///
    /// # Errors
    /// Fails if the group has members or waiting workers, or this broker does not coordinate it.
    pub async fn alter_share_offsets(
        &self,
        context: &RequestContext,
        name: &str,
        topics: Vec<(String, Vec<(i32, Offset)>)>,
    ) -> OpResult<Vec<ShareTopicResults<()>>> {
        self.require_queues()?;
        let (access, image) = (self.authorizer.access(context), self.metadata.image());
        access.require(Operation::Read, Resource::group(name))?;
        let (group, coordinator) = self.groups.local_group_coordinator(name)?;
        let (mut results, mut offsets) = (Vec::new(), BTreeMap::new());
        for (topic_name, requested) in topics {
            let topic = find_topic(&access, &image, Operation::Read, &topic_name);
            let topic = topic.map_err(|error| error.code);
            let partitions = requested.into_iter().map(|(index, offset)| {
                let result = topic.and_then(|topic| {
                    let id = find_partition(topic, index);
                    offsets.insert(id.ok_or(KafkaError::UnknownTopicOrPartition)?, offset);
                    Ok(())
                });
                (index, result)
            });
            results.push(ShareTopicResults {
                name: topic_name,
                topic_id: topic.ok().map(|it| it.topic_id),
                partitions: partitions.collect(),
            });
        }
        let offsets: Vec<(TopicIdPartition, Offset)> = offsets.into_iter().collect();
        let details = partition_details(offsets.iter().map(|(id, offset)| {
            let topic = image.topics.get(id.topic_id).map(|it| &it.name);
            json!({ "topic": topic, "partition": id.partition, "offset": offset })
        }));
        let has_changes = !offsets.is_empty();
        let result = coordinator.send(ResetShareOffsets { group, offsets }).await;
        let result = result.map_err(OpError::from);
        if has_changes {
            self.authorizer
                .audit_group_change(context, "set_offsets", name, details, &result);
        }
        result.map(|()| results)
    }

    /// Makes a group forget its progress in `topics`, and returns the id or the error of each.
    ///
    /// It needs Delete on the group and Read on each topic.
    ///
    /// # Errors
    /// Fails if the group does not exist or has members or waiting workers, or this broker does not
    /// coordinate it.
    pub async fn delete_share_offsets(
        &self,
        context: &RequestContext,
        name: &str,
        topics: &[String],
    ) -> OpResult<Vec<OpResult<TopicId>>> {
        self.require_queues()?;
        let (access, image) = (self.authorizer.access(context), self.metadata.image());
        access.require(Operation::Delete, Resource::group(name))?;
        let (group, coordinator) = self.groups.local_group_coordinator(name)?;
        let found = topics
            .iter()
            .map(|it| find_topic(&access, &image, Operation::Read, it));
        let found: Vec<_> = found.collect();
        let names: BTreeSet<_> = found.iter().flatten().map(|it| &it.name).collect();
        let details = json!({ "topics": names });
        let topics = found.iter().flatten().map(|it| it.topic_id).collect();
        let result = coordinator.send(DeleteShareOffsets { group, topics }).await;
        let result = result.map_err(OpError::from);
        if !names.is_empty() {
            self.authorizer
                .audit_group_change(context, "delete_offsets", name, details, &result);
        }
        let deleted = result?;
        let results = found.into_iter().map(|topic| {
            deleted.get(&topic?.topic_id).copied().ok_or_else(|| {
                let message = "the group has no start offset in the topic";
                OpError::new(KafkaError::UnknownTopicOrPartition, message)
            })
        });
        Ok(results.collect())
    }

    /// Returns the group's progress, sorted by partition. It is empty if there is no such share group.
    async fn share_partition_states(
        &self,
        group: &GroupId,
    ) -> OpResult<Vec<SharePartitionDescription>> {
        let (coordinator, group) = (self.forwarder.local_coordinator(group)?, group.clone());
        match coordinator.send(SnapshotQueue { group }).await {
            Ok(snapshot) => Ok(snapshot.description.partitions),
            Err(error) if error.kafka_error() == KafkaError::GroupIdNotFound => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    /// Lists the partitions of `states` that the caller may describe. It leaves out the dead-letter
    /// topic, whose start offsets only record the progress of redrives.
    fn started_topics(
        &self,
        access: &Access<'_>,
        group: &GroupId,
        states: &[SharePartitionDescription],
    ) -> Vec<(String, Vec<i32>)> {
        let (image, dead_letter_topic) = (
            self.metadata.image(),
            self.share_settings(group).dead_letter_topic,
        );
        let topics = states.chunk_by(|a, b| a.partition.topic_id == b.partition.topic_id);
        let topics = topics.filter_map(|states| {
            let name = &image.topics.get(states.first()?.partition.topic_id)?.name;
            let indexes = states
                .iter()
                .map(|it| it.partition.partition.0.cast_signed());
            let is_listed =
                Some(name) != dead_letter_topic.as_ref() && is_topic_visible(access, name);
            is_listed.then(|| (name.to_string(), indexes.collect()))
        });
        topics.collect()
    }

    async fn measure_positions(
        &self,
        states: &[SharePartitionDescription],
    ) -> BTreeMap<TopicIdPartition, SharePosition> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let queries: Vec<_> = states
            .iter()
            .map(|it| self.measure_position(*it, deadline))
            .collect();
        let positions: Vec<_> = stream::iter(queries).buffered(CONCURRENCY).collect().await;
        positions.into_iter().flatten().collect()
    }

    /// Returns `None` if the partition's topic has been deleted.
    async fn measure_position(
        &self,
        state: SharePartitionDescription,
        deadline: Instant,
    ) -> Option<(TopicIdPartition, SharePosition)> {
        let id = state.partition;
        let leader_epoch = self
            .metadata
            .with_image(|image| Some(image.partition(id)?.leader_epoch))?;
        let range = timeout_at(deadline, self.log_range(id))
            .await
            .ok()
            .flatten();
        let position = SharePosition {
            start_offset: state.start_offset,
            leader_epoch,
            lag: range.map(|(log_start, end)| state.backlog(log_start, end)),
        };
        Some((id, position))
    }
}

/// Checks a permission on a topic, whether or not it exists, and then looks it up.
fn find_topic<'a>(
    access: &Access<'_>,
    image: &'a MetadataImage,
    operation: Operation,
    name: &str,
) -> OpResult<&'a TopicImage> {
    access.require(operation, Resource::topic(name))?;
    let topic = TopicName::new(name)
        .ok()
        .and_then(|name| image.topics.by_name(&name));
    topic.ok_or_else(|| {
        OpError::new(
            KafkaError::UnknownTopicOrPartition,
            "there is no such topic",
        )
    })
}

fn find_partition(topic: &TopicImage, index: i32) -> Option<TopicIdPartition> {
    let partition = PartitionIndex(u32::try_from(index).ok()?);
    topic.partition(partition).map(|_| TopicIdPartition {
        topic_id: topic.topic_id,
        partition,
    })
}
