//! Tests how tasks and internal topics follow from a topology.

use super::{CopartitionGroup, InternalTopic, Layout, StatusCode, Subtopology, Topology};
use crate::test_world::{World, topic};

pub(super) fn internal(name: &str, partitions: u32) -> InternalTopic {
    InternalTopic {
        name: topic(name),
        partitions,
        replication_factor: -1,
        configs: Vec::new(),
    }
}

pub(super) fn topology(parts: impl IntoIterator<Item = Subtopology>) -> Topology {
    let parts = parts.into_iter().enumerate();
    Topology {
        epoch: 0,
        subtopologies: parts
            .map(|(id, part)| (id.to_string().into(), part))
            .collect(),
    }
}

/// The first part writes "words" to "keyed", which the second part joins with "table" into a store.
fn join(keyed_partitions: u32) -> Topology {
    topology([
        Subtopology {
            source_topics: vec![topic("words")],
            repartition_sinks: vec![topic("keyed")],
            ..Subtopology::default()
        },
        Subtopology {
            source_topics: vec![topic("table")],
            repartition_sources: vec![internal("keyed", keyed_partitions)],
            changelog_topics: vec![internal("store", 0)],
            copartition_groups: vec![CopartitionGroup {
                source_topics: vec![0],
                repartition_sources: vec![0],
            }],
            ..Subtopology::default()
        },
    ])
}

fn layout(topology: &Topology, topics: &[(&str, u32)]) -> Layout {
    Layout::new(topology, &World::new(topics).image)
}

fn status(layout: &Layout) -> Option<StatusCode> {
    layout.status().map(|status| status.code)
}

#[test]
fn joined_repartition_topic_gets_the_partition_count_of_the_other_side() {
    let planned = layout(&join(0), &[("words", 5), ("table", 2)]);
    assert_eq!(status(&planned), Some(StatusCode::MissingInternalTopics));
    assert_eq!(
        planned.missing_topics,
        [internal("keyed", 2), internal("store", 2)]
    );

    let ready = layout(
        &join(0),
        &[("words", 5), ("table", 2), ("keyed", 2), ("store", 2)],
    );
    assert!(ready.is_ready());
    assert_eq!(
        ["0", "1"].map(|id| ready.task_count(id)),
        [Some(5), Some(2)]
    );
}

#[test]
fn nothing_is_created_while_a_source_is_missing_or_counts_conflict() {
    let conflict = StatusCode::IncorrectlyPartitionedTopics;
    for (keyed, topics, expected, cause) in [
        (
            0,
            &[("words", 5)][..],
            StatusCode::MissingSourceTopics,
            "table",
        ),
        (
            3,
            &[("words", 5), ("table", 2)],
            conflict,
            "[3] of repartition topic [keyed]",
        ),
        (
            0,
            &[("words", 5), ("table", 2), ("store", 4)],
            conflict,
            "expected 2, found 4",
        ),
    ] {
        let layout = layout(&join(keyed), topics);
        assert_eq!(status(&layout), Some(expected));
        assert!(layout.obstacle().unwrap().contains(cause), "{layout:?}");
        assert_eq!(layout.missing_topics, []);
    }
}

#[test]
fn topology_that_can_never_run_is_invalid() {
    let looping = Subtopology {
        repartition_sources: vec![internal("keyed", 0)],
        repartition_sinks: vec![topic("keyed")],
        ..Subtopology::default()
    };
    let unknown_index = Subtopology {
        source_topics: vec![topic("words")],
        copartition_groups: vec![CopartitionGroup {
            source_topics: vec![0, 1],
            repartition_sources: Vec::new(),
        }],
        ..Subtopology::default()
    };
    let huge = Subtopology {
        repartition_sources: vec![internal("keyed", u32::MAX)],
        ..Subtopology::default()
    };
    for (part, cause) in [
        (looping, "loops"),
        (unknown_index, "source 1 of 1"),
        (huge, "the limit is 50000"),
        (Subtopology::default(), "No source topics"),
    ] {
        let error = layout(&topology([part]), &[("words", 1)])
            .check_topology()
            .unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn older_topology_is_admitted_only_if_it_names_all_topics() {
    let current = Topology {
        epoch: 1,
        ..join(0)
    };
    assert!(current.admits(&join(0)));
    assert!(!current.admits(&topology([])));
}
