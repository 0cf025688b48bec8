//! [`Placer`] chooses the brokers for new partitions, like Kafka's `StripedReplicaPlacer` (KIP-36).
//!
//! For each partition it takes one broker from each rack in round-robin order, preferring unfenced
//! brokers. Each partition starts one rack and one broker after the previous one. This spreads
//! leaders and followers evenly across brokers, and replicas across racks. A fenced broker never
//! becomes the leader. After as many partitions as there are unfenced brokers, racks and brokers
//! are shuffled; otherwise each leader would always have the same followers.

use std::collections::BTreeMap;

use trimaran_types::BrokerId;

/// A broker that can host new replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct UsableBroker {
    pub(super) id: BrokerId,
    pub(super) rack: Option<String>,
    /// Whether the broker is fenced. A fenced broker may be a follower, but not a leader.
    pub(super) fenced: bool,
}

/// Generates replica assignments, one partition at a time.
pub(super) struct Placer {
    racks: Vec<Rack>,
    broker_count: usize,
    unfenced_count: usize,
    random: Random,
    epoch: usize,
    offset: usize,
}

/// Why replicas cannot be placed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum PlacementError {
    #[error("replication factor {requested} is larger than the {usable} usable brokers")]
    TooFewBrokers { requested: usize, usable: usize },
    #[error("no broker is in service")]
    AllBrokersFenced,
}

struct Rack {
    unfenced: Ring,
    fenced: Ring,
}

/// A round-robin list of brokers. Each epoch (one partition's placement) starts at the next broker.
struct Ring {
    brokers: Vec<BrokerId>,
    epoch: Option<usize>,
    used_count: usize,
    offset: usize,
}

impl Placer {
    /// Creates a placer for `brokers`. The same seed produces the same placement.
    pub(super) fn new(brokers: &[UsableBroker], seed: u64) -> Self {
        let mut random = Random::new(seed);
        let mut by_rack: BTreeMap<Option<&str>, (Vec<BrokerId>, Vec<BrokerId>)> = BTreeMap::new();
        for broker in brokers {
            let (unfenced, fenced) = by_rack.entry(broker.rack.as_deref()).or_default();
            if broker.fenced {
                fenced.push(broker.id)
            } else {
                unfenced.push(broker.id)
            }
        }
        let racks: Vec<Rack> = by_rack
            .into_values()
            .map(|(unfenced, fenced)| Rack {
                unfenced: Ring::new(unfenced, &mut random),
                fenced: Ring::new(fenced, &mut random),
            })
            .collect();
        let offset = random.below(racks.len());
        let unfenced_count = brokers.iter().filter(|broker| !broker.fenced).count();
        Self {
            racks,
            broker_count: brokers.len(),
            unfenced_count,
            random,
            epoch: 0,
            offset,
        }
    }

    /// Returns the replicas of the next partition, with the leader first.
    pub(super) fn next(&mut self, replicas: usize) -> Result<Vec<BrokerId>, PlacementError> {
        if replicas > self.broker_count {
            let usable = self.broker_count;
            return Err(PlacementError::TooFewBrokers {
                requested: replicas,
                usable,
            });
        }
        if self.unfenced_count == 0 {
            return Err(PlacementError::AllBrokersFenced);
        }
        if self.epoch == self.unfenced_count {
            self.shuffle();
        }
        let count = self.racks.len();
        let rack_order: Vec<usize> = (0..count)
            .map(|step| (self.offset + step) % count)
            .collect();
        let mut assignment = Vec::with_capacity(replicas);
        let leader = rack_order.iter().find_map(|index| {
            let leader = self.racks[*index].unfenced.next(self.epoch)?;
            Some((*index, leader))
        });
        let (leader_rack, leader) = leader.ok_or(PlacementError::AllBrokersFenced)?;
        assignment.push(leader);
        // Skip the leader's rack in the first round, because it has already provided a replica.
        let mut rack_cycle = rack_order.iter().cycle();
        let mut leader_rack = Some(leader_rack);
        while assignment.len() < replicas {
            let Some(index) = rack_cycle.next() else {
                break;
            };
            if leader_rack == Some(*index) {
                leader_rack = None;
            } else if let Some(follower) = self.racks[*index].next(self.epoch) {
                assignment.push(follower);
            }
        }
        self.epoch += 1;
        self.offset = (self.offset + 1) % count;
        Ok(assignment)
    }

    fn shuffle(&mut self) {
        self.epoch = 0;
        self.random.shuffle(&mut self.racks);
        for rack in &mut self.racks {
            rack.unfenced.shuffle(&mut self.random);
            rack.fenced.shuffle(&mut self.random);
        }
    }
}

impl Rack {
    fn next(&mut self, epoch: usize) -> Option<BrokerId> {
        self.unfenced
            .next(epoch)
            .or_else(|| self.fenced.next(epoch))
    }
}

impl Ring {
    fn new(mut brokers: Vec<BrokerId>, random: &mut Random) -> Self {
        brokers.sort_unstable();
        let offset = random.below(brokers.len());
        Self {
            brokers,
            epoch: None,
            used_count: 0,
            offset,
        }
    }

    fn next(&mut self, epoch: usize) -> Option<BrokerId> {
        let count = self.brokers.len();
        if self.epoch != Some(epoch) {
            self.epoch = Some(epoch);
            self.used_count = 0;
            self.offset = (self.offset + 1) % count.max(1);
        }
        if self.used_count >= count {
            return None;
        }
        let index = (self.offset + self.used_count) % count;
        self.used_count += 1;
        self.brokers.get(index).copied()
    }

    fn shuffle(&mut self, random: &mut Random) {
        random.shuffle(&mut self.brokers);
        self.epoch = None;
        self.used_count = 0;
    }
}

/// A SplitMix64 generator (Steele, Lea, Flood 2014). It is adequate for spreading replicas, but not
/// cryptographically secure.
#[derive(Debug, Clone)]
struct Random {
    state: u64,
}

impl Random {
    const fn new(seed: u64) -> Self {
        Self { state: seed }
    }

    const fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number in `0..end`, or 0 if `end` is 0.
    fn below(&mut self, end: usize) -> usize {
        let end = (end as u64).max(1);
        usize::try_from(self.next() % end).unwrap_or(0)
    }

    /// Shuffles `items` with the Fisher-Yates algorithm.
    fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last + 1));
        }
    }
}

#[cfg(test)]
mod placement_test;
