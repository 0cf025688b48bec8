//! `Metadata` (3): lists the brokers, and the leader and replicas of each partition.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_broker_ops::topics::{MetadataQuery, TopicRef, is_internal_topic};
use trimaran_broker_ops::wall_clock;
use trimaran_kafka_wire::cluster::describe_source::{ADMIN_SOFTWARE_NAME, MIRROR_SOFTWARE_NAME};
use trimaran_kafka_wire::topics::metadata::{
    Broker, MetadataRequest, MetadataResponse, RequestTopic, ResponsePartition, ResponseTopic,
};
use trimaran_metadata::{BrokerRegistration, BrokersImage, PartitionState, TopicImage};
use trimaran_types::side_topic_origin;
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, Timestamp, TopicId};

use crate::cluster::BrokerAddresses;
use crate::fields::{NO_OPERATIONS, operations_if, wire_broker_id, wire_partition_index};
use crate::{Context, Request};

/// The first version whose clients know `LISTENER_NOT_FOUND`.
const LISTENER_NOT_FOUND_FROM: i16 = 6;
/// The first version that may select topics by id.
const TOPIC_IDS_FROM: i16 = 12;
/// A client that requests metadata sooner than this after connecting, or after its previous request,
/// is starting up or polling, and is not reacting to a failure.
const QUIET_PERIOD: Duration = Duration::from_millis(100);

pub(super) async fn handle(
    context: &Context,
    request: Request<MetadataRequest>,
) -> MetadataResponse {
    let (version, body) = (request.version, request.body);
    // In version 0 the list is not nullable, and an empty list requests all topics.
    let requested = body
        .topics
        .filter(|topics| version > 0 || !topics.is_empty());
    let selected = requested.as_deref().map(|topics| select(topics, version));
    let selected = match selected.transpose() {
        Ok(selected) => selected,
        Err(error) => return rejection(requested.unwrap_or_default(), error),
    };
    let previous = std::mem::replace(&mut *context.last_metadata_at.lock(), Instant::now());
    let query = MetadataQuery {
        topics: selected.as_deref(),
        create_missing: body.allow_auto_topic_creation,
        may_follow_disconnect: previous.elapsed() >= QUIET_PERIOD,
    };
    let (ops, caller) = (&context.ops, &request.context);
    let mut metadata = ops.topics.cluster_metadata(caller, query).await;
    // Clients match their patterns against the list of all topics, and must not subscribe to diverged records.
    let may_subscribe = || {
        ![ADMIN_SOFTWARE_NAME, MIRROR_SOFTWARE_NAME]
            .contains(&context.software.lock().name.as_str())
    };
    if selected.is_none() && may_subscribe() {
        let is_side_topic = |topic: &TopicImage| side_topic_origin(topic.name.as_str()).is_some();
        metadata
            .topics
            .retain(|topic| !topic.as_ref().is_ok_and(is_side_topic));
    }
    if selected.is_none() {
        metadata
            .topics
            .retain(|topic| !topic.as_ref().is_ok_and(|topic| topic.is_closed));
    }
    let addresses = BrokerAddresses::of(caller);
    let mut selectors = selected.into_iter().flatten();
    let topics = metadata.topics.iter().map(|topic| {
        let mut response = match (topic, selectors.next()) {
            (Ok(topic), _) if topic.is_closed && is_librdkafka(&context.software.lock().name) => {
                without_leaders(to_topic(topic, &metadata.brokers, addresses, version))
            }
            // A client that sees no partitions looks up no offsets before the restore has set them.
            (Ok(topic), _) if topic.is_closed => ResponseTopic {
                name: Some(topic.name.to_string()),
                topic_id: topic.topic_id.as_uuid(),
                error_code: KafkaError::LeaderNotAvailable.into(),
                ..Default::default()
            },
            (Ok(topic), _) => to_topic(topic, &metadata.brokers, addresses, version),
            (Err(error), selector) => unresolved_topic(selector, *error),
        };
        let is_denied = matches!(topic, Err(KafkaError::TopicAuthorizationFailed));
        response.topic_authorized_operations = match &response.name {
            Some(name) if body.include_topic_authorized_operations && !is_denied => {
                ops.topics.topic_operations(caller, name)
            }
            _ => NO_OPERATIONS,
        };
        response
    });
    let include_operations = body.include_cluster_authorized_operations;
    MetadataResponse {
        brokers: listed_brokers(&metadata.brokers, addresses),
        cluster_id: Some(context.ops.metadata.cluster_id().to_string()),
        // Every broker forwards requests to the controllers, so this one names itself as the controller.
        controller_id: wire_broker_id(context.ops.metadata.broker_id()),
        topics: topics.collect(),
        cluster_authorized_operations: operations_if(
            include_operations,
            ops.cluster.cluster_operations(caller),
        ),
        ..Default::default()
    }
}

/// Given an error for a whole topic, librdkafka asks again without a pause, and does not rebalance when the topic
/// appears. It does wait for unstable offsets, so it can be shown the partitions of a closed topic.
fn is_librdkafka(software: &str) -> bool {
    software.contains("rdkafka") || software.starts_with("confluent-kafka")
}

fn without_leaders(mut topic: ResponseTopic) -> ResponseTopic {
    for partition in &mut topic.partitions {
        partition.error_code = KafkaError::LeaderNotAvailable.into();
        partition.leader_id = -1;
    }
    topic
}

/// Returns the distinct topics of a request, in its order. As in Kafka, names are ignored if any
/// topic has an id.
fn select(topics: &[RequestTopic], version: i16) -> Result<Vec<TopicRef>, KafkaError> {
    let ids = topics.iter().map(|topic| topic.topic_id);
    let mut selected: Vec<TopicRef> = ids
        .filter(|id| !id.is_nil())
        .map(|id| TopicRef::Id(TopicId::from_uuid(id)))
        .collect();
    let lacks_name = topics.iter().any(|topic| topic.name.is_none());
    if version < TOPIC_IDS_FROM && (lacks_name || !selected.is_empty()) {
        return Err(KafkaError::InvalidRequest);
    }
    if selected.is_empty() {
        if lacks_name {
            return Err(KafkaError::UnknownServerError);
        }
        let names = topics.iter().filter_map(|topic| topic.name.clone());
        selected.extend(names.map(TopicRef::Name));
    }
    let mut seen = BTreeSet::new();
    selected.retain(|topic| seen.insert(topic.clone()));
    Ok(selected)
}

/// Rejects the whole request. Before version 13, only the topics can carry the error.
fn rejection(topics: Vec<RequestTopic>, error: KafkaError) -> MetadataResponse {
    let topics = topics.into_iter().map(|topic| {
        let name = TopicRef::Name(topic.name.unwrap_or_default());
        ResponseTopic {
            topic_id: topic.topic_id,
            ..unresolved_topic(Some(name), error)
        }
    });
    MetadataResponse {
        topics: topics.collect(),
        error_code: error.into(),
        ..Default::default()
    }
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

fn listed_brokers(brokers: &BrokersImage, addresses: BrokerAddresses<'_>) -> Vec<Broker> {
    let now = wall_clock::now();
    let listed = brokers.iter().filter(|broker| is_listed(broker, now));
    let listed = listed.filter_map(|broker| {
        let (host, port) = addresses.registered(broker)?;
        Some(Broker {
            node_id: wire_broker_id(broker.broker_id),
            host: host.to_owned(),
            port: port.into(),
            rack: broker.rack.clone(),
        })
    });
    listed.collect()
}

/// Reports an error for a topic, which the response identifies as the request did.
fn unresolved_topic(selector: Option<TopicRef>, error: KafkaError) -> ResponseTopic {
    let mut topic = ResponseTopic {
        error_code: error.into(),
        ..Default::default()
    };
    match selector {
        Some(TopicRef::Name(name)) => {
            topic.is_internal =
                error != KafkaError::TopicAuthorizationFailed && is_internal_topic(&name);
            topic.name = Some(name);
        }
        Some(TopicRef::Id(id)) => topic.topic_id = id.as_uuid(),
        None => {}
    }
    topic
}

fn to_topic(
    topic: &TopicImage,
    brokers: &BrokersImage,
    addresses: BrokerAddresses<'_>,
    version: i16,
) -> ResponseTopic {
    let partitions = topic.partitions();
    let partitions =
        partitions.map(|(index, state)| to_partition(index, state, brokers, addresses, version));
    ResponseTopic {
        name: Some(topic.name.to_string()),
        topic_id: topic.topic_id.as_uuid(),
        is_internal: topic.name.is_internal(),
        partitions: partitions.collect(),
        ..Default::default()
    }
}

fn to_partition(
    index: PartitionIndex,
    state: &PartitionState,
    brokers: &BrokersImage,
    addresses: BrokerAddresses<'_>,
    version: i16,
) -> ResponsePartition {
    let leader = state
        .leader
        .filter(|id| addresses.is_reachable(brokers, *id));
    // Clients of version 0 look up every replica in the list of brokers, so unreachable ones are omitted.
    let is_omitted = |id: &BrokerId| version == 0 && !addresses.is_reachable(brokers, *id);
    let lacks_listener = |id| addresses.lacks_listener(brokers, id);
    let error = match leader {
        None if version >= LISTENER_NOT_FOUND_FROM && state.leader.is_some_and(lacks_listener) => {
            Some(KafkaError::ListenerNotFound)
        }
        None => Some(KafkaError::LeaderNotAvailable),
        Some(_) if state.replicas.iter().any(is_omitted) => Some(KafkaError::ReplicaNotAvailable),
        Some(_) => None,
    };
    let listed = |ids: &[BrokerId]| -> Vec<i32> {
        let ids = ids.iter().copied().filter(|id| !is_omitted(id));
        ids.map(wire_broker_id).collect()
    };
    ResponsePartition {
        error_code: error.into(),
        partition_index: wire_partition_index(index),
        leader_id: leader.map_or(-1, wire_broker_id),
        leader_epoch: state.leader_epoch.0,
        replica_nodes: listed(&state.replicas),
        isr_nodes: listed(&state.isr),
        offline_replicas: addresses.offline_replicas(brokers, state),
    }
}
