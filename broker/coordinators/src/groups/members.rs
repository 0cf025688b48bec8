//! Broker-side handling of KIP-848 members, which send their own heartbeats.

use std::collections::BTreeSet;

use trimaran_coordinator::{Heartbeat, HeartbeatReply, Leave, Subscription, TopicPattern};
use trimaran_types::TopicName;

use super::access::ClientIdentity;
use super::shard::Shard;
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

impl Shard {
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
