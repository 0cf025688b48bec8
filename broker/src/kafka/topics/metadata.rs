//! `Metadata` (3): lists the brokers, and the leader and replicas of each partition.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use trimaran_api::controller::CreateTopicRequest;
use trimaran_metadata::{BrokerRegistration, MetadataImage, PartitionState, TopicImage};
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, Timestamp, TopicId, TopicName};
use uuid::Uuid;

use crate::coordinators::runtime::internal_topic_kind;
use crate::kafka::authorized_operations::{
    CLUSTER_OPERATIONS, NO_OPERATIONS, TOPIC_OPERATIONS, operations_if,
};
use crate::kafka::brokers::{kafka_address, registered_address, wire_broker_id};
use crate::kafka::partitions::wire_partition_index;
use crate::kafka::topic_ref::TopicRef;
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer};
use crate::rest::{create_topic, topic_exists};
use crate::wall_clock;

/// A topic's id, which is nil unless the client selects by id, and its name.
type RequestedTopic = (TopicId, Option<String>);

struct MetadataRequest {
    /// `None` requests all topics.
    topics: Option<Vec<RequestedTopic>>,
    may_create: bool,
    cluster_operations: i32,
    topic_operations: i32,
}

fn read(body: &mut Reader, version: i16) -> Result<MetadataRequest, DecodeError> {
    let topics = body.nullable_structs(|body| match version {
        10.. => Ok((TopicId::from_uuid(body.uuid()?), body.nullable_string()?)),
        _ => Ok((TopicId::from_uuid(Uuid::nil()), Some(body.string()?))),
    })?;
    // In version 0 the list is not nullable, and an empty list requests all topics.
    let topics = match version {
        0 => Some(topics.ok_or(DecodeError::UnexpectedNull)?).filter(|topics| !topics.is_empty()),
        _ => topics,
    };
    Ok(MetadataRequest {
        topics,
        may_create: version < 4 || body.bool()?,
        cluster_operations: operations_if(
            (8..=10).contains(&version) && body.bool()?,
            CLUSTER_OPERATIONS,
        ),
        topic_operations: operations_if(version >= 8 && body.bool()?, TOPIC_OPERATIONS),
    })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let version = request.version;
    let request = request.read(read)?;
    let selected = request
        .topics
        .as_deref()
        .map(|topics| select(topics, version));
    let selected = match selected.transpose() {
        Ok(selected) => selected,
        Err(error) => {
            write_error(reply, version, &request, error);
            return Ok(());
        }
    };
    // Unknown topics may be created here, so the image is taken afterwards.
    let names = selected.iter().flatten().filter_map(|topic| match topic {
        TopicRef::Name(name) => Some(name),
        TopicRef::Id(_) => None,
    });
    let lookups = names.map(|name| await_or_create_topic(context, name, request.may_create));
    join_all(lookups.collect::<Vec<_>>()).await;
    let image = context.ops.image();
    let topics: Vec<TopicResult<'_>> = match &selected {
        None => image.topics.iter().map(TopicResult::of).collect(),
        Some(topics) => topics.iter().map(|topic| find(&image, topic)).collect(),
    };
    write_cluster(context, reply, version, &image);
    reply.structs(&topics, |reply, topic| {
        write_topic(reply, version, topic);
        let partitions = topic.topic.into_iter().flat_map(TopicImage::partitions);
        reply.structs(partitions.collect::<Vec<_>>(), |reply, partition| {
            write_partition(reply, version, &image, partition);
        });
        if version >= 8 {
            reply.i32(operations_if(
                topic.name.is_some(),
                request.topic_operations,
            ));
        }
    });
    write_end(reply, version, request.cluster_operations, 0);
    Ok(())
}

/// Returns the distinct topics of a request, in its order. As in Kafka, names are ignored if any topic has an id.
fn select(topics: &[RequestedTopic], version: i16) -> Result<Vec<TopicRef>, KafkaError> {
    let ids = topics.iter().map(|(id, _)| *id);
    let mut selected: Vec<TopicRef> = ids
        .filter(|id| !id.as_uuid().is_nil())
        .map(TopicRef::Id)
        .collect();
    let lacks_name = topics.iter().any(|(_, name)| name.is_none());
    if version < 12 && (lacks_name || !selected.is_empty()) {
        return Err(KafkaError::InvalidRequest);
    }
    if selected.is_empty() {
        if lacks_name {
            return Err(KafkaError::UnknownServerError);
        }
        let names = topics.iter().filter_map(|(_, name)| name.clone());
        selected.extend(names.map(TopicRef::Name));
    }
    let mut seen = BTreeSet::new();
    selected.retain(|topic| seen.insert(topic.clone()));
    Ok(selected)
}

/// Waits for the metadata of a topic that the controllers already know, or creates the topic if
/// that is allowed.
async fn await_or_create_topic(context: &Context, name: &str, may_create: bool) {
    let Ok(name) = TopicName::new(name) else {
        return;
    };
    let service = &context.ops;
    if topic_exists(service, &name).await {
        return;
    }
    if !may_create
        || !service.topic_defaults().auto_create
        || internal_topic_kind(name.as_str()).is_some()
    {
        return;
    }
    let default = service.default_topic_counts();
    let request = CreateTopicRequest {
        name: name.to_string(),
        partitions: default.partitions,
        replication_factor: default.replication_factor,
        assignments: None,
        configs: Vec::new(),
        validate_only: false,
    };
    match create_topic(service, &request)
        .await
        .map_err(ResponseError::from)
    {
        Ok(_) => {
            tracing::info!(topic = %name, "created a topic automatically for a metadata request")
        }
        // Another request created the topic first.
        Err(rejection) if rejection.error == KafkaError::TopicAlreadyExists => {}
        Err(rejection) => {
            tracing::warn!(topic = %name, cause = rejection.message, "cannot create a topic");
        }
    }
}

/// One topic in the response.
struct TopicResult<'a> {
    error: i16,
    id: Uuid,
    name: Option<&'a str>,
    topic: Option<&'a TopicImage>,
}

impl<'a> TopicResult<'a> {
    fn of(topic: &'a TopicImage) -> Self {
        Self {
            error: 0,
            id: topic.topic_id.as_uuid(),
            name: Some(topic.name.as_str()),
            topic: Some(topic),
        }
    }

    const fn failed(error: KafkaError, id: Uuid, name: Option<&'a str>) -> Self {
        Self {
            error: error.code(),
            id,
            name,
            topic: None,
        }
    }
}

fn find<'a>(image: &'a MetadataImage, topic: &'a TopicRef) -> TopicResult<'a> {
    let found = match topic {
        TopicRef::Name(name) => {
            find_by_name(image, name).map_err(|error| (error, Uuid::nil(), Some(name.as_str())))
        }
        TopicRef::Id(id) => topic
            .find(image)
            .map_err(|error| (error, id.as_uuid(), None)),
    };
    found.map_or_else(
        |(error, id, name)| TopicResult::failed(error, id, name),
        TopicResult::of,
    )
}

/// Looks up a topic, and distinguishes an illegal name from an unknown one.
pub(super) fn find_by_name<'a>(
    image: &'a MetadataImage,
    name: &str,
) -> Result<&'a TopicImage, KafkaError> {
    let name = TopicName::new(name).map_err(|_| KafkaError::InvalidTopicException)?;
    let topic = image.topics.by_name(&name);
    topic.ok_or(KafkaError::UnknownTopicOrPartition)
}

/// Whether Kafka clients can connect to a broker.
pub(super) fn is_reachable(image: &MetadataImage, broker: BrokerId) -> bool {
    image.brokers.get(broker).and_then(kafka_address).is_some()
}

/// Returns the replicas whose broker is unreachable or whose log directory has failed.
pub(super) fn offline_replicas(image: &MetadataImage, state: &PartitionState) -> Vec<BrokerId> {
    let is_online = |id: BrokerId| {
        let placement = image.brokers.get(id).zip(state.directory_of(id));
        placement.is_some_and(|(broker, directory)| {
            kafka_address(broker).is_some() && broker.directories.contains(&directory)
        })
    };
    let replicas = state.replicas.iter().copied();
    replicas.filter(|id| !is_online(*id)).collect()
}

/// How long a fenced broker remains in the broker list. This is the time that Kafka takes to detect
/// a failed broker (`broker.session.timeout.ms`).
///
/// librdkafka permanently drops a broker that is missing from the list. A transactional producer
/// that used that broker as a group coordinator then waits for ever, even if the broker returns a
/// second later.
const FENCED_BROKER_LISTED_MS: u64 = 9_000;

/// Returns whether a broker is listed: it is unfenced, or was fenced so recently that it may be
/// restarting.
fn is_listed(broker: &BrokerRegistration, now: Timestamp) -> bool {
    let changed_at = broker.last_change.origin.at;
    !broker.fenced || now.0.abs_diff(changed_at.0) < FENCED_BROKER_LISTED_MS
}

/// Writes the fields that precede the topics.
fn write_cluster(context: &Context, reply: &mut Writer, version: i16, image: &MetadataImage) {
    if version >= 3 {
        reply.i32(0);
    }
    let now = wall_clock::now();
    let brokers = image.brokers.iter().filter(|it| is_listed(it, now));
    let brokers = brokers.filter_map(|broker| Some((broker, registered_address(broker)?)));
    let brokers: Vec<_> = brokers.collect();
    reply.structs(brokers, |reply, (broker, (host, port))| {
        reply.i32(wire_broker_id(broker.broker_id));
        reply.string(host);
        reply.i32(port.into());
        if version >= 1 {
            reply.nullable_string(broker.rack.as_deref());
        }
    });
    if version >= 2 {
        reply.nullable_string(Some(&context.ops.cluster_id().to_string()));
    }
    if version >= 1 {
        // Every broker forwards requests to the controllers, so this one names itself as the controller.
        reply.i32(wire_broker_id(context.ops.broker_id()));
    }
}

/// Writes the fields that follow the topics.
fn write_end(reply: &mut Writer, version: i16, cluster_operations: i32, error: i16) {
    if (8..=10).contains(&version) {
        reply.i32(cluster_operations);
    }
    if version >= 13 {
        reply.i16(error);
    }
    reply.tags();
}

/// Rejects the whole request. Only topics with ids or without names cause this, so the version is at least 10.
fn write_error(reply: &mut Writer, version: i16, request: &MetadataRequest, error: KafkaError) {
    // Throttle time, brokers, cluster id and controller id.
    reply.i32(0);
    reply.array::<()>([], |_, ()| {});
    reply.nullable_string(None);
    reply.i32(-1);
    let topics = request.topics.as_deref().unwrap_or_default();
    reply.structs(topics, |reply, (id, name)| {
        let name = name.as_deref().unwrap_or_default();
        write_topic(
            reply,
            version,
            &TopicResult::failed(error, id.as_uuid(), Some(name)),
        );
        reply.array::<()>([], |_, ()| {});
        reply.i32(NO_OPERATIONS);
    });
    write_end(reply, version, NO_OPERATIONS, error.code());
}

/// Writes the fields of a topic that precede its partitions.
fn write_topic(reply: &mut Writer, version: i16, topic: &TopicResult<'_>) {
    reply.i16(topic.error);
    reply.nullable_string(topic.name);
    if version >= 10 {
        reply.uuid(topic.id);
    }
    if version >= 1 {
        reply.bool(topic.name.and_then(internal_topic_kind).is_some());
    }
}

fn write_partition(
    reply: &mut Writer,
    version: i16,
    image: &MetadataImage,
    (partition, state): (PartitionIndex, &PartitionState),
) {
    let leader = state.leader.filter(|id| is_reachable(image, *id));
    // Clients of version 0 look up every replica in the list of brokers, so unreachable ones are omitted.
    let is_omitted = |id: &BrokerId| version == 0 && !is_reachable(image, *id);
    let error = match leader {
        None => KafkaError::LeaderNotAvailable.code(),
        Some(_) if state.replicas.iter().any(is_omitted) => KafkaError::ReplicaNotAvailable.code(),
        Some(_) => 0,
    };
    let write_ids = |reply: &mut Writer, ids: &[BrokerId]| {
        let listed: Vec<_> = ids.iter().filter(|id| !is_omitted(id)).collect();
        reply.array(listed, |reply, id| reply.i32(wire_broker_id(*id)));
    };
    reply.i16(error);
    reply.i32(wire_partition_index(partition));
    reply.i32(leader.map_or(-1, wire_broker_id));
    if version >= 7 {
        reply.i32(state.leader_epoch.0);
    }
    write_ids(reply, &state.replicas);
    write_ids(reply, &state.isr);
    if version >= 5 {
        write_ids(reply, &offline_replicas(image, state));
    }
}
