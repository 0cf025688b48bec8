//! Who may use an HTTP consumer: only its owner, and only with Read on the group and the topics.
//!
//! Like the ACLs, ownership is enforced, reported or ignored according to `authorizer.mode`.

use std::collections::BTreeSet;

use serde_json::json;
use trimaran_broker_coordinators::groups::CoordinationError;
use trimaran_broker_coordinators::groups::http_consumers::ConsumerScope;
use trimaran_broker_coordinators::groups::http_consumers::requests::GetScope;
use trimaran_security::Principal;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::TopicName;

use super::{GroupId, LocalConsumer};
use crate::OpResult;
use crate::security::{Access, AuthorizerMode, require_on_topics};

/// Checks that the caller may read `topics` as a member of `group`.
pub(super) fn require_read<'a>(
    access: &Access<'_>,
    group: &GroupId,
    topics: impl IntoIterator<Item = &'a TopicName>,
) -> OpResult<()> {
    access.require(Operation::Read, Resource::group(group.as_str()))?;
    require_on_topics(access, Operation::Read, topics)
}

impl LocalConsumer<'_> {
    /// Returns the consumer's owner and topics, or `None` if this broker has no authoriser.
    pub(super) async fn scope(self) -> OpResult<Option<ConsumerScope>> {
        if self.ops.authorizer.security.mode() == AuthorizerMode::Off {
            return Ok(None);
        }
        Ok(Some(self.send(GetScope).await?))
    }

    /// Checks that the consumer belongs to the caller, and returns the topics whose permissions the
    /// operation may have to check. A denied request does not keep the consumer alive.
    pub(crate) async fn require_owner(self) -> OpResult<BTreeSet<TopicName>> {
        let Some(ConsumerScope { owner, topics }) = self.scope().await? else {
            return Ok(BTreeSet::new());
        };
        if owner != self.context.principal {
            self.deny_other_user(&owner)?;
        }
        Ok(topics)
    }

    /// Audits a request for a consumer of `owner`, and fails unless the broker only reports denials.
    pub(super) fn deny_other_user(self, owner: &Principal) -> OpResult<()> {
        let (security, context) = (&self.ops.authorizer.security, self.context);
        let is_enforced = security.mode() == AuthorizerMode::Enforce;
        let (principal, group) = (
            &context.principal,
            Resource::group(self.name.group.as_str()),
        );
        tracing::warn!(
            ?principal, ?owner, %group, is_enforced,
            "received a request for the HTTP consumer of another user"
        );
        let fields = json!({
            "principal": principal,
            "address": context.peer_address,
            "listener": context.listener_name(),
            "client_id": context.client_id,
            "resource_type": group.resource_type,
            "resource_name": group.name,
            "operation": Operation::Read,
            "consumer": self.name.instance,
            "owner": owner,
        });
        if is_enforced {
            security.audit.record("denied", fields);
            return Err(CoordinationError::NotOwner.into());
        }
        security.audit.record("would_deny", fields);
        Ok(())
    }

    /// Checks Read on the group and on `topics` with the current ACLs.
    pub(super) fn recheck_read(self, topics: &BTreeSet<TopicName>) -> OpResult<()> {
        let check = |access: &Access<'_>| require_read(access, &self.name.group, topics);
        self.ops.authorizer.recheck_access(self.context, check)
    }

    /// Completes once [`Self::recheck_read`] would fail. It audits nothing.
    pub(super) async fn wait_for_denial(self, topics: &BTreeSet<TopicName>) {
        if self.ops.authorizer.access(self.context).is_restricted() {
            let mut images = self.ops.metadata.images();
            loop {
                images.mark_unchanged();
                if !self.may_read(topics) {
                    return;
                }
                if images.changed().await.is_err() {
                    break;
                }
            }
        }
        std::future::pending().await
    }

    fn may_read(self, topics: &BTreeSet<TopicName>) -> bool {
        let access = self.ops.authorizer.access(self.context);
        let topics = topics.iter().map(|topic| Resource::topic(topic.as_str()));
        let mut resources = topics.chain([Resource::group(self.name.group.as_str())]);
        resources.all(|resource| access.is_granted(Operation::Read, resource))
    }
}
