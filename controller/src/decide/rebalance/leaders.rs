//! Balances preferred leaders until no leadership can move to a broker that has at least two fewer.

use std::collections::{BTreeMap, VecDeque};

use trimaran_types::BrokerId;

use super::layout::ReplicaLayout;

impl ReplicaLayout {
    /// Reorders replicas wherever that balances the preferred leaders.
    pub(super) fn balance_leaders(&mut self) {
        while let Some(chain) = self.next_chain() {
            for (index, leader) in chain {
                self.set_preferred_leader(index, leader);
            }
        }
    }

    /// Returns partitions and their new preferred leaders that together move one leadership to a
    /// broker with at least two fewer. If the two brokers share no partition, the chain passes
    /// through other brokers.
    fn next_chain(&self) -> Option<Vec<(usize, BrokerId)>> {
        let mut brokers: Vec<BrokerId> = self.brokers().collect();
        brokers.sort_by_key(|broker| (self.preferred_on(*broker), *broker));
        let fewest = self.preferred_on(*brokers.first()?);
        brokers
            .into_iter()
            .rev()
            .take_while(|from| self.preferred_on(*from) >= fewest + 2)
            .find_map(|from| self.chain_from(from))
    }

    fn chain_from(&self, from: BrokerId) -> Option<Vec<(usize, BrokerId)>> {
        let mut predecessors: BTreeMap<BrokerId, (usize, BrokerId)> = BTreeMap::new();
        let mut queue = VecDeque::from([from]);
        while let Some(broker) = queue.pop_front() {
            for index in self.led_by(broker).filter(|index| self.may_change(*index)) {
                for replica in &self.partition(index).replicas {
                    let is_unvisited = *replica != from && !predecessors.contains_key(replica);
                    if !is_unvisited || !self.is_usable(*replica) {
                        continue;
                    }
                    predecessors.insert(*replica, (index, broker));
                    if self.preferred_on(*replica) + 2 <= self.preferred_on(from) {
                        return Some(trace_chain(*replica, &predecessors));
                    }
                    queue.push_back(*replica);
                }
            }
        }
        None
    }
}

fn trace_chain(
    end: BrokerId,
    predecessors: &BTreeMap<BrokerId, (usize, BrokerId)>,
) -> Vec<(usize, BrokerId)> {
    let mut chain = Vec::new();
    let mut leader = end;
    while let Some((index, previous)) = predecessors.get(&leader) {
        chain.push((*index, leader));
        leader = *previous;
    }
    chain
}
