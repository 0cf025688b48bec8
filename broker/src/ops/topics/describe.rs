//! Describes topics, partitions and replicas from this broker's metadata.
//!
//! The results hold clones of [`TopicImage`] and [`BrokersImage`], which share their contents with
//! the metadata image and therefore cost the same for any number of partitions.

use std::collections::BTreeSet;
use std::ops::Range;

use futures_util::future::join_all;
use trimaran_metadata::{BrokersImage, MetadataImage, PartitionState, TopicImage};
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, TopicName};

use crate::coordinators::runtime::internal_topic_kind;
use crate::ops::records::TopicRef;
use crate::ops::{OpResult, Ops, RequestContext};

/// The maximum number of partitions in one page (`max.request.partition.size.limit`).
const PAGE_PARTITIONS_MAX: usize = 2_000;

/// A request for the metadata with which a client routes its requests.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MetadataQuery<'a> {
    /// The topics to describe. `None` selects all topics.
    pub(crate) topics: Option<&'a [TopicRef]>,
    /// Whether to create the named topics that do not exist, if `auto.create.topics.enable` is set.
    pub(crate) create_missing: bool,
}

/// Brokers and topics from the same metadata image.
#[derive(Debug)]
pub(crate) struct ClusterMetadata {
    /// All registered brokers.
    pub(crate) brokers: BrokersImage,
    /// One result for each selected topic in the order of the query, or all topics in name order.
    pub(crate) topics: Vec<Result<TopicImage, KafkaError>>,
}

/// The first partition of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PageCursor {
    pub(crate) topic: String,
    pub(crate) partition: usize,
}

/// A request for one page of partitions.
#[derive(Debug)]
pub(crate) struct PageRequest {
    /// The names of the topics to describe. An empty list selects all topics.
    pub(crate) topics: Vec<String>,
    /// The page size. It is clamped to the range from 1 to the broker's limit.
    pub(crate) partitions_max: usize,
    /// Where the page starts, or `None` for the first page.
    pub(crate) cursor: Option<PageCursor>,
}

/// One page of partitions, ordered by topic name and partition index.
#[derive(Debug)]
pub(crate) struct PartitionPage {
    /// All registered brokers, from the same metadata image as the topics.
    pub(crate) brokers: BrokersImage,
    pub(crate) topics: Vec<TopicPage>,
    /// Where the next page starts, or `None` after the last page.
    pub(crate) next: Option<PageCursor>,
}

/// The part of a page that belongs to one topic.
#[derive(Debug)]
pub(crate) struct TopicPage {
    pub(crate) name: String,
    pub(crate) topic: Result<TopicImage, KafkaError>,
    indexes: Range<usize>,
}

impl TopicPage {
    /// Iterates over the topic's partitions that are on this page.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (PartitionIndex, &PartitionState)> {
        let all = self.topic.iter().flat_map(TopicImage::partitions);
        all.skip(self.indexes.start).take(self.indexes.len())
    }
}

/// One broker's replica of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Replica {
    pub(crate) topic: TopicName,
    pub(crate) partition: PartitionIndex,
    pub(crate) broker: BrokerId,
    pub(crate) is_leader: bool,
    pub(crate) is_in_sync: bool,
}

impl Replica {
    fn new(
        topic: &TopicName,
        partition: PartitionIndex,
        state: &PartitionState,
        broker: BrokerId,
    ) -> Self {
        Self {
            topic: topic.clone(),
            partition,
            broker,
            is_leader: state.leader == Some(broker),
            is_in_sync: state.isr.contains(&broker),
        }
    }
}

impl Ops {
    /// Lists all topics in name order, including the internal ones.
    pub(crate) fn list_topics(&self, _context: &RequestContext) -> Vec<TopicImage> {
        self.image().topics.iter().cloned().collect()
    }

    /// Returns a topic with its partitions.
    ///
    /// # Errors
    /// Fails if the topic is unknown.
    pub(crate) async fn describe_topic(
        &self,
        _context: &RequestContext,
        name: &TopicName,
    ) -> OpResult<TopicImage> {
        Ok(self.resolve_topic(name).await?.topic().clone())
    }

    /// Returns the leader and the replicas of a partition.
    ///
    /// # Errors
    /// Fails if the topic or the partition is unknown.
    pub(crate) async fn describe_partition(
        &self,
        _context: &RequestContext,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> OpResult<PartitionState> {
        let resolved = self.resolve_topic(topic).await?;
        let state = resolved.image().partition(resolved.partition(partition)?);
        let state = state.expect("the image is immutable and contains the partition");
        Ok(state.clone())
    }

    /// Lists the replicas of a partition, with the preferred leader first.
    ///
    /// # Errors
    /// Fails if the topic or the partition is unknown.
    pub(crate) async fn list_partition_replicas(
        &self,
        context: &RequestContext,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> OpResult<Vec<Replica>> {
        let state = self.describe_partition(context, topic, partition).await?;
        let replica = |broker: &BrokerId| Replica::new(topic, partition, &state, *broker);
        Ok(state.replicas.iter().map(replica).collect())
    }

    /// Lists the replicas on a broker. The list is empty if the broker is unknown.
    pub(crate) fn list_broker_replicas(
        &self,
        _context: &RequestContext,
        broker: BrokerId,
    ) -> Vec<Replica> {
        let image = self.image();
        let hosted = image.partitions_hosted_on(broker);
        hosted
            .map(|it| Replica::new(&it.topic.name, it.partition, it.state, broker))
            .collect()
    }

    /// Returns the brokers and the selected topics, after creating missing topics if the query
    /// allows it.
    pub(crate) async fn cluster_metadata(
        &self,
        context: &RequestContext,
        query: MetadataQuery<'_>,
    ) -> ClusterMetadata {
        let mut lookups = Vec::new();
        for selector in query.topics.unwrap_or_default() {
            if let TopicRef::Name(name) = selector
                && let Ok(name) = TopicName::new(name)
            {
                lookups.push(async move {
                    if self.resolve_topic(&name).await.is_err() && query.create_missing {
                        self.auto_create_topic(context, &name).await;
                    }
                });
            }
        }
        join_all(lookups).await;
        // The lookups wait for new topics to reach the metadata, so the image is taken afterwards.
        let image = self.image();
        let find = |selector: &TopicRef| match selector {
            TopicRef::Name(name) => find_by_name(&image, name).cloned(),
            TopicRef::Id(id) => {
                let topic = image.topics.get(*id).cloned();
                topic.ok_or(KafkaError::UnknownTopicId)
            }
        };
        let topics = match query.topics {
            Some(selectors) => selectors.iter().map(find).collect(),
            None => image.topics.iter().cloned().map(Ok).collect(),
        };
        let brokers = image.brokers.clone();
        ClusterMetadata { brokers, topics }
    }

    /// Returns one page of the partitions of the requested topics.
    pub(crate) fn describe_partition_page(
        &self,
        _context: &RequestContext,
        request: &PageRequest,
    ) -> PartitionPage {
        let image = self.image();
        let (topics, next) = paginate(&image, request);
        PartitionPage {
            brokers: image.brokers.clone(),
            topics,
            next,
        }
    }
}

/// Returns whether a name is that of a coordinator's topic, whether or not the topic exists yet.
pub(crate) fn is_internal_topic(name: &str) -> bool {
    internal_topic_kind(name).is_some()
}

/// Looks up a topic, and distinguishes an illegal name from an unknown one.
pub(super) fn find_by_name<'a>(
    image: &'a MetadataImage,
    name: &str,
) -> Result<&'a TopicImage, KafkaError> {
    let name = TopicName::new(name).map_err(|_| KafkaError::InvalidTopicException)?;
    let topic = image.topics.by_name(&name);
    topic.ok_or(KafkaError::UnknownTopicOrPartition)
}

/// Returns the topics of the page that starts at the request's cursor, and the next page's cursor.
fn paginate(image: &MetadataImage, request: &PageRequest) -> (Vec<TopicPage>, Option<PageCursor>) {
    let names: BTreeSet<&str> = if request.topics.is_empty() {
        image.topics.iter().map(|it| it.name.as_str()).collect()
    } else {
        request.topics.iter().map(String::as_str).collect()
    };
    let cursor = request.cursor.as_ref();
    let first = cursor.map_or("", |cursor| cursor.topic.as_str());
    let mut remaining = request.partitions_max.clamp(1, PAGE_PARTITIONS_MAX);
    let mut page = Vec::new();
    for &name in names.range(first..) {
        let cursor_at = |partition| {
            let topic = name.to_owned();
            Some(PageCursor { topic, partition })
        };
        if remaining == 0 {
            return (page, cursor_at(0));
        }
        let topic = find_by_name(image, name);
        let count = topic.map_or(0, TopicImage::partition_count);
        let cursor = cursor.filter(|cursor| cursor.topic == name);
        let start = cursor.map_or(0, |cursor| cursor.partition.min(count));
        let end = count.min(start + remaining);
        remaining -= end - start;
        page.push(TopicPage {
            name: name.to_owned(),
            topic: topic.cloned(),
            indexes: start..end,
        });
        if end < count {
            return (page, cursor_at(end));
        }
    }
    (page, None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::routing::fake::{image, with_topic};

    fn cursor(topic: &str, partition: usize) -> Option<PageCursor> {
        let topic = topic.to_owned();
        Some(PageCursor { topic, partition })
    }

    /// Pages through the topics `a` and `b`, which have two and three partitions.
    fn page(partitions_max: usize, cursor: Option<PageCursor>) -> (String, Option<PageCursor>) {
        let image = with_topic(&image("a", &[Some(1), Some(1)]), "b", 2, 3);
        let request = PageRequest {
            topics: Vec::new(),
            partitions_max,
            cursor,
        };
        let (topics, next) = paginate(&image, &request);
        let mut listed = Vec::new();
        for topic in &topics {
            for (index, _) in topic.partitions() {
                listed.push(format!("{}{index}", topic.name));
            }
        }
        (listed.join(" "), next)
    }

    #[test]
    fn page_ends_at_the_limit_and_names_the_next_partition() {
        assert_eq!(page(0, None), ("a0".into(), cursor("a", 1)));
        assert_eq!(page(2, None), ("a0 a1".into(), cursor("b", 0)));
        assert_eq!(page(2, cursor("a", 1)), ("a1 b0".into(), cursor("b", 1)));
        assert_eq!(page(2, cursor("b", 1)), ("b1 b2".into(), None));
    }

    #[test]
    fn cursor_beyond_the_last_partition_continues_with_the_next_topic() {
        let beyond = cursor("a", usize::MAX);
        assert_eq!(page(9, beyond), ("b0 b1 b2".into(), None));
    }
}
