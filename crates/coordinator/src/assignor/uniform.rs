//! The `uniform` assignor, which balances partition counts and keeps existing assignments where it
//! can.
//!
//! 1. Each member keeps the partitions of its previous target that it still subscribes to.
//! 2. Unassigned partitions go to members in the rack of a replica, up to a fair share, and then to
//!    the least loaded subscriber.
//! 3. While one subscriber of a topic has at least two partitions more than another, a partition
//!    moves. Moves that also balance the topic come first, so that a new member does not get a
//!    whole topic.

use trimaran_types::{PartitionIndex, TopicIdPartition};

use super::{MemberSpec, TopicToAssign, subscribers};

pub(super) fn owners(
    topics: &[TopicToAssign<'_>],
    members: &[MemberSpec<'_>],
) -> Vec<Vec<Option<usize>>> {
    let mut builder = AssignmentBuilder::from_previous_targets(topics, members);
    builder.assign_rack_local();
    builder.assign_remaining();
    while builder.balance(true) {}
    while builder.balance(false) {}
    builder.owners
}

/// An assignment under construction. Members and topics are identified by their indexes.
struct AssignmentBuilder<'a> {
    topics: &'a [TopicToAssign<'a>],
    members: &'a [MemberSpec<'a>],
    /// The subscribers of each topic.
    subscribers: Vec<Vec<usize>>,
    /// The owner of each partition of each topic.
    owners: Vec<Vec<Option<usize>>>,
    /// The number of partitions assigned to each member.
    loads: Vec<usize>,
}

impl<'a> AssignmentBuilder<'a> {
    fn from_previous_targets(
        topics: &'a [TopicToAssign<'a>],
        members: &'a [MemberSpec<'a>],
    ) -> Self {
        let mut owners: Vec<_> = topics
            .iter()
            .map(|topic| vec![None; topic.partitions.len()])
            .collect();
        let mut loads = vec![0; members.len()];
        for (member_index, member) in members.iter().enumerate() {
            for topic in member.topics {
                for partition in previous_partitions(member, &topics[*topic]) {
                    let partition_index =
                        usize::try_from(partition.partition.0).unwrap_or(usize::MAX);
                    if let Some(owner @ None) = owners[*topic].get_mut(partition_index) {
                        *owner = Some(member_index);
                        loads[member_index] += 1;
                    }
                }
            }
        }
        let subscribers = subscribers(topics.len(), members);
        Self {
            topics,
            members,
            subscribers,
            owners,
            loads,
        }
    }

    fn assign_rack_local(&mut self) {
        if self.members.iter().all(|member| member.rack.is_none()) {
            return;
        }
        let partitions: usize = self.topics.iter().map(|topic| topic.partitions.len()).sum();
        let fair_share = partitions.div_ceil(self.members.len());
        self.assign_unowned(|builder, topic, partition_index, member| {
            builder.loads[member] < fair_share
                && builder.is_rack_local(topic, partition_index, member)
        });
    }

    fn assign_remaining(&mut self) {
        self.assign_unowned(|_, _, _, _| true);
    }

    /// Assigns each unowned partition to the least loaded subscriber for which `is_eligible` holds.
    fn assign_unowned(&mut self, is_eligible: impl Fn(&Self, usize, usize, usize) -> bool) {
        for topic in 0..self.topics.len() {
            for partition_index in 0..self.owners[topic].len() {
                if self.owners[topic][partition_index].is_some() {
                    continue;
                }
                let topic_subscribers = self.subscribers[topic].iter().copied();
                let least_loaded = topic_subscribers
                    .filter(|member| is_eligible(self, topic, partition_index, *member))
                    .min_by_key(|member| self.loads[*member]);
                if let Some(member) = least_loaded {
                    self.owners[topic][partition_index] = Some(member);
                    self.loads[member] += 1;
                }
            }
        }
    }

    /// Moves partitions from more loaded to less loaded members, and returns whether any moved.
    /// Each move reduces the imbalance, so the loop terminates.
    fn balance(&mut self, balance_each_topic: bool) -> bool {
        let mut moved = false;
        for topic in 0..self.topics.len() {
            let mut counts = vec![0_usize; self.members.len()];
            for owner in self.owners[topic].iter().flatten() {
                counts[*owner] += 1;
            }
            while let Some((from, to)) = self.find_imbalance(topic, &counts) {
                if balance_each_topic && counts[from] <= counts[to] {
                    break;
                }
                self.move_partition(topic, from, to);
                counts[from] -= 1;
                counts[to] += 1;
                moved = true;
            }
        }
        moved
    }

    /// Returns the most loaded subscriber that owns a partition of `topic` and the least loaded
    /// subscriber, if their loads differ by two or more.
    fn find_imbalance(&self, topic: usize, counts: &[usize]) -> Option<(usize, usize)> {
        let topic_subscribers = self.subscribers[topic].iter().copied();
        let to = topic_subscribers
            .clone()
            .min_by_key(|member| self.loads[*member])?;
        let from = topic_subscribers
            .filter(|member| counts[*member] > 0)
            .max_by_key(|member| (self.loads[*member], counts[*member]))?;
        (self.loads[from] >= self.loads[to] + 2).then_some((from, to))
    }

    /// Moves the partition whose rack locality improves most, or suffers least.
    fn move_partition(&mut self, topic: usize, from: usize, to: usize) {
        let best = (0..self.owners[topic].len())
            .filter(|partition_index| self.owners[topic][*partition_index] == Some(from))
            .max_by_key(|partition_index| {
                let gains = self.is_rack_local(topic, *partition_index, to);
                let loses = self.is_rack_local(topic, *partition_index, from);
                (u8::from(gains) + u8::from(!loses), *partition_index)
            });
        if let Some(partition_index) = best {
            self.owners[topic][partition_index] = Some(to);
            self.loads[from] -= 1;
            self.loads[to] += 1;
        }
    }

    /// Returns whether the partition has a replica in the member's rack.
    fn is_rack_local(&self, topic: usize, partition_index: usize, member: usize) -> bool {
        self.members[member]
            .rack
            .is_some_and(|rack| self.topics[topic].partitions[partition_index].contains(&rack))
    }
}

/// Returns the partitions of `topic` in the member's previous target.
fn previous_partitions<'a>(
    member: &MemberSpec<'a>,
    topic: &TopicToAssign<'_>,
) -> impl Iterator<Item = &'a TopicIdPartition> {
    let topic_id = topic.topic_id;
    let partition_at = |partition_index| TopicIdPartition {
        topic_id,
        partition: PartitionIndex(partition_index),
    };
    member
        .target
        .range(partition_at(0)..=partition_at(u32::MAX))
}
