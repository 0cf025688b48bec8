//! `DescribeQuorum` (55): the controllers, and how far each and each broker is with the metadata (KIP-595).

use trimaran_api::controller::{BrokerStatus, QuorumStatus, VoterStatus};
use trimaran_metadata::ImagePosition;
use trimaran_types::KafkaError;
use uuid::Uuid;

use super::partitions::OfTopics;
use crate::http::{broker_statuses, quorum_status};
use crate::kafka::metadata::number;
use crate::kafka::{Answer, Context, Reader, Refused, Request, Writer, told};
use crate::wall_clock;

/// What Kafka calls the log of the metadata. It has one partition.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// Somebody who has a copy of the metadata log, as far as it goes.
struct Copy {
    id: i32,
    directory_id: Uuid,
    log_end: i64,
    last_contact: i64,
    last_caught_up: i64,
}

/// The log and its copies.
struct Quorum {
    status: QuorumStatus,
    voters: Vec<Copy>,
    observers: Vec<Copy>,
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (version, body) = (request.version, &mut request.body);
    let topics = body.structs(|body| Ok((body.string()?, body.structs(Reader::i32)?)))?;
    body.tags()?;
    // Kafka rejects every partition unless the request names exactly the metadata partition.
    let is_valid =
        matches!(&topics[..], [(topic, indexes)] if topic == METADATA_TOPIC && indexes == &[0]);
    let quorum = if is_valid {
        quorum(context).await.map(Some)
    } else {
        Ok(None)
    };
    let (code, message) = told(&quorum);
    reply.i16(code);
    if version >= 2 {
        reply.nullable_string(message);
    }
    let topics = if quorum.is_ok() { topics } else { Vec::new() };
    let quorum = quorum.as_ref().ok().and_then(Option::as_ref);
    write_topics(reply, version, &topics, quorum);
    if version >= 2 {
        let voters = quorum.map_or(&[][..], |quorum| &quorum.status.voters);
        write_nodes(reply, voters);
    }
    reply.tags();
    Ok(())
}

async fn quorum(context: &Context) -> Result<Quorum, Refused> {
    let status = quorum_status(&context.service).await?;
    let brokers = broker_statuses(&context.service).await?.brokers;
    let position = context.service.image().position;
    let now = wall_clock::now().0;
    Ok(Quorum {
        voters: status.voters.iter().map(|it| voter(it, now)).collect(),
        observers: brokers
            .iter()
            .map(|it| observer(it, position, now))
            .collect(),
        status,
    })
}

fn voter(voter: &VoterStatus, now: i64) -> Copy {
    // The leader has contact with itself.
    let last_contact = at(voter.last_contact_ms.unwrap_or(0), now);
    Copy {
        id: i32::try_from(voter.controller_id.0).unwrap_or(i32::MAX),
        directory_id: voter.directory_id.as_uuid(),
        log_end: voter.log_end.map_or(-1, index),
        last_contact,
        last_caught_up: match voter.lag {
            None | Some(0) => last_contact,
            Some(_) => -1,
        },
    }
}

/// A broker tells how many records it has applied, and the log is counted in entries: what it lacks is
/// counted from where this broker is.
fn observer(broker: &BrokerStatus, here: ImagePosition, now: i64) -> Copy {
    let lacks = broker
        .metadata_end
        .map(|end| here.next_offset.0.saturating_sub(end.0));
    let last_contact = broker.last_contact_ms.map_or(-1, |ago| at(ago, now));
    Copy {
        id: number(broker.broker_id),
        directory_id: Uuid::nil(),
        log_end: lacks.map_or(-1, |lacks| index((here.index + 1).saturating_sub(lacks))),
        last_contact,
        last_caught_up: if lacks == Some(0) { last_contact } else { -1 },
    }
}

fn at(ago_ms: u64, now: i64) -> i64 {
    now.saturating_sub(i64::try_from(ago_ms).unwrap_or(now))
}

fn index(index: u64) -> i64 {
    i64::try_from(index).unwrap_or(i64::MAX)
}

fn write_topics(reply: &mut Writer, version: i16, topics: &OfTopics<i32>, quorum: Option<&Quorum>) {
    reply.structs(topics, |reply, (topic, partitions)| {
        reply.string(topic);
        reply.structs(partitions, |reply, partition| {
            let unknown = KafkaError::UnknownTopicOrPartition.code();
            reply.i32(*partition);
            reply.i16(quorum.map_or(unknown, |_| 0));
            if version >= 2 {
                let message = "request only partition 0 of __cluster_metadata";
                reply.nullable_string(quorum.is_none().then_some(message));
            }
            let status = quorum.map(|quorum| &quorum.status);
            let leader = status.map(|status| status.leader_id);
            let leader = leader.map(|id| id.and_then(|id| i32::try_from(id.0).ok()).unwrap_or(-1));
            let epoch = status.map_or(0, |status| index(status.leader_epoch));
            reply.i32(leader.unwrap_or(0));
            reply.i32(i32::try_from(epoch).unwrap_or(i32::MAX));
            reply.i64(status.map_or(0, |status| index(status.high_watermark)));
            let voters = quorum.map_or(&[][..], |quorum| &quorum.voters);
            let observers = quorum.map_or(&[][..], |quorum| &quorum.observers);
            reply.structs(voters, |reply, copy| write_copy(reply, version, copy));
            reply.structs(observers, |reply, copy| write_copy(reply, version, copy));
        });
    });
}

fn write_copy(reply: &mut Writer, version: i16, copy: &Copy) {
    reply.i32(copy.id);
    if version >= 2 {
        reply.uuid(copy.directory_id);
    }
    reply.i64(copy.log_end);
    if version >= 1 {
        reply.i64(copy.last_contact);
        reply.i64(copy.last_caught_up);
    }
}

/// Where the controllers listen. They speak HTTP; Kafka's tools show the address.
fn write_nodes(reply: &mut Writer, voters: &[VoterStatus]) {
    reply.structs(voters, |reply, voter| {
        let (host, port) = voter
            .address
            .rsplit_once(':')
            .unwrap_or((&voter.address, "0"));
        reply.i32(i32::try_from(voter.controller_id.0).unwrap_or(i32::MAX));
        reply.structs([(host, port)], |reply, (host, port)| {
            reply.string("HTTP");
            reply.string(host.trim_matches(['[', ']']));
            reply.i16(port.parse::<u16>().unwrap_or(0).cast_signed());
        });
    });
}
