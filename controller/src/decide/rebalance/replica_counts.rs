//! The step of the planner that balances the brokers' numbers of replicas.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use trimaran_types::BrokerId;

use super::layout::ReplicaLayout;

/// What the search for the next move keeps from earlier ones.
struct Search {
    /// The number of each partition's topic.
    topics: Vec<usize>,
    /// For each broker, its number of replicas of each topic.
    counts: BTreeMap<BrokerId, Vec<usize>>,
    /// The partitions that this step has moved, in order.
    moved: Vec<usize>,
    /// For each pair of brokers between which nothing could move, the length of `moved` at that time. Space only
    /// shrinks, so no partition becomes a candidate without having moved since.
    exhausted: BTreeMap<(BrokerId, BrokerId), usize>,
}

impl ReplicaLayout {
    /// Moves replicas from more loaded to less loaded brokers while their replica counts differ by
    /// at least two.
    pub(super) fn balance_replicas(&mut self) {
        let mut search = Search::new(self);
        while let Some((index, from, to)) = search.next_move(self) {
            self.move_replica(index, from, to);
            search.record_move(index, from, to);
        }
    }
}

impl Search {
    fn new(layout: &ReplicaLayout) -> Self {
        let mut numbers = BTreeMap::new();
        let number_topic = |index| {
            let next = numbers.len();
            *numbers
                .entry(layout.partition(index).topic_id)
                .or_insert(next)
        };
        let topics: Vec<usize> = (0..layout.partition_count()).map(number_topic).collect();
        let count_by_topic = |broker| {
            let mut counts = vec![0; numbers.len()];
            for index in layout.hosted_by(broker) {
                counts[topics[index]] += 1;
            }
            (broker, counts)
        };
        Self {
            counts: layout.brokers().map(count_by_topic).collect(),
            topics,
            moved: Vec::new(),
            exhausted: BTreeMap::new(),
        }
    }

    fn record_move(&mut self, index: usize, from: BrokerId, to: BrokerId) {
        let topic = self.topics[index];
        self.counts
            .entry(from)
            .and_modify(|counts| counts[topic] -= 1);
        self.counts
            .entry(to)
            .and_modify(|counts| counts[topic] += 1);
        self.moved.push(index);
    }

    /// Returns a move across the widest gap that can be narrowed.
    fn next_move(&mut self, layout: &ReplicaLayout) -> Option<(usize, BrokerId, BrokerId)> {
        let loads = layout
            .brokers()
            .map(|broker| (layout.replicas_on(broker), broker));
        let mut loads: Vec<(usize, BrokerId)> = loads.collect();
        loads.sort_unstable();
        for &(most, from) in loads.iter().rev() {
            let mut movable = None;
            for &(_, to) in loads.iter().take_while(|(load, _)| load + 2 <= most) {
                let found = match self.exhausted.get(&(from, to)) {
                    Some(&since) => {
                        let moved = self.moved[since..].iter().copied();
                        let hosted =
                            moved.filter(|index| layout.partition(*index).replicas.contains(&from));
                        self.most_skewed(layout, hosted, from, to)
                    }
                    None => {
                        let movable: &Vec<usize> =
                            movable.get_or_insert_with(|| layout.movable_from(from).collect());
                        self.most_skewed(layout, movable.iter().copied(), from, to)
                    }
                };
                if let Some(index) = found {
                    self.exhausted.remove(&(from, to));
                    return Some((index, from, to));
                }
                self.exhausted.insert((from, to), self.moved.len());
            }
        }
        None
    }

    /// Returns the first candidate that can move, of the topic that is most unevenly spread between the brokers.
    fn most_skewed(
        &self,
        layout: &ReplicaLayout,
        candidates: impl Iterator<Item = usize>,
        from: BrokerId,
        to: BrokerId,
    ) -> Option<usize> {
        let (on_source, on_target) = (&self.counts[&from], &self.counts[&to]);
        let mut best = None;
        for index in candidates {
            let topic = self.topics[index];
            let rank = (
                Reverse(on_source[topic].saturating_sub(on_target[topic])),
                index,
            );
            if best.is_none_or(|best| rank < best) && layout.can_move_replica(index, from, to) {
                best = Some(rank);
            }
        }
        best.map(|(_, index)| index)
    }
}
