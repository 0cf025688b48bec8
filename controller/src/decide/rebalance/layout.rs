//! [`ReplicaLayout`]: the replica assignment that the planner modifies.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::RebalanceRequest;
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_types::{BrokerId, PartitionIndex, TopicId, TopicIdPartition, TopicName};

/// The current and planned replicas of one partition.
#[derive(Debug, Clone)]
pub(super) struct PlannedPartition {
    pub(super) topic_id: TopicId,
    pub(super) topic: TopicName,
    pub(super) partition: PartitionIndex,
    pub(super) before: Vec<BrokerId>,
    /// The preferred leader first.
    pub(super) replicas: Vec<BrokerId>,
    /// The size of one replica.
    pub(super) bytes: u64,
    /// The partition is already being reassigned, or a reassignment could not complete.
    is_pinned: bool,
}

/// A broker's replicas, as indexes into the partition list.
#[derive(Debug, Clone, Default)]
struct BrokerReplicas {
    replicas: BTreeSet<usize>,
    preferred: BTreeSet<usize>,
}

/// All partitions, and all brokers that may take some.
#[derive(Debug, Clone)]
pub(super) struct ReplicaLayout {
    partitions: Vec<PlannedPartition>,
    held: BTreeMap<BrokerId, BrokerReplicas>,
    /// The brokers that may take replicas.
    usable: BTreeSet<BrokerId>,
    racks: BTreeMap<BrokerId, Option<String>>,
    moved: BTreeSet<usize>,
    moves_max: usize,
}

impl ReplicaLayout {
    pub(super) fn new(
        view: &MetadataImage,
        request: &RebalanceRequest,
        is_excluded: impl Fn(BrokerId) -> bool,
        moves_max: usize,
    ) -> Self {
        let sizes = request.sizes.iter().map(|it| (it.partition, it.bytes));
        let sizes: BTreeMap<TopicIdPartition, u64> = sizes.collect();
        let usable = view.brokers.iter().filter(|broker| {
            broker.is_active() && !broker.directories.is_empty() && !is_excluded(broker.broker_id)
        });
        let mut spread = Self {
            partitions: Vec::new(),
            held: BTreeMap::new(),
            usable: usable.map(|broker| broker.broker_id).collect(),
            racks: view
                .brokers
                .iter()
                .map(|broker| (broker.broker_id, broker.rack.clone()))
                .collect(),
            moved: BTreeSet::new(),
            moves_max,
        };
        for partition_ref in view.partitions() {
            let replicas: Vec<BrokerId> = partition_ref.state.target_replicas().collect();
            let index = spread.partitions.len();
            for replica in &replicas {
                spread.held(*replica).replicas.insert(index);
            }
            if let Some(first) = replicas.first() {
                spread.held(*first).preferred.insert(index);
            }
            spread.partitions.push(PlannedPartition {
                topic_id: partition_ref.topic.topic_id,
                topic: partition_ref.topic.name.clone(),
                partition: partition_ref.partition,
                before: partition_ref.state.replicas.clone(),
                replicas,
                bytes: sizes.get(&partition_ref.id()).copied().unwrap_or(0),
                is_pinned: cannot_move(view, partition_ref.state, request.without),
            });
        }
        spread
    }

    fn held(&mut self, broker: BrokerId) -> &mut BrokerReplicas {
        self.held.entry(broker).or_default()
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
        self.held.get(&broker).map_or(0, |held| held.replicas.len())
    }

    pub(super) fn preferred_on(&self, broker: BrokerId) -> usize {
        self.held
            .get(&broker)
            .map_or(0, |held| held.preferred.len())
    }

    pub(super) fn bytes_on(&self, broker: BrokerId) -> u64 {
        self.held_by(broker)
            .map(|index| self.partitions[index].bytes)
            .sum()
    }

    /// Returns the indexes of the partitions that a broker hosts.
    pub(super) fn held_by(&self, broker: BrokerId) -> impl Iterator<Item = usize> {
        let held = self.held.get(&broker);
        held.into_iter()
            .flat_map(|held| held.replicas.iter().copied())
    }

    /// Returns the indexes of the partitions whose preferred leader is `broker`.
    pub(super) fn led_by(&self, broker: BrokerId) -> impl Iterator<Item = usize> {
        let held = self.held.get(&broker);
        held.into_iter()
            .flat_map(|held| held.preferred.iter().copied())
    }

    /// The partitions that the plan changes.
    pub(super) fn moves(&self) -> impl Iterator<Item = &PlannedPartition> {
        let changed =
            |placed: &&PlannedPartition| placed.replicas != placed.before && !placed.is_pinned;
        self.partitions.iter().filter(changed)
    }

    /// Returns whether the plan has reached its move limit.
    pub(super) fn is_full(&self) -> bool {
        self.moved.len() >= self.moves_max
    }

    /// Whether this partition may be changed.
    pub(super) fn may_change(&self, index: usize) -> bool {
        !self.partitions[index].is_pinned && (self.moved.contains(&index) || !self.is_full())
    }

    /// Returns whether a replica may move: `to` must not host the partition, and rack diversity
    /// must not decrease.
    pub(super) fn can_move_replica(&self, index: usize, from: BrokerId, to: BrokerId) -> bool {
        self.may_change(index)
            && !self.partitions[index].replicas.contains(&to)
            && (self.has_in_rack_of(index, from, from) || !self.has_in_rack_of(index, from, to))
    }

    /// Whether another replica of the partition than the one on `from` is in the rack of `broker`.
    pub(super) fn has_in_rack_of(&self, index: usize, from: BrokerId, broker: BrokerId) -> bool {
        let rack = self.racks.get(&broker);
        let mut replicas = self.partitions[index].replicas.iter();
        replicas.any(|it| *it != from && self.racks.get(it) == rack)
    }

    /// Moves one replica; the new one takes its place in the order.
    pub(super) fn replace(&mut self, index: usize, from: BrokerId, to: BrokerId) {
        let replicas = &mut self.partitions[index].replicas;
        let Some(position) = replicas.iter().position(|it| *it == from) else {
            return;
        };
        replicas[position] = to;
        self.moved.insert(index);
        self.held(from).replicas.remove(&index);
        self.held(to).replicas.insert(index);
        if position == 0 {
            self.held(from).preferred.remove(&index);
            self.held(to).preferred.insert(index);
        }
    }

    /// Puts a replica first in the order.
    pub(super) fn prefer(&mut self, index: usize, leader: BrokerId) {
        let replicas = &mut self.partitions[index].replicas;
        let Some(position) = replicas.iter().position(|it| *it == leader) else {
            return;
        };
        let before = replicas[0];
        replicas.swap(0, position);
        self.moved.insert(index);
        self.held(before).preferred.remove(&index);
        self.held(leader).preferred.insert(index);
    }
}

/// Returns whether the partition must not move. A reassignment completes only if all remaining
/// replicas are on active brokers.
fn cannot_move(view: &MetadataImage, state: &PartitionState, without: Option<BrokerId>) -> bool {
    let stay = |broker: &&BrokerId| Some(**broker) != without;
    let mut staying = state.replicas.iter().filter(stay);
    state.is_reassigning()
        || state.leader.is_none()
        || staying.any(|broker| !view.brokers.is_active(*broker))
}
