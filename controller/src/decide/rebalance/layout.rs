//! [`ReplicaLayout`]: the replica assignment that the planner modifies.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::placement::{Margin, Measurements, Obstacle, Placement, check_broker};
use trimaran_metadata::{MetadataImage, PartitionRef, PartitionState};
use trimaran_types::{BrokerId, DirectoryId, PartitionIndex, TopicId, TopicIdPartition, TopicName};

/// The maximum number of unmovable partitions that a plan lists.
pub(super) const STUCK_MAX: usize = 10;

/// The current and planned replicas of one partition.
#[derive(Debug, Clone)]
pub(super) struct PlannedPartition {
    pub(super) topic_id: TopicId,
    pub(super) topic: TopicName,
    pub(super) partition: PartitionIndex,
    pub(super) original_replicas: Vec<BrokerId>,
    /// The planned replicas, with the preferred leader first.
    pub(super) replicas: Vec<BrokerId>,
    /// The size of one replica, or 0 if it is not among the largest of any broker.
    pub(super) bytes: u64,
    /// The space that a new replica needs.
    needed_bytes: Result<u64, Obstacle>,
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
    bytes: u64,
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
    /// The space that the running and the planned moves leave.
    pub(super) placement: Placement,
    /// The free space that the next moves must leave.
    pub(super) margin: Margin,
    /// In a trial that ignores space, the descriptions of the moves that do not fit.
    waiting: Option<Vec<String>>,
}

impl ReplicaLayout {
    pub(super) fn new(
        view: &MetadataImage,
        measured: &Measurements,
        placement: Placement,
        is_excluded: impl Fn(BrokerId) -> bool,
        is_pinned: impl Fn(PartitionRef<'_>) -> bool,
        moves_max: usize,
    ) -> Self {
        let usable = view.brokers.iter().filter(|broker| {
            broker.is_active()
                && check_broker(view, broker.broker_id).is_ok()
                && !is_excluded(broker.broker_id)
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
            placement,
            margin: Margin::Wide,
            waiting: None,
            moves_max,
        };
        for partition_ref in view.partitions() {
            let replicas: Vec<BrokerId> = partition_ref.state.target_replicas().collect();
            let index = layout.partitions.len();
            let bytes = measured.reported_bytes(partition_ref.id());
            for replica in &replicas {
                let hosted = layout.broker_replicas_mut(*replica);
                hosted.replicas.insert(index);
                hosted.bytes += bytes;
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
                bytes,
                needed_bytes: measured.needed_bytes(partition_ref),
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

    /// Runs the placement check, and returns the directory and the bytes of the new replica.
    pub(super) fn check_placement(
        &self,
        index: usize,
        broker: BrokerId,
        margin: Margin,
    ) -> Result<(DirectoryId, u64), Obstacle> {
        let partition = &self.partitions[index];
        let bytes = if partition.original_replicas.contains(&broker) {
            0
        } else {
            partition.needed_bytes?
        };
        Ok((
            self.placement.choose_directory(broker, bytes, margin)?,
            bytes,
        ))
    }

    pub(super) fn has_space_for(&self, index: usize, broker: BrokerId) -> bool {
        self.waiting.is_some() || self.check_placement(index, broker, self.margin).is_ok()
    }

    /// Describes the first moves that `steps` would add to the plan if there were enough space.
    pub(super) fn waiting_moves(&self, steps: impl FnOnce(&mut Self)) -> Vec<String> {
        let mut trial = self.clone();
        trial.waiting = Some(Vec::new());
        steps(&mut trial);
        let mut waiting = trial.waiting.unwrap_or_default();
        waiting.truncate(STUCK_MAX);
        waiting
    }

    fn broker_replicas_mut(&mut self, broker: BrokerId) -> &mut BrokerReplicas {
        self.hosted.entry(broker).or_default()
    }

    pub(super) fn brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.usable.iter().copied()
    }

    pub(super) fn has_several_racks(&self) -> bool {
        self.racks.values().min() != self.racks.values().max()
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
        self.hosted.get(&broker).map_or(0, |hosted| hosted.bytes)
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

    /// Returns the indexes of the broker's partitions, but at the move limit only of those that have changed already.
    pub(super) fn movable_from(&self, broker: BrokerId) -> impl Iterator<Item = usize> {
        let is_at_limit = self.is_at_move_limit();
        let candidates = match is_at_limit {
            true => Some(&self.moved),
            false => self.hosted.get(&broker).map(|hosted| &hosted.replicas),
        };
        let is_hosted =
            move |index: &usize| !is_at_limit || self.partitions[*index].replicas.contains(&broker);
        candidates.into_iter().flatten().copied().filter(is_hosted)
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
            && (!self.is_at_move_limit() || self.moved.contains(&index))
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
        match self.check_placement(index, to, self.margin) {
            Ok((directory, bytes)) => self.placement.reserve(to, directory, bytes),
            Err(obstacle) => {
                let PlannedPartition {
                    topic, partition, ..
                } = &self.partitions[index];
                let waiting = self
                    .waiting
                    .as_mut()
                    .expect("only a trial moves a replica that does not fit");
                waiting.push(format!("{topic}-{partition}: broker {to} {obstacle}"));
            }
        }
        self.moved.insert(index);
        self.broker_replicas_mut(from).replicas.remove(&index);
        self.broker_replicas_mut(to).replicas.insert(index);
        let bytes = self.partitions[index].bytes;
        self.broker_replicas_mut(from).bytes -= bytes;
        self.broker_replicas_mut(to).bytes += bytes;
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
