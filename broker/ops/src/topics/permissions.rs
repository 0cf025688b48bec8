//! The permission checks on topics that several operations share.
//!
//! They take a name as the client sent it, because a denial takes precedence over an invalid name.

use trimaran_security::acl::{Operation, Resource};

use super::TopicOps;
use crate::{OpResult, RequestContext};

impl TopicOps {
    /// Returns Kafka's bit field of the operations that the caller may run on a topic. It needs no
    /// permission, because the result does not depend on whether the topic exists.
    pub fn topic_operations(&self, context: &RequestContext, topic: &str) -> i32 {
        self.authorizer
            .access(context)
            .operations(Resource::topic(topic))
    }

    /// Returns whether a description of the topic may include its settings.
    pub fn are_topic_settings_visible(&self, context: &RequestContext, topic: &str) -> bool {
        let access = self.authorizer.access(context);
        access.is_visible(Operation::DescribeConfigs, Resource::topic(topic))
    }

    /// Like `Authorizer::reject_if_denied`, for the creation of a topic.
    ///
    /// # Errors
    /// Fails without Create on either the cluster or the topic.
    pub fn reject_denied_creation(&self, context: &RequestContext, topic: &str) -> OpResult<()> {
        let access = self.authorizer.access(context);
        if access.is_visible(Operation::Create, Resource::CLUSTER) {
            return Ok(());
        }
        self.authorizer
            .reject_if_denied(context, Operation::Create, Resource::topic(topic))
    }

    /// Requires Create on either the cluster or the topic.
    pub(super) fn require_creation(&self, context: &RequestContext, topic: &str) -> OpResult<()> {
        let access = self.authorizer.access(context);
        if access.is_granted(Operation::Create, Resource::CLUSTER) {
            return Ok(());
        }
        access.require(Operation::Create, Resource::topic(topic))
    }
}
