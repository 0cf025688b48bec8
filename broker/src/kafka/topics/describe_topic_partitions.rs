//! `DescribeTopicPartitions` (75): returns partitions one page at a time, including their eligible
//! leader replicas (KIP-966).

use std::collections::BTreeSet;

use trimaran_metadata::{MetadataImage, PartitionState, TopicImage};
use trimaran_types::{KafkaError, PartitionIndex};
use uuid::Uuid;

use super::metadata::{find_by_name, is_reachable, offline_replicas};
use crate::coordinators::runtime::internal_topic_kind;
use crate::kafka::authorized_operations::{TOPIC_OPERATIONS, operations_if};
use crate::kafka::brokers::{wire_broker_id, write_brokers};
use crate::kafka::partitions::wire_partition_index;
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code};

/// The maximum number of partitions in one response (`max.request.partition.size.limit`).
const PARTITIONS_MAX: usize = 2_000;

/// The first partition of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Cursor {
    topic: String,
    partition: i32,
}

struct PageRequest {
    /// An empty list requests all topics.
    topics: Vec<String>,
    partitions_max: usize,
    cursor: Option<Cursor>,
}

impl PageRequest {
    /// A cursor must have a valid partition index, and its topic must be one of those requested.
    fn has_valid_cursor(&self) -> bool {
        self.cursor.as_ref().is_none_or(|cursor| {
            cursor.partition >= 0 && (self.topics.is_empty() || self.topics.contains(&cursor.topic))
        })
    }
}

fn read_request(body: &mut Reader, _version: i16) -> Result<PageRequest, DecodeError> {
    let topics = body.structs(Reader::string)?;
    let partitions_max = usize::try_from(body.i32()?).unwrap_or(0);
    // A nullable structure begins with -1 or 1.
    let cursor = if body.i8()? < 0 {
        None
    } else {
        let cursor = Cursor {
            topic: body.string()?,
            partition: body.i32()?,
        };
        body.tags()?;
        Some(cursor)
    };
    Ok(PageRequest {
        topics,
        partitions_max: partitions_max.clamp(1, PARTITIONS_MAX),
        cursor,
    })
}

/// A topic and those of its partitions that are on this page.
struct TopicPage<'a> {
    name: &'a str,
    topic: Result<&'a TopicImage, KafkaError>,
    partitions: Vec<(PartitionIndex, &'a PartitionState)>,
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let request = request.read(read_request)?;
    let image = context.ops.image();
    let (page, next) = if request.has_valid_cursor() {
        page(&image, &request)
    } else {
        let rejected = request.topics.iter().map(|name| TopicPage {
            name,
            topic: Err(KafkaError::InvalidRequest),
            partitions: Vec::new(),
        });
        (rejected.collect(), None)
    };
    reply.i32(0);
    reply.structs(&page, |reply, topic| write_topic(reply, &image, topic));
    match next {
        None => reply.i8(-1),
        Some(next) => {
            reply.i8(1);
            reply.string(&next.topic);
            reply.i32(next.partition);
            reply.tags();
        }
    }
    reply.tags();
    Ok(())
}

/// Returns the partitions from the cursor on, ordered by topic and index, and the cursor of the next page.
fn page<'a>(
    image: &'a MetadataImage,
    request: &'a PageRequest,
) -> (Vec<TopicPage<'a>>, Option<Cursor>) {
    let names: BTreeSet<&str> = if request.topics.is_empty() {
        image.topics.iter().map(|it| it.name.as_str()).collect()
    } else {
        request.topics.iter().map(String::as_str).collect()
    };
    let cursor = request.cursor.as_ref();
    let first = cursor.map_or("", |cursor| cursor.topic.as_str());
    let (mut page, mut remaining) = (Vec::new(), request.partitions_max);
    for &name in names.range(first..) {
        let cursor_at = |partition| {
            let topic = name.to_owned();
            Some(Cursor { topic, partition })
        };
        if remaining == 0 {
            return (page, cursor_at(0));
        }
        let topic = find_by_name(image, name);
        let cursor = cursor.filter(|cursor| cursor.topic == name);
        let start = cursor.map_or(0, |cursor| usize::try_from(cursor.partition).unwrap_or(0));
        let mut rest = topic
            .into_iter()
            .flat_map(TopicImage::partitions)
            .skip(start);
        let partitions: Vec<_> = rest.by_ref().take(remaining).collect();
        remaining -= partitions.len();
        page.push(TopicPage {
            name,
            topic,
            partitions,
        });
        if let Some((next, _)) = rest.next() {
            return (page, cursor_at(wire_partition_index(next)));
        }
    }
    (page, None)
}

fn write_topic(reply: &mut Writer, image: &MetadataImage, page: &TopicPage<'_>) {
    let is_valid_request = page.topic.err() != Some(KafkaError::InvalidRequest);
    reply.i16(error_code(&page.topic));
    reply.nullable_string(Some(page.name));
    reply.uuid(page.topic.map_or(Uuid::nil(), |it| it.topic_id.as_uuid()));
    reply.bool(is_valid_request && internal_topic_kind(page.name).is_some());
    reply.structs(&page.partitions, |reply, (index, state)| {
        write_partition(reply, image, *index, state);
    });
    reply.i32(operations_if(is_valid_request, TOPIC_OPERATIONS));
}

fn write_partition(
    reply: &mut Writer,
    image: &MetadataImage,
    index: PartitionIndex,
    state: &PartitionState,
) {
    let leader = state.leader.filter(|id| is_reachable(image, *id));
    // Unlike in Metadata, a missing leader is not an error here.
    reply.i16(0);
    reply.i32(wire_partition_index(index));
    reply.i32(leader.map_or(-1, wire_broker_id));
    reply.i32(state.leader_epoch.0);
    write_brokers(reply, &state.replicas);
    write_brokers(reply, &state.isr);
    write_brokers(reply, &state.eligible_leader_replicas);
    write_brokers(reply, &state.last_known_eligible);
    write_brokers(reply, &offline_replicas(image, state));
}
