//! `OffsetFetch` (9): returns the committed offsets of groups.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use trimaran_coordinator::{CommittedOffset, MemberEpoch, MemberId};
use trimaran_types::{KafkaError, TopicPartition};

use crate::kafka::group_coordinator::coordinator_allowing_empty_id;
use crate::kafka::partitions::{parse_partition, wire_partition_index};
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code};

/// The first version that can query several groups in one request.
const FIRST_BATCHED_VERSION: i16 = 8;

/// Topic names with their partition indexes.
type Topics = Vec<(String, Vec<i32>)>;

/// The part of a request that concerns one group.
struct GroupQuery {
    group: String,
    /// The member id and epoch to validate, if a member sent the request.
    member: Option<(String, i32)>,
    /// `None` selects all partitions.
    topics: Option<Topics>,
}

/// A group's committed offsets, and the partitions with an offset pending in an open transaction.
#[derive(Default)]
struct Offsets {
    committed: BTreeMap<TopicPartition, CommittedOffset>,
    pending_offsets: BTreeSet<TopicPartition>,
}

type OffsetsResult = Result<Offsets, KafkaError>;

/// Returns the group queries and the `require_stable` flag, which withholds offsets that an open
/// transaction may change.
fn read_request(body: &mut Reader, version: i16) -> Result<(Vec<GroupQuery>, bool), DecodeError> {
    let queries = if version < FIRST_BATCHED_VERSION {
        vec![GroupQuery {
            group: body.string()?,
            member: None,
            topics: read_topics(body)?,
        }]
    } else {
        body.structs(|body| {
            let group = body.string()?;
            let mut member = None;
            if version >= 9 {
                let (id, epoch) = (body.nullable_string()?, body.i32()?);
                member = (id.is_some() || epoch >= 0).then(|| (id.unwrap_or_default(), epoch));
            }
            let topics = read_topics(body)?;
            Ok(GroupQuery {
                group,
                member,
                topics,
            })
        })?
    };
    let stable_only = if version >= 7 { body.bool()? } else { false };
    Ok((queries, stable_only))
}

fn read_topics(body: &mut Reader) -> Result<Option<Topics>, DecodeError> {
    body.nullable_structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let version = request.version;
    let (queries, stable_only) = request.read(read_request)?;
    let query_iter = queries.iter();
    let results =
        join_all(query_iter.map(|query| fetch_offsets(context, query, stable_only))).await;
    if version >= 3 {
        reply.i32(0);
    }
    if version >= FIRST_BATCHED_VERSION {
        reply.structs(queries.iter().zip(&results), |reply, (query, result)| {
            reply.string(&query.group);
            write_topics(reply, version, query, result);
            reply.i16(error_code(result));
        });
    } else if let Some((query, result)) = queries.iter().zip(&results).next() {
        write_topics(reply, version, query, result);
        if version >= 2 {
            reply.i16(error_code(result));
        }
    }
    reply.tags();
    Ok(())
}

async fn fetch_offsets(context: &Context, query: &GroupQuery, stable_only: bool) -> OffsetsResult {
    let (group, coordinator_handle) = coordinator_allowing_empty_id(context, &query.group)?;
    let member = query.member.as_ref();
    let member = member.map(|(id, epoch)| (MemberId::unchecked(id), MemberEpoch(*epoch)));
    let requested = query.topics.as_ref().map(|topics| {
        let partitions = topics.iter().flat_map(|(topic, numbers)| {
            let parse = |number: &i32| parse_partition(topic, *number);
            numbers.iter().filter_map(parse)
        });
        partitions.collect::<BTreeSet<_>>()
    });
    let result = coordinator_handle.call(move |shard| {
        if let Some((member, epoch)) = member {
            shard.check_member(&group, &member, epoch)?;
        }
        Ok(Offsets {
            committed: shard.committed(&group, requested.as_ref()),
            pending_offsets: match stable_only {
                true => shard.pending_offsets_of(&group),
                false => BTreeSet::new(),
            },
        })
    });
    result.await.map_err(|error| error.to_member_error())
}

fn write_topics(reply: &mut Writer, version: i16, query: &GroupQuery, result: &OffsetsResult) {
    let empty = Offsets::default();
    let Offsets {
        committed,
        pending_offsets,
    } = result.as_ref().unwrap_or(&empty);
    let topics = match &query.topics {
        // Version 1 has no top-level error code, so it must report the error on each partition.
        Some(_) if result.is_err() && version >= 2 => Vec::new(),
        Some(topics) => topics.clone(),
        None => by_topic(committed.keys()),
    };
    reply.structs(&topics, |reply, (topic, numbers)| {
        reply.string(topic);
        reply.structs(numbers, |reply, number| {
            let topic_partition = parse_partition(topic, *number);
            let is_pending = topic_partition
                .as_ref()
                .is_some_and(|it| pending_offsets.contains(it));
            let offset = topic_partition.filter(|_| !is_pending);
            let offset = offset.and_then(|it| committed.get(&it));
            let epoch = offset.and_then(|offset| offset.leader_epoch);
            reply.i32(*number);
            reply.i64(offset.map_or(-1, |offset| offset.next_offset.0));
            if version >= 5 {
                reply.i32(epoch.unwrap_or(-1));
            }
            reply.nullable_string(Some(offset.map_or("", |offset| &offset.metadata)));
            reply.i16(match result {
                Err(error) if version < 2 => error.code(),
                _ if is_pending => KafkaError::UnstableOffsetCommit.code(),
                _ => 0,
            });
        });
    });
}

fn by_topic<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> Topics {
    let mut topics = Topics::new();
    for TopicPartition { topic, partition } in partitions {
        let number = wire_partition_index(*partition);
        match topics.last_mut() {
            Some((last, numbers)) if last == topic.as_str() => numbers.push(number),
            _ => topics.push((topic.to_string(), vec![number])),
        }
    }
    topics
}
