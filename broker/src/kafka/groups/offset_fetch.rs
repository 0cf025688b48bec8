//! `OffsetFetch` (9): how far groups have come.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use trimaran_coordinator::{CommittedOffset, MemberEpoch, MemberId};
use trimaran_types::{KafkaError, TopicPartition};

use super::{coordinator_allowing_empty_id, partition};
use crate::kafka::topics::index_number;
use crate::kafka::{Answer, Context, Malformed, Reader, Request, Writer, code};

/// The first version that asks for several groups at once.
const SEVERAL_FROM: i16 = 8;

/// Topics with numbers of partitions.
type Topics = Vec<(String, Vec<i32>)>;

/// What is asked of one group.
struct Question {
    group: String,
    /// A member that reads under this epoch.
    member: Option<(String, i32)>,
    /// `None` asks for all.
    topics: Option<Topics>,
}

/// Offsets, and partitions for which a transaction may yet bring another one.
#[derive(Default)]
struct Offsets {
    committed: BTreeMap<TopicPartition, CommittedOffset>,
    pending_offsets: BTreeSet<TopicPartition>,
}

type Found = Result<Offsets, KafkaError>;

/// The questions, and whether offsets are wanted only where no transaction may change them.
fn read(body: &mut Reader, version: i16) -> Result<(Vec<Question>, bool), Malformed> {
    let questions = if version < SEVERAL_FROM {
        vec![Question {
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
            Ok(Question {
                group,
                member,
                topics,
            })
        })?
    };
    let stable_only = if version >= 7 { body.bool()? } else { false };
    Ok((questions, stable_only))
}

fn read_topics(body: &mut Reader) -> Result<Option<Topics>, Malformed> {
    body.nullable_structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let version = request.version;
    let (questions, stable_only) = request.read(read)?;
    let asked = questions.iter();
    let found = join_all(asked.map(|question| find(context, question, stable_only))).await;
    if version >= 3 {
        reply.i32(0);
    }
    if version >= SEVERAL_FROM {
        reply.structs(questions.iter().zip(&found), |reply, (question, found)| {
            reply.string(&question.group);
            write_topics(reply, version, question, found);
            reply.i16(code(found));
        });
    } else if let Some((question, found)) = questions.iter().zip(&found).next() {
        write_topics(reply, version, question, found);
        if version >= 2 {
            reply.i16(code(found));
        }
    }
    reply.tags();
    Ok(())
}

async fn find(context: &Context, question: &Question, stable_only: bool) -> Found {
    let (group, handle) = coordinator_allowing_empty_id(context, &question.group)?;
    let member = question.member.as_ref();
    let member = member.map(|(id, epoch)| (MemberId::unchecked(id), MemberEpoch(*epoch)));
    let wanted = question.topics.as_ref().map(|topics| {
        let named = topics.iter().flat_map(|(topic, numbers)| {
            let of_topic = |number: &i32| partition(topic, *number);
            numbers.iter().filter_map(of_topic)
        });
        named.collect::<BTreeSet<_>>()
    });
    let found = handle.call(move |shard| {
        if let Some((member, epoch)) = member {
            shard.check_member(&group, &member, epoch)?;
        }
        Ok(Offsets {
            committed: shard.committed(&group, wanted.as_ref()),
            pending_offsets: match stable_only {
                true => shard.pending_offsets_of(&group),
                false => BTreeSet::new(),
            },
        })
    });
    found.await.map_err(|error| error.for_members())
}

fn write_topics(reply: &mut Writer, version: i16, question: &Question, found: &Found) {
    let none = Offsets::default();
    let Offsets {
        committed,
        pending_offsets,
    } = found.as_ref().unwrap_or(&none);
    let topics = match &question.topics {
        // Only the first version has no other place for an error than beside each partition.
        Some(_) if found.is_err() && version >= 2 => Vec::new(),
        Some(topics) => topics.clone(),
        None => by_topic(committed.keys()),
    };
    reply.structs(&topics, |reply, (topic, numbers)| {
        reply.string(topic);
        reply.structs(numbers, |reply, number| {
            let place = partition(topic, *number);
            let is_undecided = place
                .as_ref()
                .is_some_and(|it| pending_offsets.contains(it));
            let offset = place.filter(|_| !is_undecided);
            let offset = offset.and_then(|it| committed.get(&it));
            let epoch = offset.and_then(|offset| offset.leader_epoch);
            reply.i32(*number);
            reply.i64(offset.map_or(-1, |offset| offset.next.0));
            if version >= 5 {
                reply.i32(epoch.unwrap_or(-1));
            }
            reply.nullable_string(Some(offset.map_or("", |offset| &offset.metadata)));
            reply.i16(match found {
                Err(error) if version < 2 => error.code(),
                _ if is_undecided => KafkaError::UnstableOffsetCommit.code(),
                _ => 0,
            });
        });
    });
}

fn by_topic<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> Topics {
    let mut topics = Topics::new();
    for TopicPartition { topic, partition } in partitions {
        let number = index_number(*partition);
        match topics.last_mut() {
            Some((last, numbers)) if last == topic.as_str() => numbers.push(number),
            _ => topics.push((topic.to_string(), vec![number])),
        }
    }
    topics
}
