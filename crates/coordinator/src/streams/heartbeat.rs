//! The handling of a heartbeat: [`admit`] validates it, and [`HeartbeatOperation`] applies it. Members
//! that leave or time out go through [`remove_members`].

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_metadata::settings::StreamsGroupSettings;
use trimaran_types::Timestamp;

use super::assignor::{Candidate, StandbyPolicy, TaskSpec, assign};
use super::{
    ActiveGroup, EndpointPartitions, Layout, StatusCode, StreamsEpoch, StreamsGroup,
    StreamsHeartbeat, StreamsHeartbeatReply, StreamsMember, StreamsStatus, Task, TaskOffsets,
    TaskRole, Tasks, Topology,
};
use crate::groups::Changes;
use crate::reconcile::{CurrentAssignment, Target, UNSETTLED_INTERVAL_MS, next_assignment};
use crate::records::{Payload, StreamsPayload};
use crate::{Context, GroupError, GroupId, MemberEpoch, MemberId};

/// A heartbeat that the group accepts.
#[derive(Debug)]
pub(crate) struct Admission {
    /// The group's topology, which is the sender's if the group has no members.
    topology: Arc<Topology>,
    /// The static member that has left temporarily, and that the sender replaces.
    predecessor: Option<MemberId>,
    /// The soft state of a group that had no members.
    pub(crate) activated: Option<ActiveGroup>,
}

/// Validates a heartbeat without changing any state. `active` is `None` if the group has no members.
pub(crate) fn admit(
    group: &StreamsGroup,
    active: Option<&ActiveGroup>,
    context: Context<'_>,
    size_max: usize,
    request: &StreamsHeartbeat,
) -> Result<Admission, GroupError> {
    let mut predecessor = None;
    if request.epoch == MemberEpoch::JOIN {
        predecessor = admit_joiner(group, size_max, request)?;
    } else {
        let instance = request.instance.as_ref();
        let current = group.sender_assignment(&request.group, &request.member, instance)?;
        let owned = request.owned.as_deref();
        let owned = owned.map(|owned| with_promotions(owned, &current.assigned));
        current.check_heartbeat_epoch(&request.member, request.epoch, owned.as_deref())?;
    }
    // No instance of an empty group runs the stored topology, so the first member may replace it.
    let stored = group
        .topology
        .as_ref()
        .filter(|_| !group.members.is_empty());
    let topology = match (stored, &request.topology) {
        (Some(stored), Some(sent)) if !stored.admits(sent) => {
            let reason = "Topology updates are not supported yet.".to_owned();
            return Err(GroupError::InvalidStreamsRequest { reason });
        }
        (Some(stored), _) => Arc::clone(stored),
        (None, Some(sent)) => Arc::new(sent.clone()),
        (None, None) => {
            let missing = "its topology";
            return Err(GroupError::IncompleteJoin { missing });
        }
    };
    let activated = active.is_none().then(|| ActiveGroup {
        layout: Layout::new(&topology, context.image),
        ..ActiveGroup::default()
    });
    if let Some(ActiveGroup { layout, .. }) = active.or(activated.as_ref()) {
        layout.check_topology()?;
        check_owned_tasks(group, layout, request)?;
    }
    Ok(Admission {
        topology,
        predecessor,
        activated,
    })
}

/// Counts a standby task as active if it has been promoted, because the member may have missed that reply.
fn with_promotions(owned: &[Task], assigned: &Tasks) -> Vec<Task> {
    let promote = |task: &Task| {
        let active = assigned.get(&task.id.with_role(TaskRole::Active));
        active.unwrap_or(task).clone()
    };
    owned.iter().map(promote).collect()
}

/// Returns the static member that a joining member replaces, if there is one.
fn admit_joiner(
    group: &StreamsGroup,
    size_max: usize,
    request: &StreamsHeartbeat,
) -> Result<Option<MemberId>, GroupError> {
    if let Some(instance) = &request.instance
        && let Some(holder) = group.static_member(instance)
        && *holder != request.member
    {
        let epoch = group.current.get(holder).map(|current| current.epoch);
        if epoch == Some(MemberEpoch::LEFT_TEMPORARILY) {
            return Ok(Some(holder.clone()));
        }
        return Err(GroupError::UnreleasedInstance {
            group: request.group.clone(),
            instance: instance.clone(),
            holder: holder.clone(),
        });
    }
    if !group.members.contains_key(&request.member) && group.members.len() >= size_max {
        return Err(GroupError::GroupFull {
            group: request.group.clone(),
            limit: size_max,
        });
    }
    Ok(None)
}

/// Rejects a task that does not exist, unless the member still holds it from a topic that was deleted.
fn check_owned_tasks(
    group: &StreamsGroup,
    layout: &Layout,
    request: &StreamsHeartbeat,
) -> Result<(), GroupError> {
    let current = group.current.get(&request.member);
    let is_unknown = |task: &&Task| {
        !layout.contains(&task.id) && !current.is_some_and(|current| current.holds(task))
    };
    let mut owned = request.owned.iter().flatten();
    let Some(task) = owned.find(is_unknown).filter(|_| layout.is_ready()) else {
        return Ok(());
    };
    let subtopology = &task.id.subtopology;
    let reason = match layout.task_count(subtopology) {
        None => format!("Subtopology {subtopology} does not exist in the topology."),
        Some(count) => format!(
            "Task {} for subtopology {subtopology} is invalid. Number of tasks for this subtopology: {count}",
            task.id.partition
        ),
    };
    Err(GroupError::InvalidStreamsRequest { reason })
}

/// The application of an admitted heartbeat.
#[derive(Debug)]
pub(crate) struct HeartbeatOperation<'a, 'b> {
    pub(crate) changes: &'a mut Changes<'b>,
    pub(crate) active: &'a mut ActiveGroup,
    pub(crate) settings: &'a StreamsGroupSettings,
    pub(crate) request: &'a StreamsHeartbeat,
    /// The name of the setting that delays the next assignment, if one does.
    pub(crate) delay: Option<&'static str>,
}

impl HeartbeatOperation<'_, '_> {
    pub(crate) fn run(mut self, admission: &Admission) -> StreamsHeartbeatReply {
        let topology = &admission.topology;
        if self.group().topology.as_ref() != Some(topology) {
            self.write(StreamsPayload::Topology(Some(Arc::clone(topology))));
        }
        let has_new_member = self.update_member(admission.predecessor.as_ref());
        self.update_soft_state();
        self.update_epoch(topology, has_new_member);
        if self.group().has_stale_target() && self.delay.is_none() {
            self.assign_tasks(topology);
        }
        let tasks = self.reconcile();
        let statuses = self.statuses(topology);
        let knows_endpoints = self.request.endpoints_epoch == self.active.endpoints_epoch;
        let current = self.group().current.get(&self.request.member);
        StreamsHeartbeatReply {
            epoch: current.map_or(0, |current| current.epoch.0),
            heartbeat_interval_ms: self.heartbeat_interval_ms(),
            task_offset_interval_ms: self.settings.task_offset_interval_ms,
            acceptable_recovery_lag: self.settings.acceptable_recovery_lag,
            statuses,
            tasks,
            endpoints_epoch: self.active.endpoints_epoch,
            endpoints: (!knows_endpoints).then(|| self.endpoints(topology)),
            missing_topics: self.active.layout.missing_topics.clone(),
        }
    }

    fn group(&self) -> &StreamsGroup {
        self.changes.streams(&self.request.group)
    }

    fn write(&mut self, payload: StreamsPayload) {
        let group = &self.request.group;
        self.changes.write(group, Payload::Streams(payload));
    }

    /// Stores the sender's properties, and returns whether they call for a new assignment.
    fn update_member(&mut self, predecessor: Option<&MemberId>) -> bool {
        let request = self.request;
        let members = &self.group().members;
        let previous = members.get(predecessor.unwrap_or(&request.member)).cloned();
        let updated = merge_member(previous.clone().unwrap_or_default(), request);
        let previous_endpoint = previous
            .as_ref()
            .and_then(|member| member.endpoint.as_ref());
        if previous_endpoint != updated.endpoint.as_ref() {
            self.active.invalidate_endpoints();
        }
        let needs_assignment = previous.as_ref().is_none_or(|previous| {
            previous.topology_epoch != updated.topology_epoch
                || previous.process != updated.process
                || previous.rack != updated.rack
                || previous.tags != updated.tags
        });
        if let Some(predecessor) = predecessor {
            let target = self.group().target(predecessor).clone();
            write_member_tombstones(self.changes, &request.group, predecessor);
            self.active.positions.remove(predecessor);
            self.write(StreamsPayload::Target(request.member.clone(), Some(target)));
        }
        if predecessor.is_some() || previous.as_ref() != Some(&updated) {
            let member = request.member.clone();
            self.write(StreamsPayload::Member(member, Some(updated)));
        }
        needs_assignment
    }

    fn update_soft_state(&mut self) {
        let request = self.request;
        if request.requests_shutdown && self.active.shutdown_requester.is_none() {
            self.active.shutdown_requester = Some(request.member.clone());
        }
        if request.task_offsets.is_none() && request.task_end_offsets.is_none() {
            return;
        }
        let layout = &self.active.layout;
        let of_known_tasks = |offsets: &TaskOffsets| {
            let mut offsets = offsets.clone();
            offsets.retain(|task, _| layout.contains(task));
            offsets
        };
        let positions = self.active.positions.entry(request.member.clone());
        let positions = positions.or_default();
        if let Some(offsets) = &request.task_offsets {
            positions.offsets = of_known_tasks(offsets);
        }
        if let Some(offsets) = &request.task_end_offsets {
            positions.end_offsets = of_known_tasks(offsets);
        }
    }

    /// Raises the group epoch if an input of the assignment has changed.
    fn update_epoch(&mut self, topology: &Topology, has_new_member: bool) {
        let layout = &self.active.layout;
        let mut next = StreamsEpoch {
            epoch: self.group().epoch(),
            topics_hash: layout.topics_hash(),
            ready_topology_epoch: layout.is_ready().then_some(topology.epoch),
            assignment_settings: self.settings.assignment_settings(),
            empty_since: None,
        };
        if has_new_member || self.group().epoch.as_ref() != Some(&next) {
            next.epoch = next.epoch.saturating_add(1);
            self.write(StreamsPayload::Epoch(Some(next)));
        }
    }

    /// Computes the target assignment. It is empty until the topics are ready.
    fn assign_tasks(&mut self, topology: &Topology) {
        let layout = &self.active.layout;
        let tasks = layout.tasks().filter(|_| layout.is_ready()).map(|id| {
            let changelogs = &topology.subtopologies[&id.subtopology].changelog_topics;
            let is_stateful = !changelogs.is_empty();
            TaskSpec { id, is_stateful }
        });
        let tasks: Vec<TaskSpec> = tasks.collect();
        let group = self.group();
        let candidates = group.members.iter().map(|(id, member)| Candidate {
            member,
            previous: group.target(id),
            offsets: self.active.positions.get(id).map(|known| &known.offsets),
        });
        let candidates: Vec<Candidate<'_>> = candidates.collect();
        let policy = StandbyPolicy {
            replicas: self.settings.standby_replicas,
            tags: &self.settings.rack_aware_tags,
        };
        let targets = group
            .members
            .keys()
            .zip(assign(&tasks, &candidates, policy));
        let changed: Vec<(MemberId, Tasks)> = targets
            .filter(|(id, target)| group.target(id) != target)
            .map(|(id, target)| (id.clone(), target))
            .collect();
        let epoch = group.epoch();
        for (member, target) in changed {
            self.write(StreamsPayload::Target(member, Some(target)));
        }
        self.write(StreamsPayload::TargetEpoch(Some(epoch)));
        self.changes.count_rebalance();
    }

    /// Moves the sender one step towards its target, and returns its tasks if the reply must have them.
    fn reconcile(&mut self) -> Option<Tasks> {
        let member = &self.request.member;
        let group = self.group();
        let previous = group.current.get(member);
        let is_joining = self.request.epoch == MemberEpoch::JOIN;
        // A member that has missed a reply reports its tasks, which then differ from its assignment.
        let lacks_tasks = previous.is_none_or(|current| {
            let owned = self.request.owned.as_ref();
            let owned = owned.map(|owned| owned.iter().cloned().collect::<Tasks>());
            current.epoch != self.request.epoch
                || owned.is_some_and(|owned| owned != current.assigned)
        });
        if let Some(current) = previous.filter(|current| current.is_settled(group.target_epoch())) {
            return lacks_tasks.then(|| current.assigned.clone());
        }
        let owned = if is_joining {
            Some(&[][..])
        } else {
            self.request.owned.as_deref()
        };
        let joining = CurrentAssignment::joining();
        let start = previous.unwrap_or(&joining);
        let next = next_tasks(group, member, start, owned);
        let has_new_tasks = next.assigned != start.assigned;
        let tasks = (lacks_tasks || has_new_tasks).then(|| next.assigned.clone());
        let properties = group.members.get(member);
        let has_endpoint = properties.is_some_and(|member| member.endpoint.is_some());
        if previous != Some(&next) {
            self.write(StreamsPayload::Current(member.clone(), Some(next)));
        }
        if has_new_tasks && has_endpoint {
            self.active.invalidate_endpoints();
        }
        tasks
    }

    /// Returns a short interval while the sender waits for tasks that are about to become available.
    fn heartbeat_interval_ms(&self) -> u32 {
        let group = self.group();
        let current = group.current.get(&self.request.member);
        let is_settled = current.is_some_and(|current| current.is_settled(group.target_epoch()));
        let interval_ms = self.settings.heartbeat_interval_ms;
        // Clients derive from the interval how long they wait for a missing source topic.
        if !self.active.layout.is_ready() || (is_settled && !group.has_stale_target()) {
            interval_ms
        } else {
            interval_ms.min(UNSETTLED_INTERVAL_MS)
        }
    }

    /// Returns the statuses in Kafka's order and words, which applications log.
    fn statuses(&self, topology: &Topology) -> Vec<StreamsStatus> {
        let mut statuses = Vec::new();
        let Some(member) = self.group().members.get(&self.request.member) else {
            return statuses;
        };
        let status = |code, detail| StreamsStatus { code, detail };
        if member.topology_epoch < topology.epoch {
            let detail = format!(
                "The member's topology epoch {} is behind the group's topology epoch {}.",
                member.topology_epoch, topology.epoch
            );
            statuses.push(status(StatusCode::StaleTopology, detail));
        }
        if let Some(delay) = self.delay.filter(|_| self.group().has_stale_target()) {
            let detail = format!("Assignment delayed due to the configured {delay}.");
            statuses.push(status(StatusCode::AssignmentDelayed, detail));
        }
        statuses.extend(self.active.layout.status().cloned());
        if let Some(requester) = &self.active.shutdown_requester {
            let detail = format!(
                "Streams group member {requester} encountered a fatal error and requested a shutdown \
                 for the entire application."
            );
            statuses.push(status(StatusCode::ShutdownApplication, detail));
        }
        let tags = self.settings.rack_aware_tags.iter().map(String::as_str);
        let missing: Vec<&str> = tags.filter(|tag| !member.tags.contains_key(*tag)).collect();
        if !missing.is_empty() {
            let detail = format!(
                "Missing required client tags for rack-aware standby assignment: [{}]. Configure \
                 them via 'client.tag.<tagKey>' in your Streams config.",
                missing.join(", ")
            );
            statuses.push(status(StatusCode::MissingClientTags, detail));
        }
        statuses
    }

    fn endpoints(&self, topology: &Topology) -> Vec<EndpointPartitions> {
        let group = self.group();
        let endpoints = group.members.iter().filter_map(|(id, member)| {
            let mut partitions = EndpointPartitions {
                endpoint: member.endpoint.clone()?,
                active: BTreeMap::new(),
                standby: BTreeMap::new(),
            };
            for task in group.assigned(id) {
                let topics = match task.role {
                    TaskRole::Active => &mut partitions.active,
                    TaskRole::Standby => &mut partitions.standby,
                };
                for (topic, source) in self.active.layout.partitions_of(topology, &task.id) {
                    let indexes = topics.entry(topic.clone()).or_default();
                    indexes.insert(source.partition);
                }
            }
            Some(partitions)
        });
        endpoints.collect()
    }
}

/// Runs one step of the reconciliation. A replica changes its role in place, so that the member keeps its
/// state: a standby stays until it is promoted, and an active task is demoted as it is revoked.
fn next_tasks(
    group: &StreamsGroup,
    member: &MemberId,
    current: &CurrentAssignment<Task>,
    owned: Option<&[Task]>,
) -> CurrentAssignment<Task> {
    let standby_of = |task: &Task| task.id.with_role(TaskRole::Standby);
    let is_active = |task: &&Task| task.role == TaskRole::Active;
    let target = group.target(member);
    let promotions = target.iter().filter(is_active).map(standby_of);
    let promotions: Tasks = promotions
        .filter(|standby| current.assigned.contains(standby))
        .collect();
    let step = Target {
        epoch: group.target_epoch(),
        units: &(target | &promotions),
    };
    let mut next = next_assignment(current, &step, owned, |task| group.is_blocked(task, member));
    for standby in promotions {
        let active = standby.id.with_role(TaskRole::Active);
        if next.assigned.contains(&active) {
            next.assigned.remove(&standby);
        }
    }
    let demotions = next.releasing.iter().filter(is_active).map(standby_of);
    let demotions: Tasks = demotions
        .filter(|standby| target.contains(standby))
        .collect();
    next.assigned.extend(demotions);
    // Only active tasks commit offsets, so only their epochs are stored.
    next.assignment_epochs
        .retain(|task, _| task.role == TaskRole::Active);
    next
}

/// Merges a heartbeat into a member's previous properties.
fn merge_member(previous: StreamsMember, request: &StreamsHeartbeat) -> StreamsMember {
    let is_joining = request.epoch == MemberEpoch::JOIN;
    let topology_epoch = request.topology.as_ref().map(|topology| topology.epoch);
    let timeout_ms = request.rebalance_timeout_ms;
    let previous_endpoint = previous.endpoint.filter(|_| !is_joining);
    StreamsMember {
        instance: request.instance.clone().or(previous.instance),
        rack: request.rack.clone().or(previous.rack),
        client: request.client.clone(),
        rebalance_timeout_ms: timeout_ms.unwrap_or(previous.rebalance_timeout_ms),
        topology_epoch: topology_epoch.unwrap_or(previous.topology_epoch),
        process: request.process.clone().unwrap_or(previous.process),
        endpoint: request.endpoint.clone().or(previous_endpoint),
        tags: request.tags.clone().unwrap_or(previous.tags),
    }
}

/// Removes members and raises the group epoch. The next heartbeat computes the assignment.
pub(crate) fn remove_members(
    changes: &mut Changes<'_>,
    wall_time: Timestamp,
    id: &GroupId,
    members: &[MemberId],
) {
    for member in members {
        write_member_tombstones(changes, id, member);
    }
    let group = changes.streams(id);
    let epoch = group.epoch().saturating_add(1);
    let is_empty = group.members.is_empty();
    let next = StreamsEpoch {
        epoch,
        empty_since: is_empty.then_some(wall_time),
        ..group.epoch.clone().unwrap_or_default()
    };
    changes.write(id, Payload::Streams(StreamsPayload::Epoch(Some(next))));
    if is_empty {
        let target_epoch = StreamsPayload::TargetEpoch(Some(epoch));
        changes.write(id, Payload::Streams(target_epoch));
    }
}

fn write_member_tombstones(changes: &mut Changes<'_>, id: &GroupId, member: &MemberId) {
    for tombstone in [
        StreamsPayload::Current(member.clone(), None),
        StreamsPayload::Target(member.clone(), None),
        StreamsPayload::Member(member.clone(), None),
    ] {
        changes.write(id, Payload::Streams(tombstone));
    }
}
