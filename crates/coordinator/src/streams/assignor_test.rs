//! Tests the balance and the stickiness of assignments, and the placement of standby tasks.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::assignor::{Candidate, StandbyPolicy, TaskSpec, assign};
use super::{StreamsMember, TaskId, TaskOffsets, TaskRole, Tasks};

fn task(partition: u32) -> TaskId {
    TaskId {
        subtopology: "0".into(),
        partition,
    }
}

/// Each process is in zone 0 or 1.
fn member(process: u8) -> StreamsMember {
    StreamsMember {
        process: process.to_string(),
        tags: BTreeMap::from([("zone".to_owned(), (process % 2).to_string())]),
        ..StreamsMember::default()
    }
}

/// Assigns stateful tasks to one member for each entry of `processes`. New members are at the end.
fn run(tasks: u32, processes: &[u8], previous: &[Tasks], policy: StandbyPolicy<'_>) -> Vec<Tasks> {
    let members: Vec<StreamsMember> = processes.iter().copied().map(member).collect();
    let none = Tasks::new();
    let candidates = members.iter().enumerate().map(|(index, member)| Candidate {
        member,
        previous: previous.get(index).unwrap_or(&none),
        offsets: None,
    });
    assign(&specs(tasks), &candidates.collect::<Vec<_>>(), policy)
}

fn specs(count: u32) -> Vec<TaskSpec> {
    let ids = (0..count).map(task);
    ids.map(|id| TaskSpec {
        id,
        is_stateful: true,
    })
    .collect()
}

const fn standbys(replicas: usize) -> StandbyPolicy<'static> {
    StandbyPolicy {
        replicas,
        tags: &[],
    }
}

fn with_role(tasks: &Tasks, role: TaskRole) -> BTreeSet<u32> {
    let tasks = tasks.iter().filter(|task| task.role == role);
    tasks.map(|task| task.id.partition).collect()
}

proptest! {
    #[test]
    fn every_task_has_its_replicas_in_distinct_processes(
        tasks in 0..20_u32,
        before in prop::collection::vec(0..4_u8, 1..8),
        after in prop::collection::vec(0..4_u8, 1..8),
        replicas in 0..3_usize,
    ) {
        let previous = run(tasks, &before, &[], standbys(replicas));
        let assigned = run(tasks, &after, &previous, standbys(replicas));
        let loads = || assigned.iter().map(|tasks| with_role(tasks, TaskRole::Active).len());
        prop_assert_eq!(loads().sum::<usize>(), tasks as usize);
        prop_assert!(loads().max().unwrap() - loads().min().unwrap() <= 1);
        let copies = BTreeSet::from_iter(&after).len().min(replicas + 1);
        for id in (0..tasks).map(task) {
            let holders = assigned.iter().zip(&after);
            let holders = holders.filter(|(tasks, _)| tasks.iter().any(|task| task.id == id));
            let processes: Vec<&u8> = holders.map(|(_, process)| process).collect();
            prop_assert_eq!(processes.len(), copies);
            prop_assert_eq!(BTreeSet::from_iter(processes).len(), copies);
        }
    }
}

#[test]
fn new_member_takes_only_its_share_from_the_others() {
    let before = run(12, &[0, 1, 2], &[], standbys(0));
    let after = run(12, &[0, 1, 2, 3], &before, standbys(0));
    assert!(
        before
            .iter()
            .zip(&after)
            .all(|(old, new)| new.is_subset(old))
    );
    assert_eq!(after[3].len(), 3);
}

#[test]
fn standby_takes_over_the_tasks_of_a_lost_member() {
    let before = run(3, &[0, 1, 2], &[], standbys(1));
    let after = run(3, &[0, 1], &before[..2], standbys(1));
    for (old, new) in before.iter().zip(&after) {
        let local = &with_role(old, TaskRole::Active) | &with_role(old, TaskRole::Standby);
        assert!(with_role(new, TaskRole::Active).is_subset(&local));
    }
}

#[test]
fn restarted_members_get_the_tasks_whose_state_they_report() {
    let (members, none) = ([member(0), member(1)], Tasks::new());
    let offsets = [1, 0].map(|partition| TaskOffsets::from([(task(partition), 9)]));
    let candidates = [0, 1].map(|index| Candidate {
        member: &members[index],
        previous: &none,
        offsets: Some(&offsets[index]),
    });
    let expected =
        [1, 0].map(|partition| Tasks::from([task(partition).with_role(TaskRole::Active)]));
    assert_eq!(assign(&specs(2), &candidates, standbys(0)), expected);
}

#[test]
fn standby_is_in_another_zone_than_the_active_task() {
    let policy = StandbyPolicy {
        replicas: 1,
        tags: &["zone".to_owned()],
    };
    let assigned = run(8, &[0, 2, 4, 1], &[], policy);
    // Only the last member is in zone 1, so it needs a replica of every task.
    assert_eq!(assigned[3].len(), 8);
}
