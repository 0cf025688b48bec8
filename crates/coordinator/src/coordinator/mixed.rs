//! Classic members in a consumer group (the migration of KIP-848).
//!
//! A classic group is upgraded when the first member of the consumer protocol joins, and downgraded
//! when the last one leaves. In between, classic members receive their assignment as soon as they
//! join, and a heartbeat error makes them rejoin when it changes. The [`MigrationPolicy`] can forbid either
//! conversion.

use super::Coordinator;
use crate::classic::{self, to_topic_partitions};
use crate::consumer::{self, ConsumerGroup};
use crate::groups::Changes;
use crate::offsets::delete_group_metadata;
use crate::reconcile::{CurrentAssignment, MemberState};
use crate::records::{MemberSubscription, Payload, assignment_for};
use crate::timers::Timer;
use crate::{
    ClassicJoin, ClassicResponse, ClassicSender, ClassicSync, Completion, Context, Decision,
    GroupError, GroupId, Heartbeat, Join, MemberEpoch, MemberId, MigrationPolicy, Subscription,
    Sync,
};

impl Coordinator {
    /// Returns whether the group is a consumer group that has members.
    pub(super) fn is_active_consumer_group(&self, id: &GroupId) -> bool {
        self.consumer_group(id)
            .is_some_and(|group| !group.members.is_empty())
    }

    fn consumer_group(&self, id: &GroupId) -> Option<&ConsumerGroup> {
        Some(&self.groups.get(id)?.consumer)
    }

    /// Returns the records that upgrade a classic group so that a member of the consumer protocol
    /// can join. They are empty if there are no classic members.
    pub(super) fn prepare_upgrade(
        &self,
        context: Context<'_>,
        request: &Heartbeat,
    ) -> Result<Vec<Payload>, GroupError> {
        let id = &request.group;
        let Some(group) = self
            .classic
            .get(id)
            .filter(|group| !group.members.is_empty())
        else {
            return Ok(Vec::new());
        };
        if request.epoch != MemberEpoch::JOIN {
            // Only a member that joins can convert the group.
            return Err(GroupError::UnknownGroup { group: id.clone() });
        }
        let rejection = |reason| GroupError::UpgradeRejected {
            group: id.clone(),
            reason,
        };
        if !self.settings.migration_policy.allows_upgrade() {
            return Err(rejection("online upgrade is disabled"));
        }
        let payloads = classic::upgrade_to_consumer(group, context.image).map_err(rejection)?;
        // A rejected join must not upgrade the group, so try it on a copy first.
        let mut scratch = self.groups.clone_group(id);
        let mut trial = Changes::new(&mut scratch);
        for payload in &payloads {
            trial.write(id, payload.clone());
        }
        consumer::heartbeat(
            &mut trial,
            context,
            &self.settings,
            request,
            None,
            consumer::AssignmentTiming::Immediate,
        )?;
        Ok(payloads)
    }

    /// Drops the classic state of an upgraded group, and fails its pending requests so that the
    /// members rejoin.
    pub(super) fn remove_classic_state(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
    ) -> Vec<Completion> {
        let Some(mut group) = self.classic.remove(id) else {
            return Vec::new();
        };
        self.timers.clear(&Timer::JoinPhase(id.clone()));
        self.timers.clear(&Timer::SyncPhase(id.clone()));
        for member in &group.pending_members {
            let timer = Timer::Session(id.clone(), member.clone());
            self.timers.clear(&timer);
        }
        let mut completions = Vec::new();
        for (member, member_state) in &mut group.members {
            let waiting = [
                member_state.pending_join.take(),
                member_state.pending_sync.take(),
            ];
            let error = GroupError::RebalanceInProgress { group: id.clone() };
            completions.extend(waiting.into_iter().flatten().map(|waiter| Completion {
                waiter,
                result: Err(error.clone()),
            }));
            self.renew_session(context, id, member);
        }
        completions
    }

    /// Downgrades the group to a classic group if all remaining members use the classic protocol.
    pub(super) fn maybe_downgrade(&mut self, context: Context<'_>, id: &GroupId) -> Decision<()> {
        let allows_downgrade = self.settings.migration_policy.allows_downgrade();
        let group = self.consumer_group(id).filter(|_| allows_downgrade);
        let classic = group.and_then(|group| classic::downgrade_to_classic(group, context.image));
        let Some(classic) = classic else {
            return Decision::empty();
        };
        let mut changes = Changes::new(&mut self.groups);
        for member in classic.members.keys() {
            changes.remove_member(id, member);
            let timer = Timer::Revocation(id.clone(), member.clone());
            self.timers.clear(&timer);
        }
        delete_group_metadata(&mut changes, id);
        let mut decision = changes.into_decision(());
        self.classic.insert(id.clone(), classic);
        decision.extend(self.apply_to_classic_group(
            context,
            id,
            classic::rebalance_after_downgrade,
        ));
        decision
    }

    fn check_accepts_classic_members(&self, id: &GroupId) -> Result<(), GroupError> {
        if self.settings.migration_policy != MigrationPolicy::Disabled {
            return Ok(());
        }
        let (group, existing) = (id.clone(), "consumer");
        Err(GroupError::ProtocolMismatch { group, existing })
    }

    /// Handles the JoinGroup request of a classic member, and responds immediately.
    pub(super) fn join_mixed(
        &mut self,
        context: Context<'_>,
        request: &ClassicJoin,
    ) -> Result<Decision<()>, GroupError> {
        let id = &request.group;
        self.check_accepts_classic_members(id)?;
        let no_common = || GroupError::NoCommonProtocol { group: id.clone() };
        let (protocol, encoded) = request.protocols.first().ok_or_else(no_common)?;
        let group = self.consumer_group(id).ok_or_else(no_common)?;
        if request.protocol_type != "consumer" || !shares_protocol(group, request) {
            return Err(no_common());
        }
        let holder = request
            .instance
            .as_ref()
            .and_then(|it| group.static_member(it));
        let member = match (&request.member, &request.instance) {
            (Some(member), instance) => {
                group.check_instance(id, member, instance.as_ref())?;
                member.clone()
            }
            (None, None) if request.requires_member_id => {
                let member = request.generated_member_id.clone();
                return Err(GroupError::MemberIdRequired { member });
            }
            (None, _) => request.generated_member_id.clone(),
        };
        // As in Kafka, a new member gets its id before its subscription is validated.
        let subscription = MemberSubscription::parse(encoded).ok_or_else(no_common)?;
        let previous = group.current.get(&member).cloned();
        let replaced = holder.filter(|holder| **holder != member).and_then(|it| {
            let current = group.current.get(it)?;
            Some((it.clone(), current.left_temporarily()))
        });
        let heartbeat = as_heartbeat(context, request, &member, subscription, previous.as_ref());
        let mut changes = Changes::new(&mut self.groups);
        if let Some((replaced_member, departed)) = replaced {
            // The previous instance of a static member is replaced even if it has not left.
            changes.write(
                id,
                Payload::Current(replaced_member.clone(), Some(departed)),
            );
            self.timers
                .clear(&Timer::Session(id.clone(), replaced_member));
        }
        let protocols = Some(&request.protocols[..]);
        let settings = &self.settings;
        let reply = consumer::heartbeat(
            &mut changes,
            context,
            settings,
            &heartbeat,
            protocols,
            consumer::AssignmentTiming::Immediate,
        )?;
        let mut decision = changes.into_decision(());
        self.renew_session(context, id, &member);
        self.update_revocation_timer(context.now, id, &member, previous.as_ref());
        let joined = Join {
            member,
            generation: reply.epoch.0,
            protocol_type: request.protocol_type.clone(),
            protocol: protocol.clone(),
            // No member leads, so none computes an assignment.
            leader: MemberId::unchecked(""),
            skips_assignment: false,
            members: Vec::new(),
        };
        decision.completions.push(Completion {
            waiter: request.waiter,
            result: Ok(ClassicResponse::Join(joined)),
        });
        Ok(decision)
    }

    /// Handles the SyncGroup request of a classic member.
    pub(super) fn sync_mixed(
        &mut self,
        context: Context<'_>,
        request: &ClassicSync,
    ) -> Result<Decision<()>, GroupError> {
        let ClassicSender { group, member, .. } = &request.sender;
        let current = self.check_sender(&request.sender)?.clone();
        let target_epoch = self
            .consumer_group(group)
            .map_or(0, ConsumerGroup::target_epoch);
        let metadata = self
            .consumer_group(group)
            .and_then(|it| it.members.get(member));
        let joined_with = metadata.and_then(|it| it.classic_protocols.as_ref()?.first());
        let (protocol, subscription) = joined_with.cloned().unwrap_or_default();
        let differs =
            |sent: &Option<String>, actual: &str| sent.as_ref().is_some_and(|it| it != actual);
        if differs(&request.protocol_type, "consumer") || differs(&request.protocol, &protocol) {
            let group = group.clone();
            return Err(GroupError::NoCommonProtocol { group });
        }
        if current.state != MemberState::Releasing && current.epoch.0 != target_epoch {
            return Err(GroupError::RebalanceInProgress {
                group: group.clone(),
            });
        }
        self.renew_session(context, group, member);
        let synced = Sync {
            protocol_type: request.protocol_type.clone().unwrap_or_default(),
            protocol: request.protocol.clone().unwrap_or_default(),
            assignment: assignment_for(
                &subscription,
                &to_topic_partitions(context.image, &current.assigned),
            ),
        };
        let mut decision = Decision::empty();
        decision.completions.push(Completion {
            waiter: request.waiter,
            result: Ok(ClassicResponse::Sync(synced)),
        });
        Ok(decision)
    }

    /// Handles the heartbeat of a classic member. If its assignment has to change, the member gets
    /// an error and must rejoin within its rebalance timeout.
    pub(super) fn heartbeat_mixed(
        &mut self,
        context: Context<'_>,
        sender: &ClassicSender,
    ) -> Result<Decision<()>, GroupError> {
        self.check_sender(sender)?;
        let ClassicSender { group, member, .. } = sender;
        self.renew_session(context, group, member);
        let consumer_state = self.consumer_group(group);
        if !consumer_state.is_some_and(|consumer_state| consumer_state.can_reconcile(member)) {
            return Ok(Decision::empty());
        }
        let metadata = consumer_state.and_then(|consumer_state| consumer_state.members.get(member));
        let timeout = metadata.map_or(0, |metadata| metadata.rebalance_timeout_ms);
        let timer = Timer::Revocation(group.clone(), member.clone());
        self.timers
            .set_if_absent(timer, context.now.plus_ms(timeout.into()));
        Err(GroupError::RebalanceInProgress {
            group: group.clone(),
        })
    }

    /// Checks the sender's membership and generation, and returns its current assignment.
    fn check_sender(&self, sender: &ClassicSender) -> Result<&CurrentAssignment, GroupError> {
        let ClassicSender { group, member, .. } = sender;
        let unknown = || GroupError::UnknownMember {
            group: group.clone(),
            member: member.clone(),
        };
        let consumer_state = self.consumer_group(group).ok_or_else(unknown)?;
        consumer_state.check_instance(group, member, sender.instance.as_ref())?;
        let current = consumer_state
            .current
            .get(member)
            .filter(|_| consumer_state.is_classic(member));
        let current = current.ok_or_else(unknown)?;
        if current.epoch.0 == sender.generation {
            return Ok(current);
        }
        Err(GroupError::IllegalGeneration {
            group: group.clone(),
            sent: sender.generation,
            current: current.epoch.0,
        })
    }
}

/// Whether all classic members support one of the request's protocols. The group needs a common protocol when
/// it becomes a classic group again.
fn shares_protocol(group: &ConsumerGroup, request: &ClassicJoin) -> bool {
    let supported = || {
        group
            .members
            .values()
            .filter_map(|it| it.classic_protocols.as_ref())
    };
    request.protocols.iter().any(|(name, _)| {
        supported().all(|protocols| protocols.iter().any(|(other, _)| other == name))
    })
}

fn as_heartbeat(
    context: Context<'_>,
    request: &ClassicJoin,
    member: &MemberId,
    subscription: MemberSubscription,
    previous: Option<&CurrentAssignment>,
) -> Heartbeat {
    let owned = subscription.owned.iter();
    let owned = owned.filter_map(|partition| context.image.resolve_partition_id(partition));
    Heartbeat {
        group: request.group.clone(),
        member: member.clone(),
        epoch: previous.map_or(MemberEpoch::JOIN, |previous| previous.epoch),
        instance: request.instance.clone(),
        rack: subscription.rack,
        client: request.client.clone(),
        subscription: Some(Subscription {
            names: subscription.topics,
            pattern: None,
        }),
        // A new member owns no partitions, whatever it reports.
        owned: Some(if previous.is_some() {
            owned.collect()
        } else {
            Vec::new()
        }),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms),
        session_timeout_ms: Some(request.session_timeout_ms),
        assignor: None,
    }
}
