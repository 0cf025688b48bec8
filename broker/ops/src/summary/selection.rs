//! Selects the topics of a summary, so that its cost does not grow with the cluster.

use serde::{Deserialize, Serialize};
use trimaran_metadata::TopicImage;
use trimaran_types::TopicName;

/// The topics and figures that a caller requests. The default is all of them.
#[derive(Debug, Clone, Default)]
pub struct TopicQuery {
    /// Words that the name must contain, in any letter case.
    pub search: String,
    /// The list ends with the topic at which it reaches this many partitions.
    pub partitions_max: Option<usize>,
    /// Whether to omit the figures that only the partitions' leaders know.
    pub is_metadata_only: bool,
}

/// The topics whose logs a broker reports. Earlier releases ignore it, and report all.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct TopicSelection {
    #[serde(default)]
    search: String,
    first: Option<TopicName>,
    last: Option<TopicName>,
}

impl TopicSelection {
    /// Selects the listed topics, and those between them that the caller may not see.
    pub(super) fn covering(listed: &[&TopicImage], query: &TopicQuery) -> Self {
        Self {
            search: query.search.clone(),
            first: listed.first().map(|topic| topic.name.clone()),
            last: listed.last().map(|topic| topic.name.clone()),
        }
    }

    pub(super) fn contains(&self, name: &TopicName) -> bool {
        self.first.as_ref().is_none_or(|first| first <= name)
            && self.last.as_ref().is_none_or(|last| name <= last)
            && has_words(name, &self.search)
    }
}

impl TopicQuery {
    /// Returns the topics to list, and the number of further ones that match.
    pub(super) fn select<'a>(
        &self,
        topics: impl Iterator<Item = &'a TopicImage>,
    ) -> (Vec<&'a TopicImage>, usize) {
        let mut matching = topics.filter(|topic| has_words(&topic.name, &self.search));
        let mut listed = Vec::new();
        let mut partitions = 0;
        while self.partitions_max.is_none_or(|max| partitions < max)
            && let Some(topic) = matching.next()
        {
            partitions += topic.partition_count();
            listed.push(topic);
        }
        (listed, matching.count())
    }
}

fn has_words(name: &TopicName, search: &str) -> bool {
    let name = name.as_str().as_bytes();
    search.split_whitespace().all(|word| {
        let mut parts = name.windows(word.len());
        parts.any(|part| part.eq_ignore_ascii_case(word.as_bytes()))
    })
}
