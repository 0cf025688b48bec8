//! [`ClassicGroup`]: a group whose leader computes who reads what.
//!
//! Only what the leader decided is in the log ([`ClassicGroupValue`]); who is just joining is not. A new
//! coordinator takes the last generation for the current one, and members that were joining do so again.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{MonotonicTime, Timestamp, TopicName};

use super::messages::{Joined, Synced, WaiterId};
use crate::records::{ClassicGroupValue, ClassicMemberValue, MemberSubscription};
use crate::{Client, GroupState, InstanceId, MemberId};

/// Members wait for each other for so long at the least, whatever they ask for.
const REBALANCE_MS_MIN: u64 = 1_000;

/// What a classic group is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It has no members.
    Empty,
    /// Members are joining; those that do not in time are left out.
    Joining {
        /// Until when a new group waits for more members, if the last one came lately.
        open_until: MonotonicTime,
        /// When whoever has not joined is left out.
        give_up_at: MonotonicTime,
    },
    /// Who is in is known; the leader computes who reads what.
    Syncing,
    /// Every member knows what it reads.
    Stable,
}

/// A member of a classic group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClassicMember {
    pub(crate) instance: Option<InstanceId>,
    pub(crate) client: Client,
    pub(crate) session_timeout_ms: u32,
    pub(crate) rebalance_timeout_ms: u32,
    pub(crate) protocols: Vec<(String, Vec<u8>)>,
    pub(crate) assignment: Vec<u8>,
    /// Its join that waits for the others.
    pub(crate) joining: Option<WaiterId>,
    /// Its sync that waits for the leader.
    pub(crate) syncing: Option<WaiterId>,
    /// Whether it has asked for its assignment in this generation.
    pub(crate) synced: bool,
}

/// A group whose leader computes who reads what.
#[derive(Debug, Clone)]
pub(crate) struct ClassicGroup {
    pub(crate) phase: Phase,
    pub(crate) generation: i32,
    pub(crate) protocol_type: String,
    pub(crate) protocol: Option<String>,
    pub(crate) leader: Option<MemberId>,
    pub(crate) members: BTreeMap<MemberId, ClassicMember>,
    /// Ids that were given out and have not come back yet.
    pub(crate) expected: BTreeSet<MemberId>,
}

impl ClassicGroup {
    pub(crate) fn new(protocol_type: &str) -> Self {
        Self {
            phase: Phase::Empty,
            generation: 0,
            protocol_type: protocol_type.to_owned(),
            protocol: None,
            leader: None,
            members: BTreeMap::new(),
            expected: BTreeSet::new(),
        }
    }

    /// The group as the log has it.
    pub(crate) fn loaded(value: &ClassicGroupValue) -> Self {
        let protocol = value.protocol.clone().unwrap_or_default();
        let member = |member: &ClassicMemberValue| {
            let ms = |ms| u32::try_from(ms).unwrap_or_default();
            let loaded = ClassicMember {
                instance: member.instance.clone(),
                client: member.client.clone(),
                session_timeout_ms: ms(member.session_timeout_ms),
                rebalance_timeout_ms: ms(member.rebalance_timeout_ms),
                protocols: vec![(protocol.clone(), member.subscription.clone())],
                assignment: member.assignment.clone(),
                joining: None,
                syncing: None,
                synced: true,
            };
            (member.member.clone(), loaded)
        };
        Self {
            phase: if value.members.is_empty() {
                Phase::Empty
            } else {
                Phase::Stable
            },
            generation: value.generation,
            protocol: value.protocol.clone(),
            leader: value.leader.clone(),
            members: value.members.iter().map(member).collect(),
            ..Self::new(&value.protocol_type)
        }
    }

    /// What goes into the log.
    pub(crate) fn value(&self, since: Timestamp) -> ClassicGroupValue {
        let member = |(id, member): (&MemberId, &ClassicMember)| {
            let ms = |ms| i32::try_from(ms).unwrap_or(i32::MAX);
            ClassicMemberValue {
                member: id.clone(),
                instance: member.instance.clone(),
                client: member.client.clone(),
                rebalance_timeout_ms: ms(member.rebalance_timeout_ms),
                session_timeout_ms: ms(member.session_timeout_ms),
                subscription: self.wish(member),
                assignment: member.assignment.clone(),
            }
        };
        ClassicGroupValue {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            since: Some(since),
            members: self.members.iter().map(member).collect(),
        }
    }

    pub(crate) const fn state(&self) -> GroupState {
        match self.phase {
            Phase::Empty => GroupState::Empty,
            Phase::Joining { .. } => GroupState::PreparingRebalance,
            Phase::Syncing => GroupState::CompletingRebalance,
            Phase::Stable => GroupState::Stable,
        }
    }

    /// What a member wants, in the words of the chosen protocol.
    pub(crate) fn wish(&self, member: &ClassicMember) -> Vec<u8> {
        let chosen = |(name, _): &&(String, Vec<u8>)| Some(name) == self.protocol.as_ref();
        member
            .protocols
            .iter()
            .find(chosen)
            .map(|(_, wish)| wish.clone())
            .unwrap_or_default()
    }

    pub(crate) fn holder(&self, instance: &InstanceId) -> Option<&MemberId> {
        self.members
            .iter()
            .find(|(_, member)| member.instance.as_ref() == Some(instance))
            .map(|(id, _)| id)
    }

    /// Whether a member with these protocols can join: all current members must support one of them.
    pub(crate) fn supports(&self, protocol_type: &str, protocols: &[(String, Vec<u8>)]) -> bool {
        let has_same_type = self.members.is_empty() || self.protocol_type == protocol_type;
        let is_shared = |name: &str| self.members.values().all(|member| member.knows(name));
        !protocol_type.is_empty()
            && has_same_type
            && protocols.iter().any(|(name, _)| is_shared(name))
    }

    pub(super) fn clear_assignments(&mut self) {
        for member in self.members.values_mut() {
            member.assignment.clear();
        }
    }

    /// The topics in the members' subscriptions, for a group of consumers.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<TopicName> {
        let protocols = self.members.values().flat_map(|member| &member.protocols);
        let subscriptions = protocols.filter_map(|(_, bytes)| MemberSubscription::read(bytes));
        subscriptions.flat_map(|it| it.topics).collect()
    }

    /// The protocol that most members like best, among those that all know.
    pub(crate) fn elect_protocol(&self) -> Option<String> {
        let known_to_all = |name: &str| self.members.values().all(|member| member.knows(name));
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let mut names = member.protocols.iter().map(|(name, _)| name.as_str());
            if let Some(best) = names.find(|name| known_to_all(name)) {
                *votes.entry(best).or_default() += 1;
            }
        }
        votes
            .into_iter()
            .max_by_key(|(_, votes)| *votes)
            .map(|(name, _)| name.to_owned())
    }

    /// The answer to a member's join in this generation.
    pub(crate) fn joined(&self, member: &MemberId, with_members: bool) -> Joined {
        let is_leader = self.leader.as_ref() == Some(member);
        let all = |(id, other): (&MemberId, &ClassicMember)| {
            (id.clone(), other.instance.clone(), self.wish(other))
        };
        Joined {
            member: member.clone(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone().unwrap_or_default(),
            leader: self.leader.clone().unwrap_or_else(|| member.clone()),
            skips_assignment: false,
            members: if is_leader && with_members {
                self.members.iter().map(all).collect()
            } else {
                Vec::new()
            },
        }
    }

    /// The answer to a member's sync in this generation.
    pub(crate) fn synced(&self, member: &ClassicMember) -> Synced {
        Synced {
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone().unwrap_or_default(),
            assignment: member.assignment.clone(),
        }
    }

    /// How long members wait for each other.
    pub(crate) fn rebalance_timeout_ms(&self) -> u64 {
        let longest = self
            .members
            .values()
            .map(|member| member.rebalance_timeout_ms)
            .max();
        u64::from(longest.unwrap_or_default()).max(REBALANCE_MS_MIN)
    }
}

impl ClassicMember {
    fn knows(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|(name, _)| name == protocol)
    }
}
