//! Tests of groups with members of both protocols, through upgrade and downgrade.

use std::collections::BTreeSet;

use crate::test_clients::{ClassicClient, ClientState, Clients};
use crate::test_world::{context, group, join_heartbeat, member};
use crate::{Committer, GroupError, GroupKind, InstanceId, Leave, MemberEpoch, MigrationPolicy};

/// A group with classic and KIP-848 clients.
struct MixedGroup {
    clients: Clients,
    rounds: usize,
    /// The round in which the coordinator crashes.
    crash_round: usize,
}

impl MixedGroup {
    /// Steps all clients until they own `expected_counts` partitions, and checks that no partition
    /// ever has two owners.
    fn settle(&mut self, expected_counts: &[usize]) {
        for _ in 0..100 {
            let is_stable = |client: &ClassicClient| matches!(client.state, ClientState::Stable(_));
            if self.clients.classic.values().all(is_stable)
                && self.owned_counts() == expected_counts
            {
                return;
            }
            for name in self.clients.classic.keys().copied().collect::<Vec<_>>() {
                self.clients.step(name);
                self.check();
            }
            let world = &self.clients.world;
            for id in world.clients.keys().cloned().collect::<Vec<_>>() {
                self.clients.world.heartbeat(id.as_str()).unwrap();
                self.clients.deliver();
                self.check();
            }
            self.rounds += 1;
            if self.rounds == self.crash_round {
                self.clients.fail_over();
            }
            self.clients.advance_time(300);
        }
        panic!("{:?} and not {expected_counts:?}", self.owned_counts());
    }

    fn check(&self) {
        let classic = self.clients.classic.values();
        let classic = classic.flat_map(|client| &client.owned);
        let consumer = self.clients.world.clients.values();
        let consumer = consumer.flat_map(|client| &client.owned);
        let mut owned = BTreeSet::new();
        for partition in classic
            .map(|it| it.partition)
            .chain(consumer.map(|it| it.partition))
        {
            assert!(owned.insert(partition), "{partition} is read twice");
        }
    }

    /// Returns the number of partitions that each client owns, in ascending order.
    fn owned_counts(&self) -> Vec<usize> {
        let classic = self.clients.classic.values();
        let classic = classic.map(|client| client.owned.len());
        let mut counts: Vec<usize> = classic.chain(self.clients.world.owned_counts()).collect();
        counts.sort_unstable();
        counts
    }

    fn kind(&self) -> GroupKind {
        self.clients.describe().kind
    }
}

fn mixed_group(names: &[&'static str], cooperative: bool, crash_round: usize) -> MixedGroup {
    let mut clients = Clients::new(&[]);
    for name in names {
        clients.add_client(name, cooperative);
    }
    MixedGroup {
        clients,
        rounds: 0,
        crash_round,
    }
}

fn upgrade_and_downgrade(cooperative: bool, crash_round: usize) {
    let mut mixed = mixed_group(&["a", "b"], cooperative, crash_round);
    mixed.settle(&[3, 3]);
    assert_eq!(mixed.kind(), GroupKind::Classic);
    let ClientState::Stable(joined) = mixed.clients.classic["a"].state.clone() else {
        panic!("a is not a stable member");
    };
    let owned_partition = mixed.clients.classic["a"].owned[0].clone();
    let committer_at = |epoch| Committer::Member {
        member: joined.member.clone(),
        epoch: MemberEpoch(epoch),
        instance: None,
    };
    let epoch = joined.generation;
    assert_eq!(
        mixed
            .clients
            .world
            .commit(committer_at(epoch), owned_partition.clone(), 5),
        Ok(Vec::new())
    );

    // The first client of the consumer protocol upgrades the whole group.
    mixed.clients.world.join("new-1", &["x"]);
    assert_eq!(mixed.kind(), GroupKind::Consumer);
    assert_eq!(
        mixed
            .clients
            .world
            .commit(committer_at(epoch), owned_partition.clone(), 6),
        Ok(Vec::new())
    );
    mixed.settle(&[2, 2, 2]);
    let lost = mixed.clients.classic["b"].owned[0].clone();
    let late = mixed.clients.world.commit(committer_at(epoch), lost, 1);
    assert!(matches!(late, Err(GroupError::IllegalGeneration { .. })));
    mixed.clients.leave("a");
    mixed.clients.world.join("new-2", &["x"]);
    mixed.clients.add_client("c", cooperative);
    mixed.settle(&[1, 1, 2, 2]);

    // The group is downgraded when the last client of the consumer protocol leaves.
    for id in ["new-1", "new-2"] {
        let leave = Leave {
            group: group("g"),
            member: member(id),
            instance: None,
            temporary: false,
        };
        mixed.clients.world.leave(&leave).unwrap();
        mixed.clients.deliver();
    }
    assert_eq!(mixed.kind(), GroupKind::Classic);
    mixed.settle(&[3, 3]);
    assert_eq!(mixed.clients.world.committed(&owned_partition), Some(6));
    assert_eq!(
        mixed.clients.world.replayed().groups,
        mixed.clients.world.coordinator.groups
    );
}

#[test]
fn group_upgrades_and_downgrades_online() {
    upgrade_and_downgrade(false, 0);
}

#[test]
fn cooperative_members_survive_upgrade_and_downgrade() {
    upgrade_and_downgrade(true, 0);
}

#[test]
fn migration_survives_a_coordinator_crash_in_any_round() {
    for crash_round in 1..40 {
        upgrade_and_downgrade(false, crash_round);
    }
}

#[test]
fn only_a_joining_member_converts_a_classic_group() {
    let mut mixed = mixed_group(&["a"], false, 0);
    mixed.settle(&[6]);
    let mut late = join_heartbeat("new", &["x"]);
    late.epoch = MemberEpoch(3);
    let result = mixed.clients.world.send(&late);
    assert!(matches!(result, Err(GroupError::UnknownGroup { .. })));
    assert_eq!(mixed.kind(), GroupKind::Classic);
    late.epoch = MemberEpoch::JOIN;
    assert!(mixed.clients.world.send(&late).is_ok());
}

#[test]
fn rejected_join_does_not_upgrade_the_group() {
    let mut mixed = mixed_group(&["a"], false, 0);
    mixed.settle(&[6]);
    let written = mixed.clients.world.log.len();
    let mut incomplete = join_heartbeat("new", &["x"]);
    incomplete.subscription = None;
    let result = mixed.clients.world.send(&incomplete);
    assert!(matches!(result, Err(GroupError::IncompleteJoin { .. })));
    assert_eq!(
        (mixed.kind(), mixed.clients.world.log.len()),
        (GroupKind::Classic, written)
    );
}

#[test]
fn a_static_classic_member_restarts_with_the_consumer_protocol() {
    let mut mixed = mixed_group(&["a"], false, 0);
    let instance = Some(InstanceId::new("one").unwrap());
    let mut join = mixed.clients.request("a", None);
    join.instance.clone_from(&instance);
    mixed.clients.join("a", &join);
    mixed.settle(&[6]);
    let mut restarted = join_heartbeat("new", &["x"]);
    restarted.instance = instance;
    let reply = mixed.clients.world.send(&restarted).unwrap();
    assert_eq!(reply.assignment.len(), 6);
    assert_eq!(mixed.clients.describe().members.len(), 1);
}

fn set_policy(mixed: &mut MixedGroup, policy: MigrationPolicy) {
    mixed.clients.world.coordinator.settings.migration_policy = policy;
}

#[test]
fn migration_policy_restricts_upgrades_and_downgrades() {
    for (policy, upgrades, downgrades) in [
        ("Bidirectional", true, true),
        ("upgrade", true, false),
        ("downgrade", false, true),
        ("disabled", false, false),
    ] {
        let mut mixed = mixed_group(&["a"], false, 0);
        mixed.settle(&[6]);
        set_policy(&mut mixed, policy.parse().unwrap());
        let join = join_heartbeat("new", &["x"]);
        let result = mixed.clients.world.send(&join);
        let is_rejected = matches!(result, Err(GroupError::UpgradeRejected { .. }));
        assert_eq!(is_rejected, !upgrades, "{policy}");
        assert_eq!(mixed.kind() == GroupKind::Consumer, upgrades, "{policy}");

        set_policy(&mut mixed, MigrationPolicy::Bidirectional);
        mixed.clients.world.send(&join).unwrap();
        set_policy(&mut mixed, policy.parse().unwrap());
        let leave = Leave {
            group: group("g"),
            member: member("new"),
            instance: None,
            temporary: false,
        };
        mixed.clients.world.leave(&leave).unwrap();
        assert_eq!(mixed.kind() == GroupKind::Classic, downgrades, "{policy}");
    }
}

#[test]
fn classic_member_cannot_join_a_consumer_group_if_migration_is_disabled() {
    let mut mixed = mixed_group(&["a"], false, 0);
    set_policy(&mut mixed, MigrationPolicy::Disabled);
    let join = mixed.clients.request("a", None);
    let world = &mut mixed.clients.world;
    world.send(&join_heartbeat("new", &["x"])).unwrap();
    let result = world
        .coordinator
        .join(context(&world.image, world.now), &join);
    assert!(matches!(result, Err(GroupError::ProtocolMismatch { .. })));
}

#[test]
fn new_classic_member_gets_its_id_before_its_subscription_is_parsed() {
    let mut mixed = mixed_group(&["a"], false, 0);
    mixed.clients.custom_metadata = Some(vec![7]);
    let mut join = mixed.clients.request("a", None);
    let world = &mut mixed.clients.world;
    world.send(&join_heartbeat("new", &["x"])).unwrap();
    let context = context(&world.image, world.now);
    let result = world.coordinator.join(context, &join);
    assert!(matches!(result, Err(GroupError::MemberIdRequired { .. })));
    join.member = Some(join.generated_member_id.clone());
    let result = world.coordinator.join(context, &join);
    assert!(matches!(result, Err(GroupError::NoCommonProtocol { .. })));
}
