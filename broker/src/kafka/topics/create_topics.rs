//! `CreateTopics` (19): each topic succeeds or fails by itself. From version 5 the response contains the
//! effective settings of each new topic (KIP-525).

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::controller::{ConfigEntry, CreateTopicRequest, TopicStatus};
use trimaran_types::limits::TOPIC_PARTITIONS_MAX;
use trimaran_types::{BrokerId, KafkaError, PartitionIndex};

use crate::kafka::setting_fields::{source_id, topic_value};
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};
use crate::rest::setting_values::TopicInheritance;
use crate::rest::{Ops, create_topic};

/// The name under which Kafka's tools address the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// The partition count or replication factor that selects the default.
const USE_DEFAULT: i64 = -1;

/// One topic of the request.
struct NewTopic {
    name: String,
    partitions: i64,
    replication_factor: i64,
    assignments: Vec<(i32, Vec<i32>)>,
    configs: Vec<(String, Option<String>)>,
}

fn read_topic(body: &mut Reader) -> Result<NewTopic, DecodeError> {
    Ok(NewTopic {
        name: body.string()?,
        partitions: body.i32()?.into(),
        replication_factor: body.i16()?.into(),
        assignments: body.structs(|body| Ok((body.i32()?, body.array(Reader::i32)?)))?,
        configs: body.structs(|body| Ok((body.string()?, body.nullable_string()?)))?,
    })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, body) = (request.version, &mut request.body);
    let topics = body.structs(read_topic)?;
    let _timeout_ms = body.i32()?;
    let validate_only = body.bool()?;
    body.tags()?;
    let service = &*context.ops;
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for topic in &topics {
        *counts.entry(&topic.name).or_default() += 1;
    }
    // The response has one entry for each name.
    let distinct: Vec<(&NewTopic, usize)> = topics
        .iter()
        .filter_map(|topic| Some((topic, counts.remove(topic.name.as_str())?)))
        .collect();
    let unique = distinct.iter().filter(|(_, count)| *count == 1);
    let size = &check_request_size(service, unique.map(|(topic, _)| *topic));
    let results = distinct.iter().map(|&(topic, count)| async move {
        size.clone()?;
        check_name(topic, count)?;
        create(service, topic, validate_only).await
    });
    let results = join_all(results).await;
    reply.i32(0);
    reply.structs(distinct.iter().zip(&results), |reply, it| {
        let ((topic, _), result) = it;
        write_topic_result(reply, version, service, topic, result);
    });
    reply.tags();
    Ok(())
}

/// Like Kafka, rejects the whole request if it would create more than 10,000 partitions.
fn check_request_size<'a>(
    service: &Ops,
    topics: impl Iterator<Item = &'a NewTopic>,
) -> Result<(), ResponseError> {
    let image = service.image();
    let default = image.broker_config(service.broker_id(), "num.partitions");
    let default = default.and_then(|count| count.parse().ok());
    let default = default.unwrap_or(service.topic_defaults().partitions);
    let partitions = topics.map(|topic| match (topic.assignments.len(), topic.partitions) {
        (0, USE_DEFAULT) => default,
        (0, partitions) => partitions.max(0),
        (assigned, _) => i64::try_from(assigned).unwrap_or(i64::MAX),
    });
    let total = partitions.fold(0, i64::saturating_add);
    if total <= TOPIC_PARTITIONS_MAX.into() {
        return Ok(());
    }
    let message = format!(
        "the request has {total} partitions; one request can create at most {TOPIC_PARTITIONS_MAX}"
    );
    Err(ResponseError::new(KafkaError::PolicyViolation, message))
}

/// `count` is the number of times that the request lists the topic.
fn check_name(topic: &NewTopic, count: usize) -> Result<(), ResponseError> {
    let message = if count > 1 {
        "the request lists this topic more than once"
    } else if topic.name == METADATA_TOPIC {
        "this name is reserved for the metadata log"
    } else {
        return Ok(());
    };
    Err(ResponseError::new(KafkaError::InvalidRequest, message))
}

async fn create(
    service: &Ops,
    topic: &NewTopic,
    validate_only: bool,
) -> Result<TopicStatus, ResponseError> {
    let configs = topic
        .settings()
        .into_iter()
        .map(|(name, value)| ConfigEntry {
            name: name.to_owned(),
            value: Some(value.to_owned()),
        });
    let mut request = CreateTopicRequest {
        name: topic.name.clone(),
        partitions: Some(1),
        replication_factor: None,
        assignments: None,
        configs: configs.collect(),
        validate_only,
    };
    let assignments = match topic.check_values().and_then(|()| topic.assignments()) {
        Ok(assignments) => assignments,
        Err(error) => {
            // Errors in the name and in the settings take precedence, and the controllers check those.
            request.validate_only = true;
            create_topic(service, &request).await?;
            return Err(error);
        }
    };
    let defaults = service.default_topic_counts();
    let count = |requested: i64, default: Option<i64>| match requested {
        USE_DEFAULT if assignments.is_some() => None,
        USE_DEFAULT => default,
        requested => Some(requested),
    };
    request.partitions = count(topic.partitions, defaults.partitions);
    request.replication_factor = count(topic.replication_factor, defaults.replication_factor);
    request.assignments = assignments;
    Ok(create_topic(service, &request).await?)
}

type Assignments = BTreeMap<PartitionIndex, Vec<BrokerId>>;

impl NewTopic {
    /// The settings that have a value. If a name is repeated, its last value counts.
    fn settings(&self) -> BTreeMap<&str, &str> {
        let configs = self.configs.iter();
        let with_value =
            configs.filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)));
        with_value.collect()
    }

    fn check_values(&self) -> Result<(), ResponseError> {
        match self.configs.iter().find(|(_, value)| value.is_none()) {
            Some((name, _)) => {
                let message = format!("'{name:.64}' has a null value; omit it to use the default");
                Err(ResponseError::new(KafkaError::InvalidConfig, message))
            }
            None => Ok(()),
        }
    }

    /// The manual assignment, or `None` if the controllers place the replicas.
    fn assignments(&self) -> Result<Option<Assignments>, ResponseError> {
        if self.assignments.is_empty() {
            return Ok(None);
        }
        if (self.partitions, self.replication_factor) != (USE_DEFAULT, USE_DEFAULT) {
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
        for (partition, brokers) in &self.assignments {
            let brokers = brokers.iter().map(|id| unsigned(*id).map(BrokerId));
            let brokers = brokers.collect::<Result<_, ResponseError>>()?;
            let index = PartitionIndex(unsigned(*partition)?);
            if assignments.insert(index, brokers).is_some() {
                return Err(invalid(format!("partition {partition} is assigned twice")));
            }
        }
        Ok(Some(assignments))
    }
}

fn write_topic_result(
    reply: &mut Writer,
    version: i16,
    service: &Ops,
    topic: &NewTopic,
    result: &Result<TopicStatus, ResponseError>,
) {
    let (code, message) = error_code_and_message(result);
    let created = result.as_ref().ok();
    reply.string(&topic.name);
    if version >= 7 {
        let id = created.map(|created| created.topic_id.as_uuid());
        reply.uuid(id.unwrap_or_default());
    }
    reply.i16(code);
    reply.nullable_string(message);
    if version < 5 {
        return;
    }
    let partitions = created.map(|created| created.partitions.len());
    let replicas = created.and_then(|created| Some(created.partitions.first()?.replicas.len()));
    let number = |count: Option<usize>| count.and_then(|count| i16::try_from(count).ok());
    reply.i32(number(partitions).unwrap_or(-1).into());
    reply.i16(number(replicas).unwrap_or(-1));
    let inheritance = TopicInheritance {
        image: &service.image(),
        broker: None,
        file: service.file_settings(),
    };
    // Kafka returns the topic's own values as the request spelled them.
    let settings = created.map(|_| inheritance.resolve(topic.settings().into_iter()));
    reply.structs(&settings.unwrap_or_default(), |reply, setting| {
        reply.string(&setting.name);
        reply.string(topic_value(setting));
        reply.bool(setting.is_read_only);
        reply.i8(source_id(setting.source));
        reply.bool(setting.is_sensitive);
    });
}
