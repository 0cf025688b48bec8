//! [`SourceCut`]: a consistent cut through a standby's source, and the failover points that it becomes (ADR 0065).

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use trimaran_metadata::MirroredTopic;
use trimaran_metadata::record::{FailoverPoint, GroupPoint, GroupPosition, PartitionPoint};
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicId};

/// The most unfinished runs that a failover point keeps of a queue's partition. Later records are delivered again.
const RUNS_MAX: usize = 1_000;

/// The offsets of a cluster's partitions and groups at one moment.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SourceCut {
    /// The topics, by their ids in that cluster.
    pub topics: BTreeMap<TopicId, TopicCut>,
    /// The ids of all consumer groups and queues, each with whether it has members.
    pub groups: BTreeMap<String, bool>,
    /// Why some groups may be missing.
    pub groups_error: Option<String>,
    /// Why the cut may tear transactions.
    pub inconsistency: Option<String>,
    /// How long commits were held.
    pub held: Duration,
    /// For each partition of `__consumer_offsets`, whether a salvage or an unclean election may have lost some of its records.
    #[serde(default)]
    pub salvaged_coordinators: Vec<bool>,
}

impl SourceCut {
    /// Gives a group its `earlier` positions in the partitions of `topic` in which it has none. Returns whether there were any.
    pub fn add_missing_positions(&mut self, topic: TopicId, earlier: &GroupPoint) -> bool {
        let Some(TopicCut { groups, .. }) = self.topics.get_mut(&topic) else {
            return false;
        };
        let at = groups.partition_point(|group| group.id < earlier.id);
        let Some(group) = groups.get_mut(at).filter(|group| group.id == earlier.id) else {
            groups.insert(at, earlier.clone());
            self.groups.entry(earlier.id.clone()).or_insert(false);
            return true;
        };
        if group.is_queue != earlier.is_queue {
            return false;
        }
        let count = group.positions.len();
        // The sort is stable, so the current position comes first, and stays.
        group.positions.extend_from_slice(&earlier.positions);
        group.positions.sort_by_key(|(index, _)| *index);
        group.positions.dedup_by_key(|(index, _)| *index);
        group.positions.len() > count
    }
}

/// One topic in a [`SourceCut`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct TopicCut {
    /// The offsets of each partition whose leader has confirmed them.
    pub partitions: Vec<Option<PartitionPoint>>,
    /// The groups and queues that read the topic, by id.
    pub groups: Vec<GroupPoint>,
    /// Whether the topic is itself a copy, whose transactions the cut does not hold.
    pub is_mirrored: bool,
}

/// What a leader reports about its copy.
#[derive(Debug, Clone, Copy)]
pub struct CopyFacts {
    /// The high watermark.
    pub committed_end: Offset,
    /// Whether the source's log is known to continue the copy.
    pub is_confirmed: bool,
    /// For how long the leader has copied without a gap.
    pub dense_for: Duration,
}

/// How far a copy is from a cut. The greatest state of any partition is that of the standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CutState {
    /// It has every record before the cut.
    Reached,
    /// It may still get them.
    Pending,
    /// It will never be known to have them.
    Missed,
}

/// What keeps a topic from reaching any cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// A partition is offline, or its source has lost records. A disaster may be beginning.
    Failure,
    /// The source has deleted uncopied records, or its topic is a copy too.
    Lasting,
}

impl Obstacle {
    /// Returns whether the other topics advance without this one, which then loses its last complete cut.
    pub const fn excludes(self, lasted: Duration) -> bool {
        match self {
            Self::Failure => lasted.as_secs() >= 300,
            Self::Lasting => true,
        }
    }
}

impl TopicCut {
    /// Compares the cut, which is `age` old, with the copies of the partitions.
    pub fn state(
        &self,
        age: Duration,
        copy_of: impl Fn(PartitionIndex) -> Option<CopyFacts>,
    ) -> CutState {
        let states = self.partitions.iter().zip(0..).map(|(point, index)| {
            match (
                point.filter(|_| !self.is_mirrored),
                copy_of(PartitionIndex(index)),
            ) {
                (None, _) => CutState::Missed,
                // The source may have removed records before the cut because of later ones.
                (_, Some(copy)) if copy.dense_for < age => CutState::Missed,
                (Some(point), Some(copy))
                    if copy.is_confirmed && copy.committed_end >= point.end =>
                {
                    CutState::Reached
                }
                _ => CutState::Pending,
            }
        });
        states.max().unwrap_or(CutState::Missed)
    }

    /// Returns the failover point of the topic's copy. A partition that the cut lacks keeps its offsets.
    ///
    /// # Panics
    /// Panics if the point `is_complete`, and the cut lacks a partition.
    pub fn to_point(
        &self,
        copy: &MirroredTopic,
        taken_at: Timestamp,
        is_complete: bool,
    ) -> FailoverPoint {
        assert!(
            !is_complete || !self.partitions.contains(&None),
            "a complete cut lacks a partition"
        );
        let previous = |index| {
            copy.point.as_ref().map_or(PartitionPoint::EMPTY, |point| {
                point.partition(PartitionIndex(index))
            })
        };
        let partitions = self
            .partitions
            .iter()
            .zip(0..)
            .map(|(point, index)| point.unwrap_or_else(|| previous(index)));
        let mut groups = self.groups.clone();
        for (_, position) in groups.iter_mut().flat_map(|group| &mut group.positions) {
            if let Some(end) = position.unfinished.get(RUNS_MAX).map(|run| run.first) {
                *position = GroupPosition::clone(position).limited_to(end);
            }
        }
        FailoverPoint {
            topic_id: copy.link.topic_id,
            taken_at,
            is_complete,
            partitions: partitions.collect(),
            groups,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_position_is_added_only_where_the_group_has_none() {
        let group = |id: &str, positions: &[(u32, i64)]| GroupPoint {
            id: id.to_owned(),
            is_queue: false,
            positions: positions
                .iter()
                .map(|it| (PartitionIndex(it.0), GroupPosition::at(Offset(it.1))))
                .collect(),
        };
        let topic: TopicId = "AAAAAAAAAAAAAAAAAAAAAQ".parse().unwrap();
        let mut cut = SourceCut::default();
        assert!(!cut.add_missing_positions(topic, &group("a", &[(0, 1)])));
        cut.topics.entry(topic).or_default().groups = vec![group("b", &[(1, 2)])];
        assert!(!cut.add_missing_positions(topic, &group("b", &[(1, 7)])));
        assert!(cut.add_missing_positions(topic, &group("b", &[(0, 5), (1, 7)])));
        assert!(cut.add_missing_positions(topic, &group("a", &[(0, 1)])));
        let expected = [group("a", &[(0, 1)]), group("b", &[(0, 5), (1, 2)])];
        assert_eq!(cut.topics[&topic].groups, expected);
    }

    #[test]
    fn a_cut_is_reached_only_by_a_confirmed_copy_without_a_later_gap() {
        let point = PartitionPoint {
            end: Offset(9),
            ..PartitionPoint::EMPTY
        };
        let mut cut = TopicCut {
            partitions: vec![Some(PartitionPoint::EMPTY), Some(point)],
            ..TopicCut::default()
        };
        let age = Duration::from_secs(5);
        for (end, is_confirmed, dense_seconds, expected) in [
            (9, true, 5, CutState::Reached),
            (8, true, 5, CutState::Pending),
            (9, false, 5, CutState::Pending),
            (9, true, 4, CutState::Missed),
        ] {
            let copy = CopyFacts {
                committed_end: Offset(end),
                is_confirmed,
                dense_for: Duration::from_secs(dense_seconds),
            };
            assert_eq!(cut.state(age, |_| Some(copy)), expected, "{copy:?}");
        }
        assert_eq!(cut.state(age, |_| None), CutState::Pending);
        cut.partitions.push(None);
        assert_eq!(cut.state(age, |_| None), CutState::Missed);
    }
}
