//! Admits decoded requests and their responses to the memory of their principal (P-SHARE).

use std::any::Any;
use std::collections::HashSet;
use std::hash::Hash;

use trimaran_broker_ops::{ByteShare, MemoryBudgets};
use trimaran_kafka_wire::groups::consumer_group_describe::ConsumerGroupDescribeRequest;
use trimaran_kafka_wire::groups::describe_groups::DescribeGroupsRequest;
use trimaran_kafka_wire::groups::offset_fetch::{self, OffsetFetchRequest};
use trimaran_kafka_wire::groups::streams_group_describe::StreamsGroupDescribeRequest;
use trimaran_kafka_wire::settings::describe_configs::DescribeConfigsRequest;
use trimaran_kafka_wire::share::describe_share_group_offsets::DescribeShareGroupOffsetsRequest;
use trimaran_kafka_wire::share::share_group_describe::ShareGroupDescribeRequest;
use trimaran_kafka_wire::transactions::describe_producers::DescribeProducersRequest;
use trimaran_kafka_wire::transactions::describe_transactions::DescribeTransactionsRequest;

use super::request::Context;
use super::response::NoResponse;

/// How often a request for descriptions may name something that it has named before. Without a limit,
/// the response could be any multiple of what the broker stores.
const REPETITIONS_MAX: usize = 16;
/// The most groups and brokers in a DescribeConfigs request. Each has settings, even if it does not exist.
const OTHER_RESOURCES_MAX: usize = 10_000;
/// The estimated memory for the description of one resource's settings.
const SETTINGS_BYTES: usize = 16 * 1024;
const TOPIC_RESOURCE: i8 = 2;

/// The result of [`try_reserve`].
pub(super) enum Reservation {
    /// The bytes are reserved, or are too few to need a share.
    Granted(Option<ByteShare>),
    Unavailable,
}

pub(super) fn try_reserve(context: &Context, bytes: usize) -> Reservation {
    if bytes <= MemoryBudgets::UNCHARGED_BYTES_MAX {
        return Reservation::Granted(None);
    }
    let mut share = context.app.memory.for_work(&context.principal).share();
    match share.grow(bytes) || share.try_grow_large(bytes) {
        true => Reservation::Granted(Some(share)),
        false => Reservation::Unavailable,
    }
}

/// Waits for `bytes` until the request's timeout.
pub(super) async fn reserve(context: &Context, bytes: usize) -> Result<ByteShare, NoResponse> {
    let mut share = context.app.memory.for_work(&context.principal).share();
    let reserved =
        tokio::time::timeout(context.ops.request_timeout, share.grow_when_free(bytes)).await;
    reserved
        .map(|()| share)
        .map_err(|_| NoResponse::MemoryExhausted(bytes))
}

/// Checks a request whose response can be far larger than itself, and returns the memory that it needs
/// beyond that for its elements.
pub(super) fn check_descriptions(request: &dyn Any) -> Result<usize, NoResponse> {
    if let Some(DescribeConfigsRequest { resources, .. }) = request.downcast_ref() {
        check_repetitions(
            resources
                .iter()
                .map(|it| (it.resource_type, &it.resource_name)),
        )?;
        if resources
            .iter()
            .filter(|it| it.resource_type != TOPIC_RESOURCE)
            .count()
            > OTHER_RESOURCES_MAX
        {
            return Err(NoResponse::TooMany {
                items: "groups and brokers",
                limit: OTHER_RESOURCES_MAX,
            });
        }
        return Ok(resources.len() * SETTINGS_BYTES);
    } else if let Some(DescribeGroupsRequest { groups, .. }) = request.downcast_ref() {
        check_repetitions(groups.iter())?;
    } else if let Some(ConsumerGroupDescribeRequest { group_ids, .. }) = request.downcast_ref() {
        check_repetitions(group_ids.iter())?;
    } else if let Some(StreamsGroupDescribeRequest { group_ids, .. }) = request.downcast_ref() {
        check_repetitions(group_ids.iter())?;
    } else if let Some(ShareGroupDescribeRequest { group_ids, .. }) = request.downcast_ref() {
        check_repetitions(group_ids.iter())?;
    } else if let Some(DescribeShareGroupOffsetsRequest { groups }) = request.downcast_ref() {
        check_repetitions(groups.iter().map(|it| &it.group_id))?;
    } else if let Some(DescribeTransactionsRequest { transactional_ids }) = request.downcast_ref() {
        check_repetitions(transactional_ids.iter())?;
    } else if let Some(DescribeProducersRequest { topics }) = request.downcast_ref() {
        check_repetitions(
            topics
                .iter()
                .flat_map(|it| it.partition_indexes.iter().map(|index| (&it.name, index))),
        )?;
    } else if let Some(OffsetFetchRequest { groups, topics, .. }) = request.downcast_ref() {
        check_repetitions(groups.iter().map(|it| &it.group_id))?;
        for topics in groups.iter().flat_map(|it| &it.topics).chain(topics) {
            check_offset_partitions(topics)?;
        }
    }
    Ok(0)
}

fn check_offset_partitions(topics: &[offset_fetch::RequestTopic]) -> Result<(), NoResponse> {
    check_repetitions(topics.iter().flat_map(|it| {
        it.partition_indexes
            .iter()
            .map(|index| (&it.name, &it.topic_id, index))
    }))
}

fn check_repetitions<K: Hash + Eq + Copy>(keys: impl Iterator<Item = K>) -> Result<(), NoResponse> {
    let mut seen = HashSet::new();
    match keys.filter(|key| !seen.insert(*key)).nth(REPETITIONS_MAX) {
        Some(_) => Err(NoResponse::TooMany {
            items: "repeated names or partitions",
            limit: REPETITIONS_MAX,
        }),
        None => Ok(()),
    }
}
