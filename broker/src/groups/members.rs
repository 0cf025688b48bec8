//! Members that send heartbeats of their own, in groups whose assignment is computed here.

use std::collections::BTreeSet;

use trimaran_coordinator::{Heartbeat, HeartbeatReply, Leave, Subscription, TopicPattern};
use trimaran_types::TopicName;

use super::shard::Shard;
use crate::coordination::CoordinationError;

/// What a member says of its subscription. What it leaves out stays as it was.
#[derive(Debug, Clone, Default)]
pub struct SubscriptionChange {
    /// The topics by name.
    pub names: Option<BTreeSet<TopicName>>,
    /// A pattern, or that there is none any more.
    pub pattern: Option<Option<TopicPattern>>,
}

impl Shard {
    /// Takes a member's heartbeat. HTTP consumers of the same group follow at once, so that nobody waits for
    /// their partitions.
    pub fn member_beats(
        &mut self,
        mut request: Heartbeat,
        change: SubscriptionChange,
    ) -> Result<HeartbeatReply, CoordinationError> {
        if change.names.is_some() || change.pattern.is_some() {
            let before = self.groups.subscription(&request.group, &request.member);
            let before = before.cloned().unwrap_or_default();
            request.subscription = Some(Subscription {
                names: change.names.unwrap_or(before.names),
                pattern: change.pattern.unwrap_or(before.pattern),
            });
        }
        let mut reply = self.try_decide(|groups, context| groups.heartbeat(context, &request))?;
        let written = self.written.len();
        self.settle(&request.group);
        // HTTP consumers may just have released the partitions that this member waits for.
        if !reply.settled && self.written.len() > written {
            let again = Heartbeat {
                epoch: reply.epoch,
                subscription: None,
                owned: None,
                ..request
            };
            let later = self.try_decide(|groups, context| groups.heartbeat(context, &again))?;
            let assignment_changed = reply.assignment_changed || later.assignment_changed;
            reply = HeartbeatReply {
                assignment_changed,
                ..later
            };
        }
        Ok(reply)
    }

    /// Takes a member's leave.
    pub fn member_leaves(&mut self, request: &Leave) -> Result<(), CoordinationError> {
        self.try_decide(|groups, context| groups.leave(context, request))?;
        self.settle(&request.group);
        Ok(())
    }
}
