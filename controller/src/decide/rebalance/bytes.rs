//! Balances disk usage by swapping large replicas for smaller ones.

use trimaran_types::BrokerId;

use super::layout::ReplicaLayout;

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
            .hosted_by(to)
            .filter(|index| self.can_move_replica(*index, to, from))
            .map(|index| (bytes(index), Some(index)))
            .collect();
        if self.replicas_on(from) > self.replicas_on(to) {
            counterparts.push((0, None));
        }
        counterparts.sort_unstable();
        let mut best: Option<((u64, u64), Swap)> = None;
        let candidates = self.hosted_by(from).filter(|index| bytes(*index) > 0);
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
