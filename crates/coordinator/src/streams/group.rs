//! [`StreamsGroup`], the persistent state of a streams group, and [`ActiveGroup`], its soft state.
//!
//! As in a consumer group, each field of the persistent state holds the latest record of its key.
//!
//! Invariants: no task is active on two members, and no process has two replicas of a task.

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_types::{Timestamp, TopicName, TopicPartition};

use super::{Endpoint, Layout, Task, TaskId, TaskOffsets, TaskRole, Tasks, Topology};
use crate::offsets::CommitKind;
use crate::reconcile::CurrentAssignment;
use crate::{
    Client, Committer, GroupError, GroupId, GroupState, InstanceId, MemberEpoch, MemberId,
    OffsetCommit, instance,
};

/// The epoch of a group and of its empty assignment before the first member joins, as in Kafka.
const INITIAL_EPOCH: i32 = 1;

static NO_TASKS: Tasks = Tasks::new();

/// A group whose members run the tasks of one topology.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct StreamsGroup {
    pub(crate) epoch: Option<StreamsEpoch>,
    pub(crate) topology: Option<Arc<Topology>>,
    pub(crate) target_epoch: Option<i32>,
    pub(crate) members: BTreeMap<MemberId, StreamsMember>,
    pub(crate) targets: BTreeMap<MemberId, Tasks>,
    pub(crate) current: BTreeMap<MemberId, CurrentAssignment<Task>>,
}

/// The group epoch, with the inputs of the assignment other than the members.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct StreamsEpoch {
    pub(crate) epoch: i32,
    /// See [`Layout::topics_hash`].
    pub(crate) topics_hash: i64,
    /// The epoch of the topology if its topics are ready.
    pub(crate) ready_topology_epoch: Option<i32>,
    /// The group settings that affect the assignment.
    pub(crate) assignment_settings: BTreeMap<String, String>,
    /// When the group became empty, if it has no members.
    pub(crate) empty_since: Option<Timestamp>,
}

/// The properties that a member has sent.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StreamsMember {
    /// The group instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The member's rack.
    pub rack: Option<String>,
    /// The client id and host.
    pub client: Client,
    /// How long the member may take to release tasks.
    pub rebalance_timeout_ms: u32,
    /// The epoch of the member's topology.
    pub topology_epoch: i32,
    /// The instance of the application that runs the member.
    pub process: String,
    /// The address at which that instance serves interactive queries.
    pub endpoint: Option<Endpoint>,
    /// The instance's `client.tag.*` settings.
    pub tags: BTreeMap<String, String>,
}

/// What a member has reported about its local state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TaskPositions {
    /// How far the state reaches.
    pub offsets: TaskOffsets,
    /// The ends of its changelogs.
    pub end_offsets: TaskOffsets,
}

/// The soft state of a group that has members.
#[derive(Debug, Clone, Default)]
pub(crate) struct ActiveGroup {
    /// The layout for the current metadata image.
    pub(crate) layout: Layout,
    /// The first member that has asked all instances to stop.
    pub(crate) shutdown_requester: Option<MemberId>,
    pub(crate) positions: BTreeMap<MemberId, TaskPositions>,
    /// Changes whenever the partitions of an endpoint do.
    pub(crate) endpoints_epoch: i32,
}

impl ActiveGroup {
    /// Makes all members fetch the partitions of the endpoints again.
    pub(crate) const fn invalidate_endpoints(&mut self) {
        self.endpoints_epoch = self.endpoints_epoch.wrapping_add(1);
    }
}

impl StreamsGroup {
    /// Returns whether the log has any record of the group.
    pub(crate) fn exists(&self) -> bool {
        self.epoch.is_some() || *self != Self::default()
    }

    pub(crate) fn epoch(&self) -> i32 {
        let epoch = self.epoch.as_ref();
        epoch.map_or(INITIAL_EPOCH, |epoch| epoch.epoch)
    }

    pub(crate) fn target_epoch(&self) -> i32 {
        self.target_epoch.unwrap_or(INITIAL_EPOCH)
    }

    /// Returns whether the target assignment was computed for an earlier group epoch.
    pub(crate) fn has_stale_target(&self) -> bool {
        self.epoch() > self.target_epoch()
    }

    pub(crate) fn target(&self, member: &MemberId) -> &Tasks {
        self.targets.get(member).unwrap_or(&NO_TASKS)
    }

    /// Returns the tasks that the member may run.
    pub(crate) fn assigned(&self, member: &MemberId) -> &Tasks {
        let current = self.current.get(member);
        current.map_or(&NO_TASKS, |current| &current.assigned)
    }

    pub(crate) fn has_endpoints(&self) -> bool {
        let mut members = self.members.values();
        members.any(|member| member.endpoint.is_some())
    }

    /// Returns the member that holds `instance`.
    pub(crate) fn static_member(&self, instance: &InstanceId) -> Option<&MemberId> {
        self.members
            .iter()
            .find(|(_, member)| member.instance.as_ref() == Some(instance))
            .map(|(id, _)| id)
    }

    /// Returns the assignment of the sender of a request, or an error if it is not a member.
    pub(crate) fn sender_assignment(
        &self,
        group: &GroupId,
        member: &MemberId,
        instance: Option<&InstanceId>,
    ) -> Result<&CurrentAssignment<Task>, GroupError> {
        instance::check_instance(group, member, instance, |id| self.static_member(id))?;
        let unknown = || GroupError::UnknownMember {
            group: group.clone(),
            member: member.clone(),
        };
        self.current.get(member).ok_or_else(unknown)
    }

    /// Returns whether `member` must wait for another member before it receives `task`. Two members of
    /// one process cannot both open the task's state directory.
    pub(crate) fn is_blocked(&self, task: &Task, member: &MemberId) -> bool {
        let process_of = |id: &MemberId| self.members.get(id).map(|member| &member.process);
        let active = task.id.with_role(TaskRole::Active);
        let standby = task.id.with_role(TaskRole::Standby);
        let mut others = self.current.iter().filter(|(id, _)| *id != member);
        others.any(|(id, other)| {
            let runs_task = other.holds(&active);
            let has_replica = runs_task || other.holds(&standby);
            (runs_task && task.role == TaskRole::Active)
                || (has_replica && process_of(id) == process_of(member))
        })
    }

    /// Returns whether members are reading `topic`.
    pub(crate) fn is_subscribed_to(&self, topic: &TopicName) -> bool {
        let topology = self.topology.as_ref().filter(|_| !self.members.is_empty());
        topology.is_some_and(|topology| topology.reader_of(topic).is_some())
    }

    pub(crate) fn state(&self) -> GroupState {
        let ready_epoch = self.epoch.as_ref();
        let ready_epoch = ready_epoch.and_then(|epoch| epoch.ready_topology_epoch);
        let target_epoch = self.target_epoch();
        let is_settled = |member| {
            let current = self.current.get(member);
            current.is_some_and(|current| current.is_settled(target_epoch))
        };
        if self.members.is_empty() {
            GroupState::Empty
        } else if ready_epoch.is_none() {
            GroupState::NotReady
        } else if self.has_stale_target() {
            GroupState::Assigning
        } else if self.members.keys().all(is_settled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// Validates the sender of a commit. As in a consumer group, an earlier epoch is accepted if the
    /// member has run the task of every committed partition since that epoch.
    pub(crate) fn check_commit(
        &self,
        request: &OffsetCommit,
        kind: CommitKind,
    ) -> Result<(), GroupError> {
        let Committer::Member { member, epoch, .. } = &request.committer else {
            return Err(GroupError::CommitByNonMember {
                group: request.group.clone(),
                members: self.members.len(),
            });
        };
        let current = self.sender_assignment(&request.group, member, None)?;
        if kind == CommitKind::PredatesMemberEpochs {
            let member = member.clone();
            return Err(GroupError::CommitVersionTooOld { member });
        }
        let has_kept = |partition: &TopicPartition| {
            let task = self.active_task_of(partition);
            let since = task.and_then(|task| current.assignment_epoch(&task));
            since.is_some_and(|since| since <= *epoch)
        };
        let mut offsets = request.offsets.iter();
        if *epoch < current.epoch && offsets.all(|(partition, _)| has_kept(partition)) {
            return Ok(());
        }
        self.check_epoch(&request.group, member, *epoch)
    }

    /// Checks that the member is at exactly this epoch.
    pub(crate) fn check_epoch(
        &self,
        group: &GroupId,
        member: &MemberId,
        sent: MemberEpoch,
    ) -> Result<(), GroupError> {
        let current = self.sender_assignment(group, member, None)?.epoch;
        if sent == current {
            return Ok(());
        }
        Err(GroupError::StaleMemberEpoch {
            member: member.clone(),
            sent,
            current,
        })
    }

    fn active_task_of(&self, partition: &TopicPartition) -> Option<Task> {
        let id = TaskId {
            subtopology: self.topology.as_ref()?.reader_of(&partition.topic)?.clone(),
            partition: partition.partition.0,
        };
        Some(id.with_role(TaskRole::Active))
    }
}
