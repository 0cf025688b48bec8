//! [`RequestedPartitions`]: validates the partitions of a request that commits or deletes offsets,
//! and builds their results.

use std::collections::BTreeMap;

use trimaran_coordinator::RejectedOffset;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, PartitionIndex, TopicPartition};

use crate::security::Access;
use crate::topics::TopicRef;

/// A topic with a value for each of some partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicEntries<T> {
    /// The topic.
    pub topic: TopicRef,
    /// The partition indexes, which may be invalid, each with its value.
    pub partitions: Vec<(i32, T)>,
}

/// The result for each partition of a request, in the order of the request. Topics without
/// partitions are left out.
pub type PartitionResults = Vec<TopicEntries<Result<(), KafkaError>>>;

/// The partitions of a request, resolved against the metadata. As in Kafka, an unknown partition
/// keeps its own error regardless of other errors, and is not passed to the coordinator.
#[derive(Debug)]
pub(crate) struct RequestedPartitions {
    topics: Vec<TopicEntries<Result<TopicPartition, KafkaError>>>,
}

impl RequestedPartitions {
    /// Resolves the partitions, and also returns those that exist and that the caller may read, with
    /// their values.
    pub(crate) fn resolve<T>(
        image: &MetadataImage,
        access: &Access<'_>,
        requested: Vec<TopicEntries<T>>,
    ) -> (Self, Vec<(TopicPartition, T)>) {
        let (mut topics, mut existing) = (Vec::with_capacity(requested.len()), Vec::new());
        for TopicEntries { topic, partitions } in requested {
            if partitions.is_empty() {
                continue;
            }
            let authorized = authorize_topic(image, access, Operation::Read, &topic);
            let topic_image = authorized.and_then(|()| topic.find(image));
            let partitions = partitions.into_iter().map(|(index, value)| {
                let partition = topic_image.and_then(|topic| find_partition(topic, index));
                if let Ok(partition) = &partition {
                    existing.push((partition.clone(), value));
                }
                (index, partition)
            });
            let partitions = partitions.collect();
            topics.push(TopicEntries { topic, partitions });
        }
        (Self { topics }, existing)
    }

    /// Builds the results from the coordinator's response: the partitions that it rejected
    /// individually, or its error for all of them.
    pub(crate) fn into_results(
        self,
        outcome: &Result<Vec<RejectedOffset>, KafkaError>,
    ) -> PartitionResults {
        let rejected = outcome.iter().flatten();
        let errors: BTreeMap<_, _> = rejected
            .map(|offset| (&offset.partition, offset.error))
            .collect();
        let result = |partition: Result<TopicPartition, KafkaError>| {
            let partition = partition?;
            outcome.as_ref().map_err(|error| *error)?;
            errors.get(&partition).map_or(Ok(()), |error| Err(*error))
        };
        let topics = self.topics.into_iter().map(|entries| {
            let partitions = entries.partitions.into_iter();
            TopicEntries {
                topic: entries.topic,
                partitions: partitions.map(|(index, it)| (index, result(it))).collect(),
            }
        });
        topics.collect()
    }
}

/// Returns `error` as the result of every partition, whether it exists or not.
pub(crate) fn reject_partitions<T>(
    topics: Vec<TopicEntries<T>>,
    error: KafkaError,
) -> PartitionResults {
    let topics = topics.into_iter().filter(|it| !it.partitions.is_empty());
    let topics = topics.map(|TopicEntries { topic, partitions }| {
        let partitions = partitions.iter().map(|(index, _)| (*index, Err(error)));
        TopicEntries {
            topic,
            partitions: partitions.collect(),
        }
    });
    topics.collect()
}

/// Checks a permission on a topic. A name need not exist, whereas an unknown id is an error.
pub(super) fn authorize_topic(
    image: &MetadataImage,
    access: &Access<'_>,
    operation: Operation,
    topic: &TopicRef,
) -> Result<(), KafkaError> {
    let name = match topic {
        TopicRef::Name(name) => name.as_str(),
        TopicRef::Id(_) => topic.find(image)?.name.as_str(),
    };
    access
        .require(operation, Resource::topic(name))
        .map_err(|error| error.code)
}

fn find_partition(topic: &TopicImage, index: i32) -> Result<TopicPartition, KafkaError> {
    let partition = u32::try_from(index).map(PartitionIndex).ok();
    let partition = partition.filter(|partition| topic.partition(*partition).is_some());
    Ok(TopicPartition {
        topic: topic.name.clone(),
        partition: partition.ok_or(KafkaError::UnknownTopicOrPartition)?,
    })
}
