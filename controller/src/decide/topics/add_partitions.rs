//! [`add_partitions`]: increases a topic's partition count. The count never decreases, because that would lose records.

use trimaran_api::controller::{AddPartitionsRequest, TopicStatus};
use trimaran_api::limits::Limit;
use trimaran_metadata::record::TopicGrowth;
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::limits::TOPIC_PARTITIONS_MAX;
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

use super::assignment::{self, DirectoryLoad};
use super::lifecycle::{check_size, new_partition};
use super::topic_status;
use crate::decide::{Decision, DecisionError};

/// Adds partitions up to the requested count, with the replication factor of partition 0, and
/// returns the resulting topic. `seed` determines the placement.
///
/// # Errors
/// Fails if the topic does not exist or is mirrored, the count is not higher or exceeds the limit, or
/// there are too few brokers.
pub(crate) fn add_partitions(
    view: &MetadataImage,
    name: &TopicName,
    request: &AddPartitionsRequest,
    seed: u64,
) -> Result<Decision<TopicStatus>, DecisionError> {
    let topic = view.topics.by_name(name);
    if topic.is_some_and(|it| view.mirrors.read_only_phase(it.topic_id).is_some()) {
        let message =
            format!("topic '{name}' is mirrored; add the partitions in its source cluster");
        return Err(DecisionError::new(KafkaError::PolicyViolation, message));
    }
    extend_topic(view, name, request, seed)
}

/// Like [`add_partitions`], but also for a mirrored topic.
pub(in crate::decide) fn extend_topic(
    view: &MetadataImage,
    name: &TopicName,
    request: &AddPartitionsRequest,
    seed: u64,
) -> Result<Decision<TopicStatus>, DecisionError> {
    let topic = view.topics.by_name(name).ok_or_else(|| {
        let message = format!("topic '{name}' does not exist");
        DecisionError::new(KafkaError::UnknownTopicOrPartition, message)
    })?;
    let current = u32::try_from(topic.partition_count()).unwrap_or(u32::MAX);
    let requested = check_count(name, current, request.partitions)?;
    let first = topic.partition(PartitionIndex(0));
    // Count the target replicas, because a reassignment temporarily adds more.
    let replicas = first.map_or(1, |state| state.target_replicas().count());
    let new = current..requested;
    let assignments = match &request.assignments {
        Some(assignments) => {
            assignment::validate_added_assignments(view, new, replicas, assignments)?
        }
        None => assignment::place_replicas(view, requested - current, replicas, seed)?,
    };
    let mut load = DirectoryLoad::new(view);
    let mut records: Vec<MetadataRecord> = Vec::with_capacity(assignments.len());
    for (partition, replicas) in (current..).map(PartitionIndex).zip(assignments) {
        let mut record = new_partition(&mut load, topic.topic_id, partition, replicas)?;
        if partition.0 + 1 == requested && view.metadata_version() >= MetadataVersion::V11 {
            record.history.growth = Some(Box::new(TopicGrowth {
                from: current,
                at: None,
            }));
        }
        records.push(record.into());
    }
    check_size(name, &records)?;
    let impossible = |cause: String| DecisionError::new(KafkaError::UnknownServerError, cause);
    let after = view
        .replay_pending(&records)
        .map_err(|cause| impossible(cause.to_string()))?;
    let topic = after
        .topics
        .by_name(name)
        .ok_or_else(|| impossible(format!("topic {name} is missing after the change")))?;
    let response = topic_status(&after, topic);
    if request.validate_only {
        records.clear();
    }
    Ok(Decision { records, response })
}

/// Validates the requested partition count.
fn check_count(name: &TopicName, current: u32, requested: i64) -> Result<u32, DecisionError> {
    let reject = |message| Err(DecisionError::new(KafkaError::InvalidPartitions, message));
    if requested > i64::from(TOPIC_PARTITIONS_MAX) {
        let message = format!("{requested} partitions, expected at most {TOPIC_PARTITIONS_MAX}");
        return Err(
            DecisionError::new(KafkaError::InvalidPartitions, message).with_limit(Limit::TopicSize)
        );
    }
    match u32::try_from(requested) {
        Ok(requested) if requested > current => Ok(requested),
        Ok(requested) if requested == current => {
            reject(format!("topic '{name}' has {current} partitions already"))
        }
        _ => reject(format!(
            "topic '{name}' has {current} partitions and cannot have {requested}: partitions can be added, \
             not removed"
        )),
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::controller::{ReassignRequest, Reassignment};

    use super::*;
    use crate::decide::partitions::reassign;
    use crate::decide::test_cluster::{TestCluster, expect_error, ids};

    fn add_request(partitions: i64) -> AddPartitionsRequest {
        AddPartitionsRequest {
            partitions,
            assignments: None,
            validate_only: false,
        }
    }

    #[test]
    fn new_partitions_are_appended_to_existing_ones() {
        let mut cluster = TestCluster::with_brokers(4);
        cluster.create_topic("t", &[&[1, 2, 3]], &[("retention.ms", "5")]);
        cluster.create_topic("u", &[&[1]], &[]);
        let before = cluster.state("t", 0).clone();
        let name = TopicName::new("t").unwrap();
        let only_checked = AddPartitionsRequest {
            validate_only: true,
            ..add_request(5)
        };
        let checked = add_partitions(&cluster.image, &name, &only_checked, 7).unwrap();
        let decision = add_partitions(&cluster.image, &name, &add_request(5), 7).unwrap();
        assert_eq!((checked.records.len(), decision.records.len()), (0, 4));
        assert_eq!(checked.response, decision.response);
        let status = cluster.commit(decision);
        assert_eq!(status.partitions.len(), 5);
        assert_eq!(*cluster.state("t", 0), before);
        for partition in 1..5 {
            let state = cluster.state("t", partition);
            assert_eq!((state.replicas.len(), state.isr.len()), (3, 3));
            assert_eq!(state.leader, state.replicas.first().copied());
        }
        // The new partitions are spread over the brokers, and the other topic is unchanged.
        let leaders = (1..5).map(|partition| cluster.state("t", partition).leader);
        let mut leaders: Vec<_> = leaders.flatten().collect();
        leaders.sort_unstable();
        assert_eq!(leaders, ids(&[1, 2, 3, 4]));
        let other = TopicName::new("u").unwrap();
        let other = cluster.image.topics.by_name(&other).unwrap();
        assert_eq!(other.partition_count(), 1);
    }

    #[test]
    fn reassignment_does_not_raise_replication_factor_of_new_partitions() {
        let mut cluster = TestCluster::with_brokers(4);
        cluster.create_topic("t", &[&[1, 2, 3]], &[]);
        let name = TopicName::new("t").unwrap();
        let away = ReassignRequest {
            reassignments: vec![Reassignment {
                topic: name.clone(),
                partition: PartitionIndex(0),
                from: None,
                to: Some(ids(&[4, 2, 3])),
            }],
            planned_for: None,
            validate_only: false,
        };
        let decision = reassign(&cluster.image, &cluster.full_replicas, &away).unwrap();
        cluster.commit(decision);
        let decision = add_partitions(&cluster.image, &name, &add_request(2), 7).unwrap();
        let status = cluster.commit(decision);
        let replicas = status.partitions.iter().map(|it| it.replicas.len());
        assert_eq!(replicas.collect::<Vec<_>>(), [4, 3]);
        assert_eq!(status.partitions[0].adding_replicas, ids(&[4]));
    }

    #[test]
    fn invalid_counts_are_rejected_with_a_reason() {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.create_topic("t", &[&[1, 2], &[2, 1]], &[]);
        for (topic, count, error, part) in [
            (
                "t",
                2,
                KafkaError::InvalidPartitions,
                "has 2 partitions already",
            ),
            ("t", 1, KafkaError::InvalidPartitions, "added, not removed"),
            ("t", 0, KafkaError::InvalidPartitions, "cannot have 0"),
            ("t", -1, KafkaError::InvalidPartitions, "cannot have -1"),
            ("t", 10_001, KafkaError::InvalidPartitions, "at most 10000"),
            (
                "t",
                i64::MAX,
                KafkaError::InvalidPartitions,
                "at most 10000",
            ),
            (
                "u",
                5,
                KafkaError::UnknownTopicOrPartition,
                "does not exist",
            ),
        ] {
            let name = TopicName::new(topic).unwrap();
            let rejection = expect_error(add_partitions(
                &cluster.image,
                &name,
                &add_request(count),
                7,
            ));
            assert_eq!(rejection.error, error, "{count}");
            assert!(rejection.message.contains(part), "{rejection}");
        }
    }
}
