//! [`Topology`]: the topics that a Kafka Streams application reads and writes.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::TopicName;

use super::SubtopologyId;

/// The topics of an application, by the part of it that uses them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topology {
    /// The version of the topology, which the application chooses.
    pub epoch: i32,
    /// The parts, which exchange records only through repartition topics.
    pub subtopologies: BTreeMap<SubtopologyId, Subtopology>,
}

/// A part of an application. It has one task for each partition of its largest source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// The user's topics that it reads.
    pub source_topics: Vec<TopicName>,
    /// The topics that back up its state stores.
    pub changelog_topics: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<TopicName>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    /// The sets of sources that it joins.
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// A changelog or repartition topic, which the cluster creates for the application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InternalTopic {
    /// The topic's name.
    pub name: TopicName,
    /// The partition count, or 0 if it follows from the source topics.
    pub partitions: u32,
    /// The replication factor. A value below 1 selects the cluster's default.
    pub replication_factor: i16,
    /// The topic's settings.
    pub configs: Vec<(String, String)>,
}

/// Sources that must have the same partition count.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopartitionGroup {
    /// Indexes into [`Subtopology::source_topics`].
    pub source_topics: Vec<i16>,
    /// Indexes into [`Subtopology::repartition_sources`].
    pub repartition_sources: Vec<i16>,
}

impl Topology {
    /// Iterates over every topic that the topology names, possibly more than once.
    pub fn topics(&self) -> impl Iterator<Item = &TopicName> {
        self.subtopologies.values().flat_map(|subtopology| {
            let changelogs = subtopology.changelog_topics.iter();
            subtopology
                .sources()
                .chain(&subtopology.repartition_sinks)
                .chain(changelogs.map(|topic| &topic.name))
        })
    }

    /// Returns whether a member with the topology `sent` may join a group that has this one. An older
    /// topology must name all topics, because only those in the request are authorised.
    pub(crate) fn admits(&self, sent: &Self) -> bool {
        if sent.epoch >= self.epoch {
            return sent == self;
        }
        let named: BTreeSet<&TopicName> = sent.topics().collect();
        self.topics().all(|topic| named.contains(topic))
    }

    /// Returns the subtopology that reads `topic`.
    pub(crate) fn reader_of(&self, topic: &TopicName) -> Option<&SubtopologyId> {
        let mut subtopologies = self.subtopologies.iter();
        subtopologies
            .find(|(_, subtopology)| subtopology.sources().any(|source| source == topic))
            .map(|(id, _)| id)
    }
}

impl Subtopology {
    /// Iterates over the topics that it reads, including repartition topics.
    pub(crate) fn sources(&self) -> impl Iterator<Item = &TopicName> {
        let repartitioned = self.repartition_sources.iter().map(|topic| &topic.name);
        self.source_topics.iter().chain(repartitioned)
    }

    /// Iterates over the topics that the cluster creates for it.
    pub(crate) fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        let repartitioned = self.repartition_sources.iter();
        repartitioned.chain(&self.changelog_topics)
    }
}
