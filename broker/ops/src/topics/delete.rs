//! Deletes topics by name or by id. The controllers commit each deletion, and the operation returns
//! once this broker's metadata no longer contains the topic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_metadata::MetadataImage;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicId, TopicName};

use super::TopicOps;
use super::describe::find_by_name;
use super::topic_ref::denied_topic_id;
use crate::fan_out::join_changes;
use crate::security::Access;
use crate::{OpError, OpResult, Reason, RequestContext};

/// How long a request waits for an unknown topic id, which another broker may have just returned.
const TOPIC_ID_TIMEOUT: Duration = Duration::from_millis(500);

/// A topic's name and id, as far as they are known. A request must specify exactly one of them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicIdentifier {
    pub name: Option<String>,
    pub id: Option<TopicId>,
}

/// The result of deleting one topic. After a success, the identifier has both the name and the id.
pub(super) type TopicDeletion = (TopicIdentifier, OpResult<()>);

/// The controller's response to a topic deletion.
#[derive(Debug, Deserialize)]
struct DeleteTopicResponse {
    topic_id: TopicId,
}

impl TopicOps {
    /// Deletes a topic and returns its id. With `purge`, it cannot be restored.
    ///
    /// # Errors
    /// Fails if deletion is disabled, without Delete on the cluster or both Describe and Delete on
    /// the topic, or if the controllers reject the deletion or cannot be reached.
    pub async fn delete_topic(
        &self,
        context: &RequestContext,
        name: &TopicName,
        purge: bool,
    ) -> OpResult<TopicId> {
        self.check_deletion_enabled()?;
        authorize_name(
            &self.authorizer.access(context),
            &self.metadata.image(),
            name.as_str(),
        )?;
        self.commit_deletion(context, name, None, purge).await
    }

    /// Deletes a topic for a caller that has the permission. With `expected_id`, a newer topic of
    /// the same name is left alone.
    async fn commit_deletion(
        &self,
        context: &RequestContext,
        name: &TopicName,
        expected_id: Option<TopicId>,
        purge: bool,
    ) -> OpResult<TopicId> {
        self.check_mutation_quota(context)?;
        let partitions = self.metadata.with_image(|image| {
            image
                .topics
                .by_name(name)
                .map_or(0, |it| it.partition_count())
        });
        let query = expected_id.map(|id| format!("&topic_id={id}"));
        let path = paths::fill(paths::TOPIC, &[name])
            + &format!("?purge={purge}{}", query.unwrap_or_default());
        let deleted = self
            .controllers
            .send_change::<DeleteTopicResponse>(context, Request::delete(path));
        let result = deleted.await.map(|deleted| deleted.topic_id);
        let details = json!({ "topic_id": result.as_ref().ok().copied().or(expected_id) });
        let resource = Resource::topic(name.as_str());
        self.authorizer.audit_change(
            context,
            if purge { "purge_topic" } else { "delete_topic" },
            resource,
            details,
            &result,
        );
        let topic_id = result?;
        self.count_mutations(context, partitions);
        let is_deleted = |image: &MetadataImage| image.topics.get(topic_id).is_none();
        self.metadata.wait_until(is_deleted).await;
        Ok(topic_id)
    }

    /// Deletes several topics, each of which succeeds or fails by itself. A topic that is listed
    /// more than once is not deleted, and has one result. A topic that is selected by id needs Delete,
    /// but not Describe.
    ///
    /// # Errors
    /// Fails as a whole only if deletion is disabled.
    pub async fn delete_topics(
        &self,
        context: &RequestContext,
        topics: &[TopicIdentifier],
    ) -> OpResult<Vec<TopicDeletion>> {
        self.check_deletion_enabled()?;
        self.wait_for_topic_ids(topics).await;
        // The same image resolves an id for the check and for the deletion. Otherwise a topic that
        // appears in between would be deleted unchecked.
        let image = &*self.metadata.image();
        let (selected, mut results) = {
            let access = self.authorizer.access(context);
            select_deletable(image, topics, |topic| authorize(&access, image, topic))
        };
        let deletions = selected.into_iter().map(|topic| async move {
            match self.delete_identified(context, image, &topic).await {
                Ok(deleted) => (deleted, Ok(())),
                Err(error) => (topic, Err(error)),
            }
        });
        results.extend(join_changes(deletions).await);
        Ok(results)
    }

    /// Rejects the deletion of topics if this broker has `delete.topic.enable=false`.
    pub(super) fn check_deletion_enabled(&self) -> OpResult<()> {
        if self.topic_defaults.delete_enabled {
            return Ok(());
        }
        let message = format!(
            "topic deletion is disabled: delete.topic.enable is false in the configuration of \
             broker {}",
            self.metadata.broker_id()
        );
        Err(OpError::new(KafkaError::TopicDeletionDisabled, message))
    }

    /// Waits briefly for this broker's metadata to contain the topics that are selected by id.
    async fn wait_for_topic_ids(&self, topics: &[TopicIdentifier]) {
        let mut images = self.metadata.images();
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
        image: &MetadataImage,
        topic: &TopicIdentifier,
    ) -> OpResult<TopicIdentifier> {
        let name = match topic.id {
            Some(id) => {
                let name = image.topics.get(id).map(|topic| topic.name.clone());
                let message = format!("no topic has the id {id}");
                name.ok_or_else(|| OpError::new(KafkaError::UnknownTopicId, message))?
            }
            None => TopicName::new(topic.name.as_deref().unwrap_or_default()).map_err(|cause| {
                OpError::new(KafkaError::UnknownTopicOrPartition, cause.to_string())
            })?,
        };
        let id = self
            .commit_deletion(context, &name, topic.id, false)
            .await?;
        Ok(TopicIdentifier {
            name: Some(name.to_string()),
            id: Some(id),
        })
    }
}

/// Checks the permission to delete a topic that has either a name or an id. Returns the result to
/// report for a denial, which names the topic only to a caller that may describe it.
fn authorize(
    access: &Access<'_>,
    image: &MetadataImage,
    topic: &TopicIdentifier,
) -> Option<TopicDeletion> {
    if let Some(name) = &topic.name {
        let error = authorize_name(access, image, name).err()?;
        return Some((topic.clone(), Err(error)));
    }
    if access.is_granted(Operation::Delete, Resource::CLUSTER) {
        return None;
    }
    // The deletion reports an unknown id.
    let found = image.topics.get(topic.id?)?;
    let resource = Resource::topic(found.name.as_str());
    let error = access.require(Operation::Delete, resource).err()?;
    if !access.is_visible(Operation::Describe, resource) {
        return Some((topic.clone(), Err(denied_topic_id(found.topic_id))));
    }
    let name = Some(found.name.to_string());
    Some((TopicIdentifier { name, id: topic.id }, Err(error)))
}

/// Checks the permission to delete a topic by name. As in Kafka, a caller that may only describe the
/// topic learns whether it exists.
fn authorize_name(access: &Access<'_>, image: &MetadataImage, name: &str) -> OpResult<()> {
    if access.is_granted(Operation::Delete, Resource::CLUSTER) {
        return Ok(());
    }
    let resource = Resource::topic(name);
    access.require(Operation::Describe, resource)?;
    let denial = access.require(Operation::Delete, resource);
    if denial.is_err() && find_by_name(image, name).is_err() {
        let message = format!("topic {name:.249} does not exist");
        let error = OpError::new(KafkaError::UnknownTopicOrPartition, message);
        return Err(error
            .with_reason(Reason::UnknownTopic)
            .with_retriable(false));
    }
    denial
}

/// Returns the topics that are listed exactly once and have no `denial`, and an error for each of
/// the others.
///
/// Denials precede the comparison of names with ids, which would reveal the name of an id.
fn select_deletable(
    image: &MetadataImage,
    topics: &[TopicIdentifier],
    denial: impl Fn(&TopicIdentifier) -> Option<TopicDeletion>,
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
    let (mut unambiguous, mut denied) = (BTreeSet::new(), Vec::new());
    for (topic, count) in counts {
        if count > 1 {
            reject(topic, "the request lists this topic more than once");
        } else if let Some(result) = denial(&topic) {
            denied.push(result);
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
    rejected.append(&mut denied);
    (unambiguous, rejected)
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::{image, uuid, with_topic};

    use super::*;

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
        let (unambiguous, rejected) = select_deletable(&image, &requested, |_| None);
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
