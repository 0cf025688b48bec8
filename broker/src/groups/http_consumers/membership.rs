//! The heartbeats of HTTP consumers, sent by the coordinator that keeps them.

use std::collections::BTreeSet;

use trimaran_coordinator::{
    Client, CommittedOffset, GroupError, GroupId, Heartbeat, HeartbeatReply, Leave, MemberEpoch,
    MemberId,
};
use trimaran_types::TopicIdPartition;

use super::ConsumerName;
use super::consumer::{Checkpoint, Interest};
use super::position::HeldPosition;
use crate::groups::shard::Shard;

/// What stands for the host of a member that speaks by requests, which may come from anywhere.
pub(crate) const HTTP_HOST: &str = "http";
/// Heartbeats of one member in a row: it lets go of partitions, says so, and gets others.
const BEATS_MAX: usize = 8;
/// Times that all members of a group are heard again; each time, some partitions find their place.
const ROUNDS_MAX: usize = 1_000;

impl Shard {
    /// Moves partitions among a group's HTTP consumers until none of them has anything to let go of or
    /// to take.
    pub(in crate::groups) fn settle(&mut self, group: &GroupId) {
        for _ in 0..ROUNDS_MAX {
            let members = self.groups.members_to_move(group);
            let named = members.iter().map(|member| ConsumerName {
                group: group.clone(),
                instance: member.to_string(),
            });
            let ours: Vec<_> = named
                .filter(|name| self.consumers.get(name).is_some())
                .collect();
            if ours.is_empty() {
                return;
            }
            for name in ours {
                if let Err(error) = self.beat(&name) {
                    tracing::warn!(
                        %error,
                        ?name,
                        "cannot keep an HTTP consumer in its group; trying again when its client \
                         asks for records"
                    );
                }
            }
        }
        tracing::error!(%group, "a consumer group does not stop rebalancing, please report it");
    }

    /// Sends a consumer's heartbeat, and does what the group says.
    pub(super) fn beat(&mut self, name: &ConsumerName) -> Result<(), GroupError> {
        for _ in 0..BEATS_MAX {
            let Some(request) = self.heartbeat_of(name) else {
                return Ok(());
            };
            match self.try_decide(|groups, context| groups.heartbeat(context, &request)) {
                Ok(reply) => {
                    if !self.take_assignment(name, &reply) {
                        return Ok(());
                    }
                }
                // The group has forgotten it, or counts differently: it begins anew, empty-handed.
                Err(
                    GroupError::UnknownGroup { .. }
                    | GroupError::UnknownMember { .. }
                    | GroupError::FencedMemberEpoch { .. },
                ) if request.epoch != MemberEpoch::JOIN => {
                    if let Some(consumer) = self.consumers.get_mut(name) {
                        consumer.epoch = None;
                        let lost: Vec<_> = consumer.held.keys().copied().collect();
                        self.revoke(name, &lost);
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn heartbeat_of(&self, name: &ConsumerName) -> Option<Heartbeat> {
        let consumer = self.consumers.get(name)?;
        let Interest::Topics(subscription) = &consumer.interest else {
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
            owned: Some(consumer.held.keys().copied().collect()),
            rebalance_timeout_ms: Some(consumer.session_timeout_ms()),
            session_timeout_ms: Some(consumer.session_timeout_ms()),
            assignor: None,
        })
    }

    /// Whether the consumer let go of something, which its next heartbeat has to say.
    fn take_assignment(&mut self, name: &ConsumerName, reply: &HeartbeatReply) -> bool {
        let now = self.now;
        // The group's own copy shares its pattern with those of others.
        let member = MemberId::new(&name.instance).ok();
        let subscription = member
            .and_then(|member| self.groups.subscription(&name.group, &member))
            .filter(|subscription| subscription.pattern.is_some())
            .cloned();
        let Some(consumer) = self.consumers.get_mut(name) else {
            return false;
        };
        if let (Interest::Topics(own), Some(known)) = (&mut consumer.interest, subscription) {
            *own = known;
        }
        consumer.epoch = Some(reply.epoch);
        consumer.is_settled = reply.settled;
        consumer.beat_at = now;
        let assigned: BTreeSet<TopicIdPartition> = reply.assignment.iter().copied().collect();
        let lost: Vec<_> = consumer
            .held
            .keys()
            .filter(|id| !assigned.contains(id))
            .copied()
            .collect();
        if !lost.is_empty() {
            self.auto_commit(name, &|id| !assigned.contains(id));
            self.revoke(name, &lost);
        }
        self.add_partitions(name, &assigned);
        !lost.is_empty()
    }

    /// Takes partitions from a consumer, and remembers those of which its client has uncommitted records.
    fn revoke(&mut self, name: &ConsumerName, partitions: &[TopicIdPartition]) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        for id in partitions {
            let held = consumer.held.remove(id);
            if let Some(end) = held.and_then(|held| held.uncommitted_end()) {
                let known = consumer.revoked.entry(*id).or_insert(end);
                *known = end.max(*known);
            }
        }
        let topics = &self.image.topics;
        consumer
            .revoked
            .retain(|id, _| topics.get(id.topic_id).is_some());
        consumer.has_changed();
        // An older checkpoint would restore stale positions if the partitions came back.
        self.checkpoint(name);
    }

    /// Gives a consumer those of `partitions` that it does not hold yet. They start at the group's committed
    /// offsets, except that the first assignment after a load continues from the checkpoint.
    pub(super) fn add_partitions(
        &mut self,
        name: &ConsumerName,
        partitions: &BTreeSet<TopicIdPartition>,
    ) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        let checkpoint = consumer.restored.take();
        let mut added = partitions.clone();
        added.retain(|id| !consumer.held.contains_key(id));
        consumer.has_changed();
        // The checkpoint may name partitions that were reassigned while no coordinator was running.
        let delivered = checkpoint
            .iter()
            .flat_map(|it| it.delivered.iter().flatten());
        let revoked = delivered.filter(|(id, _)| !partitions.contains(id));
        consumer.revoked.extend(revoked);
        if added.is_empty() {
            return;
        }
        let committed = self.committed_by_id(&name.group);
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        for id in added {
            let committed = committed.get(&id);
            let held = match &checkpoint {
                Some(checkpoint) => restore_position(checkpoint, id, committed),
                None => HeldPosition::starting_at(committed.map(|it| it.next)),
            };
            consumer.held.insert(id, held);
        }
    }

    /// Takes a consumer out of its group, if it is a member.
    pub(super) fn leave(&mut self, name: &ConsumerName) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        consumer.held.clear();
        consumer.revoked.clear();
        consumer.restored = None;
        consumer.has_changed();
        if !matches!(consumer.interest, Interest::Topics(_)) {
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
            returns: false,
        };
        if let Err(error) = self.try_decide(|groups, context| groups.leave(context, &leave)) {
            tracing::debug!(%error, ?name, "an HTTP consumer was no member any more");
        }
        self.settle(&name.group);
    }
}

/// Continues a partition from the checkpoint, or from the group's committed offset if that is newer.
fn restore_position(
    checkpoint: &Checkpoint,
    id: TopicIdPartition,
    committed: Option<&CommittedOffset>,
) -> HeldPosition {
    let mut held = HeldPosition::starting_at(committed.map(|it| it.next));
    let processed = checkpoint.processed.get(&id).copied();
    // Every commit of the consumer is checkpointed. A newer commit therefore comes from another consumer, or from
    // a coordinator of an earlier release, which does not record deliveries.
    let is_outdated =
        processed.is_some() && committed.is_some_and(|it| it.committed_at > checkpoint.written_at);
    if let Some(processed) = processed.filter(|_| !is_outdated) {
        held.seek(processed);
        held.checkpointed_offset = Some(processed);
    }
    match checkpoint.delivered.as_ref().filter(|_| !is_outdated) {
        Some(delivered) => {
            if let Some(position) = delivered.get(&id) {
                held.position = Some(*position);
                held.has_uncommitted_records = true;
            }
        }
        None => {
            held.is_position_uncertain = true;
            held.has_uncommitted_records = held.processed_offset > held.committed_offset;
        }
    }
    held
}
