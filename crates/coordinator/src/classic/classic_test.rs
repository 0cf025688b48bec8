//! Example-based and randomised tests of the classic protocol, from the clients' point of view.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::test_clients::{ClientState, Clients};
use crate::test_world::{context, group, join_heartbeat, member, partition};
use crate::{
    ClassicJoin, ClassicSender, Committer, GroupError, GroupState, InstanceId, Join, MemberEpoch,
};

impl Clients {
    fn step_all(&mut self) {
        for name in self.classic.keys().copied().collect::<Vec<_>>() {
            self.step(name);
        }
    }

    /// Steps every client once per second, for `seconds` seconds.
    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.step_all();
            self.advance_time(1_000);
        }
    }

    fn state(&self) -> GroupState {
        self.describe().state
    }

    fn joined(&self, name: &str) -> &Join {
        match &self.classic[name].state {
            ClientState::Stable(joined) | ClientState::Joined(joined) => joined,
            other => panic!("{name} is in state {other:?}"),
        }
    }

    /// Returns the sorted partitions that the clients of the latest generation own. A duplicate
    /// means that two clients own a partition.
    fn owned_partitions(&self) -> Vec<u32> {
        let generation = |state: &ClientState| match state {
            ClientState::Stable(joined) => Some(joined.generation),
            _ => None,
        };
        let clients = self.classic.values();
        let newest = clients
            .clone()
            .filter_map(|client| generation(&client.state))
            .max();
        let newest_clients =
            clients.filter(|client| newest.is_some() && generation(&client.state) == newest);
        let owned = newest_clients.flat_map(|client| &client.owned);
        let mut owned: Vec<u32> = owned.map(|it| it.partition.0).collect();
        owned.sort_unstable();
        owned
    }

    fn commit(&mut self, name: &str) -> Result<(), GroupError> {
        let joined = self.joined(name).clone();
        let committer = Committer::Member {
            member: joined.member.clone(),
            epoch: MemberEpoch(joined.generation),
            instance: None,
        };
        self.world.commit(committer, partition("x", 0), 5).map(drop)
    }
}

#[test]
fn members_join_sync_and_own_all_partitions() {
    let mut clients = Clients::new(&["a", "b", "c"]);
    clients.step_all();
    assert_eq!(
        clients.classic["a"].state,
        ClientState::Unjoined(Some(member("a-1"))),
        "the first join only assigns a member id"
    );
    clients.run(3);
    assert_eq!(clients.state(), GroupState::Stable);
    assert_eq!(
        clients.joined("b").generation,
        1,
        "members that start together join the same generation"
    );
    assert_eq!(clients.owned_partitions(), [0, 1, 2, 3, 4, 5]);
    assert_eq!(clients.commit("a"), Ok(()));
    clients.add_client("d", false);
    clients.run(6);
    assert_eq!(
        (
            clients.joined("d").generation,
            clients.owned_partitions().len()
        ),
        (2, 6)
    );
}

#[test]
fn member_is_removed_when_its_session_expires() {
    let mut clients = Clients::new(&["a", "b"]);
    clients.run(4);
    let paused = clients.classic.remove("b").unwrap();
    clients.run(15);
    assert_eq!(clients.joined("a").generation, 2);
    assert_eq!(clients.owned_partitions(), [0, 1, 2, 3, 4, 5]);
    clients.classic.insert("b", paused);
    assert!(matches!(
        clients.commit("b"),
        Err(GroupError::UnknownMember { .. })
    ));
}

#[test]
fn commits_require_the_current_generation() {
    let mut clients = Clients::new(&["a", "b"]);
    clients.run(4);
    let before = clients.classic["a"].clone();
    clients.add_client("c", false);
    clients.step("c");
    clients.step("c");
    assert_eq!(clients.state(), GroupState::PreparingRebalance);
    assert_eq!(
        clients.commit("a"),
        Ok(()),
        "a member may commit before it rejoins"
    );
    clients.run(6);
    let current_client = clients.classic.insert("a", before).unwrap();
    let result = clients.commit("a");
    assert!(matches!(
        result,
        Err(GroupError::IllegalGeneration {
            sent: 1,
            current: 2,
            ..
        })
    ));
    clients.classic.insert("a", current_client);
    let outsider = clients
        .world
        .commit(Committer::Standalone, partition("x", 0), 1);
    assert_eq!(
        outsider,
        Err(GroupError::CommitByNonMember {
            group: group("g"),
            members: 3
        })
    );
}

#[test]
fn new_coordinator_restores_the_last_generation() {
    let mut clients = Clients::new(&["a", "b"]);
    clients.run(4);
    clients.fail_over();
    clients.run(2);
    assert_eq!(
        (clients.state(), clients.joined("a").generation),
        (GroupState::Stable, 1)
    );
    assert_eq!(clients.commit("b"), Ok(()));
}

#[test]
fn static_member_restart_causes_no_rebalance() {
    let mut clients = Clients::new(&["a"]);
    // A cooperative client reports its owned partitions, so its subscription bytes differ on each
    // join.
    clients.add_client("s", true);
    let instance = Some(InstanceId::new("one").unwrap());
    let join = |clients: &mut Clients| {
        let request = ClassicJoin {
            instance: instance.clone(),
            ..clients.request("s", None)
        };
        clients.join("s", &request);
        clients.deliver();
    };
    join(&mut clients);
    clients.run(4);
    let first = clients.joined("s").clone();
    join(&mut clients);
    let second = clients.joined("s").clone();
    assert_eq!(
        (second.generation, second.members.len()),
        (first.generation, 0)
    );
    assert_ne!(second.member, first.member);
    clients.run(2);
    assert_eq!(
        (
            clients.owned_partitions().len(),
            clients.joined("a").generation
        ),
        (6, first.generation)
    );
    let fenced = ClassicSender {
        instance,
        ..Clients::sender(&first)
    };
    let context = context(&clients.world.image, clients.world.now);
    let result = clients
        .world
        .coordinator
        .classic_heartbeat(context, &fenced);
    assert!(matches!(result, Err(GroupError::FencedInstance { .. })));
}

#[test]
fn rejoining_static_leader_keeps_the_assignment() {
    for may_skip_assignment in [false, true] {
        let mut clients = Clients::new(&["a", "b"]);
        let join = |clients: &mut Clients, topic: u8| {
            let mut request = ClassicJoin {
                instance: Some(InstanceId::new("one").unwrap()),
                may_skip_assignment,
                ..clients.request("a", None)
            };
            request.protocols[0].1[8] = topic;
            clients.join("a", &request);
            clients.deliver();
        };
        join(&mut clients, b'x');
        clients.run(4);
        let first = clients.joined("a").clone();
        assert_eq!(first.leader, first.member);
        join(&mut clients, b'x');
        let second = clients.joined("a").clone();
        assert_eq!(second.generation, first.generation);
        assert_eq!(second.skips_assignment, may_skip_assignment);
        let (leader, members) = match may_skip_assignment {
            true => (&second.member, 2),
            false => (&first.member, 0),
        };
        assert_eq!((&second.leader, second.members.len()), (leader, members));
        clients.run(2);
        assert_eq!(clients.owned_partitions().len(), 6);
        // A different topic subscription triggers a rebalance.
        join(&mut clients, b'y');
        assert_eq!(clients.state(), GroupState::PreparingRebalance);
    }
}

#[test]
fn empty_group_can_be_reused_by_either_protocol() {
    let mut clients = Clients::new(&["a"]);
    clients.custom_metadata = Some(vec![7]);
    clients.run(3);
    let consumer = join_heartbeat("new", &["x"]);
    assert!(matches!(
        clients.world.send(&consumer),
        Err(GroupError::UpgradeRejected { .. })
    ));
    clients.commit("a").unwrap();
    clients.leave("a");
    assert_eq!(clients.state(), GroupState::Empty);
    clients.world.join_with(&consumer).unwrap();
    assert_eq!(clients.world.committed(&partition("x", 0)), Some(5));
    clients.add_client("a", false);
    // The first request only obtains a member id.
    clients.step("a");
    clients.step("a");
    assert!(
        matches!(clients.classic["a"].state, ClientState::Unjoined(_)),
        "the group has members of the other protocol"
    );
    clients.advance_time(45_000);
    clients.run(3);
    assert_eq!(
        (clients.state(), clients.owned_partitions().len()),
        (GroupState::Stable, 6)
    );
    assert_eq!(clients.world.committed(&partition("x", 0)), Some(5));
}

#[test]
fn join_without_a_common_protocol_is_rejected() {
    let mut clients = Clients::new(&["a"]);
    clients.run(3);
    let mut join_error = |change: fn(&mut ClassicJoin)| {
        let mut request = clients.request("b", None);
        change(&mut request);
        let context = context(&clients.world.image, clients.world.now);
        clients
            .world
            .coordinator
            .join(context, &request)
            .unwrap_err()
    };
    let no_common = GroupError::NoCommonProtocol { group: group("g") };
    assert_eq!(
        join_error(|join| join.protocols[0].0 = "sticky".to_owned()),
        no_common
    );
    assert_eq!(join_error(|join| join.protocols.clear()), no_common);
    assert_eq!(
        join_error(|join| join.protocol_type = "connect".to_owned()),
        no_common
    );
    let short = join_error(|join| join.session_timeout_ms = 5);
    assert!(matches!(
        short,
        GroupError::InvalidSessionTimeout { sent: 5, .. }
    ));
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        rng_seed: RngSeed::Fixed(13),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn live_members_eventually_own_all_partitions(
        choices in prop::collection::vec((0..12_u8, 0..5_u8, 0..20_u64), 1..120),
    ) {
        let names = ["a", "b", "c", "d", "e"];
        let mut clients = Clients::new(&names[..3]);
        for (action, client_index, amount) in choices {
            let name = names[usize::from(client_index)];
            match action {
                0 => drop(clients.classic.remove(name)),
                1 if !clients.classic.contains_key(name) => clients.add_client(name, false),
                2 => clients.fail_over(),
                3 => clients.advance_time(amount * 1_000),
                4..=6 => clients.advance_time(amount * 50),
                7.. if clients.classic.contains_key(name) => clients.step(name),
                _ => {}
            }
            let read = clients.owned_partitions();
            prop_assert!(read.windows(2).all(|pair| pair[0] != pair[1]), "partition owned twice: {:?}", read);
        }
        clients.run(90);
        if !clients.classic.is_empty() {
            prop_assert_eq!(clients.state(), GroupState::Stable);
            prop_assert_eq!(clients.owned_partitions(), [0, 1, 2, 3, 4, 5]);
        }
    }
}
