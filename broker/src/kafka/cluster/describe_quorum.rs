//! `DescribeQuorum` (55): returns the metadata log position of each controller and broker
//! (KIP-595).

use trimaran_api::controller::{BrokerStatus, QuorumStatus, VoterStatus};
use trimaran_metadata::ImagePosition;
use trimaran_types::KafkaError;
use uuid::Uuid;

use crate::kafka::brokers::wire_broker_id;
use crate::kafka::partitions::PerTopic;
use crate::kafka::{
    Context, HandlerResult, Reader, Request, ResponseError, Writer, error_code_and_message,
};
use crate::rest::{broker_statuses, quorum_status};
use crate::wall_clock;

/// Kafka's topic name for the metadata log, which has one partition.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The replication progress of a voter or observer of the metadata log.
struct ReplicaState {
    id: i32,
    directory_id: Uuid,
    log_end: i64,
    last_contact: i64,
    last_caught_up: i64,
}

/// The state of the quorum. Controllers are voters, and brokers are observers.
struct Quorum {
    status: QuorumStatus,
    voters: Vec<ReplicaState>,
    observers: Vec<ReplicaState>,
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, body) = (request.version, &mut request.body);
    let topics = body.structs(|body| Ok((body.string()?, body.structs(Reader::i32)?)))?;
    body.tags()?;
    // Kafka rejects every partition unless the request names exactly the metadata partition.
    let is_valid =
        matches!(&topics[..], [(topic, indexes)] if topic == METADATA_TOPIC && indexes == &[0]);
    let quorum = if is_valid {
        load_quorum(context).await.map(Some)
    } else {
        Ok(None)
    };
    let (code, message) = error_code_and_message(&quorum);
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

async fn load_quorum(context: &Context) -> Result<Quorum, ResponseError> {
    let status = quorum_status(&context.ops).await?;
    let brokers = broker_statuses(&context.ops).await?.brokers;
    let position = context.ops.image().position;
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

fn voter(voter: &VoterStatus, now: i64) -> ReplicaState {
    // The leader reports no last contact for itself, so use the current time.
    let last_contact = timestamp_before(voter.last_contact_ms.unwrap_or(0), now);
    ReplicaState {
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

/// Estimates a broker's position in the metadata log. Brokers report record offsets, but the quorum
/// counts raft entries, so this subtracts the broker's lag in records from the local entry index.
fn observer(broker: &BrokerStatus, local_position: ImagePosition, now: i64) -> ReplicaState {
    let lag = broker
        .metadata_end
        .map(|end| local_position.next_offset.0.saturating_sub(end.0));
    let last_contact = broker
        .last_contact_ms
        .map_or(-1, |ago| timestamp_before(ago, now));
    ReplicaState {
        id: wire_broker_id(broker.broker_id),
        directory_id: Uuid::nil(),
        log_end: lag.map_or(-1, |lag| {
            index((local_position.index + 1).saturating_sub(lag))
        }),
        last_contact,
        last_caught_up: if lag == Some(0) { last_contact } else { -1 },
    }
}

fn timestamp_before(ago_ms: u64, now: i64) -> i64 {
    now.saturating_sub(i64::try_from(ago_ms).unwrap_or(now))
}

fn index(index: u64) -> i64 {
    i64::try_from(index).unwrap_or(i64::MAX)
}

fn write_topics(reply: &mut Writer, version: i16, topics: &PerTopic<i32>, quorum: Option<&Quorum>) {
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
            reply.structs(voters, |reply, replica| {
                write_replica_state(reply, version, replica)
            });
            reply.structs(observers, |reply, replica| {
                write_replica_state(reply, version, replica)
            });
        });
    });
}

fn write_replica_state(reply: &mut Writer, version: i16, replica: &ReplicaState) {
    reply.i32(replica.id);
    if version >= 2 {
        reply.uuid(replica.directory_id);
    }
    reply.i64(replica.log_end);
    if version >= 1 {
        reply.i64(replica.last_contact);
        reply.i64(replica.last_caught_up);
    }
}

/// Writes the controllers' addresses. They serve HTTP, so Kafka's tools can only display them.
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
