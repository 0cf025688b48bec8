//! [`Task`]: the unit that a streams group assigns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The id of a subtopology, which the application chooses.
pub type SubtopologyId = Arc<str>;

/// The processing of one partition number of a subtopology's source topics.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId {
    /// The subtopology.
    pub subtopology: SubtopologyId,
    /// The partition number.
    pub partition: u32,
}

impl TaskId {
    /// Returns the replica of this task that has `role`.
    pub fn with_role(&self, role: TaskRole) -> Task {
        let id = self.clone();
        Task { role, id }
    }
}

/// What a member does with a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskRole {
    /// It processes the task's records.
    Active,
    /// It only keeps a copy of the task's state, so that it can take over quickly.
    Standby,
}

/// One replica of a task.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// The replica's role.
    pub role: TaskRole,
    /// The task.
    pub id: TaskId,
}

/// A set of replicas, sorted by role, subtopology and partition.
pub type Tasks = BTreeSet<Task>;

/// For each task, the sum of the offsets of its changelog partitions.
pub type TaskOffsets = BTreeMap<TaskId, i64>;
