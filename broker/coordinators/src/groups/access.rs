//! The ACL decisions that a coordinator makes by itself: which topics a member's pattern includes,
//! and which offsets of an HTTP consumer it may commit automatically.
//!
//! The operations check and audit everything that a client requests. These decisions are needed
//! between requests too, for example when a consumer expires or a topic is created.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use trimaran_coordinator::{TopicPattern, VisibleTopics};
use trimaran_security::Principal;
use trimaran_security::acl::{AclPolicy, Operation, Requester, Resource};
use trimaran_types::TopicName;

use super::shard::Shard;

/// Maximum number of resolved patterns that a shard caches.
const RESOLVED_PATTERNS_MAX: usize = 256;

/// The broker's ACL policy. It is set only if the broker enforces ACLs.
pub(super) type EnforcedPolicy = Arc<OnceLock<AclPolicy>>;

/// The properties of a client that ACLs refer to. The default is an anonymous client.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientIdentity {
    /// The client's principal.
    pub principal: Principal,
    /// The client's address, if it is known.
    pub address: Option<IpAddr>,
}

/// A cached resolution of a pattern, which saves each heartbeat a scan of all topics. It is valid
/// until the topics or the ACLs change.
#[derive(Debug)]
pub(super) struct ResolvedPattern {
    pattern: TopicPattern,
    client: ClientIdentity,
    topics: VisibleTopics,
}

impl Shard {
    pub(super) fn enforces_acls(&self) -> bool {
        self.policy.get().is_some()
    }

    /// Returns whether `client` may perform `operation` on `resource`.
    pub(super) fn is_allowed(
        &self,
        client: &ClientIdentity,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let requester = Requester {
            principal: &client.principal,
            address: client.address,
        };
        self.policy.get().is_none_or(|policy| {
            let (decision, _) = self
                .image
                .decide_access(policy, requester, operation, resource);
            decision.is_allowed()
        })
    }

    /// Returns the restriction that leaves out the topics which `client` may not describe.
    pub(super) fn visible_topics(
        &mut self,
        pattern: &TopicPattern,
        client: &ClientIdentity,
    ) -> VisibleTopics {
        if !self.enforces_acls() {
            return None;
        }
        let mut cache = self.resolved_patterns.iter();
        let cached =
            cache.find(|it| it.client == *client && it.pattern.has_same_expression(pattern));
        if let Some(cached) = cached {
            return cached.topics.clone();
        }
        let is_visible = |topic: &TopicName| {
            self.is_allowed(client, Operation::Describe, Resource::topic(topic.as_str()))
        };
        let topics = pattern.resolve_visible_topics(&self.image, is_visible);
        if self.resolved_patterns.len() == RESOLVED_PATTERNS_MAX {
            self.resolved_patterns.pop_front();
        }
        self.resolved_patterns.push_back(ResolvedPattern {
            pattern: pattern.clone(),
            client: client.clone(),
            topics: topics.clone(),
        });
        topics
    }
}
