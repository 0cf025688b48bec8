//! Plans replica moves that drain a broker, cover all racks and balance replica counts.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use trimaran_types::{BrokerId, TopicId};

use super::layout::ReplicaLayout;

/// The maximum number of unmovable partitions that a plan lists.
const STUCK_MAX: usize = 10;

impl ReplicaLayout {
    /// Moves all replicas off `broker`, and returns descriptions of those that cannot move.
    pub(super) fn drain(&mut self, broker: Option<BrokerId>) -> Vec<String> {
        let Some(broker) = broker else {
            return Vec::new();
        };
        let mut stuck = Vec::new();
        let hosted: Vec<usize> = self.hosted_by(broker).collect();
        for index in hosted {
            if self.is_at_move_limit() {
                break;
            }
            let planned = self.partition(index);
            let name = format!("{}-{}", planned.topic, planned.partition);
            let reason = if !self.may_change(index) {
                "it is being moved, has no leader, or has another replica on a broker that is \
                 out of service"
            } else if let Some(to) = self.best_destination(index, broker) {
                self.move_replica(index, broker, to);
                continue;
            } else {
                "every other broker in service already has a replica"
            };
            if stuck.len() < STUCK_MAX {
                stuck.push(format!("{name}: {reason}"));
            }
        }
        stuck
    }

    /// Returns the best destination for a replica: preferably in an unused rack, then with the
    /// fewest replicas.
    fn best_destination(&self, index: usize, from: BrokerId) -> Option<BrokerId> {
        let replicas = &self.partition(index).replicas;
        let candidates = self.brokers().filter(|broker| !replicas.contains(broker));
        candidates.min_by_key(|to| {
            let shares_rack = self.has_other_replica_in_rack(index, from, *to);
            (shares_rack, self.replicas_on(*to), *to)
        })
    }

    /// Moves replicas from racks that host several replicas of a partition to racks that host none.
    pub(super) fn use_all_racks(&mut self) {
        for index in 0..self.partition_count() {
            loop {
                if !self.may_change(index) {
                    break;
                }
                let replicas = self.partition(index).replicas.clone();
                let usable = replicas
                    .into_iter()
                    .filter(|broker| self.is_usable(*broker));
                let candidate_moves = usable.filter_map(|from| {
                    let to = self.best_destination(index, from)?;
                    let improves_rack_spread = self.has_other_replica_in_rack(index, from, from)
                        && !self.has_other_replica_in_rack(index, from, to);
                    improves_rack_spread.then(|| (Reverse(self.replicas_on(from)), from, to))
                });
                let Some((_, from, to)) = candidate_moves.min() else {
                    break;
                };
                self.move_replica(index, from, to);
            }
        }
    }

    /// Moves replicas from more loaded to less loaded brokers while their replica counts differ by
    /// at least two.
    pub(super) fn balance_replicas(&mut self) {
        let mut by_topic: BTreeMap<(BrokerId, TopicId), usize> = BTreeMap::new();
        for broker in self.brokers().collect::<Vec<_>>() {
            for index in self.hosted_by(broker) {
                let topic = self.partition(index).topic_id;
                *by_topic.entry((broker, topic)).or_default() += 1;
            }
        }
        while let Some((index, from, to)) = self.next_move(&by_topic) {
            self.move_replica(index, from, to);
            let topic = self.partition(index).topic_id;
            if let Some(count) = by_topic.get_mut(&(from, topic)) {
                *count -= 1;
            }
            *by_topic.entry((to, topic)).or_default() += 1;
        }
    }

    /// Returns a move across the widest gap that can be narrowed, choosing the most unevenly spread
    /// topic.
    fn next_move(
        &self,
        by_topic: &BTreeMap<(BrokerId, TopicId), usize>,
    ) -> Option<(usize, BrokerId, BrokerId)> {
        let mut brokers: Vec<BrokerId> = self.brokers().collect();
        brokers.sort_by_key(|broker| (self.replicas_on(*broker), *broker));
        for from in brokers.iter().rev() {
            for to in &brokers {
                if self.replicas_on(*from) < self.replicas_on(*to) + 2 {
                    break;
                }
                let topic_replica_count = |broker: BrokerId, index: usize| {
                    let topic = self.partition(index).topic_id;
                    by_topic.get(&(broker, topic)).copied().unwrap_or(0)
                };
                let candidates = self
                    .hosted_by(*from)
                    .filter(|index| self.can_move_replica(*index, *from, *to));
                let most_skewed = candidates.min_by_key(|index| {
                    let gap = topic_replica_count(*from, *index)
                        .saturating_sub(topic_replica_count(*to, *index));
                    (Reverse(gap), *index)
                });
                if let Some(index) = most_skewed {
                    return Some((index, *from, *to));
                }
            }
        }
        None
    }
}
