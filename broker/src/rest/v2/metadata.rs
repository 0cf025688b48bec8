//! Handlers for `/topics`, `/topics/{topic}`, a topic's partitions, and `/brokers`.

use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use trimaran_api::rest::{BrokersV2, PartitionV2, ReplicaV2, TopicV2};
use trimaran_metadata::PartitionState;
use trimaran_types::{PartitionIndex, TopicName};

use crate::coordinators::runtime::internal_topic_kind;
use crate::rest::app::ClientService;
use crate::rest::content_type::V2;
use crate::rest::path_params::{PathParams, partition_index, topic_name};
use crate::rest::topic_lookup::{self, ResolvedTopic, UNKNOWN_TOPIC};
use crate::rest::{HttpError, HttpResult, setting_values};

/// Lists the names of all topics except the internal ones, which Kafka also omits.
pub(in crate::rest) async fn topics(ClientService(service): ClientService) -> Response {
    let image = service.image();
    let names = image.topics.iter().map(|topic| &topic.name);
    let names: Vec<&TopicName> = names
        .filter(|name| internal_topic_kind(name.as_str()).is_none())
        .collect();
    v2_response(&names)
}

/// Returns a topic with its settings and partitions.
pub(in crate::rest) async fn topic(
    ClientService(service): ClientService,
    path: PathParams,
) -> HttpResult {
    let name = topic_name(path.at(0))?;
    let resolved = topic_lookup::resolve_topic(&service, &name, UNKNOWN_TOPIC).await?;
    let settings = setting_values::describe_topic(&service, resolved.image(), &name).into_iter();
    Ok(v2_response(&TopicV2 {
        configs: settings.map(|it| (it.name, it.value)).collect(),
        partitions: describe_partitions(&resolved),
        name,
    }))
}

/// Lists the partitions of a topic.
pub(in crate::rest) async fn partitions(
    ClientService(service): ClientService,
    path: PathParams,
) -> HttpResult {
    let name = topic_name(path.at(0))?;
    let resolved = topic_lookup::resolve_topic(&service, &name, UNKNOWN_TOPIC).await?;
    Ok(v2_response(&describe_partitions(&resolved)))
}

fn describe_partitions(resolved: &ResolvedTopic) -> Vec<PartitionV2> {
    let partitions = resolved.topic().partitions();
    partitions
        .map(|(index, state)| describe_partition(index, state))
        .collect()
}

/// Returns one partition.
pub(in crate::rest) async fn partition(
    ClientService(service): ClientService,
    path: PathParams,
) -> HttpResult {
    let name = topic_name(path.at(0))?;
    let index = partition_index(path.at(1))?;
    let resolved = topic_lookup::resolve_topic(&service, &name, UNKNOWN_TOPIC).await?;
    resolved.partition(index)?;
    let state = resolved.topic().partition(index);
    Ok(v2_response(
        &state.map(|state| describe_partition(index, state)),
    ))
}

/// Lists the ids of the brokers in service.
pub(in crate::rest) async fn brokers(ClientService(service): ClientService) -> Response {
    let image = service.image();
    let active = image.brokers.iter().filter(|broker| broker.is_active());
    v2_response(&BrokersV2 {
        brokers: active.map(|broker| broker.broker_id).collect(),
    })
}

fn describe_partition(partition: PartitionIndex, state: &PartitionState) -> PartitionV2 {
    let replica = |broker: &trimaran_types::BrokerId| ReplicaV2 {
        broker: *broker,
        leader: state.leader == Some(*broker),
        in_sync: state.isr.contains(broker),
    };
    PartitionV2 {
        partition,
        leader: state.leader.map_or(-1, |leader| i64::from(leader.0)),
        replicas: state.replicas.iter().map(replica).collect(),
    }
}

/// Builds a successful response with the v2 media type.
fn v2_response<T: Serialize>(value: &T) -> Response {
    match serde_json::to_vec(value) {
        Ok(bytes) => ([(CONTENT_TYPE, V2)], bytes).into_response(),
        Err(error) => {
            HttpError(trimaran_api::ApiError::new(500, error.to_string())).into_response()
        }
    }
}
