//! The step of the planner that balances the brokers' numbers of preferred leaderships.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use trimaran_types::BrokerId;

use super::layout::ReplicaLayout;

/// Partitions, and their new preferred leaders.
type Chain = Vec<(usize, BrokerId)>;

/// For each broker, and each other one that could take leaderships from it, the partitions that the plan may change.
#[derive(Default)]
struct Handovers(BTreeMap<BrokerId, BTreeMap<BrokerId, BTreeSet<usize>>>);

impl ReplicaLayout {
    /// Reorders replicas wherever that balances the preferred leaders.
    pub(super) fn balance_leaders(&mut self) {
        let mut handovers = Handovers::new(self);
        while let Some(chain) = handovers.next_chain(self) {
            let was_at_limit = self.is_at_move_limit();
            for (index, leader) in chain {
                handovers.remove(self, index);
                self.set_preferred_leader(index, leader);
                handovers.insert(self, index);
            }
            if self.is_at_move_limit() && !was_at_limit {
                handovers = Handovers::new(self);
            }
        }
    }
}

impl Handovers {
    fn new(layout: &ReplicaLayout) -> Self {
        let mut handovers = Self::default();
        for index in (0..layout.partition_count()).filter(|index| layout.may_change(*index)) {
            handovers.insert(layout, index);
        }
        handovers
    }

    fn insert(&mut self, layout: &ReplicaLayout, index: usize) {
        let Some((leader, others)) = layout.partition(index).replicas.split_first() else {
            return;
        };
        let successors = self.0.entry(*leader).or_default();
        for successor in others.iter().filter(|broker| layout.is_usable(**broker)) {
            successors.entry(*successor).or_default().insert(index);
        }
    }

    fn remove(&mut self, layout: &ReplicaLayout, index: usize) {
        let leader = layout.partition(index).replicas[0];
        for partitions in self.0.entry(leader).or_default().values_mut() {
            partitions.remove(&index);
        }
    }

    /// Returns a chain that moves one leadership to a broker with at least two fewer. If the two brokers share no
    /// partition, it passes through other brokers.
    fn next_chain(&self, layout: &ReplicaLayout) -> Option<Chain> {
        let mut brokers: Vec<BrokerId> = layout.brokers().collect();
        brokers.sort_by_key(|broker| (layout.preferred_on(*broker), *broker));
        let fewest = layout.preferred_on(*brokers.first()?);
        brokers
            .into_iter()
            .rev()
            .take_while(|from| layout.preferred_on(*from) >= fewest + 2)
            .find_map(|from| self.chain_from(layout, from))
    }

    fn chain_from(&self, layout: &ReplicaLayout, from: BrokerId) -> Option<Chain> {
        let mut predecessors: BTreeMap<BrokerId, (usize, BrokerId)> = BTreeMap::new();
        let mut queue = VecDeque::from([from]);
        while let Some(broker) = queue.pop_front() {
            for (successor, partitions) in self.0.get(&broker).into_iter().flatten() {
                let is_unvisited = *successor != from && !predecessors.contains_key(successor);
                let Some(index) = partitions.first().filter(|_| is_unvisited) else {
                    continue;
                };
                predecessors.insert(*successor, (*index, broker));
                if layout.preferred_on(*successor) + 2 <= layout.preferred_on(from) {
                    return Some(trace_chain(*successor, &predecessors));
                }
                queue.push_back(*successor);
            }
        }
        None
    }
}

fn trace_chain(end: BrokerId, predecessors: &BTreeMap<BrokerId, (usize, BrokerId)>) -> Chain {
    let mut chain = Vec::new();
    let mut leader = end;
    while let Some((index, previous)) = predecessors.get(&leader) {
        chain.push((*index, leader));
        leader = *previous;
    }
    chain
}
