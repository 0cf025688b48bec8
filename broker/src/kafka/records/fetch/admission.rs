//! Decides whether the local replica may serve each partition of a fetch.
//!
//! From version 11, followers serve consumers too (KIP-392). Trimaran's own followers replicate through another
//! protocol, so a fetch with a broker's replica id reads committed records and has no effect on the ISR.

use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::PartitionFetch;
use super::partition_data::FetchedPartition;
use super::request::{CONSUMER_ID, Fetch, FetchPosition};
use crate::kafka::records::leader_epoch::{NO_EPOCH, replica_in_epoch};
use crate::kafka::{Context, to_kafka_error};

/// The last epoch that the client's log has in common with this replica's, and the offset at which it ends.
pub(super) type DivergingEpoch = (LeaderEpoch, Offset);

/// Marks the partitions that must not be read, with an error or with a diverging epoch.
pub(super) async fn admit_all(
    context: &Context,
    places: &mut [&mut PartitionFetch],
    fetch: &Fetch,
) {
    let needs_leader = fetch.needs_leader();
    for place in places {
        // A consumer that may read from followers and sends no last fetched epoch needs no check here,
        // because the result of its read carries the leader epoch.
        let needs_check = needs_leader || place.params.last_fetched_epoch != NO_EPOCH;
        let (Ok(id), true) = (place.id, needs_check) else {
            continue;
        };
        let outcome = admit(context, id, &place.params, fetch).await;
        match outcome {
            Ok(None) => {}
            Ok(Some(diverging)) => {
                place.result =
                    FetchedPartition::offsets_only(context, id).map_err(|it| to_kafka_error(&it));
                place.diverging = Some(diverging);
            }
            Err(error) => (place.id, place.result) = (Err(error), Err(error)),
        }
    }
}

async fn admit(
    context: &Context,
    id: TopicIdPartition,
    from: &FetchPosition,
    fetch: &Fetch,
) -> Result<Option<DivergingEpoch>, KafkaError> {
    let replica = replica_in_epoch(context, id, from.current_leader_epoch)?;
    if fetch.needs_leader() && !replica.is_leader {
        return Err(KafkaError::NotLeaderOrFollower);
    }
    if let Ok(broker) = u32::try_from(fetch.replica_id).map(BrokerId) {
        let image = context.ops.image();
        let is_replica = image
            .partition(id)
            .is_some_and(|it| it.replicas.contains(&broker));
        if !is_replica || broker == context.ops.broker_id() {
            return Err(match from.current_leader_epoch {
                NO_EPOCH => KafkaError::NotLeaderOrFollower,
                _ => KafkaError::UnknownLeaderEpoch,
            });
        }
    }
    if from.last_fetched_epoch == NO_EPOCH {
        return Ok(None);
    }
    let local = context.ops.router().local();
    let epochs = local.leader_epochs(id).map_err(|it| to_kafka_error(&it))?;
    let (last_fetched, offset) = (LeaderEpoch(from.last_fetched_epoch), Offset(from.offset));
    let end = epochs.end_offset_for(last_fetched, replica.offsets.log_end);
    let end = end.filter(|_| offset >= replica.offsets.log_start);
    if end.is_some_and(|(epoch, end)| epoch == last_fetched && end >= offset) {
        return Ok(None);
    }
    // A diverging epoch and `OFFSET_OUT_OF_RANGE` both move the client back, which only the current leader
    // may do (P-VISIBLE). The offset query confirms the leadership.
    local
        .offsets(id, None)
        .await
        .map_err(|it| to_kafka_error(&it))?;
    end.map(Some).ok_or(KafkaError::OffsetOutOfRange)
}

/// Returns the error for an offset outside the local log.
///
/// An epoch error takes precedence, so that the client finds the truncation point and does not reset its position. A
/// consumer that sends no epoch may have mistaken a lagging follower for the leader, so it is sent to the leader.
pub(super) fn out_of_range_error(
    context: &Context,
    id: TopicIdPartition,
    known_epoch: i32,
    fetch: &Fetch,
) -> KafkaError {
    let may_expect_leader = known_epoch == NO_EPOCH && fetch.replica_id == CONSUMER_ID;
    match replica_in_epoch(context, id, known_epoch) {
        Ok(replica) if may_expect_leader && !replica.is_leader => KafkaError::NotLeaderOrFollower,
        Ok(_) => KafkaError::OffsetOutOfRange,
        Err(error) => error,
    }
}
