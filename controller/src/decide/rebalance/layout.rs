//! [`ReplicaLayout`]: the replica assignment that the planner modifies.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::PartitionSize;
use trimaran_metadata::{MetadataImage, PartitionRef, PartitionState};
use trimaran_types::{BrokerId, PartitionIndex, TopicId, TopicIdPartition, TopicName};

/// The current and planned replicas of one partition.
#[derive(Debug, Clone)]
pub(super) struct PlannedPartition {
    pub(super) topic_id: TopicId,
    pub(super) topic: TopicName,
    pub(super) partition: PartitionIndex,
    pub(super) original_replicas: Vec<BrokerId>,
    /// The planned replicas, with the preferred leader first.
    pub(super) replicas: Vec<BrokerId>,
    /// The size of one replica.
    pub(super) bytes: u64,
    /// The partition is already being reassigned, or a reassignment could not complete.
    is_pinned: bool,
}

impl PlannedPartition {
    pub(super) const fn id(&self) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: self.topic_id,
            partition: self.partition,
        }
    }
}

/// A broker's replicas, as indexes into the partition list.
#[derive(Debug, Clone, Default)]
struct BrokerReplicas {
    replicas: BTreeSet<usize>,
    preferred: BTreeSet<usize>,
}

/// The planned assignment of all partitions, and the brokers that can receive replicas.
#[derive(Debug, Clone)]
pub(super) struct ReplicaLayout {
    partitions: Vec<PlannedPartition>,
    hosted: BTreeMap<BrokerId, BrokerReplicas>,
    /// The brokers that can receive replicas.
    usable: BTreeSet<BrokerId>,
    racks: BTreeMap<BrokerId, Option<String>>,
    moved: BTreeSet<usize>,
    moves_max: usize,
    /// The bytes that a broker may still receive. A broker without an entry has no limit.
    spare_bytes: BTreeMap<BrokerId, u64>,
}

impl ReplicaLayout {
    pub(super) fn new(
        view: &MetadataImage,
        sizes: &[PartitionSize],
        is_excluded: impl Fn(BrokerId) -> bool,
        is_pinned: impl Fn(PartitionRef<'_>) -> bool,
        moves_max: usize,
    ) -> Self {
        let sizes = sizes.iter().map(|size| (size.partition, size.bytes));
        let sizes: BTreeMap<TopicIdPartition, u64> = sizes.collect();
        let usable = view.brokers.iter().filter(|broker| {
            broker.is_active() && !broker.directories.is_empty() && !is_excluded(broker.broker_id)
        });
        let mut layout = Self {
            partitions: Vec::new(),
            hosted: BTreeMap::new(),
            usable: usable.map(|broker| broker.broker_id).collect(),
            racks: view
                .brokers
                .iter()
                .map(|broker| (broker.broker_id, broker.rack.clone()))
                .collect(),
            moved: BTreeSet::new(),
            spare_bytes: BTreeMap::new(),
            moves_max,
        };
        for partition_ref in view.partitions() {
            let replicas: Vec<BrokerId> = partition_ref.state.target_replicas().collect();
            let index = layout.partitions.len();
            for replica in &replicas {
                layout.broker_replicas_mut(*replica).replicas.insert(index);
            }
            if let Some(first) = replicas.first() {
                layout.broker_replicas_mut(*first).preferred.insert(index);
            }
            layout.partitions.push(PlannedPartition {
                topic_id: partition_ref.topic.topic_id,
                topic: partition_ref.topic.name.clone(),
                partition: partition_ref.partition,
                original_replicas: partition_ref.state.replicas.clone(),
                replicas,
                bytes: sizes.get(&partition_ref.id()).copied().unwrap_or(0),
                is_pinned: is_pinned(partition_ref),
            });
        }
        layout
    }

    /// Removes from the plan the partitions that still have a replica on one of `brokers`, which
    /// are out of service.
    pub(super) fn pin_replicas_of(&mut self, brokers: &BTreeSet<BrokerId>) {
        for partition in &mut self.partitions {
            partition.is_pinned |= partition.replicas.iter().any(|it| brokers.contains(it));
        }
    }

    pub(super) fn limit_bytes(&mut self, broker: BrokerId, spare_bytes: u64) {
        self.spare_bytes.insert(broker, spare_bytes);
    }

    pub(super) fn has_space_for(&self, index: usize, broker: BrokerId) -> bool {
        self.spare_bytes
            .get(&broker)
            .is_none_or(|spare| *spare >= self.partitions[index].bytes)
    }

    fn broker_replicas_mut(&mut self, broker: BrokerId) -> &mut BrokerReplicas {
        self.hosted.entry(broker).or_default()
    }

    pub(super) fn brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.usable.iter().copied()
    }

    pub(super) fn is_usable(&self, broker: BrokerId) -> bool {
        self.usable.contains(&broker)
    }

    pub(super) fn partition(&self, index: usize) -> &PlannedPartition {
        &self.partitions[index]
    }

    pub(super) fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    pub(super) fn replicas_on(&self, broker: BrokerId) -> usize {
        self.hosted
            .get(&broker)
            .map_or(0, |hosted| hosted.replicas.len())
    }

    pub(super) fn preferred_on(&self, broker: BrokerId) -> usize {
        self.hosted
            .get(&broker)
            .map_or(0, |hosted| hosted.preferred.len())
    }

    pub(super) fn bytes_on(&self, broker: BrokerId) -> u64 {
        self.hosted_by(broker)
            .map(|index| self.partitions[index].bytes)
            .sum()
    }

    /// Returns the indexes of the partitions that a broker hosts.
    pub(super) fn hosted_by(&self, broker: BrokerId) -> impl Iterator<Item = usize> {
        let hosted = self.hosted.get(&broker);
        hosted
            .into_iter()
            .flat_map(|hosted| hosted.replicas.iter().copied())
    }

    /// Returns the indexes of the partitions whose preferred leader is `broker`.
    pub(super) fn led_by(&self, broker: BrokerId) -> impl Iterator<Item = usize> {
        let hosted = self.hosted.get(&broker);
        hosted
            .into_iter()
            .flat_map(|hosted| hosted.preferred.iter().copied())
    }

    /// Returns the partitions that the plan changes.
    pub(super) fn moves(&self) -> impl Iterator<Item = &PlannedPartition> {
        let changed = |partition: &&PlannedPartition| {
            partition.replicas != partition.original_replicas && !partition.is_pinned
        };
        self.moved
            .iter()
            .map(|index| &self.partitions[*index])
            .filter(changed)
    }

    /// Returns whether the plan has reached its move limit.
    pub(super) fn is_at_move_limit(&self) -> bool {
        self.moved.len() >= self.moves_max
    }

    /// Returns whether the plan may change the partition: it is not pinned, and changing it does
    /// not exceed the move limit.
    pub(super) fn may_change(&self, index: usize) -> bool {
        !self.partitions[index].is_pinned
            && (self.moved.contains(&index) || !self.is_at_move_limit())
    }

    /// Returns whether a replica may move: `to` must not host the partition, and rack diversity
    /// must not decrease.
    pub(super) fn can_move_replica(&self, index: usize, from: BrokerId, to: BrokerId) -> bool {
        self.may_change(index)
            && self.has_space_for(index, to)
            && !self.partitions[index].replicas.contains(&to)
            && (self.has_other_replica_in_rack(index, from, from)
                || !self.has_other_replica_in_rack(index, from, to))
    }

    /// Returns whether the partition has a replica in the rack of `broker`, ignoring the replica on
    /// `from`.
    pub(super) fn has_other_replica_in_rack(
        &self,
        index: usize,
        from: BrokerId,
        broker: BrokerId,
    ) -> bool {
        let rack = self.racks.get(&broker);
        let mut replicas = self.partitions[index].replicas.iter();
        replicas.any(|replica| *replica != from && self.racks.get(replica) == rack)
    }

    /// Moves a replica from `from` to `to`, preserving its position in the replica list.
    pub(super) fn move_replica(&mut self, index: usize, from: BrokerId, to: BrokerId) {
        let replicas = &mut self.partitions[index].replicas;
        let Some(position) = replicas.iter().position(|replica| *replica == from) else {
            return;
        };
        replicas[position] = to;
        if let Some(spare) = self.spare_bytes.get_mut(&to) {
            *spare = spare.saturating_sub(self.partitions[index].bytes);
        }
        self.moved.insert(index);
        self.broker_replicas_mut(from).replicas.remove(&index);
        self.broker_replicas_mut(to).replicas.insert(index);
        if position == 0 {
            self.broker_replicas_mut(from).preferred.remove(&index);
            self.broker_replicas_mut(to).preferred.insert(index);
        }
    }

    /// Makes `leader` the preferred leader by swapping it with the first replica.
    pub(super) fn set_preferred_leader(&mut self, index: usize, leader: BrokerId) {
        let replicas = &mut self.partitions[index].replicas;
        let Some(position) = replicas.iter().position(|replica| *replica == leader) else {
            return;
        };
        let previous_leader = replicas[0];
        replicas.swap(0, position);
        self.moved.insert(index);
        self.broker_replicas_mut(previous_leader)
            .preferred
            .remove(&index);
        self.broker_replicas_mut(leader).preferred.insert(index);
    }
}

/// Returns whether a reassignment that removes the `leaving` brokers could complete, which requires
/// a leader, and that all other replicas are on active brokers.
pub(super) fn can_complete(
    view: &MetadataImage,
    state: &PartitionState,
    leaving: &BTreeSet<BrokerId>,
) -> bool {
    state.leader.is_some()
        && state
            .target_replicas()
            .all(|broker| leaving.contains(&broker) || view.brokers.is_active(broker))
}
