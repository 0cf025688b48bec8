//! Crashes the coordinator at every possible point. One history of rebalances and commits runs
//! repeatedly, each time with the log truncated after a different record and the response lost.
//!
//! Checked after every step: no partition has two owners, either in the log or in the clients'
//! view, and no committed offset decreases.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{TopicIdPartition, TopicPartition};

use crate::test_world::{World, group, member, partition};
use crate::{Committer, GroupState, Leave, MemberEpoch};

/// One step of the history.
#[derive(Debug, Clone, Copy)]
enum Action {
    /// The client sends a heartbeat, or joins if it is not a member.
    Beat(&'static str),
    /// The client commits offsets for all its partitions.
    Commit(&'static str),
    Leave(&'static str),
    /// The client is paused and sends nothing until it commits at the end.
    Pause(&'static str),
    /// The clock advances by this many seconds.
    Pass(u64),
}

use Action::{Beat, Commit, Leave as Leaves, Pass, Pause};

const HISTORY: &[Action] = &[
    Beat("a"),
    Commit("a"),
    Beat("b"),
    Beat("a"),
    Beat("a"),
    Beat("b"),
    Commit("a"),
    Commit("b"),
    Beat("c"),
    Beat("b"),
    Beat("a"),
    Beat("b"),
    Beat("a"),
    Beat("c"),
    Commit("c"),
    Pause("c"),
    Pass(30),
    Beat("a"),
    Beat("b"),
    Pass(16),
    Beat("a"),
    Beat("b"),
    Commit("b"),
    Leaves("b"),
    Beat("a"),
    Commit("a"),
];

/// The step in which the coordinator crashes, and how many of that step's records reach the log.
type CrashPoint = (usize, usize);

struct Run {
    world: World,
    acknowledged: BTreeMap<TopicPartition, i64>,
    /// The paused client, with its epoch and partitions.
    paused: Option<(&'static str, i32, BTreeSet<TopicIdPartition>)>,
}

impl Run {
    fn perform(&mut self, perform: Action) {
        match perform {
            Beat(id) => {
                let is_member = self.world.clients.contains_key(&member(id));
                if !is_member || self.world.heartbeat(id).is_err() {
                    self.world.clients.remove(&member(id));
                    self.world.join(id, &["x"]);
                }
            }
            Commit(id) => self.commit(id),
            Leaves(id) => {
                let leave = Leave {
                    group: group("g"),
                    member: member(id),
                    instance: None,
                    temporary: false,
                };
                let _ = self.world.leave(&leave);
                self.world.clients.remove(&member(id));
            }
            Pause(id) => {
                let client = self.world.clients.remove(&member(id));
                self.paused = client.map(|client| (id, client.epoch, client.owned));
            }
            Pass(seconds) => self.world.advance_time(seconds * 1_000),
        }
    }

    fn committer(id: &str, epoch: i32) -> Committer {
        Committer::Member {
            member: member(id),
            epoch: MemberEpoch(epoch),
            instance: None,
        }
    }

    fn commit(&mut self, id: &'static str) {
        let Some(client) = self.world.clients.get(&member(id)).cloned() else {
            return;
        };
        for held in client.owned {
            let topic_partition = partition("x", held.partition.0);
            let next = self.world.committed(&topic_partition).unwrap_or_default() + 10;
            let committer = Self::committer(id, client.epoch);
            if self.world.commit(committer, topic_partition.clone(), next) == Ok(Vec::new()) {
                self.acknowledged.insert(topic_partition, next);
            }
        }
    }

    /// Runs the history, and returns whether the crash point was reached.
    fn play(&mut self, crash: Option<CrashPoint>) -> bool {
        let mut has_crashed = false;
        for (step, action) in HISTORY.iter().enumerate() {
            let (written, clients) = (self.world.log.len(), self.world.clients.clone());
            let acknowledged = self.acknowledged.clone();
            self.perform(*action);
            if let Some((crash_step, records)) = crash
                && crash_step == step
            {
                let lost = self.world.log.split_off(written).concat();
                if records > lost.len() {
                    return false;
                }
                self.world.log.push(lost[..records].to_vec());
                // The response to a heartbeat or commit is lost. Clients that left or were paused
                // expect none.
                if matches!(action, Beat(_) | Commit(_)) {
                    (self.world.clients, self.acknowledged) = (clients, acknowledged);
                }
                self.world.fail_over();
                has_crashed = true;
            }
            self.check(&format!("{crash:?} {step} {action:?}"));
        }
        has_crashed
    }

    fn check(&mut self, label: &str) {
        let stored_group = self.world.coordinator.groups.get(&group("g"));
        let mut held = BTreeSet::new();
        for current in stored_group
            .iter()
            .flat_map(|it| it.consumer.current.values())
        {
            for partition in current.assigned.iter().chain(&current.releasing) {
                assert!(
                    held.insert(*partition),
                    "{label}: two members hold {partition}"
                );
            }
        }
        let mut consumed = BTreeSet::new();
        for partition in self.world.clients.values().flat_map(|client| &client.owned) {
            assert!(
                consumed.insert(*partition),
                "{label}: two clients read {partition}"
            );
        }
        for (partition, acknowledged) in &mut self.acknowledged {
            let committed = self.world.committed(partition).unwrap_or_default();
            assert!(
                committed >= *acknowledged,
                "{label}: the committed offset of {partition} decreased"
            );
            *acknowledged = committed;
        }
    }

    /// Checks that the remaining members own all partitions and that the paused client cannot
    /// commit.
    fn finish(mut self, label: &str) {
        for _ in 0..6 {
            self.perform(Beat("a"));
            self.perform(Beat("d"));
            self.perform(Pass(10));
        }
        self.world.settle();
        assert_eq!(self.world.owned_counts(), [2, 2], "{label}");
        let described = self.world.coordinator.describe(&group("g")).unwrap();
        assert_eq!(described.state, GroupState::Stable);
        let (id, epoch, consumed) = self.paused.take().unwrap();
        for held in consumed {
            let late = self.world.commit(
                Self::committer(id, epoch),
                partition("x", held.partition.0),
                1,
            );
            assert!(late.is_err(), "{label}: a late commit was accepted");
        }
        self.check(label);
    }
}

#[test]
fn crash_at_any_record_keeps_single_ownership_and_monotonic_offsets() {
    let run = || Run {
        world: World::new(&[("x", 4)]),
        acknowledged: BTreeMap::new(),
        paused: None,
    };
    let mut uninterrupted = run();
    uninterrupted.play(None);
    assert!(
        uninterrupted
            .paused
            .as_ref()
            .is_some_and(|(.., consumed)| !consumed.is_empty())
    );
    uninterrupted.finish("without a crash");
    let mut crashes = 0;
    for (step, action) in HISTORY.iter().enumerate() {
        for records in 0.. {
            let mut run = run();
            if !run.play(Some((step, records))) {
                break;
            }
            run.finish(&format!("{action:?} after {records} records"));
            crashes += 1;
        }
    }
    assert!(crashes > 50, "only {crashes}");
}
