//! Decides what a checkpoint contains, if parts of the cluster have missed its cut or follow another cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, TopicId, TopicIdPartition};

/// A part of the cluster that missed a cut. The checkpoint has its earlier state instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inconsistency {
    /// The only topic that it concerns, or `None` for all.
    pub topic: Option<TopicId>,
    /// The part, and why it missed the cut.
    pub cause: String,
}

/// Which inconsistencies a checkpoint may have. A cut with others is abandoned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tolerance {
    /// None, because the next attempt may succeed.
    Nothing,
    /// Those of single topics, so that the other topics wait no longer.
    Topics,
    /// All.
    Everything,
}

impl Tolerance {
    /// Returns whether a checkpoint may have `inconsistency`.
    pub const fn accepts(self, inconsistency: &Inconsistency) -> bool {
        match self {
            Self::Nothing => false,
            Self::Topics => inconsistency.topic.is_some(),
            Self::Everything => true,
        }
    }
}

/// A partition's result in a cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartitionResult<S> {
    /// Its leader has saved this snapshot.
    Saved(S),
    /// It had no records.
    Empty,
    /// It has missed the cut.
    Missed,
}

impl<S> PartitionResult<S> {
    /// Returns the snapshot that the checkpoint names. `previous` is that of the previous checkpoint.
    pub fn snapshot(self, previous: Option<S>) -> Option<S> {
        match self {
            Self::Saved(snapshot) => Some(snapshot),
            Self::Empty => None,
            Self::Missed => previous,
        }
    }
}

/// The offsets of a consumer group or a queue in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedGroup {
    /// The group id.
    pub id: String,
    /// Whether it is a share group.
    pub is_queue: bool,
    /// The next offset in each partition, with the client's metadata.
    pub offsets: Vec<(TopicIdPartition, Offset, String)>,
}

/// Everything that decides the groups' offsets in a checkpoint.
#[derive(Debug, Default)]
pub struct GroupsAtCut {
    /// The groups that this cluster's coordinators have reported.
    pub local: Vec<SavedGroup>,
    /// The ids of those that only a mirror has given offsets.
    pub copied: BTreeSet<String>,
    /// The groups of the previous checkpoint, if a coordinator may have missed this cut.
    pub previous: Vec<SavedGroup>,
    /// The mirrored topics that end at their source's cut.
    pub source_topics: BTreeSet<TopicId>,
    /// The groups at that cut.
    pub source: Vec<SavedGroup>,
    /// The topics that the checkpoint omits, because their restore is unfinished.
    pub omitted_topics: BTreeSet<TopicId>,
}

impl GroupsAtCut {
    /// Returns the checkpoint's groups, sorted by id.
    pub fn into_groups(self) -> Vec<SavedGroup> {
        let reported: BTreeSet<String> = self.local.iter().map(|it| it.id.clone()).collect();
        let unreported = (self.previous.into_iter()).filter(|it| !reported.contains(&it.id));
        let mut groups: BTreeMap<(String, bool), BTreeMap<_, _>> = BTreeMap::new();
        let mut add = |group: SavedGroup| {
            for (id, offset, metadata) in group.offsets {
                if !self.omitted_topics.contains(&id.topic_id) {
                    let offsets = groups.entry((group.id.clone(), group.is_queue));
                    offsets.or_default().insert(id, (offset, metadata));
                }
            }
        };
        for mut group in self.local.into_iter().chain(unreported) {
            // A mirror copies positions ahead of its cuts, and only a consumer group can read a copy by itself.
            if group.is_queue || self.copied.contains(&group.id) {
                let offsets = &mut group.offsets;
                offsets.retain(|(id, ..)| !self.source_topics.contains(&id.topic_id));
            }
            add(group);
        }
        self.source.into_iter().for_each(add);
        let groups = groups.into_iter().map(|((id, is_queue), offsets)| {
            let offsets = offsets.into_iter().map(|(id, it)| (id, it.0, it.1));
            SavedGroup {
                id,
                is_queue,
                offsets: offsets.collect(),
            }
        });
        groups.collect()
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::PartitionIndex;

    use super::*;
    use crate::topic;

    #[test]
    fn tolerance_grows_from_single_topics_to_all() {
        for (tolerance, expected) in [
            (Tolerance::Nothing, [false, false]),
            (Tolerance::Topics, [true, false]),
            (Tolerance::Everything, [true, true]),
        ] {
            let accepted = [Some(topic(1)), None].map(|topic| {
                let cause = String::new();
                tolerance.accepts(&Inconsistency { topic, cause })
            });
            assert_eq!(accepted, expected, "{tolerance:?}");
        }
    }

    #[test]
    fn only_a_partition_that_missed_the_cut_keeps_its_previous_snapshot() {
        for (result, expected) in [
            (PartitionResult::Saved(2), [Some(2), Some(2)]),
            (PartitionResult::Empty, [None, None]),
            (PartitionResult::Missed, [None, Some(1)]),
        ] {
            assert_eq!([None, Some(1)].map(|it| result.snapshot(it)), expected);
        }
    }

    /// Parses groups such as `a:1=5,2=7`, which has the offset 5 in topic 1. Ids with a `q` are queues.
    fn groups(text: &str) -> Vec<SavedGroup> {
        let offset = |text: &str| {
            let (number, offset) = text.split_once('=').unwrap();
            let id = TopicIdPartition {
                topic_id: topic(number.parse().unwrap()),
                partition: PartitionIndex(0),
            };
            (id, Offset(offset.parse().unwrap()), String::new())
        };
        let groups = text.split_whitespace().map(|group| {
            let (id, offsets) = group.split_once(':').unwrap();
            SavedGroup {
                id: id.to_owned(),
                is_queue: id.contains('q'),
                offsets: offsets.split_terminator(',').map(offset).collect(),
            }
        });
        groups.collect()
    }

    /// Topic 1 is this cluster's own, topic 2 ends at its source's cut, and topic 3 is being restored.
    #[test]
    fn each_offset_comes_from_the_cut_at_which_its_topic_ends() {
        for (local, previous, source, expected) in [
            ("b:1=5 a:1=6", "", "", "a:1=6 b:1=5"),
            ("a:1=6", "a:1=2,4=2 b:1=3", "", "a:1=6 b:1=3"),
            ("a:", "a:1=2", "", ""),
            ("a:1=6,3=6 b:3=1", "", "", "a:1=6"),
            ("copied:1=6,2=9", "", "copied:2=4", "copied:1=6,2=4"),
            ("copied:1=6,2=9", "", "", "copied:1=6"),
            ("q:1=6,2=9", "", "", "q:1=6"),
            ("reader:2=9", "", "", "reader:2=9"),
            ("reader:2=9", "", "reader:2=4", "reader:2=4"),
            ("", "", "a:2=4 q:2=3", "a:2=4 q:2=3"),
        ] {
            let at_cut = GroupsAtCut {
                local: groups(local),
                copied: ["copied".to_owned()].into(),
                previous: groups(previous),
                source_topics: [topic(2)].into(),
                source: groups(source),
                omitted_topics: [topic(3)].into(),
            };
            assert_eq!(at_cut.into_groups(), groups(expected), "{local} {source}");
        }
    }
}
