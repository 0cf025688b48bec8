//! The owner of an HTTP consumer, who alone may use it, and whose permissions apply to everything
//! that the coordinator does for it.

use std::collections::BTreeSet;

use trimaran_security::Principal;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::TopicName;

use super::consumer::ConsumerSubscription;
use super::{ConsumerName, PositionToCommit};
use crate::groups::ClientIdentity;
use crate::groups::shard::Shard;
use crate::runtime::CoordinationError;

/// What the operations need to know to authorise a request for a consumer.
#[derive(Debug)]
pub struct ConsumerScope {
    /// The principal that created the consumer.
    pub owner: Principal,
    /// The topics that the consumer subscribes to by name or has partitions of.
    pub topics: BTreeSet<TopicName>,
}

impl Shard {
    /// Returns whether `caller` may use the consumer, and records the owner's current address. A
    /// missing consumer is left to the request to report.
    pub(super) fn admit_caller(&mut self, name: &ConsumerName, caller: &ClientIdentity) -> bool {
        if !self.enforces_acls() {
            return true;
        }
        let Some(consumer) = self.consumers.get_mut(name) else {
            return true;
        };
        if consumer.owner.principal != caller.principal {
            return false;
        }
        consumer.owner.address = caller.address;
        self.refresh_pattern(name);
        true
    }

    /// Returns a consumer's owner and topics, without restarting its idle time.
    ///
    /// # Errors
    /// Fails if the consumer does not exist.
    pub(crate) fn consumer_scope(
        &self,
        name: &ConsumerName,
    ) -> Result<ConsumerScope, CoordinationError> {
        let consumer = self
            .consumers
            .get(name)
            .ok_or_else(|| name.unknown_error())?;
        let mut topics = match &consumer.subscription {
            ConsumerSubscription::Topics(subscription) => subscription.names.clone(),
            ConsumerSubscription::Unsubscribed | ConsumerSubscription::Partitions(_) => {
                BTreeSet::new()
            }
        };
        let mut previous = None;
        let assigned = consumer.progress.partitions();
        let assigned = assigned.filter(|id| previous.replace(id.topic_id) != Some(id.topic_id));
        topics.extend(assigned.filter_map(|id| Some(self.resolve_partition(id)?.topic)));
        let owner = consumer.owner.principal.clone();
        Ok(ConsumerScope { owner, topics })
    }

    /// Removes the offsets that the owner could not commit explicitly from an automatic commit.
    pub(super) fn retain_committable(
        &self,
        name: &ConsumerName,
        positions: &mut Vec<PositionToCommit>,
    ) {
        let Some(consumer) = self.consumers.get(name) else {
            return;
        };
        let may_read =
            |resource: Resource<'_>| self.is_allowed(&consumer.owner, Operation::Read, resource);
        let (group, count) = (Resource::group(name.group.as_str()), positions.len());
        positions
            .retain(|it| may_read(group) && may_read(Resource::topic(it.partition.topic.as_str())));
        if positions.len() < count {
            tracing::info!(
                principal = ?consumer.owner.principal,
                %group,
                "skipped an automatic commit because the owner of the HTTP consumer lacks the \
                 permission Read on the group or a topic"
            );
        }
    }

    /// Restricts the consumer's pattern to the topics that its owner may describe, and returns
    /// whether that changes the subscription.
    pub(super) fn restrict_pattern(&mut self, name: &ConsumerName) -> bool {
        let Some(consumer) = self.consumers.get(name).filter(|_| self.enforces_acls()) else {
            return false;
        };
        let Some(pattern) = consumer.subscription.pattern() else {
            return false;
        };
        let (pattern, owner) = (pattern.clone(), consumer.owner.clone());
        let topics = self.visible_topics(&pattern, &owner);
        let consumer = self.consumers.get_mut(name);
        match consumer.map(|it| &mut it.subscription) {
            Some(ConsumerSubscription::Topics(subscription)) => {
                let pattern = subscription.pattern.as_mut();
                pattern.is_some_and(|pattern| pattern.restrict(topics))
            }
            _ => false,
        }
    }

    /// Rebalances the consumer's group if the topics that its pattern includes have changed.
    fn refresh_pattern(&mut self, name: &ConsumerName) {
        if !self.restrict_pattern(name) {
            return;
        }
        if let Err(error) = self.send_heartbeat(name) {
            tracing::warn!(%error, ?name, "heartbeat of an HTTP consumer failed; retrying on its next poll");
        }
        self.reconcile_http_consumers(&name.group);
    }

    /// Applies a change of the topics or the ACLs to the patterns of all consumers.
    pub(in crate::groups) fn refresh_consumer_patterns(&mut self) {
        for name in self.consumers.names() {
            self.refresh_pattern(&name);
        }
    }
}
