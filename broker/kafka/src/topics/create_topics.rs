//! `CreateTopics` (19): each topic succeeds or fails by itself. From version 5 the response contains the
//! effective settings of each new topic (KIP-525).

use std::collections::BTreeMap;

use trimaran_api::controller::{ConfigEntry, CreateTopicRequest, CreateTopicResponse};
use trimaran_api::limits::Limit;
use trimaran_api::rest::SettingData;
use trimaran_broker_ops::fan_out::join_changes;
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::topics::create_topics::{
    CreateTopicsRequest, CreateTopicsResponse, RequestTopic, ResponseConfig, ResponseTopic,
};
use trimaran_types::limits::TOPIC_PARTITIONS_MAX;
use trimaran_types::{BrokerId, KafkaError, PartitionIndex};

use super::distinct_topics;
use crate::error::error_fields;
use crate::fields::{source_id, topic_value};
use crate::{Context, Request, ResponseError};

/// The name under which Kafka's tools address the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// The partition count or replication factor that selects the default.
const USE_DEFAULT: i64 = -1;

type Assignments = BTreeMap<PartitionIndex, Vec<BrokerId>>;

/// The first version whose clients know `THROTTLING_QUOTA_EXCEEDED`.
const THROTTLING_ERROR_FROM: i16 = 6;

pub(super) async fn handle(
    context: &Context,
    mut request: Request<CreateTopicsRequest>,
) -> CreateTopicsResponse {
    request.context.is_quota_strict = request.version >= THROTTLING_ERROR_FROM;
    let (ops, body, caller) = (&*context.ops, &request.body, &request.context);
    let distinct = distinct_topics(&body.topics, |topic| &topic.name);
    let admit = |(topic, is_repeated): (&RequestTopic, bool)| -> Result<(), ResponseError> {
        check_name(topic, is_repeated)?;
        Ok(ops.topics.reject_denied_creation(caller, &topic.name)?)
    };
    let checked: Vec<_> = distinct.iter().map(|it| (it.0, admit(*it))).collect();
    let admitted = checked.iter().filter(|(_, check)| check.is_ok());
    let size = &check_request_size(
        admitted.map(|it| it.0),
        ops.topics.default_partition_count(caller),
    );
    let results = checked.into_iter().map(|(topic, check)| async move {
        let result = match size.clone().and(check) {
            Ok(()) => create(ops, caller, topic, body.validate_only).await,
            Err(error) => Err(error),
        };
        to_response(ops, caller, topic, &result)
    });
    CreateTopicsResponse {
        topics: join_changes(results).await,
        ..Default::default()
    }
}

/// Like Kafka, rejects the whole request if it would create more than 10,000 partitions. Repeated and
/// denied topics are not created, so they do not count.
fn check_request_size<'a>(
    topics: impl Iterator<Item = &'a RequestTopic>,
    default_partitions: i64,
) -> Result<(), ResponseError> {
    let partitions = topics.map(|topic| match topic.assignments.len() {
        0 => count(topic.num_partitions).map_or(default_partitions, |count| count.max(0)),
        assigned => i64::try_from(assigned).unwrap_or(i64::MAX),
    });
    let total = partitions.fold(0, i64::saturating_add);
    if total <= TOPIC_PARTITIONS_MAX.into() {
        return Ok(());
    }
    let message = format!(
        "the request has {total} partitions; one request can create at most {TOPIC_PARTITIONS_MAX}"
    );
    Limit::TopicSize.report(&message);
    Err(ResponseError::new(KafkaError::PolicyViolation, message))
}

fn check_name(topic: &RequestTopic, is_repeated: bool) -> Result<(), ResponseError> {
    let message = if is_repeated {
        "the request lists this topic more than once"
    } else if topic.name == METADATA_TOPIC {
        "this name is reserved for the metadata log"
    } else {
        return Ok(());
    };
    Err(ResponseError::new(KafkaError::InvalidRequest, message))
}

async fn create(
    ops: &Ops,
    caller: &RequestContext,
    topic: &RequestTopic,
    validate_only: bool,
) -> Result<CreateTopicResponse, ResponseError> {
    let to_entry = |(name, value): (&str, &str)| ConfigEntry {
        name: name.to_owned(),
        value: Some(value.to_owned()),
    };
    let configs = settings(topic).into_iter().map(to_entry).collect();
    let assignments = match check_values(topic).and_then(|()| parse_assignments(topic)) {
        Ok(assignments) => assignments,
        Err(error) => {
            // Errors in the name and in the settings take precedence.
            ops.topics
                .validate_new_topic(caller, &topic.name, configs)
                .await?;
            return Err(error);
        }
    };
    let request = CreateTopicRequest {
        name: topic.name.clone(),
        partitions: count(topic.num_partitions),
        replication_factor: count(topic.replication_factor),
        assignments,
        configs,
        validate_only,
    };
    Ok(ops.topics.create_topic(caller, request).await?)
}

/// Returns a partition count or replication factor, or `None` if it selects the default.
fn count(requested: impl Into<i64>) -> Option<i64> {
    Some(requested.into()).filter(|count| *count != USE_DEFAULT)
}

/// Returns the settings that have a value. If a name is repeated, its last value counts.
fn settings(topic: &RequestTopic) -> BTreeMap<&str, &str> {
    let configs = topic.configs.iter();
    let with_value = configs.filter_map(|it| Some((it.name.as_str(), it.value.as_deref()?)));
    with_value.collect()
}

fn check_values(topic: &RequestTopic) -> Result<(), ResponseError> {
    let Some(config) = topic.configs.iter().find(|it| it.value.is_none()) else {
        return Ok(());
    };
    let name = &config.name;
    let message = format!("Null value not supported for topic configs: {name:.64}");
    Err(ResponseError::new(KafkaError::InvalidConfig, message))
}

/// Returns the manual assignment, or `None` if the controllers place the replicas.
fn parse_assignments(topic: &RequestTopic) -> Result<Option<Assignments>, ResponseError> {
    if topic.assignments.is_empty() {
        return Ok(None);
    }
    if count(topic.num_partitions).is_some() || count(topic.replication_factor).is_some() {
        let message = "with a manual assignment, the number of partitions and the replication \
                       factor must be -1";
        return Err(ResponseError::new(KafkaError::InvalidRequest, message));
    }
    let invalid = |message| ResponseError::new(KafkaError::InvalidReplicaAssignment, message);
    let unsigned = |number: i32| {
        let message = || format!("{number} is neither a partition nor a broker id");
        u32::try_from(number).map_err(|_| invalid(message()))
    };
    let mut assignments = Assignments::new();
    for assignment in &topic.assignments {
        let (partition, brokers) = (assignment.partition_index, &assignment.broker_ids);
        let brokers = brokers.iter().map(|id| unsigned(*id).map(BrokerId));
        let brokers = brokers.collect::<Result<_, ResponseError>>()?;
        let index = PartitionIndex(unsigned(partition)?);
        if assignments.insert(index, brokers).is_some() {
            return Err(invalid(format!("partition {partition} is assigned twice")));
        }
    }
    Ok(Some(assignments))
}

fn to_response(
    ops: &Ops,
    caller: &RequestContext,
    topic: &RequestTopic,
    result: &Result<CreateTopicResponse, ResponseError>,
) -> ResponseTopic {
    let (error_code, error_message) = error_fields(result);
    let response = ResponseTopic {
        name: topic.name.clone(),
        error_code,
        error_message,
        configs: Some(Vec::new()),
        ..Default::default()
    };
    let Ok(created) = result else {
        return response;
    };
    let response = ResponseTopic {
        topic_id: created.topic.topic_id.as_uuid(),
        ..response
    };
    // Kafka treats the partition count and the replication factor as settings too.
    if !ops.topics.are_topic_settings_visible(caller, &topic.name) {
        return ResponseTopic {
            topic_config_error_code: KafkaError::TopicAuthorizationFailed.into(),
            ..response
        };
    }
    let replicas = created.topic.partitions.first().map(|it| it.replicas.len());
    // Kafka returns the topic's own values as the request spelled them.
    let effective = ops
        .settings
        .describe_new_topic_settings(caller, created, settings(topic));
    ResponseTopic {
        num_partitions: i32::try_from(created.topic.partitions.len()).unwrap_or(-1),
        replication_factor: replicas.and_then(|it| it.try_into().ok()).unwrap_or(-1),
        configs: Some(effective.into_iter().map(to_config).collect()),
        ..response
    }
}

fn to_config(setting: SettingData) -> ResponseConfig {
    ResponseConfig {
        value: Some(topic_value(&setting).to_owned()),
        name: setting.name,
        read_only: setting.is_read_only,
        config_source: source_id(setting.source),
        is_sensitive: setting.is_sensitive,
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::controller::TopicStatus;
    use trimaran_security::acl::{Operation, Resource};
    use trimaran_test_broker::{TestBroker, user_context};
    use trimaran_test_replicas::uuid;
    use trimaran_types::{TopicId, TopicName};

    use super::*;

    #[tokio::test]
    async fn settings_of_a_new_topic_need_describe_configs() {
        let broker = TestBroker::enforcing().await;
        let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
        let topic = RequestTopic {
            name: "new".to_owned(),
            ..Default::default()
        };
        let status = TopicStatus {
            name: TopicName::new("new").unwrap(),
            topic_id: TopicId::from_uuid(uuid(9)),
            configs: BTreeMap::new(),
            partitions: Vec::new(),
            counts: None,
        };
        let created = Ok(CreateTopicResponse {
            topic: status,
            has_kafka_min_isr: false,
        });
        let denied = KafkaError::TopicAuthorizationFailed.into();
        let response = to_response(ops, &alice, &topic, &created);
        assert_eq!(response.topic_config_error_code, denied);
        assert_eq!((response.topic_id, response.num_partitions), (uuid(9), -1));
        assert!(response.configs.unwrap().is_empty());

        broker.allow("alice", Operation::DescribeConfigs, Resource::topic("new"));
        let response = to_response(ops, &alice, &topic, &created);
        assert_ne!(response.topic_config_error_code, denied);
        assert!(!response.configs.unwrap().is_empty());
    }
}
