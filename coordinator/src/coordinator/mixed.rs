//! Members of the classic protocol in a group whose assignment is computed here (KIP-848's migration).
//!
//! A classic group takes this form when the first member comes that speaks the newer protocol, and its own
//! again when the last such member goes. Meanwhile the members of the classic protocol join and get their
//! share at once; a heartbeat tells them to join again when it has changed.

use trimaran_types::MonotonicTime;

use super::Coordinator;
use crate::classic::{self, names};
use crate::consumer::{self, ConsumerGroup, Current, MemberState};
use crate::groups::Changes;
use crate::offsets::forget_membership;
use crate::records::{Fact, MemberSubscription, assignment_for};
use crate::timers::Timer;
use crate::{
    ClassicAnswer, ClassicJoin, ClassicSender, ClassicSync, Context, Decision, GroupError, GroupId,
    Heartbeat, Joined, MemberEpoch, MemberId, Subscription, Synced, Woken,
};

impl Coordinator {
    /// Whether the group has members whose assignment is computed here.
    pub(super) fn is_computed(&self, id: &GroupId) -> bool {
        self.computed(id)
            .is_some_and(|group| !group.members.is_empty())
    }

    fn computed(&self, id: &GroupId) -> Option<&ConsumerGroup> {
        Some(&self.groups.get(id)?.consumer)
    }

    /// What the log has to say of a classic group's members before one that speaks the newer protocol can
    /// join them; nothing where there are none.
    pub(super) fn take_up_classic(
        &self,
        context: Context<'_>,
        request: &Heartbeat,
    ) -> Result<Vec<Fact>, GroupError> {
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
        let facts = classic::to_computed(group, context.image).ok_or_else(|| {
            GroupError::OtherProtocol {
                group: id.clone(),
                existing: "classic",
            }
        })?;
        // A member that is refused must not have changed the group: it is tried on a copy.
        let mut copy = self.groups.only(id);
        let mut trial = Changes::new(&mut copy);
        for fact in &facts {
            trial.write(id, fact.clone());
        }
        consumer::heartbeat(&mut trial, context, &self.settings, request, None)?;
        Ok(facts)
    }

    /// The group is no classic one any more: who waits in it joins again.
    pub(super) fn end_classic(&mut self, now: MonotonicTime, id: &GroupId) -> Vec<Woken> {
        let Some(mut group) = self.classic.remove(id) else {
            return Vec::new();
        };
        self.timers.clear(&Timer::Joins(id.clone()));
        self.timers.clear(&Timer::Syncs(id.clone()));
        for member in &group.expected {
            let timer = Timer::Session(id.clone(), member.clone());
            self.timers.clear(&timer);
        }
        let mut woken = Vec::new();
        for (member, known) in &mut group.members {
            let waiting = [known.joining.take(), known.syncing.take()];
            let error = GroupError::RebalanceInProgress { group: id.clone() };
            woken.extend(waiting.into_iter().flatten().map(|waiter| Woken {
                waiter,
                answer: Err(error.clone()),
            }));
            self.begin_session(now, id, member);
        }
        woken
    }

    /// When all members that are left speak the classic protocol, one of them assigns again.
    pub(super) fn hand_back(&mut self, context: Context<'_>, id: &GroupId) -> Decision<()> {
        let group = self.computed(id);
        let classic = group.and_then(|group| classic::from_computed(group, context.image));
        let Some(classic) = classic else {
            return Decision::nothing();
        };
        let mut changes = Changes::new(&mut self.groups);
        for member in classic.members.keys() {
            changes.remove_member(id, member);
            let timer = Timer::Release(id.clone(), member.clone());
            self.timers.clear(&timer);
        }
        forget_membership(&mut changes, id);
        let mut decision = changes.decide(());
        self.classic.insert(id.clone(), classic);
        decision.extend(self.act(context, id, classic::begin_anew));
        decision
    }

    /// A member of the classic protocol joins, or joins again. It is answered at once.
    pub(super) fn join_computed(
        &mut self,
        context: Context<'_>,
        request: &ClassicJoin,
    ) -> Result<Decision<()>, GroupError> {
        let id = &request.group;
        let no_common = || GroupError::NoCommonProtocol { group: id.clone() };
        let (protocol, said) = request.protocols.first().ok_or_else(no_common)?;
        let wish = MemberSubscription::read(said).ok_or_else(no_common)?;
        let group = self.computed(id).ok_or_else(no_common)?;
        if request.protocol_type != "consumer" || !shares_protocol(group, request) {
            return Err(no_common());
        }
        let holder = request.instance.as_ref().and_then(|it| group.holder(it));
        let member = match (&request.member, &request.instance) {
            (Some(member), instance) => {
                group.check_instance(id, member, instance.as_ref())?;
                member.clone()
            }
            (None, None) if request.must_know_its_id => {
                let member = request.fresh_member.clone();
                return Err(GroupError::MemberIdRequired { member });
            }
            (None, _) => request.fresh_member.clone(),
        };
        let before = group.current.get(&member).cloned();
        let replaced = holder.filter(|holder| **holder != member).and_then(|it| {
            let current = group.current.get(it)?;
            Some((it.clone(), current.away()))
        });
        let heartbeat = as_heartbeat(context, request, &member, wish, before.as_ref());
        let mut changes = Changes::new(&mut self.groups);
        if let Some((last_run, away)) = replaced {
            // The last run of a static member is not asked.
            changes.write(id, Fact::Current(last_run.clone(), Some(away)));
            self.timers.clear(&Timer::Session(id.clone(), last_run));
        }
        let protocols = Some(&request.protocols[..]);
        let settings = &self.settings;
        let reply = consumer::heartbeat(&mut changes, context, settings, &heartbeat, protocols)?;
        let mut decision = changes.decide(());
        self.begin_session(context.now, id, &member);
        self.follow_release(context.now, id, &member, before.as_ref());
        let joined = Joined {
            member,
            generation: reply.epoch.0,
            protocol_type: request.protocol_type.clone(),
            protocol: protocol.clone(),
            // No member leads, so none computes an assignment.
            leader: MemberId::unchecked(""),
            skips_assignment: false,
            members: Vec::new(),
        };
        decision.woken.push(Woken {
            waiter: request.waiter,
            answer: Ok(ClassicAnswer::Joined(joined)),
        });
        Ok(decision)
    }

    /// A member of the classic protocol asks what it is to read.
    pub(super) fn sync_computed(
        &mut self,
        context: Context<'_>,
        request: &ClassicSync,
    ) -> Result<Decision<()>, GroupError> {
        let ClassicSender { group, member, .. } = &request.sender;
        let current = self.check_sender(&request.sender)?.clone();
        let target_epoch = self.computed(group).map_or(0, ConsumerGroup::target_epoch);
        let metadata = self.computed(group).and_then(|it| it.members.get(member));
        let joined_with = metadata.and_then(|it| it.classic.as_ref()?.first());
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
        self.begin_session(context.now, group, member);
        let synced = Synced {
            protocol_type: request.protocol_type.clone().unwrap_or_default(),
            protocol: request.protocol.clone().unwrap_or_default(),
            assignment: assignment_for(&subscription, &names(context.image, &current.assigned)),
        };
        let mut decision = Decision::nothing();
        decision.woken.push(Woken {
            waiter: request.waiter,
            answer: Ok(ClassicAnswer::Synced(synced)),
        });
        Ok(decision)
    }

    /// A member of the classic protocol is alive. It is told to join again when that would change what it
    /// reads, and has its rebalance timeout for that.
    pub(super) fn heartbeat_computed(
        &mut self,
        context: Context<'_>,
        sender: &ClassicSender,
    ) -> Result<Decision<()>, GroupError> {
        self.check_sender(sender)?;
        let ClassicSender { group, member, .. } = sender;
        self.begin_session(context.now, group, member);
        let known = self.computed(group);
        if !known.is_some_and(|known| known.can_move(member)) {
            return Ok(Decision::nothing());
        }
        let metadata = known.and_then(|known| known.members.get(member));
        let timeout = metadata.map_or(0, |metadata| metadata.rebalance_timeout_ms);
        let timer = Timer::Release(group.clone(), member.clone());
        self.timers
            .begin(timer, context.now.plus_ms(timeout.into()));
        Err(GroupError::RebalanceInProgress {
            group: group.clone(),
        })
    }

    /// What a member holds that acts in its own generation.
    fn check_sender(&self, sender: &ClassicSender) -> Result<&Current, GroupError> {
        let ClassicSender { group, member, .. } = sender;
        let unknown = || GroupError::UnknownMember {
            group: group.clone(),
            member: member.clone(),
        };
        let known = self.computed(group).ok_or_else(unknown)?;
        known.check_instance(group, member, sender.instance.as_ref())?;
        let current = known
            .current
            .get(member)
            .filter(|_| known.is_classic(member));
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
    let supported = || group.members.values().filter_map(|it| it.classic.as_ref());
    request.protocols.iter().any(|(name, _)| {
        supported().all(|protocols| protocols.iter().any(|(other, _)| other == name))
    })
}

fn as_heartbeat(
    context: Context<'_>,
    request: &ClassicJoin,
    member: &MemberId,
    wish: MemberSubscription,
    before: Option<&Current>,
) -> Heartbeat {
    let held = wish.held.iter();
    let held = held.filter_map(|partition| context.image.id_of(partition));
    Heartbeat {
        group: request.group.clone(),
        member: member.clone(),
        epoch: before.map_or(MemberEpoch::JOIN, |before| before.epoch),
        instance: request.instance.clone(),
        rack: wish.rack,
        client: request.client.clone(),
        subscription: Some(Subscription {
            names: wish.topics,
            pattern: None,
        }),
        // Who is new holds nothing, whatever it says.
        owned: Some(if before.is_some() {
            held.collect()
        } else {
            Vec::new()
        }),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms),
        session_timeout_ms: Some(request.session_timeout_ms),
        assignor: None,
    }
}
