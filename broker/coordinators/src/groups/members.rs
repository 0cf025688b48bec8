//! Broker-side handling of KIP-848 members, which send their own heartbeats, and the removal of members of any protocol.

use std::collections::BTreeSet;
use std::sync::Arc;

use trimaran_coordinator::{
    ClassicLeave, GroupId, Heartbeat, HeartbeatReply, Leave, Subscription, TopicPattern,
};
use trimaran_types::TopicName;

use super::access::ClientIdentity;
use super::shard::Shard;
use super::{ConsumerName, HTTP_HOST, RemoveMembers};
use crate::runtime::{CoordinationError, Request};

/// The subscription fields of a heartbeat. A field that is `None` keeps its previous value.
#[derive(Debug, Clone, Default)]
pub struct HeartbeatSubscription {
    /// The subscribed topic names.
    pub names: Option<BTreeSet<TopicName>>,
    /// The subscribed pattern. `Some(None)` removes it.
    pub pattern: Option<Option<TopicPattern>>,
}

/// The heartbeat of a member that joins or stays in its group.
#[derive(Debug)]
pub struct ConsumerHeartbeat {
    /// The heartbeat, without its subscription.
    pub heartbeat: Heartbeat,
    /// The changes to the member's subscription.
    pub change: HeartbeatSubscription,
    /// The sender, whose permissions restrict its pattern.
    pub sender: ClientIdentity,
}

impl Request<Shard> for ConsumerHeartbeat {
    type Response = HeartbeatReply;

    fn apply(self, shard: &mut Shard) -> Result<HeartbeatReply, CoordinationError> {
        shard.reject_share_group(&self.heartbeat.group)?;
        shard.consumer_heartbeat(self.heartbeat, self.change, &self.sender)
    }
}

impl Request<Shard> for Leave {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        shard.try_decide(|groups, context| groups.leave(context, &self))?;
        shard.reconcile_http_consumers(&self.group);
        Ok(())
    }
}

/// Removes the members that still own a partition of a deleted topic with one of these names, and returns their groups.
/// They join again, and then fetch their groups' offsets. HTTP consumers stay, because their positions have topic ids.
#[derive(Debug, Clone)]
pub struct RemoveTopicOwners {
    /// The names.
    pub topics: Arc<BTreeSet<TopicName>>,
    /// Whether to only return the groups.
    pub is_dry_run: bool,
}

impl Request<Shard> for RemoveTopicOwners {
    type Response = Vec<GroupId>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let mut groups = Vec::new();
        for (group, owners) in shard.groups.owners_of_deleted(&shard.image, &self.topics) {
            let owners = owners.into_iter().filter(|it| it.client.host != HTTP_HOST);
            let members: Vec<_> = owners
                .map(|it| ClassicLeave {
                    member: it.member,
                    instance: it.instance,
                })
                .collect();
            if members.is_empty() {
                continue;
            }
            groups.push(group.clone());
            if !self.is_dry_run {
                RemoveMembers { group, members }.apply(shard)?;
            }
        }
        Ok(groups)
    }
}

impl Shard {
    /// Removes the Kafka members and the HTTP consumers that are members of a consumer group.
    pub(super) fn remove_all_members(&mut self, group: &GroupId) -> Result<(), CoordinationError> {
        let mut members = Vec::new();
        for member in self
            .groups
            .describe(group)
            .into_iter()
            .flat_map(|it| it.members)
        {
            let name = ConsumerName {
                group: group.clone(),
                instance: member.member.to_string(),
            };
            if self.has_consumer(&name) {
                self.evict_consumer(&name)?;
            } else {
                members.push(ClassicLeave {
                    member: member.member,
                    instance: member.instance,
                });
            }
        }
        let group = group.clone();
        RemoveMembers { group, members }.apply(self).map(drop)
    }

    /// Handles a member's heartbeat. The group's HTTP consumers are reconciled immediately, so that
    /// no member waits for their partitions.
    fn consumer_heartbeat(
        &mut self,
        mut request: Heartbeat,
        change: HeartbeatSubscription,
        sender: &ClientIdentity,
    ) -> Result<HeartbeatReply, CoordinationError> {
        let previous = self.groups.subscription(&request.group, &request.member);
        // Every heartbeat restricts the pattern anew, before the member can receive a partition.
        let has_pattern = previous.is_some_and(|it| it.pattern.is_some());
        if has_pattern || change.names.is_some() || change.pattern.is_some() {
            let previous = previous.cloned().unwrap_or_default();
            let mut pattern = change.pattern.unwrap_or(previous.pattern);
            if let Some(pattern) = &mut pattern {
                let topics = self.visible_topics(pattern, sender);
                pattern.restrict(topics);
            }
            request.subscription = Some(Subscription {
                names: change.names.unwrap_or(previous.names),
                pattern,
            });
        }
        let mut reply = self.try_decide(|groups, context| groups.heartbeat(context, &request))?;
        let written = self.pending_writes.len();
        self.reconcile_http_consumers(&request.group);
        // HTTP consumers may just have released the partitions that this member waits for.
        if !reply.settled && self.pending_writes.len() > written {
            let follow_up = Heartbeat {
                epoch: reply.epoch,
                subscription: None,
                owned: None,
                ..request
            };
            let second_reply =
                self.try_decide(|groups, context| groups.heartbeat(context, &follow_up))?;
            let assignment_changed = reply.assignment_changed || second_reply.assignment_changed;
            reply = HeartbeatReply {
                assignment_changed,
                ..second_reply
            };
        }
        Ok(reply)
    }
}
