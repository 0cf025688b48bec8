//! [`Layout`]: the tasks and internal topics that follow from a topology and the cluster's topics.
//!
//! The partition counts are those that Kafka derives, so that an application keeps its internal topics
//! when it moves between clusters or between group protocols.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::MetadataImage;
use trimaran_types::{PartitionIndex, TopicId, TopicIdPartition, TopicName};

use super::{
    CopartitionGroup, InternalTopic, StatusCode, StreamsStatus, Subtopology, SubtopologyId, TaskId,
    Topology,
};
use crate::GroupError;

/// The maximum number of tasks in a group. A member's tasks are stored in one record.
pub(super) const TASKS_MAX: u64 = 50_000;

/// The number of topics that a status names.
const NAMED_TOPICS_MAX: usize = 3;

type PartitionCounts = BTreeMap<TopicName, u32>;

/// A topology applied to the topics that exist.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Layout {
    /// The id and the partition count of each topic of the topology that exists.
    existing: BTreeMap<TopicName, (TopicId, u32)>,
    /// The partition count that each internal topic must have.
    internal_partitions: PartitionCounts,
    /// The number of tasks of each subtopology. It is empty if that cannot be derived.
    task_counts: BTreeMap<SubtopologyId, u32>,
    /// The internal topics to create, with their partition counts.
    pub(super) missing_topics: Vec<InternalTopic>,
    obstacle: Option<Obstacle>,
}

/// The reason why no tasks can be assigned.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Obstacle {
    /// A change of the topics can remove it.
    Topics(StreamsStatus),
    InvalidTopology(String),
}

impl Layout {
    pub(crate) fn new(topology: &Topology, image: &MetadataImage) -> Self {
        let existing = topology.topics().filter_map(|name| {
            let topic = image.topics.by_name(name)?;
            let partitions = u32::try_from(topic.partition_count()).unwrap_or(u32::MAX);
            Some((name.clone(), (topic.topic_id, partitions)))
        });
        let mut layout = Self {
            existing: existing.collect(),
            ..Self::default()
        };
        layout.obstacle = layout.derive(topology).err();
        layout
    }

    /// Returns whether all topics exist with the right partition counts.
    pub(super) const fn is_ready(&self) -> bool {
        self.obstacle.is_none()
    }

    /// Returns the status that reports why the members have no tasks.
    pub(super) const fn status(&self) -> Option<&StreamsStatus> {
        match &self.obstacle {
            Some(Obstacle::Topics(status)) => Some(status),
            Some(Obstacle::InvalidTopology(_)) | None => None,
        }
    }

    /// Returns the reason why no tasks can be assigned, if there is one.
    pub(crate) fn obstacle(&self) -> Option<&str> {
        self.obstacle.as_ref().map(|obstacle| match obstacle {
            Obstacle::Topics(status) => status.detail.as_str(),
            Obstacle::InvalidTopology(reason) => reason,
        })
    }

    /// Fails if the topology cannot run on these topics at all.
    pub(super) fn check_topology(&self) -> Result<(), GroupError> {
        match &self.obstacle {
            Some(Obstacle::InvalidTopology(reason)) => Err(GroupError::InvalidTopology {
                reason: reason.clone(),
            }),
            Some(Obstacle::Topics(_)) | None => Ok(()),
        }
    }

    /// Returns a stable hash (FNV-1a) of the topics' ids and partition counts.
    pub(super) fn topics_hash(&self) -> i64 {
        let bytes = self.existing.values().flat_map(|(id, partitions)| {
            let id = id.as_uuid().into_bytes();
            id.into_iter().chain(partitions.to_be_bytes())
        });
        let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        hash.cast_signed()
    }

    pub(super) fn task_count(&self, subtopology: &str) -> Option<u32> {
        self.task_counts.get(subtopology).copied()
    }

    pub(super) fn contains(&self, task: &TaskId) -> bool {
        let count = self.task_count(&task.subtopology);
        count.is_some_and(|count| task.partition < count)
    }

    /// Iterates over all tasks, sorted by subtopology and partition.
    pub(super) fn tasks(&self) -> impl Iterator<Item = TaskId> {
        self.task_counts.iter().flat_map(|(subtopology, count)| {
            (0..*count).map(|partition| TaskId {
                subtopology: subtopology.clone(),
                partition,
            })
        })
    }

    /// Iterates over the partitions that a task reads. A source may have fewer partitions than there are tasks.
    pub(super) fn partitions_of<'a>(
        &'a self,
        topology: &'a Topology,
        task: &'a TaskId,
    ) -> impl Iterator<Item = (&'a TopicName, TopicIdPartition)> {
        let subtopology = topology.subtopologies.get(&task.subtopology);
        let sources = subtopology.into_iter().flat_map(Subtopology::sources);
        sources.filter_map(|name| {
            let (topic_id, partitions) = *self.existing.get(name)?;
            let partition = TopicIdPartition {
                topic_id,
                partition: PartitionIndex(task.partition),
            };
            (task.partition < partitions).then_some((name, partition))
        })
    }

    /// Returns `topic` with the partition count that it must have.
    pub(super) fn resolve(&self, topic: &InternalTopic) -> InternalTopic {
        let derived = self.internal_partitions.get(&topic.name).copied();
        InternalTopic {
            partitions: derived.unwrap_or(topic.partitions),
            ..topic.clone()
        }
    }

    fn derive(&mut self, topology: &Topology) -> Result<(), Obstacle> {
        self.require_source_topics(topology)?;
        self.internal_partitions = self.repartition_counts(topology)?;
        for subtopology in topology.subtopologies.values() {
            for group in &subtopology.copartition_groups {
                self.enforce_copartitioning(subtopology, group)?;
            }
        }
        let mut task_counts = BTreeMap::new();
        for (id, subtopology) in &topology.subtopologies {
            let counts = subtopology.sources().map(|topic| self.partitions(topic));
            let tasks = counts.max().ok_or_else(|| {
                Obstacle::InvalidTopology(format!("No source topics found for subtopology {id}"))
            })?;
            task_counts.insert(id.clone(), tasks);
            for changelog in &subtopology.changelog_topics {
                let name = changelog.name.clone();
                self.internal_partitions.insert(name, tasks);
            }
        }
        let total: u64 = task_counts.values().copied().map(u64::from).sum();
        if total > TASKS_MAX {
            let reason = format!("the topology has {total} tasks; the limit is {TASKS_MAX}");
            return Err(Obstacle::InvalidTopology(reason));
        }
        self.task_counts = task_counts;
        self.require_internal_topics(topology)
    }

    /// Returns the partition count that a topic has, or else the one that it will be created with.
    fn partitions(&self, topic: &TopicName) -> u32 {
        let existing = self.existing.get(topic).map(|(_, partitions)| partitions);
        let count = existing.or_else(|| self.internal_partitions.get(topic));
        count.copied().unwrap_or_default()
    }

    fn require_source_topics(&self, topology: &Topology) -> Result<(), Obstacle> {
        let subtopologies = topology.subtopologies.values();
        let sources = subtopologies.flat_map(|subtopology| &subtopology.source_topics);
        let missing: BTreeSet<&TopicName> = sources
            .filter(|topic| !self.existing.contains_key(*topic))
            .collect();
        if missing.is_empty() {
            return Ok(());
        }
        let detail = format!("Source topics {} are missing.", summarise(&missing));
        Err(obstacle(StatusCode::MissingSourceTopics, detail))
    }

    /// Gives each repartition topic without a fixed count that of the largest source of its writer.
    fn repartition_counts(&self, topology: &Topology) -> Result<PartitionCounts, Obstacle> {
        let subtopologies = || topology.subtopologies.values();
        let sources = || subtopologies().flat_map(|subtopology| &subtopology.repartition_sources);
        let fixed = sources().filter(|topic| topic.partitions > 0);
        let mut counts: PartitionCounts = fixed
            .map(|topic| (topic.name.clone(), topic.partitions))
            .collect();
        let mut unresolved: Vec<&Subtopology> = subtopologies().collect();
        while !unresolved.is_empty() {
            let before = unresolved.len();
            unresolved.retain(|writer| !self.resolve_sinks(writer, &mut counts));
            if unresolved.len() == before {
                return Err(unknown_counts(
                    ". There may be loops in the topology that cannot be resolved.",
                ));
            }
        }
        if sources().any(|topic| !counts.contains_key(&topic.name)) {
            return Err(unknown_counts(
                ", because a repartition source topic is never used as a sink topic.",
            ));
        }
        Ok(counts)
    }

    /// Adds the counts of the topics that `writer` writes, and returns whether they are all known now.
    fn resolve_sinks(&self, writer: &Subtopology, counts: &mut PartitionCounts) -> bool {
        let repartitioned = writer.repartition_sources.iter();
        let repartitioned = repartitioned.filter_map(|topic| counts.get(&topic.name).copied());
        let external = writer.source_topics.iter();
        let external = external.map(|topic| self.partitions(topic));
        let mut sinks = writer.repartition_sinks.iter();
        let Some(largest) = repartitioned.chain(external).max() else {
            return sinks.all(|sink| counts.contains_key(sink));
        };
        for sink in sinks {
            counts.entry(sink.clone()).or_insert(largest);
        }
        true
    }

    /// Gives the repartition topics of a join the partition count of the topics whose count is not free.
    fn enforce_copartitioning(
        &mut self,
        subtopology: &Subtopology,
        group: &CopartitionGroup,
    ) -> Result<(), Obstacle> {
        let external = select(&subtopology.source_topics, &group.source_topics)?;
        let repartitioned = select(&subtopology.repartition_sources, &group.repartition_sources)?;
        let fixed = repartitioned.iter().filter(|topic| topic.partitions > 0);
        let deciding = if external.is_empty() {
            fixed.clone().map(|topic| &topic.name).collect()
        } else {
            external
        };
        let counts = repartitioned.iter();
        let largest = counts.map(|topic| self.partitions(&topic.name)).max();
        let Some(count) = self.common_count(&deciding)?.or(largest) else {
            return Ok(());
        };
        for topic in fixed {
            let actual = self.partitions(&topic.name);
            if actual != count {
                let detail = format!(
                    "Number of partitions [{actual}] of repartition topic [{}] doesn't match number \
                     of partitions [{count}] of the source topic.",
                    topic.name
                );
                return Err(obstacle(StatusCode::IncorrectlyPartitionedTopics, detail));
            }
        }
        for topic in repartitioned.iter().filter(|topic| topic.partitions == 0) {
            self.internal_partitions.insert(topic.name.clone(), count);
        }
        Ok(())
    }

    /// Returns the partition count that all `topics` share, or `None` if there are no topics.
    fn common_count(&self, topics: &[&TopicName]) -> Result<Option<u32>, Obstacle> {
        let counts: BTreeMap<&TopicName, u32> = topics
            .iter()
            .map(|topic| (*topic, self.partitions(topic)))
            .collect();
        let first = counts.values().next().copied();
        if counts.values().all(|count| Some(*count) == first) {
            return Ok(first);
        }
        let listed = counts.iter().map(|(name, count)| format!("{name}={count}"));
        let listed = listed.collect::<Vec<_>>().join(", ");
        let detail =
            format!("Following topics do not have the same number of partitions: [{{{listed}}}]");
        Err(obstacle(StatusCode::IncorrectlyPartitionedTopics, detail))
    }

    fn require_internal_topics(&mut self, topology: &Topology) -> Result<(), Obstacle> {
        let subtopologies = topology.subtopologies.values();
        let mut missing = BTreeMap::new();
        for topic in subtopologies.flat_map(Subtopology::internal_topics) {
            let expected = self.resolve(topic);
            match self.existing.get(&topic.name) {
                None => drop(missing.insert(&topic.name, expected)),
                Some((_, found)) if *found == expected.partitions => {}
                Some((_, found)) => {
                    let detail = format!(
                        "Existing topic {} has different number of partitions: expected {}, found {found}",
                        topic.name, expected.partitions
                    );
                    return Err(obstacle(StatusCode::IncorrectlyPartitionedTopics, detail));
                }
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let names = summarise(&missing.keys().copied().collect());
        self.missing_topics = missing.into_values().collect();
        let detail = format!("Internal topics are missing: {names}");
        Err(obstacle(StatusCode::MissingInternalTopics, detail))
    }
}

const fn obstacle(code: StatusCode, detail: String) -> Obstacle {
    Obstacle::Topics(StreamsStatus { code, detail })
}

fn unknown_counts(cause: &str) -> Obstacle {
    Obstacle::InvalidTopology(format!(
        "Failed to compute number of partitions for all repartition topics{cause}"
    ))
}

fn select<'a, T>(sources: &'a [T], indexes: &[i16]) -> Result<Vec<&'a T>, Obstacle> {
    let select_one = |index: &i16| {
        let source = usize::try_from(*index).ok().and_then(|at| sources.get(at));
        source.ok_or_else(|| {
            let count = sources.len();
            let reason = format!("a copartition group refers to source {index} of {count}");
            Obstacle::InvalidTopology(reason)
        })
    };
    indexes.iter().map(select_one).collect()
}

fn summarise(topics: &BTreeSet<&TopicName>) -> String {
    let named = topics.iter().take(NAMED_TOPICS_MAX);
    let named: Vec<&str> = named.map(|topic| topic.as_str()).collect();
    match topics.len() - named.len() {
        0 => named.join(", "),
        others => format!("{} and {others} additional topics", named.join(", ")),
    }
}
