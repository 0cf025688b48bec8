//! Sends a consumer that names its rack to the nearest replica that can serve it (KIP-392).
//!
//! The leader selects a follower. A follower that cannot serve the consumer names the leader as the
//! preferred replica in turn. An error would not do: a client may reset its position after
//! `OFFSET_OUT_OF_RANGE`, and may stay on the follower after other errors if the leader is unchanged.

use std::ops::RangeInclusive;

use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_types::{BrokerId, Offset, TopicIdPartition};

use super::partition_data::FetchedPartition;
use super::{ConsumerFetchPosition, Fetch, PartitionFetch};
use crate::records::RecordOps;
use crate::{ReplicaSelector, RequestContext};

/// A replica as the leader sees it when it selects one for a consumer.
#[derive(Debug, Clone, Copy)]
struct Candidate<'a> {
    id: BrokerId,
    rack: Option<&'a str>,
    /// Whether the replica is in the ISR, and its broker is active and has the consumer's listener.
    is_available: bool,
}

/// Returns the first available follower in `client_rack` that `accepts` the consumer, or `None` if
/// the leader should serve it.
fn select_follower<'a>(
    client_rack: &str,
    leader_rack: Option<&str>,
    replicas: impl Iterator<Item = Candidate<'a>>,
    accepts: impl Fn(BrokerId) -> bool,
) -> Option<BrokerId> {
    if leader_rack == Some(client_rack) {
        return None;
    }
    replicas
        .filter(|replica| replica.is_available && replica.rack == Some(client_rack))
        .map(|replica| replica.id)
        .find(|id| accepts(*id))
}

/// The local follower's state when a consumer fetches from it.
#[derive(Debug, Clone)]
struct LocalFollower {
    is_in_isr: bool,
    is_replicating: bool,
    /// The log start offset and the log end offset.
    log: RangeInclusive<Offset>,
    /// The first offset that the consumer may not read at its isolation level.
    visible_end: Offset,
}

impl LocalFollower {
    /// Returns whether the follower keeps a consumer at `offset`. One that has lost its leader first
    /// serves the records that it has, because the leader may be down.
    fn serves(&self, offset: Offset) -> bool {
        self.is_in_isr
            && self.log.contains(&offset)
            && (self.is_replicating || offset < self.visible_end)
    }
}

/// Marks the partitions that the consumer should read from another broker.
pub(super) fn redirect_all(
    ops: &RecordOps,
    context: &RequestContext,
    partitions: &mut [&mut PartitionFetch],
    fetch: &Fetch,
) {
    let Some(client_rack) = fetch.client_rack.as_deref() else {
        return;
    };
    let selection = Selection {
        ops,
        image: &ops.metadata.image(),
        fetch,
        client_rack,
        listener_name: context.listener_name(),
    };
    for partition in partitions {
        if let (Ok(id), None) = (partition.id, partition.diverging)
            && let Some(replica) = selection.preferred_replica(id, &partition.position)
            && let Ok(offsets) = FetchedPartition::offsets_only(ops, id)
        {
            partition.result = Ok(offsets);
            partition.preferred_replica = Some(replica);
        }
    }
}

/// Returns whether [`redirect_all`] may mark the partition later although the metadata stays the same.
pub(super) fn may_redirect(ops: &RecordOps, id: TopicIdPartition, fetch: &Fetch) -> bool {
    let Some(client_rack) = fetch.client_rack.as_deref() else {
        return false;
    };
    let image = ops.metadata.image();
    let local_id = ops.metadata.broker_id();
    let Some(state) = image
        .partition(id)
        .filter(|state| state.leader == Some(local_id))
    else {
        return true;
    };
    let is_near = |broker: BrokerId| {
        let rack = image
            .brokers
            .get(broker)
            .and_then(|broker| broker.rack.as_deref());
        rack == Some(client_rack)
    };
    ops.replica_selector != ReplicaSelector::Leader
        && !is_near(local_id)
        && state.replicas.iter().copied().any(is_near)
}

/// The inputs that are the same for all partitions of a fetch.
struct Selection<'a> {
    ops: &'a RecordOps,
    image: &'a MetadataImage,
    fetch: &'a Fetch,
    client_rack: &'a str,
    listener_name: &'a str,
}

impl Selection<'_> {
    /// Returns the broker to send the consumer to, or `None` if the local replica responds, with
    /// records or with an error.
    fn preferred_replica(
        &self,
        id: TopicIdPartition,
        from: &ConsumerFetchPosition,
    ) -> Option<BrokerId> {
        let (ops, local_id) = (self.ops, self.ops.metadata.broker_id());
        let state = self.image.partition(id)?;
        let leader = state.leader?;
        if leader == local_id && ops.replica_selector == ReplicaSelector::Leader {
            return None;
        }
        let offsets = ops
            .leaders
            .replica_in_epoch(id, from.current_leader_epoch)
            .ok()?
            .offsets;
        if leader == local_id {
            return self.nearest_follower(id, state, from.offset);
        }
        let local = &ops.replicas;
        let follower = LocalFollower {
            is_in_isr: state.isr.contains(&local_id),
            is_replicating: local.is_replicating(id, leader),
            log: offsets.log_start..=offsets.log_end,
            visible_end: offsets.end_for(self.fetch.isolation),
        };
        // A consumer that is sent back counts too, so that a follower that has just recovered hears from
        // its leader at once.
        local
            .context()
            .follower_reads
            .record_consumer(leader, self.fetch.wait);
        (!follower.serves(from.offset)).then_some(leader)
    }

    fn nearest_follower(
        &self,
        id: TopicIdPartition,
        state: &PartitionState,
        offset: Offset,
    ) -> Option<BrokerId> {
        let brokers = &self.image.brokers;
        let leader_rack = brokers.get(self.ops.metadata.broker_id())?.rack.as_deref();
        let replicas = state.replicas.iter().filter_map(|replica| {
            let broker = brokers.get(*replica)?;
            Some(Candidate {
                id: *replica,
                rack: broker.rack.as_deref(),
                is_available: state.isr.contains(replica)
                    && broker.is_active()
                    && broker.kafka_address_for(self.listener_name).is_some(),
            })
        });
        let local = &self.ops.replicas;
        select_follower(self.client_rack, leader_rack, replicas, |follower| {
            local.delegate_read(id, follower, offset)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_selects_the_first_usable_follower_in_the_consumers_rack() {
        let replicas = [
            (1, Some("a"), true),
            (2, Some("a"), true),
            (3, Some("b"), false),
            (4, Some("b"), true),
            (5, Some("b"), true),
            (6, Some("c"), false),
            (7, None, true),
        ];
        let replicas = replicas.map(|(id, rack, is_available)| Candidate {
            id: BrokerId(id),
            rack,
            is_available,
        });
        let select = |client_rack, rejecting: &[u32]| {
            let accepts = |id: BrokerId| !rejecting.contains(&id.0);
            select_follower(client_rack, Some("a"), replicas.into_iter(), accepts).map(|id| id.0)
        };
        assert_eq!(select("a", &[]), None, "the leader is in this rack");
        assert_eq!(select("b", &[]), Some(4));
        assert_eq!(select("b", &[4]), Some(5));
        assert_eq!(select("b", &[4, 5]), None);
        assert_eq!(select("c", &[]), None, "its replica is unavailable");
        assert_eq!(select("d", &[]), None, "no replica is in this rack");
    }

    #[test]
    fn follower_keeps_only_the_consumers_that_it_can_serve() {
        let served = |is_in_isr, is_replicating| -> Vec<i64> {
            let follower = LocalFollower {
                is_in_isr,
                is_replicating,
                log: Offset(2)..=Offset(5),
                visible_end: Offset(4),
            };
            (0..8).filter(|it| follower.serves(Offset(*it))).collect()
        };
        assert_eq!(served(true, true), [2, 3, 4, 5]);
        assert_eq!(served(true, false), [2, 3]);
        assert!(served(false, true).is_empty());
    }
}
