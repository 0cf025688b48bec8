//! Deletes topics by name or by id. The controllers commit each deletion, and the operation returns
//! once this broker's metadata no longer contains the topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use serde::Deserialize;
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, TopicId, TopicName};

use crate::ops::{OpError, OpResult, Ops, RequestContext};

/// How long a request waits for an unknown topic id, which another broker may have just returned.
const TOPIC_ID_TIMEOUT: Duration = Duration::from_millis(500);

/// A topic's name and id, as far as they are known. A request must specify exactly one of them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicIdentifier {
    pub(crate) name: Option<String>,
    pub(crate) id: Option<TopicId>,
}

/// The result of deleting one topic. After a success, the identifier has both the name and the id.
pub(crate) type TopicDeletion = (TopicIdentifier, OpResult<()>);

/// The controller's response to a topic deletion.
#[derive(Debug, Deserialize)]
struct DeleteTopicResponse {
    topic_id: TopicId,
}

impl Ops {
    /// Deletes a topic and returns its id. With `expected_id`, a newer topic of the same name is
    /// left alone.
    ///
    /// # Errors
    /// Fails if deletion is disabled, or if the controllers reject it or cannot be reached.
    pub(crate) async fn delete_topic(
        &self,
        context: &RequestContext,
        name: &TopicName,
        expected_id: Option<TopicId>,
    ) -> OpResult<TopicId> {
        self.check_deletion_enabled()?;
        let query = expected_id.map(|id| format!("?topic_id={id}"));
        let path = paths::fill(paths::TOPIC, &[name]) + &query.unwrap_or_default();
        let deleted: DeleteTopicResponse = self.send_change(context, Request::delete(path)).await?;
        let is_deleted = |image: &MetadataImage| image.topics.get(deleted.topic_id).is_none();
        self.wait_for_metadata(is_deleted).await;
        Ok(deleted.topic_id)
    }

    /// Deletes several topics, each of which succeeds or fails by itself. A topic that is listed
    /// more than once is not deleted, and has one result.
    ///
    /// # Errors
    /// Fails as a whole only if deletion is disabled.
    pub(crate) async fn delete_topics(
        &self,
        context: &RequestContext,
        topics: &[TopicIdentifier],
    ) -> OpResult<Vec<TopicDeletion>> {
        self.check_deletion_enabled()?;
        self.wait_for_topic_ids(topics).await;
        let (unambiguous, mut results) = reject_ambiguous(&self.image(), topics);
        let deletions = unambiguous.into_iter().map(|topic| async move {
            match self.delete_identified(context, &topic).await {
                Ok(deleted) => (deleted, Ok(())),
                Err(error) => (topic, Err(error)),
            }
        });
        results.extend(join_all(deletions).await);
        Ok(results)
    }

    /// Rejects the deletion of topics if this broker has `delete.topic.enable=false`.
    fn check_deletion_enabled(&self) -> OpResult<()> {
        if self.topic_defaults().delete_enabled {
            return Ok(());
        }
        let message = format!(
            "topic deletion is disabled: delete.topic.enable is false in the configuration file of \
             broker {}",
            self.broker_id()
        );
        Err(OpError::new(KafkaError::TopicDeletionDisabled, message))
    }

    /// Waits briefly for this broker's metadata to contain the topics that are selected by id.
    async fn wait_for_topic_ids(&self, topics: &[TopicIdentifier]) {
        let mut images = self.images();
        let known = images.wait_for(|image| {
            let by_id = topics.iter().filter(|topic| topic.name.is_none());
            let mut ids = by_id.filter_map(|topic| topic.id);
            ids.all(|id| image.topics.get(id).is_some())
        });
        // An id that is still missing is reported as unknown.
        let _ = tokio::time::timeout(TOPIC_ID_TIMEOUT, known).await;
    }

    /// Deletes one topic, and returns both its name and its id.
    async fn delete_identified(
        &self,
        context: &RequestContext,
        topic: &TopicIdentifier,
    ) -> OpResult<TopicIdentifier> {
        let name = match topic.id {
            Some(id) => {
                let image = self.image();
                let name = image.topics.get(id).map(|topic| topic.name.clone());
                let message = format!("no topic has the id {id}");
                name.ok_or_else(|| OpError::new(KafkaError::UnknownTopicId, message))?
            }
            None => TopicName::new(topic.name.as_deref().unwrap_or_default()).map_err(|cause| {
                OpError::new(KafkaError::UnknownTopicOrPartition, cause.to_string())
            })?,
        };
        let id = self.delete_topic(context, &name, topic.id).await?;
        Ok(TopicIdentifier {
            name: Some(name.to_string()),
            id: Some(id),
        })
    }
}

/// Returns the topics that are listed exactly once, and an error for each of the others.
fn reject_ambiguous(
    image: &MetadataImage,
    topics: &[TopicIdentifier],
) -> (BTreeSet<TopicIdentifier>, Vec<TopicDeletion>) {
    let mut rejected = Vec::new();
    let mut reject = |topic: TopicIdentifier, message: &str| {
        let error = OpError::new(KafkaError::InvalidRequest, message);
        rejected.push((topic, Err(error)));
    };
    let mut counts: BTreeMap<TopicIdentifier, usize> = BTreeMap::new();
    for topic in topics.iter().cloned() {
        if topic.name.is_some() == topic.id.is_some() {
            reject(topic, "specify either the name or the id of a topic");
        } else {
            *counts.entry(topic).or_default() += 1;
        }
    }
    let ids: BTreeSet<TopicId> = counts.keys().filter_map(|topic| topic.id).collect();
    let mut unambiguous = BTreeSet::new();
    for (topic, count) in counts {
        if count > 1 {
            reject(topic, "the request lists this topic more than once");
        } else {
            unambiguous.insert(topic);
        }
    }
    for topic in ids.iter().filter_map(|id| image.topics.get(*id)) {
        let (name, id) = (Some(topic.name.to_string()), Some(topic.topic_id));
        let by_name = TopicIdentifier { name, id: None };
        if unambiguous.remove(&by_name) {
            unambiguous.remove(&TopicIdentifier { name: None, id });
            let message = "the request lists this topic both by name and by id";
            reject(TopicIdentifier { id, ..by_name }, message);
        }
    }
    (unambiguous, rejected)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::routing::fake::{image, uuid, with_topic};

    fn topic(name: Option<&str>, id: Option<u128>) -> TopicIdentifier {
        TopicIdentifier {
            name: name.map(str::to_owned),
            id: id.map(|id| TopicId::from_uuid(uuid(id))),
        }
    }

    #[test]
    fn only_topics_that_are_listed_exactly_once_are_deleted() {
        let image = with_topic(&image("t", &[Some(1)]), "both", 2, 1);
        let requested = [
            topic(Some("t"), None),
            topic(None, None),
            topic(Some("twice"), None),
            topic(Some("twice"), None),
            topic(Some("both"), None),
            topic(None, Some(2)),
        ];
        let (unambiguous, rejected) = reject_ambiguous(&image, &requested);
        assert_eq!(unambiguous, BTreeSet::from([topic(Some("t"), None)]));
        let rejected: Vec<_> = rejected.into_iter().map(|(topic, _)| topic).collect();
        let expected = [
            topic(None, None),
            topic(Some("twice"), None),
            topic(Some("both"), Some(2)),
        ];
        assert_eq!(rejected, expected);
    }
}
