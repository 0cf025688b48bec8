//! Tests of the properties that both assignors share, and of each one's strategy.

use std::collections::BTreeSet;

use proptest::prelude::*;
use trimaran_types::TopicId;
use uuid::Uuid;

use super::{AssignorName, MemberSpec, TopicToAssign, assign};
use crate::MemberId;
use crate::records::Partitions;

/// A member with its rack and the indexes of its subscribed topics.
#[derive(Debug, Clone)]
struct TestMember {
    member: MemberId,
    topics: Vec<usize>,
    rack: Option<String>,
    target: Partitions,
}

fn test_member(number: usize, topics: &[usize]) -> TestMember {
    TestMember {
        member: MemberId::new(&format!("m{number:03}")).unwrap(),
        topics: topics.to_vec(),
        rack: None,
        target: Partitions::new(),
    }
}

fn topics(counts: &[usize]) -> Vec<TopicToAssign<'static>> {
    let topic = |(index, count): (usize, &usize)| TopicToAssign {
        topic_id: TopicId::from_uuid(Uuid::from_u128(index as u128 + 1)),
        partitions: (0..*count)
            .map(|number| vec![["r0", "r1", "r2"][number % 3]])
            .collect(),
    };
    counts.iter().enumerate().map(topic).collect()
}

/// Runs the assignor, updates each member's target and returns the number of moved partitions.
fn reassign(
    assignor: AssignorName,
    topics: &[TopicToAssign<'_>],
    specs: &mut [TestMember],
) -> usize {
    let candidates: Vec<MemberSpec<'_>> = specs
        .iter()
        .map(|spec| MemberSpec {
            member: &spec.member,
            instance: None,
            rack: spec.rack.as_deref(),
            topics: &spec.topics,
            target: &spec.target,
        })
        .collect();
    let targets = assign(assignor, topics, &candidates);
    let mut moved = 0;
    for (spec, target) in specs.iter_mut().zip(targets) {
        moved += spec.target.difference(&target).count();
        spec.target = target;
    }
    moved
}

fn counts(specs: &[TestMember]) -> Vec<usize> {
    specs.iter().map(|spec| spec.target.len()).collect()
}

/// Returns how many partitions of `topic` each member has.
fn topic_counts(topic: &TopicToAssign<'_>, specs: &[TestMember]) -> Vec<usize> {
    let is_of_topic = |it: &&trimaran_types::TopicIdPartition| it.topic_id == topic.topic_id;
    specs
        .iter()
        .map(|spec| spec.target.iter().filter(is_of_topic).count())
        .collect()
}

#[test]
fn uniform_balances_with_minimal_movement() {
    let topics = topics(&[10, 10]);
    let mut specs = vec![test_member(0, &[0, 1])];
    reassign(AssignorName::Uniform, &topics, &mut specs);
    specs.push(test_member(1, &[0, 1]));
    assert_eq!(reassign(AssignorName::Uniform, &topics, &mut specs), 10);
    assert_eq!(
        topic_counts(&topics[0], &specs),
        [5, 5],
        "the new member gets partitions of both topics"
    );
    specs.push(test_member(2, &[0, 1]));
    assert_eq!(reassign(AssignorName::Uniform, &topics, &mut specs), 6);
    specs.remove(0);
    assert_eq!(reassign(AssignorName::Uniform, &topics, &mut specs), 0);
    assert_eq!(counts(&specs), [10, 10]);
}

#[test]
fn uniform_gives_partitions_to_the_rack_of_a_replica() {
    let topics = topics(&[12]);
    let rack = |number: usize| TestMember {
        rack: Some(format!("r{number}")),
        ..test_member(number, &[0])
    };
    let mut specs = vec![rack(2), rack(0), rack(1)];
    reassign(AssignorName::Uniform, &topics, &mut specs);
    for spec in &specs {
        assert_eq!(spec.target.len(), 4);
        let own = spec.rack.as_deref().unwrap();
        let is_rack_local = |number: u32| topics[0].partitions[number as usize][0] == own;
        assert!(
            spec.target
                .iter()
                .all(|partition| is_rack_local(partition.partition.0)),
            "{spec:?}"
        );
    }
}

#[test]
fn range_assigns_the_same_indexes_of_each_topic_to_one_member() {
    let topics = topics(&[5, 5, 3]);
    let mut specs = vec![test_member(0, &[0, 1, 2]), test_member(1, &[0, 1, 2])];
    reassign(AssignorName::Range, &topics, &mut specs);
    let numbers = |member: usize, topic: usize| -> Vec<u32> {
        let of_topic =
            |it: &&trimaran_types::TopicIdPartition| it.topic_id == topics[topic].topic_id;
        specs[member]
            .target
            .iter()
            .filter(of_topic)
            .map(|it| it.partition.0)
            .collect()
    };
    assert_eq!((numbers(0, 0), numbers(1, 0)), (vec![0, 1, 2], vec![3, 4]));
    assert_eq!((numbers(0, 1), numbers(1, 1)), (vec![0, 1, 2], vec![3, 4]));
    assert_eq!((numbers(0, 2), numbers(1, 2)), (vec![0, 1], vec![2]));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn every_subscribed_partition_is_assigned_to_one_subscriber(
        counts in prop::collection::vec(0..9_usize, 1..5),
        steps in prop::collection::vec((0..6_usize, 0..16_u8, any::<bool>()), 1..12),
    ) {
        let topics = topics(&counts);
        for assignor in AssignorName::ALL {
            let mut specs: Vec<TestMember> = Vec::new();
            for (number, subscribed, racked) in &steps {
                let own: Vec<usize> =
                    (0..topics.len()).filter(|topic| subscribed & (1 << topic) != 0).collect();
                match specs.iter().position(|spec| spec.member == self::test_member(*number, &[]).member) {
                    Some(index) if own.is_empty() => drop(specs.remove(index)),
                    Some(index) => specs[index].topics = own,
                    None => {
                        let rack = racked.then(|| format!("r{}", number % 3));
                        specs.push(TestMember { rack, ..test_member(*number, &own) });
                        specs.sort_by(|one, other| one.member.cmp(&other.member));
                    }
                }
                reassign(assignor, &topics, &mut specs);
                let all: Vec<_> = specs.iter().flat_map(|spec| spec.target.iter()).collect();
                let distinct: BTreeSet<_> = all.iter().collect();
                prop_assert_eq!(all.len(), distinct.len(), "one reader each");
                let subscribed: BTreeSet<usize> =
                    specs.iter().flat_map(|spec| spec.topics.iter().copied()).collect();
                let expected: usize = subscribed.iter().map(|topic| counts[*topic]).sum();
                prop_assert_eq!(all.len(), expected, "all have a reader");
                for spec in &specs {
                    let own: Vec<TopicId> =
                        spec.topics.iter().map(|topic| topics[*topic].topic_id).collect();
                    prop_assert!(spec.target.iter().all(|it| own.contains(&it.topic_id)));
                }
                prop_assert_eq!(reassign(assignor, &topics, &mut specs), 0, "a second run moves nothing");
            }
        }
    }

    #[test]
    fn equal_subscriptions_differ_by_at_most_one_partition(
        partitions in prop::collection::vec(1..20_usize, 1..6),
        members in 1..12_usize,
        leaves in 0..11_usize,
    ) {
        let topics = topics(&partitions);
        let all: Vec<usize> = (0..topics.len()).collect();
        let mut specs: Vec<TestMember> = Vec::new();
        for number in 0..members {
            specs.push(test_member(number, &all));
            reassign(AssignorName::Uniform, &topics, &mut specs);
        }
        if leaves < specs.len() && specs.len() > 1 {
            specs.remove(leaves);
            reassign(AssignorName::Uniform, &topics, &mut specs);
        }
        let counts = counts(&specs);
        prop_assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
    }
}
