//! A group whose members speak both protocols, on its way from the one to the other and back.

use std::collections::BTreeSet;

use crate::test_clients::{At, ClassicClient, Clients};
use crate::test_world::{group, joining, member};
use crate::{Committer, GroupError, GroupKind, InstanceId, Leave, MemberEpoch};

/// Both kinds of clients of one group.
struct Mixed {
    clients: Clients,
    rounds: usize,
    /// The round in which the coordinator dies.
    dies_in: usize,
}

impl Mixed {
    /// Everybody acts until each reads its share; no partition is ever read by two.
    fn settle(&mut self, shares: &[usize]) {
        for _ in 0..100 {
            let is_in = |client: &ClassicClient| matches!(client.at, At::In(_));
            if self.clients.classic.values().all(is_in) && self.shares() == shares {
                return;
            }
            for name in self.clients.classic.keys().copied().collect::<Vec<_>>() {
                self.clients.act(name);
                self.check();
            }
            let world = &self.clients.world;
            for id in world.clients.keys().cloned().collect::<Vec<_>>() {
                self.clients.world.beat(id.as_str()).unwrap();
                self.clients.deliver();
                self.check();
            }
            self.rounds += 1;
            if self.rounds == self.dies_in {
                self.clients.fail_over();
            }
            self.clients.pass(300);
        }
        panic!("{:?} and not {shares:?}", self.shares());
    }

    fn check(&self) {
        let classic = self.clients.classic.values();
        let classic = classic.flat_map(|client| &client.reads);
        let newer = self.clients.world.clients.values();
        let newer = newer.flat_map(|client| &client.owned);
        let mut read = BTreeSet::new();
        for partition in classic
            .map(|it| it.partition)
            .chain(newer.map(|it| it.partition))
        {
            assert!(read.insert(partition), "{partition} is read twice");
        }
    }

    /// How many partitions the clients read, the fewest first.
    fn shares(&self) -> Vec<usize> {
        let classic = self.clients.classic.values();
        let classic = classic.map(|client| client.reads.len());
        let mut shares: Vec<usize> = classic.chain(self.clients.world.counts()).collect();
        shares.sort_unstable();
        shares
    }

    fn kind(&self) -> GroupKind {
        self.clients.described().kind
    }
}

fn with(names: &[&'static str], keeps: bool, dies_in: usize) -> Mixed {
    let mut clients = Clients::new(&[]);
    for name in names {
        clients.come(name, keeps);
    }
    Mixed {
        clients,
        rounds: 0,
        dies_in,
    }
}

fn there_and_back(keeps: bool, dies_in: usize) {
    let mut group_of = with(&["a", "b"], keeps, dies_in);
    group_of.settle(&[3, 3]);
    assert_eq!(group_of.kind(), GroupKind::Classic);
    let At::In(joined) = group_of.clients.classic["a"].at.clone() else {
        panic!("a is not in");
    };
    let read = group_of.clients.classic["a"].reads[0].clone();
    let by = |epoch| Committer::Member {
        member: joined.member.clone(),
        epoch: MemberEpoch(epoch),
        instance: None,
    };
    let epoch = joined.generation;
    assert_eq!(
        group_of.clients.world.commit(by(epoch), read.clone(), 5),
        Ok(Vec::new())
    );

    // The first client of the newer protocol takes all with it.
    group_of.clients.world.join("new-1", &["x"]);
    assert_eq!(group_of.kind(), GroupKind::Consumer);
    assert_eq!(
        group_of.clients.world.commit(by(epoch), read.clone(), 6),
        Ok(Vec::new())
    );
    group_of.settle(&[2, 2, 2]);
    let lost = group_of.clients.classic["b"].reads[0].clone();
    let late = group_of.clients.world.commit(by(epoch), lost, 1);
    assert!(matches!(late, Err(GroupError::IllegalGeneration { .. })));
    group_of.clients.leave("a");
    group_of.clients.world.join("new-2", &["x"]);
    group_of.clients.come("c", keeps);
    group_of.settle(&[1, 1, 2, 2]);

    // When the last one of them goes, a client leads again.
    for id in ["new-1", "new-2"] {
        let leave = Leave {
            group: group("g"),
            member: member(id),
            instance: None,
            returns: false,
        };
        group_of.clients.world.leave(&leave).unwrap();
        group_of.clients.deliver();
    }
    assert_eq!(group_of.kind(), GroupKind::Classic);
    group_of.settle(&[3, 3]);
    assert_eq!(group_of.clients.world.committed(&read), Some(6));
    assert_eq!(
        group_of.clients.world.replayed().groups,
        group_of.clients.world.coordinator.groups
    );
}

#[test]
fn a_group_changes_its_protocol_while_it_runs() {
    there_and_back(false, 0);
}

#[test]
fn who_goes_on_reading_while_it_joins_again_may_do_so() {
    there_and_back(true, 0);
}

#[test]
fn the_coordinator_may_die_in_every_round_of_the_change() {
    for dies_in in 1..40 {
        there_and_back(false, dies_in);
    }
}

#[test]
fn only_a_joining_member_converts_a_classic_group() {
    let mut group_of = with(&["a"], false, 0);
    group_of.settle(&[6]);
    let mut late = joining("new", &["x"]);
    late.epoch = MemberEpoch(3);
    let refused = group_of.clients.world.send(&late);
    assert!(matches!(refused, Err(GroupError::UnknownGroup { .. })));
    assert_eq!(group_of.kind(), GroupKind::Classic);
    late.epoch = MemberEpoch::JOIN;
    assert!(group_of.clients.world.send(&late).is_ok());
}

#[test]
fn a_refused_member_does_not_change_the_group() {
    let mut group_of = with(&["a"], false, 0);
    group_of.settle(&[6]);
    let written = group_of.clients.world.log.len();
    let mut incomplete = joining("new", &["x"]);
    incomplete.subscription = None;
    let refused = group_of.clients.world.send(&incomplete);
    assert!(matches!(refused, Err(GroupError::IncompleteJoin { .. })));
    assert_eq!(
        (group_of.kind(), group_of.clients.world.log.len()),
        (GroupKind::Classic, written)
    );
}

#[test]
fn a_static_classic_member_restarts_with_the_consumer_protocol() {
    let mut group_of = with(&["a"], false, 0);
    let instance = Some(InstanceId::new("one").unwrap());
    let mut join = group_of.clients.request("a", None);
    join.instance.clone_from(&instance);
    group_of.clients.join("a", &join);
    group_of.settle(&[6]);
    let mut restarted = joining("new", &["x"]);
    restarted.instance = instance;
    let reply = group_of.clients.world.send(&restarted).unwrap();
    assert_eq!(reply.assignment.len(), 6);
    assert_eq!(group_of.clients.described().members.len(), 1);
}
