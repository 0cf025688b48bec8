//! Validation of the current leader epoch that clients send with reads (KIP-320).

use std::cmp::Ordering;

use trimaran_data_plane::replicas::ReplicaState;
use trimaran_types::{KafkaError, LeaderEpoch, TopicIdPartition};

use crate::kafka::{Context, to_kafka_error};

/// The value of a leader epoch field that carries no epoch.
pub(super) const NO_EPOCH: i32 = -1;

/// Compares the epoch in a request with the replica's.
pub(super) fn check_epoch(requested: i32, current: LeaderEpoch) -> Result<(), KafkaError> {
    match requested.cmp(&current.0) {
        Ordering::Less if requested != NO_EPOCH => Err(KafkaError::FencedLeaderEpoch),
        Ordering::Greater => Err(KafkaError::UnknownLeaderEpoch),
        _ => Ok(()),
    }
}

/// Returns the state of the local replica if it is in the requested epoch. Callers check the replica's role
/// afterwards, because an epoch error takes precedence over `NOT_LEADER_OR_FOLLOWER`.
pub(super) fn replica_in_epoch(
    context: &Context,
    partition: TopicIdPartition,
    requested: i32,
) -> Result<ReplicaState, KafkaError> {
    let state = context.ops.router().local().replica_state(partition);
    let state = state.map_err(|error| to_kafka_error(&error))?;
    check_epoch(requested, state.offsets.leader_epoch)?;
    Ok(state)
}
