//! `…/subscription`: the topics that a consumer reads as a member of its group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::http::HeaderMap;
use axum::response::Response;
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_api::rest::{SubscriptionBody, SubscriptionV2};
use trimaran_coordinator::{Subscription, TopicPattern};
use trimaran_types::{PartitionIndex, TopicName, TopicPartition};

use super::request::{ConsumerPath, OptionalBody, json, no_content};
use super::start_offsets;
use crate::coordinators::groups::{ConsumerName, ConsumerSubscription, CoordinatorHandle};
use crate::rest::app::ClientService;
use crate::rest::group_forwarding::GroupHttpError;
use crate::rest::topic_lookup::{self, UNKNOWN_TOPIC_ON_PRODUCE};
use crate::rest::{Caller, RestCompat};

/// How long a subscription waits for non-HTTP members to revoke partitions before it responds
/// without those partitions.
const JOIN_TIMEOUT: Duration = Duration::from_secs(3);

/// Subscribes a consumer, and responds once it has its partitions and start offsets.
pub(in crate::rest) async fn subscribe(
    ClientService(service): ClientService,
    ConsumerPath { coordinator, name }: ConsumerPath,
    OptionalBody(body): OptionalBody<SubscriptionBody>,
) -> Result<Response, GroupHttpError> {
    join_group(&service, &coordinator, &name, parse_subscription(body)?).await?;
    Ok(no_content())
}

async fn join_group(
    service: &Caller,
    coordinator: &CoordinatorHandle,
    name: &ConsumerName,
    subscription: Subscription,
) -> Result<(), GroupHttpError> {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    let consumer_name = name.clone();
    let mut joined = coordinator
        .call(move |shard| shard.subscribe(&consumer_name, subscription))
        .await?;
    while !joined.is_settled {
        let changed = tokio::time::timeout_at(deadline, joined.changes.changed()).await;
        if !matches!(changed, Ok(Ok(()))) {
            break;
        }
        let consumer_name = name.clone();
        joined = coordinator
            .call(move |shard| shard.assignment_status(&consumer_name))
            .await?;
    }
    start_offsets::initialise_positions(service, coordinator, name).await
}

/// Subscribes a consumer to a single topic, which is the only one that it may read.
///
/// # Errors
/// Returns 40401 if the topic does not exist, and 40901 if the consumer already has a different
/// subscription or a manual assignment.
pub(super) async fn subscribe_to_one(
    service: &Caller,
    ConsumerPath { coordinator, name }: &ConsumerPath,
    topic: TopicName,
) -> Result<(), GroupHttpError> {
    let consumer_name = name.clone();
    let interest = coordinator
        .call(move |shard| shard.consumer_subscription(&consumer_name))
        .await?;
    topic_lookup::resolve_topic(service, &topic, UNKNOWN_TOPIC_ON_PRODUCE).await?;
    let requested = Subscription {
        names: BTreeSet::from([topic]),
        pattern: None,
    };
    match interest {
        ConsumerSubscription::Unsubscribed => {
            join_group(service, coordinator, name, requested).await
        }
        ConsumerSubscription::Topics(current) if current == requested => Ok(()),
        ConsumerSubscription::Topics(_) | ConsumerSubscription::Partitions(_) => {
            let message = "the consumer has already subscribed to other topics: create one consumer per \
                 topic";
            Err(ApiError::new(40901, message).into())
        }
    }
}

fn parse_subscription(body: SubscriptionBody) -> Result<Subscription, ApiError> {
    match (body.topics, body.topic_pattern) {
        (Some(_), Some(_)) => {
            let message = "Subscription to topics, partitions and pattern are mutually exclusive";
            Err(ApiError::new(40903, message))
        }
        (Some(topics), None) => Ok(Subscription {
            names: topics.into_iter().collect(),
            pattern: None,
        }),
        (None, Some(pattern)) => match TopicPattern::new(&pattern) {
            Ok(pattern) => Ok(Subscription {
                pattern: Some(pattern),
                ..Subscription::default()
            }),
            Err(invalid) => Err(ApiError::new(422, invalid.to_string())),
        },
        (None, None) => {
            let message = "the body specifies no topics: send 'topics' or 'topic_pattern'";
            Err(ApiError::new(422, message))
        }
    }
}

/// Returns a consumer's subscription.
pub(in crate::rest) async fn subscription(
    ConsumerPath { coordinator, name }: ConsumerPath,
    headers: HeaderMap,
) -> Result<Response, GroupHttpError> {
    let behaviour = RestCompat::from_headers(&headers)?.behaviour();
    let query = coordinator.call(move |shard| {
        let interest = shard.consumer_subscription(&name)?;
        Ok((interest, shard.assignment(&name)?))
    });
    let (interest, assignment) = query.await?;
    let mut body = match interest {
        ConsumerSubscription::Topics(subscription) => SubscriptionV2 {
            topics: subscription.names.into_iter().collect(),
            topic_pattern: subscription.pattern.map(|it| it.as_str().to_owned()),
            partitions: None,
        },
        ConsumerSubscription::Unsubscribed | ConsumerSubscription::Partitions(_) => {
            SubscriptionV2::default()
        }
    };
    if behaviour.subscription_has_partitions {
        body.partitions = Some(group_by_topic(assignment));
    }
    Ok(json(&body)?)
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

/// Ends a consumer's subscription. Its partitions are reassigned to the other members.
pub(in crate::rest) async fn unsubscribe(
    ConsumerPath { coordinator, name }: ConsumerPath,
) -> Result<Response, GroupHttpError> {
    coordinator
        .call(move |shard| shard.unsubscribe(&name))
        .await?;
    Ok(no_content())
}
