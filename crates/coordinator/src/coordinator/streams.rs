//! The coordinator's entry points for streams groups (KIP-1071).

use std::collections::btree_map::Entry;

use trimaran_metadata::MetadataImage;
use trimaran_types::{MonotonicTime, TopicName};

use super::Coordinator;
use crate::groups::Changes;
use crate::offsets::delete_group_metadata;
use crate::reconcile::CurrentAssignment;
use crate::records::{Payload, StreamsPayload};
use crate::streams::{self, ActiveGroup, HeartbeatOperation, Layout, StreamsGroup};
use crate::timers::Timer;
use crate::{
    Context, Decision, GroupError, GroupId, Leave, MemberEpoch, MemberId, StreamsGroupDescription,
    StreamsHeartbeat, StreamsHeartbeatReply, StreamsLeave,
};

impl Coordinator {
    /// Handles the heartbeat of a member that joins or stays in a streams group. An empty classic group
    /// becomes a streams group, and keeps its offsets.
    ///
    /// # Errors
    /// See [`GroupError`]. A rejected heartbeat leaves the state unchanged.
    pub fn streams_heartbeat(
        &mut self,
        context: Context<'_>,
        request: &StreamsHeartbeat,
    ) -> Result<Decision<StreamsHeartbeatReply>, GroupError> {
        let StreamsHeartbeat {
            group: id, member, ..
        } = request;
        if request.epoch == MemberEpoch::JOIN {
            self.check_convertible_to_streams(id)?;
        } else {
            self.existing_streams_group(id)?;
        }
        let group = self.groups.streams(id);
        let size_max = self.settings.streams_group_size_max;
        let mut admission =
            streams::admit(group, self.streams.get(id), context, size_max, request)?;
        let previous_release = group.current.get(member);
        let previous_release = previous_release.and_then(CurrentAssignment::releasing_epoch);
        let defaults = &self.settings.streams_defaults;
        let settings = defaults.for_group(context.image, id.as_str());
        if let Some(activated) = admission.activated.take() {
            self.streams.insert(id.clone(), activated);
            let timer = Timer::InitialRebalance(id.clone());
            self.start_delay(timer, context.now, settings.initial_rebalance_delay_ms);
        }
        let delay = self.assignment_delay(id);
        let mut changes = Changes::new(&mut self.groups);
        if !changes.streams(id).exists() {
            delete_group_metadata(&mut changes, id);
        }
        let operation = HeartbeatOperation {
            changes: &mut changes,
            active: self.streams.entry(id.clone()).or_default(),
            settings: &settings,
            request,
            delay,
        };
        let reply = operation.run(&admission);
        let mut decision = changes.into_decision(reply);
        decision.completions = self.remove_classic_state(context, id);
        if decision.rebalances > 0 {
            let timer = Timer::AssignmentInterval(id.clone());
            self.start_delay(timer, context.now, settings.assignment_interval_ms);
        }
        self.restart_streams_timers(context, id, member, previous_release);
        Ok(decision)
    }

    /// Removes a member from a streams group. The tasks of a static member that leaves temporarily stay
    /// reserved until its session expires.
    ///
    /// # Errors
    /// Fails if there is no such group or member.
    pub fn streams_leave(
        &mut self,
        context: Context<'_>,
        request: &StreamsLeave,
    ) -> Result<Decision<()>, GroupError> {
        let Leave {
            group: id,
            member,
            instance,
            temporary,
        } = &request.leave;
        let group = self.existing_streams_group(id)?;
        let current = group.sender_assignment(id, member, instance.as_ref())?;
        let departed = current.left_temporarily();
        if let Some(active) = self.streams.get_mut(id)
            && request.requests_shutdown
        {
            active.shutdown_requester.get_or_insert(member.clone());
        }
        if !*temporary || instance.is_none() {
            return Ok(self.remove_members(context, id, vec![member.clone()]));
        }
        self.timers
            .clear(&Timer::Revocation(id.clone(), member.clone()));
        let mut changes = Changes::new(&mut self.groups);
        let current = StreamsPayload::Current(member.clone(), Some(departed));
        changes.write(id, Payload::Streams(current));
        Ok(changes.into_decision(()))
    }

    /// Describes a streams group with its topology and tasks.
    ///
    /// # Errors
    /// Fails if the group does not exist or has another type.
    pub fn describe_streams_group(
        &self,
        image: &MetadataImage,
        id: &GroupId,
    ) -> Result<StreamsGroupDescription, GroupError> {
        let group = self.existing_streams_group(id)?;
        let layout = layout_of(group, image);
        Ok(streams::describe(group, self.streams.get(id), &layout))
    }

    /// Returns the streams groups whose members get no tasks, each with the reason.
    pub fn stalled_streams_groups(&self) -> Vec<(GroupId, String)> {
        let groups = self.streams.iter();
        groups
            .filter_map(|(id, active)| Some((id.clone(), active.layout.obstacle()?.to_owned())))
            .collect()
    }

    fn existing_streams_group(&self, id: &GroupId) -> Result<&StreamsGroup, GroupError> {
        let group = self.groups.streams(id);
        if group.exists() {
            Ok(group)
        } else if self.contains(id) {
            Err(GroupError::NotStreamsGroup { group: id.clone() })
        } else {
            Err(GroupError::UnknownGroup { group: id.clone() })
        }
    }

    /// As in Kafka, a consumer group keeps its type even while it is empty.
    fn check_convertible_to_streams(&self, id: &GroupId) -> Result<(), GroupError> {
        let group = self.groups.get(id);
        if self.classic_member_count(id) > 0 || group.is_some_and(|group| group.consumer.exists()) {
            return Err(GroupError::NotStreamsGroup { group: id.clone() });
        }
        Ok(())
    }

    /// Returns the name of the setting that delays the group's next assignment, if one does.
    fn assignment_delay(&self, id: &GroupId) -> Option<&'static str> {
        let is_running = |timer: fn(GroupId) -> Timer| self.timers.is_running(&timer(id.clone()));
        if is_running(Timer::InitialRebalance) {
            Some("initial rebalance delay")
        } else {
            is_running(Timer::AssignmentInterval).then_some("assignment interval")
        }
    }

    fn start_delay(&mut self, timer: Timer, now: MonotonicTime, delay_ms: u32) {
        if delay_ms > 0 {
            self.timers.set(timer, now.plus_ms(delay_ms.into()));
        }
    }

    /// Renews a member's session, and starts its revocation timer once for each epoch in which it has
    /// tasks to release.
    fn restart_streams_timers(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        member: &MemberId,
        previous_release: Option<MemberEpoch>,
    ) {
        let defaults = &self.settings.streams_defaults;
        let settings = defaults.for_group(context.image, id.as_str());
        let expiry = context.now.plus_ms(settings.session_timeout_ms.into());
        self.timers
            .set(Timer::Session(id.clone(), member.clone()), expiry);
        let group = self.groups.streams(id);
        let release = group.current.get(member);
        let release = release.and_then(CurrentAssignment::releasing_epoch);
        let timer = Timer::Revocation(id.clone(), member.clone());
        if release.is_none() {
            self.timers.clear(&timer);
        } else if release != previous_release {
            let properties = group.members.get(member);
            let timeout_ms = properties.map_or(0, |member| member.rebalance_timeout_ms);
            self.timers
                .set(timer, context.now.plus_ms(timeout_ms.into()));
        }
    }

    /// Removes members that left or timed out. Unknown ones, such as replaced static members, are ignored.
    pub(super) fn remove_streams_members(
        &mut self,
        context: Context<'_>,
        id: &GroupId,
        mut members: Vec<MemberId>,
    ) -> Decision<()> {
        let group = self.groups.streams(id);
        members.sort();
        members.dedup();
        members.retain(|member| group.members.contains_key(member));
        if members.is_empty() {
            return Decision::empty();
        }
        if let Entry::Occupied(mut active) = self.streams.entry(id.clone()) {
            if members.len() == group.members.len() {
                active.remove();
                self.timers.clear(&Timer::InitialRebalance(id.clone()));
                self.timers.clear(&Timer::AssignmentInterval(id.clone()));
            } else {
                let active = active.get_mut();
                active.positions.retain(|id, _| !members.contains(id));
                if group.has_endpoints() {
                    active.invalidate_endpoints();
                }
            }
        }
        let mut changes = Changes::new(&mut self.groups);
        streams::remove_members(&mut changes, context.wall_time, id, &members);
        changes.into_decision(())
    }

    /// Rebuilds the soft state of the groups that have members, and restarts their sessions.
    pub(super) fn load_streams_groups(&mut self, context: Context<'_>) -> Decision<()> {
        let groups = self.groups.iter();
        let groups = groups.filter(|(_, group)| group.streams.exists());
        let ids: Vec<GroupId> = groups.map(|(id, _)| id.clone()).collect();
        let mut decision = Decision::empty();
        for id in ids {
            let group = self.groups.streams(&id);
            let members: Vec<MemberId> = group.members.keys().cloned().collect();
            let has_other_type = self
                .groups
                .get(&id)
                .is_some_and(|group| group.classic.is_some() || group.consumer.exists());
            if has_other_type {
                // An earlier release, which skips the records of streams groups, has reused the id.
                let mut changes = Changes::new(&mut self.groups);
                streams::remove_members(&mut changes, context.wall_time, &id, &members);
                changes.delete_streams_metadata(&id);
                decision.extend(changes.into_decision(()));
            } else if !members.is_empty() {
                // The members know epochs of the previous coordinator, which this one must not repeat.
                let clock = i32::try_from(context.wall_time.0 & i64::from(i32::MAX));
                let active = ActiveGroup {
                    layout: layout_of(group, context.image),
                    endpoints_epoch: clock.ok().filter(|_| group.has_endpoints()).unwrap_or(0),
                    ..ActiveGroup::default()
                };
                self.streams.insert(id.clone(), active);
                for member in &members {
                    self.restart_streams_timers(context, &id, member, None);
                }
            }
        }
        decision
    }

    /// Derives the tasks of the groups that use `topics` again. Their next heartbeats rebalance them.
    pub(super) fn refresh_streams_layouts(&mut self, image: &MetadataImage, topics: &[&TopicName]) {
        for (id, active) in &mut self.streams {
            let group = self.groups.streams(id);
            let mut used = group.topology.iter().flat_map(|topology| topology.topics());
            if used.any(|topic| topics.contains(&topic)) {
                active.layout = layout_of(group, image);
                if group.has_endpoints() {
                    active.invalidate_endpoints();
                }
            }
        }
    }
}

fn layout_of(group: &StreamsGroup, image: &MetadataImage) -> Layout {
    let topology = group.topology.as_ref();
    topology.map_or_else(Layout::default, |topology| Layout::new(topology, image))
}
