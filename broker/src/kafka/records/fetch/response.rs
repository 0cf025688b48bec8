//! Encodes Fetch responses.

use std::collections::BTreeSet;

use bytes::Bytes;
use trimaran_api::replica::Isolation;
use trimaran_types::KafkaError;

use super::partition_data::FetchedPartition;
use super::request::Fetch;
use super::{NO_SESSION, PartitionFetch};
use crate::kafka::error::downgrade_storage_error;
use crate::kafka::records::leader_hint::{current_leader, node_endpoints, tagged_field};
use crate::kafka::topic_ref::TopicRef;
use crate::kafka::{Context, Writer};

/// The first version in which a response redirects the client to the current leader (KIP-951).
const LEADER_HINT_VERSION: i16 = 16;

/// Writes a response that rejects the whole request and lists no partitions.
pub(super) fn write_error(reply: &mut Writer, version: i16, error: KafkaError) {
    write_head(reply, version, error.code(), NO_SESSION);
    reply.array::<()>([], |_, ()| {});
    reply.tags();
}

/// Rejects an unknown isolation level as Kafka does: at the top level, and before version 13 in each partition too.
pub(super) fn write_invalid_isolation(reply: &mut Writer, fetch: &Fetch) {
    let error = KafkaError::UnknownServerError;
    write_head(reply, fetch.version, error.code(), NO_SESSION);
    let topics = if fetch.version < 13 {
        &fetch.topics[..]
    } else {
        &[]
    };
    reply.structs(topics, |reply, (topic, partitions)| {
        topic.write(reply);
        reply.structs(partitions, |reply, from| {
            write_partition(reply, fetch, from.partition, Err(error), true);
        });
    });
    reply.tags();
}

pub(super) fn write(
    context: &Context,
    reply: &mut Writer,
    fetch: &Fetch,
    session_id: i32,
    topics: &[(TopicRef, Vec<PartitionFetch>)],
) {
    write_head(reply, fetch.version, 0, session_id);
    let image = context.ops.image();
    let mut leaders = BTreeSet::new();
    reply.structs(topics, |reply, (topic, places)| {
        topic.write(reply);
        reply.array(places, |reply, place| {
            let found = place.result.as_ref().map_err(|error| *error);
            let lists_aborted = match found {
                Ok(_) => fetch.isolation == Isolation::ReadCommitted && place.diverging.is_none(),
                // Kafka sends an empty list for a partition that does not exist, and null with other errors.
                Err(error) => matches!(
                    error,
                    KafkaError::UnknownTopicId | KafkaError::UnknownTopicOrPartition
                ),
            };
            write_partition(reply, fetch, place.params.partition, found, lists_aborted);
            let is_redirected = fetch.version >= LEADER_HINT_VERSION
                && matches!(
                    found,
                    Err(KafkaError::NotLeaderOrFollower | KafkaError::FencedLeaderEpoch)
                );
            let id = is_redirected.then(|| topic.partition(&image, place.params.partition));
            let state = id.and_then(|id| image.partition(id.ok()?));
            // Followers know the addresses of brokers from their own metadata.
            let leader = state.and_then(|state| state.leader);
            leaders.extend(leader.filter(|_| fetch.replica_id < 0));
            reply.tagged(&[diverging_epoch(place), current_leader(state)]);
        });
    });
    reply.tagged(&[node_endpoints(&image, &leaders)]);
}

fn write_head(reply: &mut Writer, version: i16, error: i16, session_id: i32) {
    // Throttle time.
    reply.i32(0);
    if version >= 7 {
        reply.i16(error);
        reply.i32(session_id);
    }
}

/// Writes a partition up to its tagged fields.
fn write_partition(
    reply: &mut Writer,
    fetch: &Fetch,
    index: i32,
    found: Result<&FetchedPartition, KafkaError>,
    lists_aborted: bool,
) {
    let version = fetch.version;
    let bounds = found.ok().map(|found| &found.bounds);
    reply.i32(index);
    reply.i16(found.err().map_or(0, |error| {
        downgrade_storage_error(error, version >= 6).code()
    }));
    reply.i64(bounds.map_or(-1, |bounds| bounds.high_watermark.0));
    reply.i64(bounds.map_or(-1, |bounds| bounds.last_stable.0));
    if version >= 5 {
        reply.i64(bounds.map_or(-1, |bounds| bounds.log_start.0));
    }
    if lists_aborted {
        let aborted = bounds.map_or(&[][..], |bounds| &bounds.aborted);
        reply.structs(aborted, |reply, transaction| {
            reply.i64(transaction.producer.0);
            reply.i64(transaction.first.0);
        });
    } else {
        reply.null_array();
    }
    if version >= 11 {
        // The preferred read replica: the leader never redirects a consumer to a follower.
        reply.i32(-1);
    }
    reply.concatenated_bytes(found.map_or(&[], |found| &found.batches));
}

fn diverging_epoch(place: &PartitionFetch) -> Bytes {
    tagged_field(place.diverging, |field, (epoch, end)| {
        field.i32(epoch.0);
        field.i64(end.0);
        field.tags();
    })
}
