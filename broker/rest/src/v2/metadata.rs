//! Handlers for `/topics`, `/topics/{topic}`, a topic's partitions, and `/brokers`.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use serde::Serialize;
use trimaran_api::rest::{BrokersV2, PartitionV2, ReplicaV2, TopicV2};
use trimaran_broker_ops::settings::InheritedFrom;
use trimaran_broker_rest_common::json::json_bytes;
use trimaran_broker_rest_common::params::{PathParams, partition_index, topic_name};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_metadata::{PartitionState, TopicImage};
use trimaran_types::{BrokerId, PartitionIndex, TopicName};

use crate::content_type::V2;

/// Lists the names of all topics except the internal ones, which Kafka also omits.
pub(crate) async fn topics(caller: Caller) -> HttpResult {
    let topics = caller.ops.topics.list_topics(&caller.context);
    let names = topics.iter().map(|topic| &topic.name);
    let names: Vec<&TopicName> = names.filter(|name| !name.is_internal()).collect();
    v2_response(&names)
}

/// Returns a topic with its partitions, and with its settings if the caller may describe them.
pub(crate) async fn topic(caller: Caller, path: PathParams) -> HttpResult {
    let (ops, context) = (&caller.ops, &caller.context);
    let name = topic_name(&path.topic)?;
    let topic = ops.topics.describe_topic(context, &name).await?;
    let mut settings = Vec::new();
    if ops
        .topics
        .are_topic_settings_visible(context, name.as_str())
    {
        let described =
            ops.settings
                .describe_topic_settings(context, &name, InheritedFrom::Cluster);
        settings = described.await?;
    }
    let settings = settings.into_iter();
    v2_response(&TopicV2 {
        configs: settings.map(|it| (it.name, it.value)).collect(),
        partitions: to_partitions(&topic),
        name,
    })
}

/// Lists the partitions of a topic.
pub(crate) async fn partitions(caller: Caller, path: PathParams) -> HttpResult {
    let name = topic_name(&path.topic)?;
    let topic = caller
        .ops
        .topics
        .describe_topic(&caller.context, &name)
        .await?;
    v2_response(&to_partitions(&topic))
}

/// Returns one partition.
pub(crate) async fn partition(caller: Caller, path: PathParams) -> HttpResult {
    let name = topic_name(&path.topic)?;
    let index = partition_index(&path.partition)?;
    let state = caller
        .ops
        .topics
        .describe_partition(&caller.context, &name, index);
    v2_response(&to_partition(index, &state.await?))
}

/// Lists the ids of the brokers in service.
pub(crate) async fn brokers(caller: Caller) -> HttpResult {
    let brokers = caller.ops.cluster.list_brokers(&caller.context);
    let active = brokers.iter().filter(|broker| broker.is_active());
    v2_response(&BrokersV2 {
        brokers: active.map(|broker| broker.broker_id).collect(),
    })
}

fn to_partitions(topic: &TopicImage) -> Vec<PartitionV2> {
    let partitions = topic.partitions();
    partitions
        .map(|(index, state)| to_partition(index, state))
        .collect()
}

fn to_partition(partition: PartitionIndex, state: &PartitionState) -> PartitionV2 {
    let replica = |broker: &BrokerId| ReplicaV2 {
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
fn v2_response<T: Serialize>(value: &T) -> HttpResult {
    Ok(([(CONTENT_TYPE, V2)], json_bytes(value)?).into_response())
}
