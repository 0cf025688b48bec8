//! Lists and purges the deleted topics in their grace period, and authorises their restoration.

use std::cmp::Reverse;

use serde_json::json;
use trimaran_api::controller::{DeletedTopics, UndeleteTopicRequest};
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::TopicName;

use super::TopicOps;
use crate::security::is_topic_visible;
use crate::{OpResult, RequestContext};

impl TopicOps {
    /// Returns the deleted topics whose names the caller may describe, latest first.
    pub fn list_deleted_topics(&self, context: &RequestContext) -> DeletedTopics {
        let (image, access) = (self.metadata.image(), self.authorizer.access(context));
        let mut deleted: Vec<_> = image
            .deleted_topics
            .iter()
            .filter(|it| is_topic_visible(&access, &it.topic.name))
            .collect();
        deleted.sort_by_key(|it| Reverse(it.deletion.offset));
        DeletedTopics {
            topics: deleted.into_iter().map(Into::into).collect(),
        }
    }

    /// Requires that the caller may both create and delete the topic.
    pub(crate) fn authorize_undelete(
        &self,
        context: &RequestContext,
        name: &TopicName,
        request: &UndeleteTopicRequest,
    ) -> OpResult<()> {
        self.require_creation(context, name.as_str())?;
        self.require_deletion(context, name)?;
        if request.replace {
            self.check_deletion_enabled()?;
        }
        Ok(())
    }

    /// Permanently removes the deleted topics of this name, and returns them.
    ///
    /// # Errors
    /// Fails unless the caller may delete the topic, or if there is none.
    pub async fn purge_deleted_topics(
        &self,
        context: &RequestContext,
        name: &TopicName,
    ) -> OpResult<DeletedTopics> {
        self.check_deletion_enabled()?;
        self.require_deletion(context, name)?;
        let path = paths::fill(paths::DELETED_TOPIC, &[name]);
        let result: OpResult<DeletedTopics> = self
            .controllers
            .send_change(context, Request::delete(path))
            .await;
        self.authorizer.audit_change(
            context,
            "purge_topic",
            Resource::topic(name.as_str()),
            json!(result.as_ref().ok()),
            &result,
        );
        let purged = result?;
        self.metadata
            .wait_until(|image| {
                purged
                    .topics
                    .iter()
                    .all(|it| image.live_or_deleted_topic(it.topic_id).is_none())
            })
            .await;
        Ok(purged)
    }

    /// Requires that the caller may delete topics of this name.
    ///
    /// # Errors
    /// Fails without Delete on the topic or on the cluster.
    pub fn require_deletion(&self, context: &RequestContext, name: &TopicName) -> OpResult<()> {
        let access = self.authorizer.access(context);
        if access.is_granted(Operation::Delete, Resource::CLUSTER) {
            return Ok(());
        }
        access.require(Operation::Delete, Resource::topic(name.as_str()))
    }
}
