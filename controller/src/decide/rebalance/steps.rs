//! The steps of the planner: drain a broker, cover all racks, and balance disk usage and traffic.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use trimaran_metadata::placement::Margin;
use trimaran_types::{BrokerId, TopicIdPartition};

use super::layout::{ReplicaLayout, STUCK_MAX};

/// What happens to a replica if only the racks of the partition's other replicas have space for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RackPolicy {
    /// It waits for space, because it still works where it is.
    Preserve,
    /// It moves there, because a copy in any rack is better than none.
    Prefer,
}

impl ReplicaLayout {
    /// Moves the selected replicas off `broker`, and returns descriptions of those that cannot move.
    pub(super) fn drain(
        &mut self,
        broker: BrokerId,
        racks: RackPolicy,
        is_selected: impl Fn(TopicIdPartition) -> bool,
    ) -> Vec<String> {
        let mut stuck = Vec::new();
        let mut hosted: Vec<usize> = self
            .hosted_by(broker)
            .filter(|index| is_selected(self.partition(*index).id()))
            .collect();
        // Small replicas fit into the space that large ones leave, but not the reverse.
        hosted.sort_by_key(|index| Reverse(self.partition(*index).bytes));
        for index in hosted {
            if self.is_at_move_limit() {
                break;
            }
            match self.drain_destination(index, broker, racks) {
                Ok(to) => self.move_replica(index, broker, to),
                Err(reason) => {
                    let planned = self.partition(index);
                    stuck.push(format!("{}-{}: {reason}", planned.topic, planned.partition));
                }
            }
        }
        stuck.truncate(STUCK_MAX);
        stuck
    }

    fn drain_destination(
        &self,
        index: usize,
        from: BrokerId,
        racks: RackPolicy,
    ) -> Result<BrokerId, String> {
        if !self.may_change(index) {
            let reason = "it is being moved, has no leader, or has another replica on a broker \
                          that is out of service";
            return Err(reason.to_owned());
        }
        let replicas = &self.partition(index).replicas;
        let shares_rack = |broker| self.has_other_replica_in_rack(index, from, broker);
        let ideal = self
            .brokers()
            .filter(|broker| !replicas.contains(broker))
            .min_by_key(|broker| shares_rack(*broker))
            .ok_or("every other broker in service already has a replica, or cannot take one")?;
        let may_share = racks == RackPolicy::Prefer || shares_rack(from) || shares_rack(ideal);
        match self.best_destination(index, from) {
            Some(to) if may_share || !shares_rack(to) => Ok(to),
            _ => self
                .check_placement(index, ideal, self.margin)
                .map(|_| ideal)
                .map_err(|obstacle| format!("broker {ideal} {obstacle}")),
        }
    }

    /// Returns the best destination for a replica: preferably in an unused rack, then with ample
    /// space, then with the fewest replicas.
    fn best_destination(&self, index: usize, from: BrokerId) -> Option<BrokerId> {
        let replicas = &self.partition(index).replicas;
        let candidates = self
            .brokers()
            .filter(|broker| !replicas.contains(broker) && self.has_space_for(index, *broker));
        candidates.min_by_key(|to| {
            let shares_rack = self.has_other_replica_in_rack(index, from, *to);
            let is_tight = self.check_placement(index, *to, Margin::Wide).is_err();
            (shares_rack, is_tight, self.replicas_on(*to), *to)
        })
    }

    /// Moves replicas from racks that host several replicas of a partition to racks that host none.
    pub(super) fn use_all_racks(&mut self) {
        if !self.has_several_racks() {
            return;
        }
        for index in 0..self.partition_count() {
            loop {
                if !self.may_change(index) {
                    break;
                }
                let replicas = self.partition(index).replicas.clone();
                let sharing = replicas
                    .into_iter()
                    .filter(|from| self.has_other_replica_in_rack(index, *from, *from));
                let candidate_moves = sharing.filter_map(|from| {
                    let to = self.best_destination(index, from)?;
                    let improves_rack_spread = !self.has_other_replica_in_rack(index, from, to);
                    improves_rack_spread.then(|| (Reverse(self.replicas_on(from)), from, to))
                });
                let Some((_, from, to)) = candidate_moves.min() else {
                    break;
                };
                self.move_replica(index, from, to);
            }
        }
    }
}

/// The smallest difference in bytes between brokers that is worth the cost of replication.
const GAP_MIN: u64 = 64 << 20;

/// A move of a large replica, optionally with a smaller one moving the other way so that replica
/// counts stay the same.
struct Swap {
    from: BrokerId,
    to: BrokerId,
    large: usize,
    small: Option<usize>,
}

impl ReplicaLayout {
    /// Swaps replicas while two brokers differ by more than a tenth of the average usage, and by
    /// more than `GAP_MIN`.
    pub(super) fn balance_bytes(&mut self) {
        while let Some(swap) = self.next_swap() {
            self.move_replica(swap.large, swap.from, swap.to);
            if let Some(small) = swap.small {
                self.move_replica(small, swap.to, swap.from);
            }
        }
    }

    /// Finds a swap between the fullest broker and the emptiest broker with which the gap can be
    /// narrowed.
    fn next_swap(&self) -> Option<Swap> {
        let mut brokers: Vec<(u64, BrokerId)> = self
            .brokers()
            .map(|broker| (self.bytes_on(broker), broker))
            .collect();
        brokers.sort_unstable();
        let total_bytes: u64 = brokers.iter().map(|(bytes, _)| bytes).sum();
        let (max_bytes, from) = *brokers.last()?;
        let gap_min = GAP_MIN.max(total_bytes / brokers.len() as u64 / 10);
        let others = brokers.iter().map(|(bytes, to)| (max_bytes - bytes, *to));
        others
            .take_while(|(gap, _)| *gap > gap_min)
            .find_map(|(gap, to)| self.best_swap(from, to, gap, gap_min))
    }

    /// Returns the swap that leaves the smallest gap, if it narrows the gap by at least half of
    /// `gap_min`. Ties go to the swap that transfers the fewest bytes.
    fn best_swap(&self, from: BrokerId, to: BrokerId, gap: u64, gap_min: u64) -> Option<Swap> {
        let bytes = |index: usize| self.partition(index).bytes;
        let mut counterparts: Vec<(u64, Option<usize>)> = self
            .movable_from(to)
            .filter(|index| self.can_move_replica(*index, to, from))
            .map(|index| (bytes(index), Some(index)))
            .collect();
        if self.replicas_on(from) > self.replicas_on(to) {
            counterparts.push((0, None));
        }
        counterparts.sort_unstable();
        let mut best: Option<((u64, u64), Swap)> = None;
        let candidates = self.movable_from(from).filter(|index| bytes(*index) > 0);
        for large in candidates.filter(|index| self.can_move_replica(*index, from, to)) {
            // Ideally half the gap moves, so try the two counterparts closest to the size that
            // achieves this.
            let ideal_size = bytes(large).saturating_sub(gap / 2);
            let insertion_point = counterparts.partition_point(|(size, _)| *size < ideal_size);
            for (size, small) in counterparts
                .iter()
                .take(insertion_point + 1)
                .skip(insertion_point.saturating_sub(1))
            {
                let Some(net_bytes) = bytes(large).checked_sub(*size) else {
                    continue;
                };
                let cost = (gap.abs_diff(2 * net_bytes), bytes(large) + size);
                if cost.0 + gap_min / 2 <= gap
                    && best.as_ref().is_none_or(|(best_cost, _)| cost < *best_cost)
                {
                    let small = *small;
                    best = Some((
                        cost,
                        Swap {
                            from,
                            to,
                            large,
                            small,
                        },
                    ));
                }
            }
        }
        best.map(|(_, swap)| swap)
    }
}

/// The smallest difference in bytes per second that is worth a change of leaders.
const TRAFFIC_GAP_MIN: u64 = 256 << 10;

impl ReplicaLayout {
    /// Moves the largest of the broker's selected replicas to other brokers, until `bytes` have
    /// left it.
    pub(super) fn free_space(
        &mut self,
        broker: BrokerId,
        mut bytes: u64,
        is_selected: impl Fn(TopicIdPartition) -> bool,
    ) {
        let mut hosted: Vec<usize> = self
            .hosted_by(broker)
            .filter(|it| self.partition(*it).bytes > 0 && is_selected(self.partition(*it).id()))
            .collect();
        hosted.sort_by_key(|index| Reverse(self.partition(*index).bytes));
        for index in hosted {
            if bytes > 0
                && let Some(to) = self.best_destination(index, broker)
                && self.can_move_replica(index, broker, to)
            {
                bytes = bytes.saturating_sub(self.partition(index).bytes);
                self.move_replica(index, broker, to);
            }
        }
    }

    /// Returns the traffic of the partitions whose preferred leader is `broker`.
    pub(super) fn traffic_on(
        &self,
        broker: BrokerId,
        traffic: &BTreeMap<TopicIdPartition, u64>,
    ) -> u64 {
        self.led_by(broker)
            .filter_map(|index| traffic.get(&self.partition(index).id()))
            .sum()
    }

    /// Takes leaderships from the brokers that have a quarter more traffic than the average. A
    /// partition moves only if its traffic is clearly below the gap between the two brokers, so one
    /// hot partition is never passed around.
    pub(super) fn balance_traffic(&mut self, traffic: &BTreeMap<TopicIdPartition, u64>) {
        let mut loads: BTreeMap<BrokerId, u64> = self
            .brokers()
            .map(|it| (it, self.traffic_on(it, traffic)))
            .collect();
        let average = loads.values().sum::<u64>() / loads.len().max(1) as u64;
        for from in self.brokers().collect::<Vec<_>>() {
            while loads[&from] > average + average / 4 {
                let mut candidates = Vec::new();
                for index in self.led_by(from).filter(|it| self.may_change(*it)) {
                    let Some(&rate) = traffic.get(&self.partition(index).id()) else {
                        continue;
                    };
                    for to in self
                        .partition(index)
                        .replicas
                        .iter()
                        .filter(|it| self.is_usable(**it))
                    {
                        let gap = loads[&from].saturating_sub(loads[to]);
                        if gap >= TRAFFIC_GAP_MIN && (1..=gap / 4 * 3).contains(&rate) {
                            candidates.push((rate.min(gap - rate), gap, index, *to, rate));
                        }
                    }
                }
                let Some((_, _, index, to, rate)) = candidates.into_iter().max() else {
                    break;
                };
                self.set_preferred_leader(index, to);
                loads.extend([(from, loads[&from] - rate), (to, loads[&to] + rate)]);
            }
        }
    }
}
