//! Clients of the classic protocol, for tests: each does what the protocol wants of it next.

use std::collections::BTreeMap;

use trimaran_types::TopicPartition;

use crate::records::{MemberSubscription, assigned, assignment_bytes};
use crate::test_world::{World, context, group, member, partition};
use crate::{
    ClassicAnswer, ClassicJoin, ClassicLeave, ClassicSender, ClassicSync, Client, GroupDescription,
    GroupError, Joined, MemberId, WaiterId, Woken,
};

/// Where a client is in the protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum At {
    /// It has to join, with the id that it has been given.
    Outside(Option<MemberId>),
    Joining(WaiterId, Option<MemberId>),
    Joined(Joined),
    Syncing(WaiterId, Joined),
    In(Joined),
}

/// A client, and what it reads.
#[derive(Debug, Clone)]
pub(crate) struct ClassicClient {
    pub(crate) at: At,
    pub(crate) reads: Vec<TopicPartition>,
    /// Whether it goes on reading while it joins again (Kafka's cooperative assignors).
    keeps: bool,
}

/// The clients of the group "g", by name. Those of the newer protocol are the world's own.
pub(crate) struct Clients {
    pub(crate) world: World,
    pub(crate) classic: BTreeMap<&'static str, ClassicClient>,
    /// What they say instead of a subscription, as those do that are no consumers.
    pub(crate) other_words: Option<Vec<u8>>,
    requests: u64,
}

impl Clients {
    pub(crate) fn new(names: &[&'static str]) -> Self {
        let mut clients = Self {
            world: World::new(&[("x", 6)]),
            classic: BTreeMap::new(),
            other_words: None,
            requests: 0,
        };
        for name in names {
            clients.come(name, false);
        }
        clients
    }

    pub(crate) fn come(&mut self, name: &'static str, keeps: bool) {
        let client = ClassicClient {
            at: At::Outside(None),
            reads: Vec::new(),
            keeps,
        };
        self.classic.insert(name, client);
    }

    /// What a client sends that joins with the id that it has been given.
    pub(crate) fn request(&mut self, name: &str, id: Option<MemberId>) -> ClassicJoin {
        self.requests += 1;
        let client = self.classic.get(name).filter(|client| client.keeps);
        let says = subscription(client.map_or(&[], |client| &client.reads));
        ClassicJoin {
            group: group("g"),
            member: id,
            fresh_member: member(&format!("{name}-{}", self.requests)),
            must_know_its_id: true,
            may_skip_assignment: false,
            instance: None,
            client: Client::default(),
            protocol_type: "consumer".to_owned(),
            protocols: vec![("range".to_owned(), self.other_words.clone().unwrap_or(says))],
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 30_000,
            waiter: WaiterId(self.requests),
        }
    }

    pub(crate) fn sender(joined: &Joined) -> ClassicSender {
        ClassicSender {
            group: group("g"),
            member: joined.member.clone(),
            instance: None,
            generation: joined.generation,
        }
    }

    /// The client sends this, and is told what came of it, now or later.
    pub(crate) fn join(&mut self, name: &'static str, request: &ClassicJoin) {
        let client = self.classic.get_mut(name).unwrap();
        if !client.keeps {
            client.reads.clear();
        }
        client.at = At::Joining(request.waiter, request.member.clone());
        let context = context(&self.world.image, self.world.now);
        match self.world.coordinator.join(context, request) {
            Ok(decision) => self.world.append(decision),
            Err(GroupError::MemberIdRequired { member }) => client.at = At::Outside(Some(member)),
            Err(_) => {
                client.reads.clear();
                client.at = At::Outside(None);
            }
        }
    }

    /// The client does what the protocol wants of it next.
    pub(crate) fn act(&mut self, name: &'static str) {
        let context = context(&self.world.image, self.world.now);
        let coordinator = &mut self.world.coordinator;
        let (joined, answered) = match self.classic[name].at.clone() {
            At::Joining(..) | At::Syncing(..) => return,
            At::Outside(id) => {
                let request = self.request(name, id);
                self.join(name, &request);
                return self.deliver();
            }
            At::Joined(joined) => {
                self.requests += 1;
                let waiter = WaiterId(self.requests);
                let request = ClassicSync {
                    sender: Self::sender(&joined),
                    protocol_type: None,
                    protocol: Some(joined.protocol.clone()),
                    assignments: assign_partitions(&joined),
                    waiter,
                };
                self.classic.get_mut(name).unwrap().at = At::Syncing(waiter, joined.clone());
                (joined, coordinator.sync(context, &request))
            }
            At::In(joined) => {
                let alive = coordinator.classic_heartbeat(context, &Self::sender(&joined));
                (joined, alive)
            }
        };
        match answered {
            Ok(decision) => self.world.append(decision),
            Err(error) => self.refused(name, &joined, &error),
        }
        self.deliver();
    }

    fn refused(&mut self, name: &str, joined: &Joined, error: &GroupError) {
        let client = self.classic.get_mut(name).unwrap();
        let stays = matches!(error, GroupError::RebalanceInProgress { .. });
        if !stays {
            client.reads.clear();
        }
        client.at = At::Outside(stays.then(|| joined.member.clone()));
    }

    /// Gives the answers to those who wait for them; one that died meanwhile is not missed.
    pub(crate) fn deliver(&mut self) {
        for woken in std::mem::take(&mut self.world.woken) {
            let waits = |client: &&mut ClassicClient| match client.at {
                At::Joining(waiter, _) | At::Syncing(waiter, _) => waiter == woken.waiter,
                _ => false,
            };
            if let Some(client) = self.classic.values_mut().find(waits) {
                client.wake(woken);
            }
        }
    }

    /// Lets time pass; clients are silent meanwhile.
    pub(crate) fn pass(&mut self, ms: u64) {
        self.world.pass(ms);
        self.deliver();
    }

    pub(crate) fn leave(&mut self, name: &'static str) {
        let At::In(joined) = self.classic.remove(name).unwrap().at else {
            panic!("{name} is not in");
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
            match client.at.clone() {
                At::Joining(_, id) => client.at = At::Outside(id),
                At::Syncing(_, joined) => client.at = At::Outside(Some(joined.member)),
                _ => {}
            }
        }
    }

    pub(crate) fn described(&self) -> GroupDescription {
        let described = self.world.coordinator.describe(&group("g"));
        described.expect("the group exists")
    }
}

impl ClassicClient {
    fn wake(&mut self, woken: Woken) {
        self.at = match (self.at.clone(), woken.answer) {
            (_, Ok(ClassicAnswer::Joined(joined))) => At::Joined(joined),
            (At::Syncing(_, joined), Ok(ClassicAnswer::Synced(synced))) => {
                let now = assigned(&synced.assignment).unwrap();
                let lets_go = self.reads.iter().any(|read| !now.contains(read));
                self.reads = now;
                // Who let go of something joins again, so that others hear of it.
                if self.keeps && lets_go {
                    At::Outside(Some(joined.member))
                } else {
                    At::In(joined)
                }
            }
            (At::Syncing(_, joined), Err(GroupError::RebalanceInProgress { .. })) => {
                At::Outside(Some(joined.member))
            }
            (At::Joining(_, id), Err(GroupError::RebalanceInProgress { .. })) => At::Outside(id),
            _ => At::Outside(None),
        };
    }
}

/// Version 1 of a subscription to "x".
fn subscription(reads: &[TopicPartition]) -> Vec<u8> {
    let held = assignment_bytes(reads);
    let held = &held[2..held.len() - 4];
    let topics = [0, 0, 0, 1, 0, 1, b'x', 255, 255, 255, 255];
    [&[0, 1][..], &topics, held].concat()
}

/// The leader deals partitions like cards. What another member still reads comes with the next deal.
fn assign_partitions(joined: &Joined) -> Vec<(MemberId, Vec<u8>)> {
    let count = u32::try_from(joined.members.len()).unwrap();
    let held: Vec<Vec<TopicPartition>> = joined
        .members
        .iter()
        .map(|(.., said)| MemberSubscription::read(said).unwrap_or_default().held)
        .collect();
    let hand = |place: usize| -> Vec<TopicPartition> {
        let own = (0..6).filter(|number| usize::try_from(number % count).unwrap() == place);
        let own = own.map(|number| partition("x", number));
        let is_free = |wanted: &TopicPartition| {
            let mut others = held.iter().enumerate().filter(|(other, _)| *other != place);
            others.all(|(_, held)| !held.contains(wanted))
        };
        own.filter(is_free).collect()
    };
    (0..)
        .zip(&joined.members)
        .map(|(place, (id, ..))| (id.clone(), assignment_bytes(&hand(place))))
        .collect()
}
