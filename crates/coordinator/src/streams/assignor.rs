//! [`assign`]: the sticky assignment of active and standby tasks.
//!
//! The members' numbers of active tasks differ by at most one. Within that bound, a task stays with
//! its owner, or else moves to a member that has its state. No process gets two replicas of a task.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{StreamsMember, TaskId, TaskOffsets, TaskRole, Tasks};

/// A member that can receive tasks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub(super) member: &'a StreamsMember,
    /// Its previous target assignment.
    pub(super) previous: &'a Tasks,
    /// How far its local state reaches, if it has reported that.
    pub(super) offsets: Option<&'a TaskOffsets>,
}

/// A task to assign.
#[derive(Debug, Clone)]
pub(super) struct TaskSpec {
    pub(super) id: TaskId,
    /// Whether it has a changelog. Only such tasks have standby replicas.
    pub(super) is_stateful: bool,
}

/// How standby replicas are placed.
#[derive(Debug, Clone, Copy)]
pub(super) struct StandbyPolicy<'a> {
    /// The number of standby replicas of a stateful task, if there are enough processes.
    pub(super) replicas: usize,
    /// The tags in which the replicas of a task should differ.
    pub(super) tags: &'a [String],
}

/// Returns the tasks of each candidate, in the order of `candidates`.
pub(super) fn assign(
    tasks: &[TaskSpec],
    candidates: &[Candidate<'_>],
    policy: StandbyPolicy<'_>,
) -> Vec<Tasks> {
    if candidates.is_empty() {
        return Vec::new();
    }
    let mut plan = Plan::new(tasks, candidates);
    plan.assign_active_tasks();
    plan.assign_standby_tasks(policy);
    let mut assignments = vec![Tasks::new(); candidates.len()];
    for (task, holders) in tasks.iter().zip(&plan.holders) {
        assert!(!holders.is_empty(), "every task has an active replica");
        let roles = std::iter::once(TaskRole::Active).chain(std::iter::repeat(TaskRole::Standby));
        for (holder, role) in holders.iter().zip(roles) {
            assignments[*holder].insert(task.id.with_role(role));
        }
    }
    assignments
}

/// The members that have the state of one task.
#[derive(Debug, Clone, Default)]
struct History {
    owner: Option<usize>,
    /// The other members, beginning with the one whose copy is expected to be most recent.
    copies: Vec<usize>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Process {
    members: usize,
    tasks: usize,
}

/// An assignment in progress. Tasks, members and processes are identified by their indexes.
struct Plan<'a> {
    tasks: &'a [TaskSpec],
    candidates: &'a [Candidate<'a>],
    histories: Vec<History>,
    /// For each task, the members with its replicas. The first has the active one.
    holders: Vec<Vec<usize>>,
    /// For each member, its number of replicas.
    loads: Vec<usize>,
    /// For each member, its process.
    process_of: Vec<usize>,
    processes: Vec<Process>,
}

impl<'a> Plan<'a> {
    fn new(tasks: &'a [TaskSpec], candidates: &'a [Candidate<'a>]) -> Self {
        let mut indexes: BTreeMap<&str, usize> = BTreeMap::new();
        let mut processes: Vec<Process> = Vec::new();
        let mut process_of = Vec::new();
        for candidate in candidates {
            let index = *indexes.entry(&candidate.member.process).or_insert_with(|| {
                processes.push(Process::default());
                processes.len() - 1
            });
            processes[index].members += 1;
            process_of.push(index);
        }
        Self {
            tasks,
            candidates,
            histories: histories(tasks, candidates),
            holders: vec![Vec::new(); tasks.len()],
            loads: vec![0; candidates.len()],
            process_of,
            processes,
        }
    }

    fn place(&mut self, task: usize, member: usize) {
        self.holders[task].push(member);
        self.loads[member] += 1;
        self.processes[self.process_of[member]].tasks += 1;
    }

    /// Orders members by their own load, and then by that of their processes.
    fn load_rank(&self, member: usize) -> (usize, usize) {
        const PRECISION: usize = 1 << 16;
        let process = self.processes[self.process_of[member]];
        let process_load = process.tasks * PRECISION / process.members;
        (self.loads[member], process_load)
    }

    fn assign_active_tasks(&mut self) {
        let members = self.candidates.len();
        let share = self.tasks.len() / members;
        let mut remainder = self.tasks.len() % members;
        // In this order, a member that must give up tasks keeps some of each subtopology.
        let mut order: Vec<usize> = (0..self.tasks.len()).collect();
        order.sort_by_key(|task| self.tasks[*task].id.partition);
        let histories = &self.histories;
        let owners = order
            .iter()
            .filter_map(|task| Some((*task, histories[*task].owner?)));
        let copies = order.iter().flat_map(|task| {
            let members = histories[*task].copies.iter();
            members.map(move |member| (*task, *member))
        });
        let preferences: Vec<(usize, usize)> = owners.chain(copies).collect();
        for (task, member) in preferences {
            let process = self.processes[self.process_of[member]];
            let process_share = (self.tasks.len() * process.members).div_ceil(members);
            let load = self.loads[member];
            let takes_remainder = load == share && remainder > 0 && process.tasks < process_share;
            if self.holders[task].is_empty() && (load < share || takes_remainder) {
                remainder -= usize::from(takes_remainder);
                self.place(task, member);
            }
        }
        for task in 0..self.tasks.len() {
            if self.holders[task].is_empty() {
                let least_loaded = (0..members).min_by_key(|member| self.load_rank(*member));
                self.place(task, least_loaded.expect("there is a candidate"));
            }
        }
    }

    fn assign_standby_tasks(&mut self, policy: StandbyPolicy<'_>) {
        let standbys = policy.replicas.min(self.processes.len() - 1);
        let stateful = (0..self.tasks.len()).filter(|task| self.tasks[*task].is_stateful);
        let stateful: Vec<usize> = stateful.collect();
        let total = self.tasks.len() + stateful.len() * standbys;
        let share = total.div_ceil(self.candidates.len());
        for &task in &stateful {
            let History { owner, copies } = self.histories[task].clone();
            for member in owner.into_iter().chain(copies) {
                if self.holders[task].len() <= standbys
                    && self.loads[member] < share
                    && self.is_in_other_process(task, member)
                    && self.shared_tags(task, member, policy.tags) == 0
                {
                    self.place(task, member);
                }
            }
        }
        for task in stateful {
            while self.holders[task].len() <= standbys {
                let rank = |member: &usize| {
                    let has_copy = self.histories[task].copies.contains(member);
                    let keeps_copy = has_copy && self.loads[*member] < share;
                    let shared_tags = self.shared_tags(task, *member, policy.tags);
                    (shared_tags, Reverse(keeps_copy), self.load_rank(*member))
                };
                let best = (0..self.candidates.len())
                    .filter(|member| self.is_in_other_process(task, *member))
                    .min_by_key(rank);
                self.place(task, best.expect("there are more processes than standbys"));
            }
        }
    }

    /// Returns whether the member's process has no replica of the task yet.
    fn is_in_other_process(&self, task: usize, member: usize) -> bool {
        let mut holders = self.holders[task].iter();
        holders.all(|holder| self.process_of[*holder] != self.process_of[member])
    }

    /// Counts the values of `tags` that the member has in common with the task's replicas.
    fn shared_tags(&self, task: usize, member: usize, tags: &[String]) -> usize {
        let value = |member: usize, tag: &String| self.candidates[member].member.tags.get(tag);
        let shared_with = |holder: &usize| {
            let is_shared = |tag: &&String| value(*holder, tag) == value(member, tag);
            tags.iter().filter(is_shared).count()
        };
        self.holders[task].iter().map(shared_with).sum()
    }
}

fn histories(tasks: &[TaskSpec], candidates: &[Candidate<'_>]) -> Vec<History> {
    let numbered = tasks.iter().enumerate();
    let indexes: BTreeMap<&TaskId, usize> =
        numbered.map(|(index, task)| (&task.id, index)).collect();
    let mut histories = vec![History::default(); tasks.len()];
    let mut reported: Vec<(Reverse<i64>, usize, usize)> = Vec::new();
    for (member, candidate) in candidates.iter().enumerate() {
        for task in candidate.previous {
            match (indexes.get(&task.id), task.role) {
                (Some(index), TaskRole::Active) => histories[*index].owner = Some(member),
                (Some(index), TaskRole::Standby) => histories[*index].copies.push(member),
                (None, _) => {}
            }
        }
        for (task, offset) in candidate.offsets.into_iter().flatten() {
            let index = indexes.get(task);
            reported.extend(index.map(|index| (Reverse(*offset), *index, member)));
        }
    }
    reported.sort_unstable();
    for (_, task, member) in reported {
        let history = &mut histories[task];
        if history.owner != Some(member) && !history.copies.contains(&member) {
            history.copies.push(member);
        }
    }
    histories
}
