//! The ACL checks and audit records that the operations on groups and HTTP consumers share.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicName};

use crate::coordinators::groups::ClientIdentity;
use crate::ops::security::{Access, AuthorizerMode};
use crate::ops::{OpError, OpResult, Ops, RequestContext};

/// Maximum number of partitions that an audit record lists.
const AUDITED_PARTITIONS_MAX: usize = 100;

impl Ops {
    /// Returns the operations that the caller may perform on a group, as Kafka's bit field. Callers
    /// need no permission to learn their own.
    pub(crate) fn group_operations(&self, context: &RequestContext, group: &str) -> i32 {
        self.access(context).operations(Resource::group(group))
    }

    /// Passes the ACL policy to the group coordinators if this broker enforces it.
    pub(in crate::ops) fn share_acl_policy(&self) {
        let security = self.security();
        if security.mode == AuthorizerMode::Enforce {
            self.groups().enforce_acls(&security.policy);
        }
    }

    /// Repeats a check that the request has passed before. In report mode it does nothing, so that
    /// a missing permission is not reported again.
    pub(in crate::ops) fn recheck_access(
        &self,
        context: &RequestContext,
        check: impl FnOnce(&Access<'_>) -> OpResult<()>,
    ) -> OpResult<()> {
        let access = self.access(context);
        if access.is_restricted() {
            check(&access)
        } else {
            Ok(())
        }
    }

    /// Audits an administrative change of a group, unless it was denied and audited as such.
    pub(in crate::ops) fn audit_group_change<T>(
        &self,
        context: &RequestContext,
        action: &'static str,
        group: &str,
        details: Value,
        result: &OpResult<T>,
    ) {
        if !result.as_ref().is_err_and(is_denial) {
            self.audit_change(context, action, Resource::group(group), details, result);
        }
    }
}

/// Returns whether the caller lacks a permission on a group or a topic.
pub(in crate::ops) const fn is_denial(error: &OpError) -> bool {
    matches!(
        error.code,
        KafkaError::GroupAuthorizationFailed | KafkaError::TopicAuthorizationFailed
    )
}

/// Checks `operation` once on each distinct topic, and stops at the first denial.
pub(in crate::ops) fn require_on_topics<'a>(
    access: &Access<'_>,
    operation: Operation,
    topics: impl IntoIterator<Item = &'a TopicName>,
) -> OpResult<()> {
    let mut distinct = BTreeSet::from_iter(topics).into_iter();
    distinct.try_for_each(|topic| access.require(operation, Resource::topic(topic.as_str())))
}

/// Returns whether a response may name a topic that the request did not.
pub(in crate::ops) fn is_topic_visible(access: &Access<'_>, topic: &TopicName) -> bool {
    access.is_visible(Operation::Describe, Resource::topic(topic.as_str()))
}

/// Returns the caller as a coordinator knows it.
pub(in crate::ops) fn caller_identity(context: &RequestContext) -> ClientIdentity {
    ClientIdentity {
        principal: context.principal.clone(),
        address: context.peer_address.map(|address| address.ip()),
    }
}

/// Returns the details of an audit record: the number of partitions, and the first of them.
pub(in crate::ops) fn partition_details(mut partitions: impl Iterator<Item = Value>) -> Value {
    let listed: Vec<_> = partitions.by_ref().take(AUDITED_PARTITIONS_MAX).collect();
    json!({ "partition_count": listed.len() + partitions.count(), "partitions": listed })
}
