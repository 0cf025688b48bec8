//! Creates a topic, with its partitions and settings, in a single metadata log entry.

use trimaran_api::controller::{CreateTopicRequest, CreateTopicResponse};
use trimaran_api::limits::Limit;
use trimaran_metadata::record::{Config, ConfigResourceType, Partition, ReplicaHistory, Topic};
use trimaran_metadata::settings::MIN_INSYNC_REPLICAS;
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::{BrokerId, DirectoryId, KafkaError, PartitionIndex, TopicId, TopicName};

use super::assignment::{self, DirectoryLoad};
use super::status::topic_status;
use crate::decide::budget::RecordBudget;
use crate::decide::remote::check_tiering;
use crate::decide::settings::{
    check_lags, check_metadata_version, touches_lags, validate_topic_configs,
};
use crate::decide::{Decision, DecisionError};

/// Creates a topic with the caller's `topic_id`; `seed` determines the placement. With
/// `validate_only`, returns the response without records.
///
/// # Errors
/// Fails with Kafka's error code if the name is invalid, exists or collides, if the counts,
/// assignments or settings are invalid, or if the topic does not fit into one entry.
pub(crate) fn create_topic(
    view: &MetadataImage,
    request: &CreateTopicRequest,
    topic_id: TopicId,
    seed: u64,
) -> Result<Decision<CreateTopicResponse>, DecisionError> {
    let name = check_name(view, &request.name)?;
    let settings = validate_topic_configs(&request.configs)?;
    check_metadata_version(view, &settings)?;
    let changes_lag_settings = touches_lags(&settings);
    let assignments = assignment::assign(view, request, seed)?;
    let mut records = vec![MetadataRecord::from(Topic::new(name.clone(), topic_id))];
    let mut load = DirectoryLoad::new(view);
    for (partition, replicas) in (0..).map(PartitionIndex).zip(assignments) {
        records.push(new_partition(&mut load, topic_id, partition, replicas)?.into());
    }
    let overrides = settings.into_iter().filter(|change| change.value.is_some());
    records.extend(overrides.map(|setting| {
        MetadataRecord::from(Config {
            resource_type: ConfigResourceType::Topic,
            resource_name: name.to_string(),
            name: setting.name,
            value: setting.value,
        })
    }));
    check_size(&name, &records)?;
    let internal_error = |cause: String| DecisionError::new(KafkaError::UnknownServerError, cause);
    let after = view
        .replay_pending(&records)
        .map_err(|cause| internal_error(cause.to_string()))?;
    if changes_lag_settings {
        check_lags(&after, &name)?;
    }
    check_tiering(view, &after, &name)?;
    let topic = after.topics.get(topic_id).ok_or_else(|| {
        internal_error(format!(
            "internal error: topic {name} is missing after its creation"
        ))
    })?;
    let response = CreateTopicResponse {
        topic: topic_status(&after, topic),
        has_kafka_min_isr: false,
    };
    if request.validate_only {
        records.clear();
    }
    Ok(Decision { records, response })
}

/// Decides as [`create_topic`] does, for a controller whose configuration was written for Kafka.
///
/// # Errors
/// Fails as [`create_topic`] does.
pub(crate) fn create_topic_with_kafka_defaults(
    view: &MetadataImage,
    request: &CreateTopicRequest,
    topic_id: TopicId,
    seed: u64,
) -> Result<Decision<CreateTopicResponse>, DecisionError> {
    let applied = CreateTopicRequest {
        validate_only: false,
        ..request.clone()
    };
    let mut decision =
        with_kafka_min_isr(view, true, create_topic(view, &applied, topic_id, seed)?);
    decision.response.has_kafka_min_isr = matches!(decision.records.first(), Some(MetadataRecord::Topic(topic)) if topic.has_kafka_min_isr);
    if request.validate_only {
        decision.records.clear();
    }
    Ok(decision)
}

/// Gives the topic that `decision` creates Kafka's default of `min.insync.replicas`, if `has_kafka_defaults`.
/// That concerns only two replicas, with which Trimaran's default lets no broker stop (ADR 0076).
pub(crate) fn with_kafka_min_isr<T>(
    view: &MetadataImage,
    has_kafka_defaults: bool,
    mut decision: Decision<T>,
) -> Decision<T> {
    let is_eligible = |record: &MetadataRecord| match record {
        MetadataRecord::Partition(partition) => partition.replicas.len() == 2,
        MetadataRecord::Config(config) => config.name != MIN_INSYNC_REPLICAS,
        _ => true,
    };
    if has_kafka_defaults
        && view.metadata_version() >= MetadataVersion::V12
        && view.configs.cluster_value(MIN_INSYNC_REPLICAS).is_none()
        && decision.records.iter().all(is_eligible)
        && let Some(MetadataRecord::Topic(topic)) = decision.records.first_mut()
    {
        topic.has_kafka_min_isr = true;
    }
    decision
}

fn check_name(view: &MetadataImage, name: &str) -> Result<TopicName, DecisionError> {
    let name = TopicName::new(name).map_err(|invalid| {
        DecisionError::new(KafkaError::InvalidTopicException, invalid.to_string())
    })?;
    if name.parked_id().is_some() {
        let message = format!("topic name '{name}' is reserved for the logs of a deleted topic");
        return Err(DecisionError::new(
            KafkaError::InvalidTopicException,
            message,
        ));
    }
    match view.topics.colliding_name(&name) {
        None => Ok(name),
        Some(existing) if *existing == name => Err(DecisionError::new(
            KafkaError::TopicAlreadyExists,
            format!("Topic '{name}' already exists."),
        )),
        Some(existing) => Err(DecisionError::new(
            KafkaError::InvalidTopicException,
            format!(
                "topic '{name}' collides with the existing topic '{existing}': metric names do \
                 not distinguish '.' from '_'"
            ),
        )),
    }
}

/// Builds a partition record whose ISR is the active replicas, led by the first of them.
pub(super) fn new_partition(
    load: &mut DirectoryLoad<'_>,
    topic_id: TopicId,
    partition: PartitionIndex,
    replicas: Vec<BrokerId>,
) -> Result<Partition, DecisionError> {
    let directories: Vec<DirectoryId> = replicas
        .iter()
        .filter_map(|replica| load.assign_least_loaded(*replica))
        .collect();
    let isr: Vec<BrokerId> = replicas
        .iter()
        .copied()
        .filter(|replica| load.view().brokers.is_active(*replica))
        .collect();
    let Some(leader) = isr.first().copied() else {
        return Err(DecisionError::new(
            KafkaError::InvalidReplicationFactor,
            format!("no broker in service for partition {partition}"),
        ));
    };
    let mut history = ReplicaHistory::default();
    if load.view().metadata_version() >= MetadataVersion::V11 {
        history
            .never_in_sync
            .extend(replicas.iter().filter(|replica| !isr.contains(replica)));
    }
    Ok(Partition {
        isr,
        history,
        leader: Some(leader),
        ..Partition::created(topic_id, partition, replicas, directories)
    })
}

/// Checks that the records fit into one entry, because a topic is created or changed atomically.
/// Like Kafka, fails with POLICY_VIOLATION otherwise.
pub(super) fn check_size(
    name: &TopicName,
    records: &[MetadataRecord],
) -> Result<(), DecisionError> {
    let mut budget = RecordBudget::full_entry();
    if records.iter().all(|record| budget.try_reserve(record)) {
        return Ok(());
    }
    Err(DecisionError::over_limit(
        Limit::MetadataChange,
        format!("topic '{name}' has too many replicas to fit into one metadata log entry"),
    ))
}

#[cfg(test)]
mod lifecycle_test;
