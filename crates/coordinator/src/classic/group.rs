//! [`ClassicGroup`]: the in-memory state of a classic group.
//!
//! Only completed rebalances are persisted ([`ClassicGroupValue`]), not joins in progress. A new
//! coordinator resumes at the last persisted generation, and members that were joining retry.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{MonotonicTime, Timestamp, TopicName};

use super::messages::{Join, Sync, WaiterId};
use crate::records::{ClassicGroupValue, ClassicMemberValue, MemberSubscription};
use crate::{Client, GroupState, InstanceId, MemberId};

/// Lower bound of the rebalance timeout, whatever the members request.
const REBALANCE_MS_MIN: u64 = 1_000;

/// The rebalance phase of a classic group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RebalancePhase {
    /// The group has no members.
    Empty,
    /// The group is waiting for members to join, and removes those that miss the deadline.
    Joining {
        /// The end of the initial rebalance delay, during which a new group waits for more members.
        open_until: MonotonicTime,
        /// When members that have not joined are removed.
        deadline: MonotonicTime,
    },
    /// Membership is settled, and the group is waiting for the leader's assignment.
    Syncing,
    /// The leader has submitted the assignment.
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
    /// The member's JoinGroup request, while it waits for the other members.
    pub(crate) pending_join: Option<WaiterId>,
    /// The member's SyncGroup request, while it waits for the leader.
    pub(crate) pending_sync: Option<WaiterId>,
    /// Whether the member has sent SyncGroup in this generation.
    pub(crate) synced: bool,
}

/// A group whose leader computes the assignment.
#[derive(Debug, Clone)]
pub(crate) struct ClassicGroup {
    pub(crate) phase: RebalancePhase,
    pub(crate) generation: i32,
    pub(crate) protocol_type: String,
    pub(crate) protocol: Option<String>,
    pub(crate) leader: Option<MemberId>,
    pub(crate) members: BTreeMap<MemberId, ClassicMember>,
    /// Member ids that were assigned to clients that have not rejoined with them yet.
    pub(crate) pending_members: BTreeSet<MemberId>,
}

impl ClassicGroup {
    pub(crate) fn new(protocol_type: &str) -> Self {
        Self {
            phase: RebalancePhase::Empty,
            generation: 0,
            protocol_type: protocol_type.to_owned(),
            protocol: None,
            leader: None,
            members: BTreeMap::new(),
            pending_members: BTreeSet::new(),
        }
    }

    /// Restores a group from its persisted record.
    pub(crate) fn from_record(value: &ClassicGroupValue) -> Self {
        let protocol = value.protocol.clone().unwrap_or_default();
        let member = |member: &ClassicMemberValue| {
            let ms = |ms| u32::try_from(ms).unwrap_or_default();
            let loaded_member = ClassicMember {
                instance: member.instance.clone(),
                client: member.client.clone(),
                session_timeout_ms: ms(member.session_timeout_ms),
                rebalance_timeout_ms: ms(member.rebalance_timeout_ms),
                protocols: vec![(protocol.clone(), member.subscription.clone())],
                assignment: member.assignment.clone(),
                pending_join: None,
                pending_sync: None,
                synced: true,
            };
            (member.member.clone(), loaded_member)
        };
        Self {
            phase: if value.members.is_empty() {
                RebalancePhase::Empty
            } else {
                RebalancePhase::Stable
            },
            generation: value.generation,
            protocol: value.protocol.clone(),
            leader: value.leader.clone(),
            members: value.members.iter().map(member).collect(),
            ..Self::new(&value.protocol_type)
        }
    }

    /// Returns the record value that persists the group.
    pub(crate) fn to_record(&self, since: Timestamp) -> ClassicGroupValue {
        let member = |(id, member): (&MemberId, &ClassicMember)| {
            let ms = |ms| i32::try_from(ms).unwrap_or(i32::MAX);
            ClassicMemberValue {
                member: id.clone(),
                instance: member.instance.clone(),
                client: member.client.clone(),
                rebalance_timeout_ms: ms(member.rebalance_timeout_ms),
                session_timeout_ms: ms(member.session_timeout_ms),
                subscription: self.selected_metadata(member),
                assignment: member.assignment.clone(),
            }
        };
        ClassicGroupValue {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            state_timestamp: Some(since),
            members: self.members.iter().map(member).collect(),
        }
    }

    pub(crate) const fn state(&self) -> GroupState {
        match self.phase {
            RebalancePhase::Empty => GroupState::Empty,
            RebalancePhase::Joining { .. } => GroupState::PreparingRebalance,
            RebalancePhase::Syncing => GroupState::CompletingRebalance,
            RebalancePhase::Stable => GroupState::Stable,
        }
    }

    /// Returns the member's metadata (its subscription) for the selected protocol.
    pub(crate) fn selected_metadata(&self, member: &ClassicMember) -> Vec<u8> {
        let chosen = |(name, _): &&(String, Vec<u8>)| Some(name) == self.protocol.as_ref();
        member
            .protocols
            .iter()
            .find(chosen)
            .map(|(_, metadata)| metadata.clone())
            .unwrap_or_default()
    }

    pub(crate) fn static_member(&self, instance: &InstanceId) -> Option<&MemberId> {
        self.members
            .iter()
            .find(|(_, member)| member.instance.as_ref() == Some(instance))
            .map(|(id, _)| id)
    }

    /// Whether a member with these protocols can join: all current members must support one of them.
    pub(crate) fn supports(&self, protocol_type: &str, protocols: &[(String, Vec<u8>)]) -> bool {
        let has_same_type = self.members.is_empty() || self.protocol_type == protocol_type;
        let is_shared = |name: &str| {
            self.members
                .values()
                .all(|member| member.supports_protocol(name))
        };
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
        let subscriptions = protocols.filter_map(|(_, bytes)| MemberSubscription::parse(bytes));
        subscriptions.flat_map(|it| it.topics).collect()
    }

    /// Returns the protocol that most members prefer, among those that all support.
    pub(crate) fn elect_protocol(&self) -> Option<String> {
        let supported_by_all = |name: &str| {
            self.members
                .values()
                .all(|member| member.supports_protocol(name))
        };
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let mut names = member.protocols.iter().map(|(name, _)| name.as_str());
            if let Some(preferred) = names.find(|name| supported_by_all(name)) {
                *votes.entry(preferred).or_default() += 1;
            }
        }
        votes
            .into_iter()
            .max_by_key(|(_, votes)| *votes)
            .map(|(name, _)| name.to_owned())
    }

    /// Builds the member's JoinGroup response for the current generation.
    pub(crate) fn join_response(&self, member: &MemberId, with_members: bool) -> Join {
        let is_leader = self.leader.as_ref() == Some(member);
        let member_entry = |(id, other): (&MemberId, &ClassicMember)| {
            (
                id.clone(),
                other.instance.clone(),
                self.selected_metadata(other),
            )
        };
        Join {
            member: member.clone(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone().unwrap_or_default(),
            leader: self.leader.clone().unwrap_or_else(|| member.clone()),
            skips_assignment: false,
            members: if is_leader && with_members {
                self.members.iter().map(member_entry).collect()
            } else {
                Vec::new()
            },
        }
    }

    /// Builds the member's SyncGroup response for the current generation.
    pub(crate) fn sync_response(&self, member: &ClassicMember) -> Sync {
        Sync {
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone().unwrap_or_default(),
            assignment: member.assignment.clone(),
        }
    }

    /// Returns how long a rebalance waits for members: the largest of their timeouts.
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
    fn supports_protocol(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|(name, _)| name == protocol)
    }
}
