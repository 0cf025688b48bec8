//! The permission checks on topics that several operations share.
//!
//! They take a name as the client sent it, because a denial takes precedence over an invalid name.

use trimaran_security::acl::{Operation, Resource};

use crate::ops::{OpResult, Ops, RequestContext};

impl Ops {
    /// Returns Kafka's bit field of the operations that the caller may run on a topic. It needs no
    /// permission, because the result does not depend on whether the topic exists.
    pub(crate) fn topic_operations(&self, context: &RequestContext, topic: &str) -> i32 {
        self.access(context).operations(Resource::topic(topic))
    }

    /// Returns whether a description of the topic may include its settings.
    pub(crate) fn are_topic_settings_visible(&self, context: &RequestContext, topic: &str) -> bool {
        let access = self.access(context);
        access.is_visible(Operation::DescribeConfigs, Resource::topic(topic))
    }

    /// Like [`Ops::reject_if_denied`], for the creation of a topic.
    ///
    /// # Errors
    /// Fails without Create on either the cluster or the topic.
    pub(crate) fn reject_denied_creation(
        &self,
        context: &RequestContext,
        topic: &str,
    ) -> OpResult<()> {
        let access = self.access(context);
        if access.is_visible(Operation::Create, Resource::CLUSTER) {
            return Ok(());
        }
        self.reject_if_denied(context, Operation::Create, Resource::topic(topic))
    }

    /// Requires Create on either the cluster or the topic.
    pub(super) fn require_creation(&self, context: &RequestContext, topic: &str) -> OpResult<()> {
        let access = self.access(context);
        if access.is_granted(Operation::Create, Resource::CLUSTER) {
            return Ok(());
        }
        access.require(Operation::Create, Resource::topic(topic))
    }

    /// Requires permission for `operation` on a topic.
    pub(in crate::ops) fn require_on_topic(
        &self,
        context: &RequestContext,
        operation: Operation,
        topic: &str,
    ) -> OpResult<()> {
        let access = self.access(context);
        access.require(operation, Resource::topic(topic))
    }
}
