//! Random histories in which clients join, leave, time out, miss replies and commit, while topics
//! change and the coordinator crashes.
//!
//! Checked after every step:
//! - No partition is held by two members.
//! - Replaying the log yields the state of the coordinator that wrote it.
//! - No committed offset decreases, although clients commit their positions at arbitrary times, as
//!   after a long pause.
//!
//! Checked at the end, once all live clients have sent heartbeats: every subscribed partition is
//! assigned to a subscriber.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use trimaran_types::{TopicIdPartition, TopicPartition};

use crate::test_world::{World, group, join_heartbeat, member, topic};
use crate::{Committer, GroupState, Heartbeat, Leave, MemberEpoch};

const CLIENTS: u8 = 5;
const TOPICS: [&str; 3] = ["x", "y", "z"];

/// One random step: the action, the client and a parameter.
type Choice = (u8, u8, u8);

struct History {
    world: World,
    /// Each client's position in each partition that it owns.
    positions: BTreeMap<(String, TopicPartition), i64>,
    committed: BTreeMap<TopicPartition, i64>,
    rejected_commits: usize,
}

fn name(client: u8) -> String {
    format!("c{}", client % CLIENTS)
}

impl History {
    fn new() -> Self {
        Self {
            world: World::new(&[("x", 5), ("y", 3)]),
            positions: BTreeMap::new(),
            committed: BTreeMap::new(),
            rejected_commits: 0,
        }
    }

    fn step(&mut self, (action, client_index, variant): Choice) {
        let id = name(client_index);
        let is_client = self.world.clients.contains_key(&member(&id));
        match action % 16 {
            0..=2 if !is_client => self.join(&id, variant),
            0..=5 if is_client => self.heartbeat(&id, variant),
            6..=8 if is_client => self.commit(&id, variant),
            9 if is_client => self.leave(&id),
            10 => self.world.advance_time(u64::from(variant) * 1_000),
            11 => self
                .world
                .add_partitions(TOPICS[usize::from(variant % 3)], 1),
            12..=13 => self.world.fail_over(),
            _ => {}
        }
        self.check();
    }

    fn subscribed_topics(variant: u8) -> Vec<&'static str> {
        let is_subscribed = |(index, _): &(usize, &&str)| variant & (1 << index) != 0;
        TOPICS
            .iter()
            .enumerate()
            .filter(is_subscribed)
            .map(|(_, topic)| *topic)
            .collect()
    }

    fn join(&mut self, id: &str, variant: u8) {
        self.world.join(id, &Self::subscribed_topics(variant));
        self.consume(id);
    }

    /// Sends a heartbeat. Sometimes the reply is lost or the request has a new subscription.
    fn heartbeat(&mut self, id: &str, variant: u8) {
        let mut request = self.world.next_heartbeat(id);
        if variant % 8 == 1 {
            request.subscription =
                join_heartbeat(id, &Self::subscribed_topics(variant / 8)).subscription;
        }
        let result = if variant % 5 == 2 {
            self.world.send(&request).map(drop)
        } else {
            self.world.heartbeat(id).map(drop)
        };
        match result {
            Ok(()) => self.consume(id),
            // The member is fenced or unknown, so it drops its partitions and may rejoin later.
            Err(_) => self.remove_client(id),
        }
    }

    fn leave(&mut self, id: &str) {
        let request = Leave {
            group: group("g"),
            member: member(id),
            instance: None,
            temporary: false,
        };
        let _ = self.world.leave(&request);
        self.remove_client(id);
    }

    fn remove_client(&mut self, id: &str) {
        self.world.clients.remove(&member(id));
        self.positions.retain(|(client, _), _| client != id);
    }

    fn held(&self, id: &str) -> BTreeSet<TopicPartition> {
        let by_name = |partition: &TopicIdPartition| TopicPartition {
            topic: self
                .world
                .image
                .topics
                .get(partition.topic_id)
                .unwrap()
                .name
                .clone(),
            partition: partition.partition,
        };
        self.world.clients[&member(id)]
            .owned
            .iter()
            .map(by_name)
            .collect()
    }

    /// Consumes one record per owned partition, from the client's position or else from the
    /// committed offset.
    fn consume(&mut self, id: &str) {
        let held = self.held(id);
        self.positions
            .retain(|(client, partition), _| client != id || held.contains(partition));
        for partition in held {
            let start = self.world.committed(&partition).unwrap_or_default();
            *self
                .positions
                .entry((id.to_owned(), partition))
                .or_insert(start) += 1;
        }
    }

    fn commit(&mut self, id: &str, variant: u8) {
        let epoch = MemberEpoch(self.world.clients[&member(id)].epoch);
        let held: Vec<_> = self.held(id).into_iter().collect();
        let Some(partition) = held.get(usize::from(variant) % held.len().max(1)) else {
            return;
        };
        let position = self.positions[&(id.to_owned(), partition.clone())];
        let committer = Committer::Member {
            member: member(id),
            epoch,
            instance: None,
        };
        if self.world.commit(committer, partition.clone(), position) != Ok(Vec::new()) {
            self.rejected_commits += 1;
            return;
        }
        let before = self
            .committed
            .insert(partition.clone(), position)
            .unwrap_or_default();
        assert!(
            position >= before,
            "{id} moved the offset of {partition} back from {before} to {position}"
        );
    }

    fn check(&self) {
        let replayed = self.world.replayed();
        assert_eq!(replayed.groups, self.world.coordinator.groups);
        let Some(stored_group) = self.world.coordinator.groups.get(&group("g")) else {
            return;
        };
        let mut held = BTreeSet::new();
        for current in stored_group.consumer.current.values() {
            for partition in current.assigned.iter().chain(&current.releasing) {
                assert!(held.insert(*partition), "two members hold {partition}");
            }
        }
        for (partition, next) in &self.committed {
            assert_eq!(self.world.committed(partition), Some(*next));
        }
    }

    /// Sends heartbeats from the live clients until all other sessions have expired, then checks
    /// the assignment.
    fn check_convergence(mut self) -> usize {
        for _ in 0..50 {
            self.world.advance_time(1_000);
            for id in self.world.clients.keys().cloned().collect::<Vec<_>>() {
                if self.world.heartbeat(id.as_str()).is_err() {
                    self.world.join(id.as_str(), &["x"]);
                }
            }
        }
        if self.world.clients.is_empty() {
            return self.rejected_commits;
        }
        self.world.settle();
        let described = self.world.coordinator.describe(&group("g")).unwrap();
        assert_eq!(described.state, GroupState::Stable);
        let has_subscriber = |name: &str| {
            described
                .members
                .iter()
                .any(|it| it.subscription.names.contains(&topic(name)))
        };
        let expected: usize = TOPICS
            .iter()
            .filter(|name| has_subscriber(name))
            .filter_map(|name| self.world.image.topics.by_name(&topic(name)))
            .map(trimaran_metadata::TopicImage::partition_count)
            .sum();
        assert_eq!(self.world.owned_counts().iter().sum::<usize>(), expected);
        self.rejected_commits
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 48,
        rng_seed: RngSeed::Fixed(13),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn random_histories_keep_ownership_offset_and_replay_invariants(
        choices in prop::collection::vec(any::<Choice>(), 1..80),
    ) {
        let mut history = History::new();
        for choice in choices {
            history.step(choice);
        }
        history.check_convergence();
    }
}

#[test]
fn late_commit_of_a_paused_member_is_rejected() {
    let mut world = World::new(&[("x", 1)]);
    world.join("slow", &["x"]);
    let paused = world.next_heartbeat("slow");
    world.advance_time(45_000);
    world.join("other", &["x"]);
    let topic_partition = crate::test_world::partition("x", 0);
    let committer_for = |id: &str, epoch| Committer::Member {
        member: member(id),
        epoch,
        instance: None,
    };
    let epoch = MemberEpoch(world.clients[&member("other")].epoch);
    assert_eq!(
        world.commit(committer_for("other", epoch), topic_partition.clone(), 80),
        Ok(Vec::new())
    );
    assert!(
        world
            .commit(
                committer_for("slow", paused.epoch),
                topic_partition.clone(),
                50
            )
            .is_err()
    );
    assert_eq!(world.committed(&topic_partition), Some(80));
}

#[test]
fn a_hundred_members_share_a_thousand_partitions() {
    let mut world = World::new(&[("x", 600), ("y", 400)]);
    for number in 0..100 {
        world.join(&format!("m{number:02}"), &["x", "y"]);
    }
    world.settle();
    assert_eq!(world.owned_counts(), [10; 100]);
    let request = Heartbeat {
        ..join_heartbeat("m100", &["x", "y"])
    };
    world.send(&request).unwrap();
    assert_eq!(world.replayed().groups, world.coordinator.groups);
}
