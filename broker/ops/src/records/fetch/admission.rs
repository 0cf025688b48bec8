//! Decides whether the local replica may serve each partition of a fetch.
//!
//! Followers serve consumers too (KIP-392). Trimaran's own followers replicate through another
//! protocol, so a fetch with a broker's id reads committed records and has no effect on the ISR.

use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::partition_data::FetchedPartition;
use super::{ConsumerFetchPosition, Fetch, Fetcher, PartitionFetch};
use crate::records::RecordOps;

/// The last epoch that the client's log has in common with this replica's, and the offset at which it ends.
pub(super) type DivergingEpoch = (LeaderEpoch, Offset);

/// Marks the partitions that must not be read, with an error or with a diverging epoch.
pub(super) async fn admit_all(
    ops: &RecordOps,
    partitions: &mut [&mut PartitionFetch],
    fetch: &Fetch,
) {
    let needs_leader = fetch.needs_leader();
    for partition in partitions {
        // A consumer that may read from followers and sends no last fetched epoch needs no check here,
        // because the result of its read carries the leader epoch.
        let needs_check = needs_leader || partition.position.last_fetched_epoch.is_some();
        let (Ok(id), true) = (partition.id, needs_check) else {
            continue;
        };
        let outcome = admit(ops, id, &partition.position, fetch).await;
        match outcome {
            Ok(None) => {}
            Ok(Some(diverging)) => {
                partition.result =
                    FetchedPartition::offsets_only(ops, id).map_err(|error| error.kafka_error());
                partition.diverging = Some(diverging);
            }
            Err(error) => (partition.id, partition.result) = (Err(error), Err(error)),
        }
    }
}

async fn admit(
    ops: &RecordOps,
    id: TopicIdPartition,
    from: &ConsumerFetchPosition,
    fetch: &Fetch,
) -> Result<Option<DivergingEpoch>, KafkaError> {
    let replica = ops
        .leaders
        .replica_in_epoch(id, from.current_leader_epoch)?;
    if fetch.needs_leader() && !replica.is_leader {
        return Err(KafkaError::NotLeaderOrFollower);
    }
    if let Fetcher::Broker(broker) = fetch.fetcher {
        let image = ops.metadata.image();
        let is_replica = image
            .partition(id)
            .is_some_and(|it| it.replicas.contains(&broker));
        if !is_replica || broker == ops.metadata.broker_id() {
            return Err(match from.current_leader_epoch {
                None => KafkaError::NotLeaderOrFollower,
                Some(_) => KafkaError::UnknownLeaderEpoch,
            });
        }
    }
    let Some(last_fetched) = from.last_fetched_epoch else {
        return Ok(None);
    };
    let local = &ops.replicas;
    let epochs = local
        .leader_epochs(id)
        .map_err(|error| error.kafka_error())?;
    let offset = from.offset;
    let end = epochs.end_offset_for(last_fetched, replica.offsets.log_end);
    let end = end.filter(|_| offset >= replica.offsets.log_start);
    if end.is_some_and(|(epoch, end)| epoch == last_fetched && end >= offset) {
        return Ok(None);
    }
    // A diverging epoch and `OFFSET_OUT_OF_RANGE` both move the client back, which only the current leader
    // may do (P-VISIBLE). The offset query confirms the leadership.
    local
        .offsets(id)
        .await
        .map_err(|error| error.kafka_error())?;
    end.map(Some).ok_or(KafkaError::OffsetOutOfRange)
}

/// Returns the error for an offset outside the local log.
///
/// An epoch error takes precedence, so that the client finds the truncation point and does not reset its position. A
/// consumer that sends no epoch may have mistaken a lagging follower for the leader, so it is sent to the leader. So
/// is one that names its rack, whose offset the follower has deleted since it was selected.
pub(super) fn out_of_range_error(
    ops: &RecordOps,
    id: TopicIdPartition,
    known_epoch: Option<LeaderEpoch>,
    fetch: &Fetch,
) -> KafkaError {
    let may_expect_leader = fetch.fetcher == Fetcher::Consumer
        && (known_epoch.is_none() || fetch.client_rack.is_some());
    match ops.leaders.replica_in_epoch(id, known_epoch) {
        Ok(replica) if may_expect_leader && !replica.is_leader => KafkaError::NotLeaderOrFollower,
        Ok(_) => KafkaError::OffsetOutOfRange,
        Err(error) => error,
    }
}
