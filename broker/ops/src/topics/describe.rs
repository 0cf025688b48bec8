//! Describes topics, partitions and replicas from this broker's metadata.
//!
//! The results hold clones of [`TopicImage`] and [`BrokersImage`], which share their contents with
//! the metadata image and therefore cost the same for any number of partitions.

use std::collections::BTreeSet;
use std::ops::Range;

use trimaran_broker_coordinators::runtime::internal_topic_kind;
use trimaran_metadata::{BrokersImage, MetadataImage, PartitionState, TopicImage};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, TopicName};

use super::TopicOps;
use crate::fan_out::join_bounded;
use crate::leaders::wait_for_failure_notice;
use crate::security::Access;
use crate::topics::{TopicRef, TopicUse};
use crate::{OpResult, RequestContext};

/// The maximum number of partitions in one page (`max.request.partition.size.limit`).
const PAGE_PARTITIONS_MAX: usize = 2_000;

/// A request for the metadata with which a client routes its requests.
#[derive(Debug, Clone, Copy)]
pub struct MetadataQuery<'a> {
    /// The topics to describe. `None` selects all topics.
    pub topics: Option<&'a [TopicRef]>,
    /// Whether to create the named topics that do not exist, if `auto.create.topics.enable` is set.
    pub create_missing: bool,
    /// Whether the client may have just lost its connection to a leader.
    pub may_follow_disconnect: bool,
}

/// Brokers and topics from the same metadata image.
#[derive(Debug)]
pub struct ClusterMetadata {
    /// All registered brokers.
    pub brokers: BrokersImage,
    /// One result for each selected topic in the order of the query, or all topics in name order.
    pub topics: Vec<Result<TopicImage, KafkaError>>,
}

/// The first partition of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageCursor {
    pub topic: String,
    pub partition: usize,
}

/// A request for one page of partitions.
#[derive(Debug)]
pub struct PageRequest {
    /// The names of the topics to describe. An empty list selects all topics.
    pub topics: Vec<String>,
    /// The page size. It is clamped to the range from 1 to the broker's limit.
    pub partitions_max: usize,
    /// Where the page starts, or `None` for the first page.
    pub cursor: Option<PageCursor>,
}

impl PageRequest {
    /// Returns the name at which the page starts.
    fn first_topic(&self) -> &str {
        self.cursor.as_ref().map_or("", |cursor| &cursor.topic)
    }
}

/// One page of partitions, ordered by topic name and partition index.
#[derive(Debug)]
pub struct PartitionPage {
    /// All registered brokers, from the same metadata image as the topics.
    pub brokers: BrokersImage,
    pub topics: Vec<TopicPage>,
    /// Where the next page starts, or `None` after the last page.
    pub next: Option<PageCursor>,
}

/// The part of a page that belongs to one topic.
#[derive(Debug)]
pub struct TopicPage {
    pub name: String,
    pub topic: Result<TopicImage, KafkaError>,
    indexes: Range<usize>,
}

impl TopicPage {
    /// Iterates over the topic's partitions that are on this page.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionIndex, &PartitionState)> {
        let all = self.topic.iter().flat_map(TopicImage::partitions);
        all.skip(self.indexes.start).take(self.indexes.len())
    }
}

/// One broker's replica of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    pub broker: BrokerId,
    pub is_leader: bool,
    pub is_in_sync: bool,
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

impl TopicOps {
    /// Lists the topics that the caller may describe in name order, including the internal ones.
    pub fn list_topics(&self, context: &RequestContext) -> Vec<TopicImage> {
        let (access, image) = (self.authorizer.access(context), self.metadata.image());
        visible_topics(&access, &image).cloned().collect()
    }

    /// Returns a topic with its partitions.
    ///
    /// # Errors
    /// Fails without Describe on the topic, or if it is unknown.
    pub async fn describe_topic(
        &self,
        context: &RequestContext,
        name: &TopicName,
    ) -> OpResult<TopicImage> {
        self.authorizer
            .require_on_topic(context, Operation::Describe, name.as_str())?;
        Ok(self.resolve_topic(name).await?.topic().clone())
    }

    /// Returns the leader and the replicas of a partition.
    ///
    /// # Errors
    /// Fails without Describe on the topic, or if the topic or the partition is unknown.
    pub async fn describe_partition(
        &self,
        context: &RequestContext,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> OpResult<PartitionState> {
        self.authorizer
            .require_on_topic(context, Operation::Describe, topic.as_str())?;
        let resolved = self.resolve_topic(topic).await?;
        let state = resolved.image().partition(resolved.partition(partition)?);
        let state = state.expect("the image is immutable and contains the partition");
        Ok(state.clone())
    }

    /// Lists the replicas of a partition, with the preferred leader first.
    ///
    /// # Errors
    /// Fails as [`TopicOps::describe_partition`] does.
    pub async fn list_partition_replicas(
        &self,
        context: &RequestContext,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> OpResult<Vec<Replica>> {
        let state = self.describe_partition(context, topic, partition).await?;
        let replica = |broker: &BrokerId| Replica::new(topic, partition, &state, *broker);
        Ok(state.replicas.iter().map(replica).collect())
    }

    /// Lists a broker's replicas of the topics that the caller may describe. The list is empty if
    /// the broker is unknown.
    pub fn list_broker_replicas(&self, context: &RequestContext, broker: BrokerId) -> Vec<Replica> {
        let (access, image) = (self.authorizer.access(context), self.metadata.image());
        let hosted = image.partitions_hosted_on(broker);
        hosted
            .filter(|it| is_visible(&access, it.topic))
            .map(|it| Replica::new(&it.topic.name, it.partition, it.state, broker))
            .collect()
    }

    /// Returns the brokers and the selected topics, after creating missing topics if the query
    /// allows it. The brokers need no permission, and each topic needs Describe.
    pub async fn cluster_metadata(
        &self,
        context: &RequestContext,
        query: MetadataQuery<'_>,
    ) -> ClusterMetadata {
        let selectors = query.topics.unwrap_or_default();
        let lookups = selectors.iter().map(|selector| async move {
            match selector {
                TopicRef::Name(name) => self.await_topic(context, name, query.create_missing).await,
                TopicRef::Id(_) => Ok(()),
            }
        });
        let lookups = join_bounded(lookups).await;
        if query.may_follow_disconnect {
            wait_for_failure_notice().await;
        }
        // The lookups wait for new topics to reach the metadata, so the image is taken afterwards.
        let metadata = self.current_metadata(context, query, &lookups);
        match self.leaders.wait_for_failover(&metadata.topics).await {
            true => self.current_metadata(context, query, &lookups),
            false => metadata,
        }
    }

    /// Describes the queried topics from the latest image. `lookups` has a result for each of them.
    fn current_metadata(
        &self,
        context: &RequestContext,
        query: MetadataQuery<'_>,
        lookups: &[OpResult<()>],
    ) -> ClusterMetadata {
        let (access, image) = (self.authorizer.access(context), self.metadata.image());
        let find = |(selector, lookup): (&TopicRef, &OpResult<()>)| {
            lookup.as_ref().map_err(|denial| denial.code)?;
            match selector {
                TopicRef::Name(name) => find_by_name(&image, name).cloned(),
                TopicRef::Id(_) => {
                    let authorized = selector.authorize(&access, &image, Operation::Describe);
                    authorized.map_err(|denial| denial.code)?;
                    selector.find(&image).cloned()
                }
            }
        };
        let topics = match query.topics {
            Some(selectors) => selectors.iter().zip(lookups).map(find).collect(),
            None => visible_topics(&access, &image).cloned().map(Ok).collect(),
        };
        let brokers = image.brokers.clone();
        ClusterMetadata { brokers, topics }
    }

    /// Notes a client that would use a deleted topic of this name as soon as it is restored.
    fn record_waiting_client(&self, context: &RequestContext, name: &TopicName) {
        let image = self.metadata.image();
        if let Some(deleted) = image.deleted_topics.named(name).next() {
            self.users
                .record(context, &image, &deleted.topic, TopicUse::Wait);
        }
    }

    /// Waits for a topic that has just been created, or creates it if `create_missing` is set.
    ///
    /// # Errors
    /// Fails only if the caller may not describe the topic, or may not create it.
    async fn await_topic(
        &self,
        context: &RequestContext,
        name: &str,
        create_missing: bool,
    ) -> OpResult<()> {
        self.authorizer
            .require_on_topic(context, Operation::Describe, name)?;
        let exists = match TopicName::new(name) {
            Ok(name) => {
                let exists = self.resolve_topic(&name).await.is_ok();
                if !exists {
                    self.record_waiting_client(context, &name);
                }
                exists
            }
            Err(_) => false,
        };
        if !exists && create_missing {
            self.auto_create_topic(context, name).await?;
        }
        Ok(())
    }

    /// Returns one page of the partitions of the requested topics, each of which needs Describe.
    ///
    /// As in Kafka, the denied topics follow the page and never appear in a cursor.
    pub fn describe_partition_page(
        &self,
        context: &RequestContext,
        request: &PageRequest,
    ) -> PartitionPage {
        let (access, image) = (self.authorizer.access(context), self.metadata.image());
        let mut names: BTreeSet<&str> = request.topics.iter().map(String::as_str).collect();
        let mut denied = Vec::new();
        if names.is_empty() {
            names.extend(visible_topics(&access, &image).map(|topic| topic.name.as_str()));
        } else {
            names = names.split_off(request.first_topic());
            names.retain(|name| {
                let denial = access.require(Operation::Describe, Resource::topic(name));
                let is_authorized = denial.is_ok();
                denied.extend(denial.err().map(|denial| TopicPage {
                    name: (*name).to_owned(),
                    topic: Err(denial.code),
                    indexes: 0..0,
                }));
                is_authorized
            });
        }
        let (mut topics, next) = paginate(&image, &names, request);
        topics.append(&mut denied);
        PartitionPage {
            brokers: image.brokers.clone(),
            topics,
            next,
        }
    }
}

fn is_visible(access: &Access<'_>, topic: &TopicImage) -> bool {
    access.is_visible(Operation::Describe, Resource::topic(topic.name.as_str()))
}

/// Iterates over the topics that the caller may describe, in name order.
fn visible_topics<'a>(
    access: &Access<'_>,
    image: &'a MetadataImage,
) -> impl Iterator<Item = &'a TopicImage> {
    let topics = image.topics.iter();
    topics.filter(move |topic| is_visible(access, topic))
}

/// Returns whether a name is that of a coordinator's topic, whether or not the topic exists yet.
pub fn is_internal_topic(name: &str) -> bool {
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

/// Returns the page of `names` that starts at the request's cursor, and the next page's cursor.
fn paginate(
    image: &MetadataImage,
    names: &BTreeSet<&str>,
    request: &PageRequest,
) -> (Vec<TopicPage>, Option<PageCursor>) {
    let (cursor, first) = (request.cursor.as_ref(), request.first_topic());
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
    use trimaran_test_replicas::{image, with_topic};

    use super::*;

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
        let (topics, next) = paginate(&image, &BTreeSet::from(["a", "b"]), &request);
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
