//! Creation, subscription, expiry and deletion of HTTP consumers.

use std::collections::BTreeSet;

use tokio::sync::watch;
use trimaran_coordinator::{CheckpointDue, Subscription};
use trimaran_types::{TopicIdPartition, TopicPartition};

use super::consumer::{ConsumerSubscription, HttpConsumer};
use super::settings::ConsumerSettings;
use super::{ConsumerName, stored};
use crate::groups::ClientIdentity;
use crate::groups::shard::Shard;
use crate::runtime::CoordinationError;

/// How long the checkpoint of a verdict waits, so that it can share the write of the client's next request.
const CHECKPOINT_DELAY_MS: u64 = 20;

/// Whether a consumer has reached its target assignment, and a way to wait for it.
#[derive(Debug)]
pub struct AssignmentStatus {
    /// Whether the consumer has reached its target assignment.
    pub is_settled: bool,
    /// Notified when `is_settled` may have changed.
    pub changes: watch::Receiver<u64>,
}

impl Shard {
    /// Creates a consumer that belongs to `owner`.
    ///
    /// # Errors
    /// Fails if the group already has a consumer of this name, or if a consumer limit is reached.
    pub fn create_consumer(
        &mut self,
        name: &ConsumerName,
        settings: ConsumerSettings,
        owner: ClientIdentity,
    ) -> Result<(), CoordinationError> {
        self.reject_share_group(&name.group)?;
        let is_open_to_all = !self.enforces_acls();
        if let Some(existing) = self.consumers.get_mut(name) {
            if existing.lease.is_some() {
                return Err(CoordinationError::OtherConsumerApi);
            }
            // Without tokens, only this request shows that the worker has restarted.
            if is_open_to_all || existing.owner.principal == owner.principal {
                existing.restart();
                let differing = existing.settings.differences(&settings);
                if !differing.is_empty() {
                    self.incidents
                        .record_ignored_settings(name, differing.clone(), self.now);
                    return Err(CoordinationError::InstanceDiffers {
                        group: name.group.to_string(),
                        instance: name.instance.clone(),
                        settings: differing,
                    });
                }
            }
            return Err(CoordinationError::InstanceExists {
                group: name.group.to_string(),
                instance: name.instance.clone(),
            });
        }
        if let Some(count) = self.consumers.count_if_full(name) {
            return Err(CoordinationError::TooManyInstances { count });
        }
        let mut consumer = HttpConsumer::new(settings, owner, self.now);
        consumer.reads_since_creation = 0;
        self.consumers.insert(name, consumer);
        self.checkpoint(name);
        Ok(())
    }

    /// Deletes a consumer. The records that polls have delivered count as processed.
    ///
    /// # Errors
    /// Fails if the consumer does not exist.
    pub fn delete_consumer(&mut self, name: &ConsumerName) -> Result<(), CoordinationError> {
        self.touch_consumer(name)?.progress.stop();
        self.auto_commit(name, &|_| true);
        self.remove_consumer(name);
        Ok(())
    }

    /// Deletes a consumer without its owner's consent. As when it expires, the records of its last
    /// poll are not committed, because the owner may not have processed them.
    ///
    /// # Errors
    /// Fails if the consumer does not exist.
    pub(crate) fn evict_consumer(&mut self, name: &ConsumerName) -> Result<(), CoordinationError> {
        self.touch_consumer(name)?;
        self.auto_commit(name, &|_| true);
        self.remove_consumer(name);
        Ok(())
    }

    /// Returns whether a consumer of this name exists.
    pub(in crate::groups) fn has_consumer(&self, name: &ConsumerName) -> bool {
        self.consumers.get(name).is_some()
    }

    /// Subscribes a consumer to topics. An empty subscription unsubscribes it.
    ///
    /// # Errors
    /// Fails if the consumer does not exist, would mix topic names, patterns and manual assignment,
    /// or is rejected by the group.
    pub fn subscribe(
        &mut self,
        name: &ConsumerName,
        subscription: Subscription,
    ) -> Result<AssignmentStatus, CoordinationError> {
        let previous = self.touch_consumer(name)?.subscription.clone();
        let conflicts = match &previous {
            ConsumerSubscription::Unsubscribed => false,
            ConsumerSubscription::Partitions(_) => true,
            ConsumerSubscription::Topics(existing) => {
                existing.pattern.is_some() != subscription.pattern.is_some()
            }
        };
        if subscription == Subscription::default() {
            self.unsubscribe(name)?;
        } else if conflicts {
            return Err(CoordinationError::ConflictingSubscription);
        } else {
            self.set_subscription(name, ConsumerSubscription::Topics(subscription))?;
            if let Err(error) = self.send_heartbeat(name) {
                self.set_subscription(name, previous)?;
                return Err(error.into());
            }
            self.reconcile_http_consumers(&name.group);
            self.checkpoint(name);
        }
        self.assignment_status(name)
    }

    /// Removes a consumer's subscription or manual assignment.
    pub fn unsubscribe(&mut self, name: &ConsumerName) -> Result<(), CoordinationError> {
        self.touch_consumer(name)?.progress.stop();
        self.auto_commit(name, &|_| true);
        self.leave(name);
        self.set_subscription(name, ConsumerSubscription::Unsubscribed)?;
        self.checkpoint(name);
        Ok(())
    }

    /// Assigns partitions to a consumer manually, regardless of other consumers.
    ///
    /// # Errors
    /// Fails if the consumer does not exist or has a subscription.
    pub fn assign(
        &mut self,
        name: &ConsumerName,
        partitions: BTreeSet<TopicIdPartition>,
    ) -> Result<(), CoordinationError> {
        if matches!(
            self.touch_consumer(name)?.subscription,
            ConsumerSubscription::Topics(_)
        ) {
            return Err(CoordinationError::ConflictingSubscription);
        }
        self.auto_commit(name, &|_| true);
        self.add_partitions(name, &partitions);
        let image = std::sync::Arc::clone(&self.image);
        let consumer = self.touch_consumer(name)?;
        consumer.progress.retain_existing(|id| {
            partitions.contains(id) || image.topics.get(id.topic_id).is_some()
        });
        consumer.progress.retain(|id| partitions.contains(id));
        consumer.subscription = if partitions.is_empty() {
            ConsumerSubscription::Unsubscribed
        } else {
            ConsumerSubscription::Partitions(partitions)
        };
        consumer.notify_changed();
        self.checkpoint(name);
        Ok(())
    }

    /// Returns a consumer's subscription or manual assignment.
    pub(crate) fn consumer_subscription(
        &mut self,
        name: &ConsumerName,
    ) -> Result<ConsumerSubscription, CoordinationError> {
        Ok(self.touch_consumer(name)?.subscription.clone())
    }

    /// Returns a consumer's settings.
    pub fn settings(&mut self, name: &ConsumerName) -> Result<ConsumerSettings, CoordinationError> {
        Ok(self.touch_consumer(name)?.settings.clone())
    }

    /// Returns the partitions currently assigned to a consumer.
    pub fn assignment(
        &mut self,
        name: &ConsumerName,
    ) -> Result<Vec<TopicPartition>, CoordinationError> {
        let assigned: Vec<_> = self.touch_consumer(name)?.progress.partitions().collect();
        Ok(assigned
            .into_iter()
            .filter_map(|id| self.resolve_partition(id))
            .collect())
    }

    /// Returns whether a consumer has reached its target assignment.
    pub(crate) fn assignment_status(
        &mut self,
        name: &ConsumerName,
    ) -> Result<AssignmentStatus, CoordinationError> {
        let consumer = self.touch_consumer(name)?;
        Ok(AssignmentStatus {
            is_settled: consumer.is_settled,
            changes: consumer.changes.subscribe(),
        })
    }

    /// Returns the consumer after restarting its idle time and, if one is due, sending a heartbeat
    /// for it.
    pub(super) fn touch_consumer(
        &mut self,
        name: &ConsumerName,
    ) -> Result<&mut HttpConsumer, CoordinationError> {
        let now = self.now;
        let heartbeat_due = self.consumers.get(name).is_some_and(|consumer| {
            let quarter = consumer.settings.instance_timeout_ms / 4;
            now.ms_since(consumer.last_heartbeat_at) > quarter
        });
        if heartbeat_due && let Err(error) = self.send_heartbeat(name) {
            tracing::warn!(
                %error,
                ?name,
                "heartbeat of an HTTP consumer failed; retrying on its next poll"
            );
        }
        self.consumers.mark_used(name);
        let consumer = self.consumers.get_mut(name);
        let consumer = consumer.ok_or_else(|| name.unknown_error())?;
        consumer.used_at = now;
        Ok(consumer)
    }

    fn set_subscription(
        &mut self,
        name: &ConsumerName,
        subscription: ConsumerSubscription,
    ) -> Result<(), CoordinationError> {
        self.touch_consumer(name)?.subscription = subscription;
        Ok(())
    }

    /// Persists the consumer instance with its positions. This commits nothing for the group.
    pub(super) fn checkpoint(&mut self, name: &ConsumerName) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        consumer.checkpoint_at = None;
        let record = stored::record(name, consumer);
        self.write(vec![record]);
    }

    /// Writes or schedules the checkpoint that a change of the consumer's progress needs.
    pub(super) fn checkpoint_if_due(&mut self, name: &ConsumerName) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        match consumer.progress.checkpoint_due() {
            CheckpointDue::Now => self.checkpoint(name),
            CheckpointDue::Soon if consumer.checkpoint_at.is_none() => {
                let deadline = *consumer
                    .checkpoint_at
                    .insert(self.now.plus_ms(CHECKPOINT_DELAY_MS));
                self.consumers.deferred.push_back((deadline, name.clone()));
            }
            _ => {}
        }
    }

    pub(in crate::groups) fn write_deferred_checkpoints(&mut self) {
        while let Some((deadline, name)) =
            self.consumers.deferred.pop_front_if(|it| it.0 <= self.now)
        {
            if self
                .consumers
                .get(&name)
                .is_some_and(|it| it.checkpoint_at == Some(deadline))
            {
                self.checkpoint(&name);
            }
        }
    }

    pub(super) fn remove_consumer(&mut self, name: &ConsumerName) {
        self.incidents.forget_settings(name);
        self.leave(name);
        self.consumers.remove(name);
        self.write(vec![stored::tombstone(name)]);
    }

    /// Removes the consumers that have been idle for too long. Their last delivered records are not
    /// committed, because no further poll acknowledged them.
    pub(in crate::groups) fn expire_consumers(&mut self) {
        if self
            .consumers
            .next_expiry
            .is_none_or(|deadline| deadline > self.now)
        {
            return;
        }
        let now = self.now;
        for name in self.consumers.names() {
            let Some(consumer) = self.consumers.get_mut(&name) else {
                continue;
            };
            if !consumer.changes.is_closed() && !consumer.progress.is_streaming() {
                // A poll is in progress.
                consumer.used_at = now;
            }
            if consumer.expires_at() <= now {
                let timeout_ms = consumer.settings.instance_timeout_ms;
                if !consumer.is_vacant() {
                    tracing::info!(
                        group = %name.group,
                        instance = name.instance,
                        "an HTTP consumer expired"
                    );
                }
                self.auto_commit(&name, &|_| true);
                self.record_lost_work(&name, timeout_ms);
                self.remove_consumer(&name);
            }
            self.finish_hand_over_if_due(&name);
        }
        self.consumers.recompute_next_expiry();
    }

    /// Restarts the idle time of every consumer after a load, and rejoins it to its group.
    pub(in crate::groups) fn start_consumers(&mut self) {
        for name in self.consumers.names() {
            let now = self.now;
            self.consumers.mark_used(&name);
            let Some(consumer) = self.consumers.get_mut(&name) else {
                continue;
            };
            (
                consumer.used_at,
                consumer.last_heartbeat_at,
                consumer.persisted_at,
            ) = (now, now, now);
            if let ConsumerSubscription::Partitions(partitions) = &consumer.subscription {
                let partitions = partitions.clone();
                self.add_partitions(&name, &partitions);
            } else if consumer.subscription == ConsumerSubscription::Unsubscribed {
                self.add_partitions(&name, &BTreeSet::new());
            } else {
                self.resume_hand_over(&name);
                if let Err(error) = self.send_heartbeat(&name) {
                    tracing::warn!(
                        %error,
                        ?name,
                        "an HTTP consumer cannot rejoin its group; retrying on its next poll"
                    );
                }
            }
        }
        let groups: Vec<_> = self.consumers.groups().cloned().collect();
        groups
            .iter()
            .for_each(|group| self.reconcile_http_consumers(group));
    }

    /// Resolves a partition's topic id to its name. Returns `None` if the topic was deleted.
    pub(super) fn resolve_partition(&self, id: TopicIdPartition) -> Option<TopicPartition> {
        let topic = self.image.topics.get(id.topic_id)?.name.clone();
        Some(TopicPartition {
            topic,
            partition: id.partition,
        })
    }
}
