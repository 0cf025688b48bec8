//! `DescribeTopicPartitions` (75): returns partitions one page at a time, including their eligible
//! leader replicas (KIP-966).

use trimaran_broker_ops::topics::{PageCursor, PageRequest, TopicPage, is_internal_topic};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::topics::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, ResponsePartition,
    ResponseTopic,
};
use trimaran_metadata::{BrokersImage, PartitionState};
use trimaran_types::{KafkaError, PartitionIndex};

use crate::cluster::BrokerAddresses;
use crate::fields::{NO_OPERATIONS, wire_broker_id, wire_broker_ids, wire_partition_index};
use crate::{Context, Request};

pub(super) async fn handle(
    context: &Context,
    request: Request<DescribeTopicPartitionsRequest>,
) -> DescribeTopicPartitionsResponse {
    let body = request.body;
    let topics: Vec<String> = body.topics.into_iter().map(|topic| topic.name).collect();
    let cursor = body.cursor.map(|cursor| parse_cursor(cursor, &topics));
    let cursor = match cursor.transpose() {
        Ok(cursor) => cursor,
        Err(error) => return rejection(topics, error),
    };
    let page_request = PageRequest {
        topics,
        partitions_max: usize::try_from(body.response_partition_limit).unwrap_or(0),
        cursor,
    };
    let (ops, caller) = (&*context.ops, &request.context);
    let page = ops.topics.describe_partition_page(caller, &page_request);
    let topics = page
        .topics
        .iter()
        .map(|it| to_topic(ops, caller, it, &page.brokers));
    DescribeTopicPartitionsResponse {
        topics: topics.collect(),
        next_cursor: page.next.map(|next| Cursor {
            topic_name: next.topic,
            partition_index: i32::try_from(next.partition).unwrap_or(i32::MAX),
        }),
        ..Default::default()
    }
}

/// A cursor must have a valid partition index, and its topic must be one of those requested.
fn parse_cursor(cursor: Cursor, topics: &[String]) -> Result<PageCursor, KafkaError> {
    let topic = cursor.topic_name;
    match usize::try_from(cursor.partition_index) {
        Ok(partition) if topics.is_empty() || topics.contains(&topic) => {
            Ok(PageCursor { topic, partition })
        }
        _ => Err(KafkaError::InvalidRequest),
    }
}

/// Rejects the whole request. Only the topics can carry the error.
fn rejection(topics: Vec<String>, error: KafkaError) -> DescribeTopicPartitionsResponse {
    let topics = topics.into_iter().map(|name| ResponseTopic {
        error_code: error.into(),
        name: Some(name),
        ..Default::default()
    });
    DescribeTopicPartitionsResponse {
        topics: topics.collect(),
        ..Default::default()
    }
}

fn to_topic(
    ops: &Ops,
    caller: &RequestContext,
    page: &TopicPage,
    brokers: &BrokersImage,
) -> ResponseTopic {
    let is_denied = matches!(page.topic, Err(KafkaError::TopicAuthorizationFailed));
    let addresses = BrokerAddresses::of(caller);
    let topic_id = page.topic.as_ref().map(|topic| topic.topic_id.as_uuid());
    let partitions = page.partitions();
    let partitions =
        partitions.map(|(index, state)| to_partition(index, state, brokers, addresses));
    ResponseTopic {
        error_code: (&page.topic).into(),
        name: Some(page.name.clone()),
        topic_id: topic_id.unwrap_or_default(),
        is_internal: !is_denied && is_internal_topic(&page.name),
        partitions: partitions.collect(),
        topic_authorized_operations: match is_denied {
            true => NO_OPERATIONS,
            false => ops.topics.topic_operations(caller, &page.name),
        },
    }
}

fn to_partition(
    index: PartitionIndex,
    state: &PartitionState,
    brokers: &BrokersImage,
    addresses: BrokerAddresses<'_>,
) -> ResponsePartition {
    let leader = state
        .leader
        .filter(|id| addresses.is_reachable(brokers, *id));
    ResponsePartition {
        // Unlike in Metadata, a missing leader is not an error here.
        error_code: ErrorCode::NONE,
        partition_index: wire_partition_index(index),
        leader_id: leader.map_or(-1, wire_broker_id),
        leader_epoch: state.leader_epoch.0,
        replica_nodes: wire_broker_ids(&state.replicas),
        isr_nodes: wire_broker_ids(&state.isr),
        eligible_leader_replicas: Some(wire_broker_ids(&state.eligible_leader_replicas)),
        last_known_elr: Some(wire_broker_ids(&state.last_known_eligible)),
        offline_replicas: addresses.offline_replicas(brokers, state),
    }
}
