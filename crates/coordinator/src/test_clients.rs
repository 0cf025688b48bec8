//! Simulated clients of the classic protocol, for tests.

use std::collections::BTreeMap;

use trimaran_types::TopicPartition;

use crate::records::{MemberSubscription, decode_assignment, encode_assignment};
use crate::test_world::{World, context, group, member, partition};
use crate::{
    ClassicJoin, ClassicLeave, ClassicResponse, ClassicSender, ClassicSync, Client, Completion,
    GroupDescription, GroupError, Join, MemberId, WaiterId,
};

/// A client's state in the classic protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ClientState {
    /// The client has to join. Holds its member id, if it has one.
    Unjoined(Option<MemberId>),
    Joining(WaiterId, Option<MemberId>),
    Joined(Join),
    Syncing(WaiterId, Join),
    Stable(Join),
}

/// A simulated client and the partitions that it owns.
#[derive(Debug, Clone)]
pub(crate) struct ClassicClient {
    pub(crate) state: ClientState,
    pub(crate) owned: Vec<TopicPartition>,
    /// Whether the client keeps its partitions while it rejoins, as with Kafka's cooperative
    /// assignors.
    cooperative: bool,
}

/// The classic clients of group "g", by name. `World` holds the KIP-848 clients.
pub(crate) struct Clients {
    pub(crate) world: World,
    pub(crate) classic: BTreeMap<&'static str, ClassicClient>,
    /// Metadata to send instead of a subscription, to simulate clients that are not consumers.
    pub(crate) custom_metadata: Option<Vec<u8>>,
    requests: u64,
}

impl Clients {
    pub(crate) fn new(names: &[&'static str]) -> Self {
        let mut clients = Self {
            world: World::new(&[("x", 6)]),
            classic: BTreeMap::new(),
            custom_metadata: None,
            requests: 0,
        };
        for name in names {
            clients.add_client(name, false);
        }
        clients
    }

    pub(crate) fn add_client(&mut self, name: &'static str, cooperative: bool) {
        let client = ClassicClient {
            state: ClientState::Unjoined(None),
            owned: Vec::new(),
            cooperative,
        };
        self.classic.insert(name, client);
    }

    /// Builds the client's JoinGroup request with member id `id`.
    pub(crate) fn request(&mut self, name: &str, id: Option<MemberId>) -> ClassicJoin {
        self.requests += 1;
        let client = self.classic.get(name).filter(|client| client.cooperative);
        let metadata = subscription(client.map_or(&[], |client| &client.owned));
        ClassicJoin {
            group: group("g"),
            member: id,
            generated_member_id: member(&format!("{name}-{}", self.requests)),
            requires_member_id: true,
            may_skip_assignment: false,
            instance: None,
            client: Client::default(),
            protocol_type: "consumer".to_owned(),
            protocols: vec![(
                "range".to_owned(),
                self.custom_metadata.clone().unwrap_or(metadata),
            )],
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 30_000,
            waiter: WaiterId(self.requests),
        }
    }

    pub(crate) fn sender(joined: &Join) -> ClassicSender {
        ClassicSender {
            group: group("g"),
            member: joined.member.clone(),
            instance: None,
            generation: joined.generation,
        }
    }

    /// Sends a JoinGroup request. An error is handled at once, a response by `deliver`.
    pub(crate) fn join(&mut self, name: &'static str, request: &ClassicJoin) {
        let client = self.classic.get_mut(name).unwrap();
        if !client.cooperative {
            client.owned.clear();
        }
        client.state = ClientState::Joining(request.waiter, request.member.clone());
        let context = context(&self.world.image, self.world.now);
        match self.world.coordinator.join(context, request) {
            Ok(decision) => self.world.append(decision),
            Err(GroupError::MemberIdRequired { member }) => {
                client.state = ClientState::Unjoined(Some(member))
            }
            Err(_) => {
                client.owned.clear();
                client.state = ClientState::Unjoined(None);
            }
        }
    }

    /// Sends the client's next request: JoinGroup, SyncGroup or Heartbeat.
    pub(crate) fn step(&mut self, name: &'static str) {
        let context = context(&self.world.image, self.world.now);
        let coordinator = &mut self.world.coordinator;
        let (joined, result) = match self.classic[name].state.clone() {
            ClientState::Joining(..) | ClientState::Syncing(..) => return,
            ClientState::Unjoined(id) => {
                let request = self.request(name, id);
                self.join(name, &request);
                return self.deliver();
            }
            ClientState::Joined(joined) => {
                self.requests += 1;
                let waiter = WaiterId(self.requests);
                let request = ClassicSync {
                    sender: Self::sender(&joined),
                    protocol_type: None,
                    protocol: Some(joined.protocol.clone()),
                    assignments: assign_partitions(&joined),
                    waiter,
                };
                self.classic.get_mut(name).unwrap().state =
                    ClientState::Syncing(waiter, joined.clone());
                (joined, coordinator.sync(context, &request))
            }
            ClientState::Stable(joined) => {
                let heartbeat_result =
                    coordinator.classic_heartbeat(context, &Self::sender(&joined));
                (joined, heartbeat_result)
            }
        };
        match result {
            Ok(decision) => self.world.append(decision),
            Err(error) => self.handle_error(name, &joined, &error),
        }
        self.deliver();
    }

    fn handle_error(&mut self, name: &str, joined: &Join, error: &GroupError) {
        let client = self.classic.get_mut(name).unwrap();
        let keeps_membership = matches!(error, GroupError::RebalanceInProgress { .. });
        if !keeps_membership {
            client.owned.clear();
        }
        client.state = ClientState::Unjoined(keeps_membership.then(|| joined.member.clone()));
    }

    /// Delivers completed responses to the waiting clients. Responses for removed clients are
    /// dropped.
    pub(crate) fn deliver(&mut self) {
        for completion in std::mem::take(&mut self.world.completions) {
            let is_waiter = |client: &&mut ClassicClient| match client.state {
                ClientState::Joining(waiter, _) | ClientState::Syncing(waiter, _) => {
                    waiter == completion.waiter
                }
                _ => false,
            };
            if let Some(client) = self.classic.values_mut().find(is_waiter) {
                client.handle_completion(completion);
            }
        }
    }

    /// Advances the clock without sending any request.
    pub(crate) fn advance_time(&mut self, ms: u64) {
        self.world.advance_time(ms);
        self.deliver();
    }

    pub(crate) fn leave(&mut self, name: &'static str) {
        let ClientState::Stable(joined) = self.classic.remove(name).unwrap().state else {
            panic!("{name} is not a stable member");
        };
        let request = ClassicLeave {
            member: joined.member,
            instance: None,
        };
        let context = context(&self.world.image, self.world.now);
        let left = self
            .world
            .coordinator
            .classic_leave(context, &group("g"), &[request]);
        assert_eq!(self.world.append(left), [Ok(())]);
        self.deliver();
    }

    pub(crate) fn fail_over(&mut self) {
        self.world.fail_over();
        for client in self.classic.values_mut() {
            match client.state.clone() {
                ClientState::Joining(_, id) => client.state = ClientState::Unjoined(id),
                ClientState::Syncing(_, joined) => {
                    client.state = ClientState::Unjoined(Some(joined.member))
                }
                _ => {}
            }
        }
    }

    pub(crate) fn describe(&self) -> GroupDescription {
        let description = self.world.coordinator.describe(&group("g"));
        description.expect("the group exists")
    }
}

impl ClassicClient {
    fn handle_completion(&mut self, completion: Completion) {
        self.state = match (self.state.clone(), completion.result) {
            (_, Ok(ClassicResponse::Join(joined))) => ClientState::Joined(joined),
            (ClientState::Syncing(_, joined), Ok(ClassicResponse::Sync(synced))) => {
                let assignment = decode_assignment(&synced.assignment).unwrap();
                let revoked_any = self.owned.iter().any(|read| !assignment.contains(read));
                self.owned = assignment;
                // A client that revoked partitions rejoins, so that they can be reassigned.
                if self.cooperative && revoked_any {
                    ClientState::Unjoined(Some(joined.member))
                } else {
                    ClientState::Stable(joined)
                }
            }
            (ClientState::Syncing(_, joined), Err(GroupError::RebalanceInProgress { .. })) => {
                ClientState::Unjoined(Some(joined.member))
            }
            (ClientState::Joining(_, id), Err(GroupError::RebalanceInProgress { .. })) => {
                ClientState::Unjoined(id)
            }
            _ => ClientState::Unjoined(None),
        };
    }
}

/// Encodes a version 1 subscription to topic "x".
fn subscription(owned: &[TopicPartition]) -> Vec<u8> {
    let owned_bytes = encode_assignment(owned);
    let owned_bytes = &owned_bytes[2..owned_bytes.len() - 4];
    let topics = [0, 0, 0, 1, 0, 1, b'x', 255, 255, 255, 255];
    [&[0, 1][..], &topics, owned_bytes].concat()
}

/// Assigns partitions round-robin. A partition that another member still owns is withheld until the
/// next rebalance.
fn assign_partitions(joined: &Join) -> Vec<(MemberId, Vec<u8>)> {
    let count = u32::try_from(joined.members.len()).unwrap();
    let held: Vec<Vec<TopicPartition>> = joined
        .members
        .iter()
        .map(|(.., metadata)| {
            MemberSubscription::parse(metadata)
                .unwrap_or_default()
                .owned
        })
        .collect();
    let assignment_for = |index: usize| -> Vec<TopicPartition> {
        let own = (0..6).filter(|number| usize::try_from(number % count).unwrap() == index);
        let own = own.map(|number| partition("x", number));
        let is_free = |candidate: &TopicPartition| {
            let mut others = held.iter().enumerate().filter(|(other, _)| *other != index);
            others.all(|(_, held)| !held.contains(candidate))
        };
        own.filter(is_free).collect()
    };
    (0..)
        .zip(&joined.members)
        .map(|(index, (id, ..))| (id.clone(), encode_assignment(&assignment_for(index))))
        .collect()
}
