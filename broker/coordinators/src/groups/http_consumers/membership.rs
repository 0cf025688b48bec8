//! Group membership of HTTP consumers, whose heartbeats the coordinator sends on their behalf.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_coordinator::{
    Client, GroupError, GroupId, Heartbeat, HeartbeatReply, Leave, MemberEpoch, MemberId,
};
use trimaran_types::{Timestamp, TopicIdPartition};

use super::ConsumerName;
use super::consumer::{ConsumerSubscription, HttpConsumer};
use crate::groups::shard::Shard;

/// The client host reported for HTTP consumers, whose requests may come from any address.
pub const HTTP_HOST: &str = "http";
/// Maximum number of consecutive heartbeats for one member to release partitions, report that, and
/// receive new ones.
const HEARTBEATS_MAX: usize = 8;
/// Maximum number of heartbeat rounds over a group's HTTP consumers. Each round moves some
/// partitions.
const ROUNDS_MAX: usize = 1_000;

impl Shard {
    /// Sends heartbeats for a group's HTTP consumers until none has partitions to release or
    /// receive.
    pub(in crate::groups) fn reconcile_http_consumers(&mut self, group: &GroupId) {
        for _ in 0..ROUNDS_MAX {
            let members = self.groups.members_to_reconcile(group);
            let names = members.iter().map(|member| ConsumerName {
                group: group.clone(),
                instance: member.to_string(),
            });
            let http_members: Vec<_> = names
                .filter(|name| {
                    self.consumers
                        .get(name)
                        .is_some_and(|consumer| consumer.hand_over.is_none())
                })
                .collect();
            if http_members.is_empty() {
                return;
            }
            for name in http_members {
                if let Err(error) = self.send_heartbeat(&name) {
                    tracing::warn!(
                        %error,
                        ?name,
                        "heartbeat of an HTTP consumer failed; retrying on its next poll"
                    );
                }
            }
        }
        tracing::error!(%group, "a consumer group keeps rebalancing; please report this as a bug");
    }

    /// Sends a heartbeat for the consumer and applies the resulting assignment.
    pub(super) fn send_heartbeat(&mut self, name: &ConsumerName) -> Result<(), GroupError> {
        self.restrict_pattern(name);
        for _ in 0..HEARTBEATS_MAX {
            let Some(request) = self.build_heartbeat(name) else {
                return Ok(());
            };
            match self.try_decide(|groups, context| groups.heartbeat(context, &request)) {
                Ok(reply) => {
                    if !self.apply_assignment(name, &reply) {
                        return Ok(());
                    }
                }
                // The member is unknown or fenced, so it drops its partitions and rejoins.
                Err(
                    GroupError::UnknownGroup { .. }
                    | GroupError::UnknownMember { .. }
                    | GroupError::FencedMemberEpoch { .. },
                ) if request.epoch != MemberEpoch::JOIN => {
                    if let Some(consumer) = self.consumers.get_mut(name) {
                        consumer.epoch = None;
                        consumer.hand_over = None;
                        let revoked: Vec<_> = consumer.progress.partitions().collect();
                        self.revoke(name, &revoked);
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn build_heartbeat(&self, name: &ConsumerName) -> Option<Heartbeat> {
        let consumer = self.consumers.get(name)?;
        let ConsumerSubscription::Topics(subscription) = &consumer.subscription else {
            return None;
        };
        Some(Heartbeat {
            group: name.group.clone(),
            member: MemberId::new(&name.instance).ok()?,
            epoch: consumer.epoch.unwrap_or(MemberEpoch::JOIN),
            instance: None,
            rack: None,
            client: Client {
                id: name.instance.clone(),
                host: HTTP_HOST.to_owned(),
            },
            subscription: Some(subscription.clone()),
            owned: Some(consumer.progress.partitions().collect()),
            rebalance_timeout_ms: Some(consumer.rebalance_timeout_ms()),
            session_timeout_ms: Some(consumer.session_timeout_ms()),
            assignor: None,
        })
    }

    /// Applies a heartbeat reply. Returns whether partitions were revoked, which the next heartbeat
    /// must report.
    fn apply_assignment(&mut self, name: &ConsumerName, reply: &HeartbeatReply) -> bool {
        let now = self.now;
        // Use the group's copy of the subscription, which shares its compiled pattern with other
        // members.
        let member = MemberId::new(&name.instance).ok();
        let subscription = member
            .and_then(|member| self.groups.subscription(&name.group, &member))
            .filter(|subscription| subscription.pattern.is_some())
            .cloned();
        let Some(consumer) = self.consumers.get_mut(name) else {
            return false;
        };
        if let (ConsumerSubscription::Topics(own), Some(shared)) =
            (&mut consumer.subscription, subscription)
        {
            *own = shared;
        }
        consumer.epoch = Some(reply.epoch);
        consumer.is_settled = reply.settled;
        consumer.last_heartbeat_at = now;
        let assigned: BTreeSet<TopicIdPartition> = reply.assignment.iter().copied().collect();
        let mut revoked: Vec<_> = consumer
            .progress
            .partitions()
            .filter(|id| !assigned.contains(id))
            .collect();
        self.defer_hand_over(name, &mut revoked);
        if !revoked.is_empty() {
            self.auto_commit(name, &|id| !assigned.contains(id));
            self.revoke(name, &revoked);
        }
        self.add_partitions(name, &assigned);
        !revoked.is_empty()
    }

    /// Revokes partitions from a consumer, and remembers those with delivered but uncommitted records.
    fn revoke(&mut self, name: &ConsumerName, partitions: &[TopicIdPartition]) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        consumer
            .progress
            .retain_existing(|id| self.image.topics.get(id.topic_id).is_some());
        for id in partitions {
            consumer.progress.revoke(*id);
        }
        consumer.notify_changed();
        self.checkpoint(name);
    }

    /// Gives a consumer those of `partitions` that it does not hold yet.
    pub(super) fn add_partitions(
        &mut self,
        name: &ConsumerName,
        partitions: &BTreeSet<TopicIdPartition>,
    ) {
        let holds_all =
            |consumer: &HttpConsumer| partitions.iter().all(|id| consumer.progress.holds(*id));
        let committed = match self.consumers.get(name).is_none_or(holds_all) {
            true => BTreeMap::new(),
            false => self.committed_by_id(&name.group),
        };
        if let Some(consumer) = self.consumers.get_mut(name) {
            // Others may commit the partitions of a manual assignment, so a newer commit must not replace its checkpoint.
            let is_member = consumer.is_member();
            consumer.progress.assign(partitions, |id| {
                committed.get(&id).map(|offset| {
                    (
                        offset.next_offset,
                        if is_member {
                            offset.committed_at
                        } else {
                            Timestamp(0)
                        },
                    )
                })
            });
            consumer.notify_changed();
        }
    }

    /// Clears the consumer's partitions and removes it from its group, if it is a member.
    pub(super) fn leave(&mut self, name: &ConsumerName) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        consumer.progress.retain(|_| false);
        consumer.hand_over = None;
        consumer.notify_changed();
        if !matches!(consumer.subscription, ConsumerSubscription::Topics(_)) {
            return;
        }
        consumer.epoch = None;
        let Ok(member) = MemberId::new(&name.instance) else {
            return;
        };
        let leave = Leave {
            group: name.group.clone(),
            member,
            instance: None,
            temporary: false,
        };
        if let Err(error) = self.try_decide(|groups, context| groups.leave(context, &leave)) {
            tracing::debug!(%error, ?name, "an HTTP consumer had already been removed from its group");
        }
        self.reconcile_http_consumers(&name.group);
    }
}
