//! `…/subscription` and `…/assignments`: the topics that a consumer reads as a member of its group,
//! or the partitions that it reads regardless of the other members.

use std::collections::BTreeMap;

use axum::http::HeaderMap;
use trimaran_api::ApiError;
use trimaran_api::rest::{ConsumerPartitions, SubscriptionBody, SubscriptionV2, TopicPartitionV2};
use trimaran_broker_ops::consumers::{ConsumerName, SubscriptionChange};
use trimaran_broker_rest_common::Caller;
use trimaran_broker_rest_common::HttpResult;
use trimaran_types::{KafkaError, PartitionIndex, TopicName, TopicPartition};

use super::request::{ConsumerPath, OptionalBody, json, listed_partitions, no_content};
use crate::RestCompat;

/// Subscribes a consumer, and responds once it has its partitions and start offsets.
pub(crate) async fn subscribe(
    caller: Caller,
    ConsumerPath(name): ConsumerPath,
    OptionalBody(body): OptionalBody<SubscriptionBody>,
) -> HttpResult {
    let change = match (body.topics, body.topic_pattern) {
        (Some(topics), None) => SubscriptionChange::Topics(topics.into_iter().collect()),
        (None, Some(pattern)) => SubscriptionChange::Pattern(pattern),
        (Some(_), Some(_)) => {
            let message = "Subscription to topics, partitions and pattern are mutually exclusive";
            return Err(ApiError::new(40903, message).into());
        }
        (None, None) => {
            let message = "the body specifies no topics: send 'topics' or 'topic_pattern'";
            return Err(ApiError::new(422, message).into());
        }
    };
    change_subscription(&caller, name, change).await
}

/// Ends a consumer's subscription. Its partitions are reassigned to the other members.
pub(crate) async fn unsubscribe(caller: Caller, ConsumerPath(name): ConsumerPath) -> HttpResult {
    change_subscription(&caller, name, SubscriptionChange::Unsubscribe).await
}

/// Assigns partitions to a consumer manually.
pub(crate) async fn assign(
    caller: Caller,
    ConsumerPath(name): ConsumerPath,
    OptionalBody(body): OptionalBody<ConsumerPartitions>,
) -> HttpResult {
    let change = SubscriptionChange::Partitions(listed_partitions(body));
    change_subscription(&caller, name, change).await
}

async fn change_subscription(
    Caller { ops, context, .. }: &Caller,
    name: ConsumerName,
    change: SubscriptionChange,
) -> HttpResult {
    match ops
        .consumers
        .change_consumer_subscription(context, name, change)
        .await
    {
        Ok(()) => Ok(no_content()),
        Err(error) if error.code == KafkaError::InvalidRegularExpression => {
            Err(ApiError::new(422, error.message).into())
        }
        Err(error) => Err(error.into()),
    }
}

/// Returns a consumer's subscription.
pub(crate) async fn subscription(
    caller: Caller,
    ConsumerPath(name): ConsumerPath,
    headers: HeaderMap,
) -> HttpResult {
    let behaviour = RestCompat::from_headers(&headers)?.behaviour();
    let consumer = caller
        .ops
        .consumers
        .describe_consumer(&caller.context, name)
        .await?;
    let has_partitions = behaviour.subscription_has_partitions;
    Ok(json(&SubscriptionV2 {
        topics: consumer.topics.into_iter().collect(),
        topic_pattern: consumer.pattern,
        partitions: has_partitions.then(|| group_by_topic(consumer.assignment)),
    })?)
}

/// Groups partitions in the format of Strimzi's bridge: one object per topic.
fn group_by_topic(
    partitions: Vec<TopicPartition>,
) -> Vec<BTreeMap<TopicName, Vec<PartitionIndex>>> {
    let mut topics: BTreeMap<TopicName, Vec<PartitionIndex>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions {
        topics.entry(topic).or_default().push(partition);
    }
    let single_entry_map = |entry| BTreeMap::from([entry]);
    topics.into_iter().map(single_entry_map).collect()
}

/// Returns the consumer's current partitions, whether assigned manually or by its group.
pub(crate) async fn assignments(caller: Caller, ConsumerPath(name): ConsumerPath) -> HttpResult {
    let consumer = caller
        .ops
        .consumers
        .describe_consumer(&caller.context, name)
        .await?;
    let entries = consumer
        .assignment
        .into_iter()
        .map(|entry| TopicPartitionV2 {
            topic: entry.topic,
            partition: entry.partition,
        });
    Ok(json(&ConsumerPartitions {
        partitions: entries.collect(),
    })?)
}
