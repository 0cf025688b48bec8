//! How HTTP consumers come and go, and what they want.

use std::collections::BTreeSet;

use tokio::sync::watch;
use trimaran_coordinator::Subscription;
use trimaran_types::{TopicIdPartition, TopicPartition};

use super::consumer::{HttpConsumer, Interest, ReaderKind};
use super::settings::ConsumerSettings;
use super::{ConsumerName, stored};
use crate::coordination::CoordinationError;
use crate::groups::shard::Shard;

/// Whether a consumer has all partitions that it will get for now.
#[derive(Debug)]
pub struct Settled {
    /// Whether it has.
    pub is_settled: bool,
    /// Changes when that may have changed.
    pub changes: watch::Receiver<u64>,
}

impl Shard {
    /// Makes a consumer.
    ///
    /// # Errors
    /// Its group has one of this name, or there are too many.
    pub fn create_consumer(
        &mut self,
        name: &ConsumerName,
        settings: ConsumerSettings,
    ) -> Result<(), CoordinationError> {
        if self.consumers.get(name).is_some() {
            return Err(CoordinationError::InstanceExists {
                group: name.group.to_string(),
                instance: name.instance.clone(),
            });
        }
        if let Some(count) = self.consumers.full_for(name) {
            return Err(CoordinationError::TooManyInstances { count });
        }
        let consumer = HttpConsumer::new(settings, self.now);
        self.consumers.insert(name, consumer);
        self.checkpoint(name);
        Ok(())
    }

    /// Deletes a consumer; what requests were given counts as dealt with.
    ///
    /// # Errors
    /// There is none.
    pub fn delete_consumer(&mut self, name: &ConsumerName) -> Result<(), CoordinationError> {
        self.used(name)?;
        self.begin_read(name, ReaderKind::Polls, None);
        self.auto_commit(name, &|_| true);
        self.remove_consumer(name);
        Ok(())
    }

    /// Has a consumer read its share of these topics. An empty subscription ends the one before.
    ///
    /// # Errors
    /// There is no such consumer, it reads in another way, or the group does not take it.
    pub fn subscribe(
        &mut self,
        name: &ConsumerName,
        subscription: Subscription,
    ) -> Result<Settled, CoordinationError> {
        let before = self.used(name)?.interest.clone();
        let is_other = match &before {
            Interest::Nothing => false,
            Interest::Partitions(_) => true,
            Interest::Topics(known) => known.pattern.is_some() != subscription.pattern.is_some(),
        };
        if subscription == Subscription::default() {
            self.unsubscribe(name)?;
        } else if is_other {
            return Err(CoordinationError::Exclusive);
        } else {
            self.want(name, Interest::Topics(subscription))?;
            if let Err(error) = self.beat(name) {
                self.want(name, before)?;
                return Err(error.into());
            }
            self.settle(&name.group);
            self.checkpoint(name);
        }
        self.settled(name)
    }

    /// Has a consumer read nothing.
    pub fn unsubscribe(&mut self, name: &ConsumerName) -> Result<(), CoordinationError> {
        self.used(name)?;
        self.begin_read(name, ReaderKind::Polls, None);
        self.auto_commit(name, &|_| true);
        self.leave(name);
        self.want(name, Interest::Nothing)?;
        self.checkpoint(name);
        Ok(())
    }

    /// Has a consumer read these partitions, whoever else reads them.
    ///
    /// # Errors
    /// There is no such consumer, or it has subscribed.
    pub fn assign(
        &mut self,
        name: &ConsumerName,
        partitions: BTreeSet<TopicIdPartition>,
    ) -> Result<(), CoordinationError> {
        if matches!(self.used(name)?.interest, Interest::Topics(_)) {
            return Err(CoordinationError::Exclusive);
        }
        self.auto_commit(name, &|_| true);
        self.add_partitions(name, &partitions);
        let consumer = self.used(name)?;
        consumer.held.retain(|id, _| partitions.contains(id));
        consumer.interest = if partitions.is_empty() {
            Interest::Nothing
        } else {
            Interest::Partitions(partitions)
        };
        consumer.has_changed();
        self.checkpoint(name);
        Ok(())
    }

    /// What a consumer wants.
    pub fn interest(&mut self, name: &ConsumerName) -> Result<Interest, CoordinationError> {
        Ok(self.used(name)?.interest.clone())
    }

    /// How a consumer reads.
    pub fn settings(&mut self, name: &ConsumerName) -> Result<ConsumerSettings, CoordinationError> {
        Ok(self.used(name)?.settings.clone())
    }

    /// The partitions that a consumer may read now.
    pub fn assignment(
        &mut self,
        name: &ConsumerName,
    ) -> Result<Vec<TopicPartition>, CoordinationError> {
        let held: Vec<_> = self.used(name)?.held.keys().copied().collect();
        Ok(held.into_iter().filter_map(|id| self.named(id)).collect())
    }

    /// Whether a consumer has its partitions.
    pub fn settled(&mut self, name: &ConsumerName) -> Result<Settled, CoordinationError> {
        let consumer = self.used(name)?;
        Ok(Settled {
            is_settled: consumer.is_settled,
            changes: consumer.changes.subscribe(),
        })
    }

    /// The consumer, which its client has just shown to be wanted.
    pub(super) fn used(
        &mut self,
        name: &ConsumerName,
    ) -> Result<&mut HttpConsumer, CoordinationError> {
        let now = self.now;
        let is_due = self.consumers.get(name).is_some_and(|consumer| {
            let quarter = consumer.settings.instance_timeout_ms / 4;
            now.ms_since(consumer.beat_at) > quarter
        });
        if is_due && let Err(error) = self.beat(name) {
            tracing::warn!(
                %error,
                ?name,
                "cannot keep an HTTP consumer in its group; trying again when its client asks for \
                 records"
            );
        }
        self.consumers.hear(name);
        let consumer = self.consumers.get_mut(name);
        let consumer = consumer.ok_or_else(|| CoordinationError::UnknownInstance {
            group: name.group.to_string(),
            instance: name.instance.clone(),
        })?;
        consumer.used_at = now;
        Ok(consumer)
    }

    fn want(&mut self, name: &ConsumerName, interest: Interest) -> Result<(), CoordinationError> {
        self.used(name)?.interest = interest;
        Ok(())
    }

    /// Persists the consumer instance with its positions. This commits nothing for the group.
    pub(super) fn checkpoint(&mut self, name: &ConsumerName) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        for held in consumer.held.values_mut() {
            held.checkpointed_offset = held.processed_offset;
        }
        let record = stored::record(name, consumer);
        self.write(vec![record]);
    }

    fn remove_consumer(&mut self, name: &ConsumerName) {
        self.leave(name);
        self.consumers.remove(name);
        self.write(vec![stored::tombstone(name)]);
    }

    /// Removes the consumers that nobody has used for too long. What they gave out last is not
    /// committed: their clients never came back for more.
    pub(in crate::groups) fn expire_consumers(&mut self) {
        if self
            .consumers
            .next_expiry()
            .is_none_or(|due| due > self.now)
        {
            return;
        }
        let now = self.now;
        for name in self.consumers.names() {
            let Some(consumer) = self.consumers.get_mut(&name) else {
                continue;
            };
            if consumer.turn.try_lock().is_err() {
                // Somebody waits for its records.
                consumer.used_at = now;
            }
            if consumer.expires_at() <= now {
                tracing::info!(
                    group = %name.group,
                    instance = name.instance,
                    "an HTTP consumer expired"
                );
                self.auto_commit(&name, &|_| true);
                self.remove_consumer(&name);
            }
        }
        self.consumers.find_next_expiry();
    }

    /// After a load: every consumer is given its time anew, and joins its group again.
    pub(in crate::groups) fn start_consumers(&mut self) {
        for name in self.consumers.names() {
            let now = self.now;
            self.consumers.hear(&name);
            let Some(consumer) = self.consumers.get_mut(&name) else {
                continue;
            };
            (consumer.used_at, consumer.beat_at, consumer.persisted_at) = (now, now, now);
            if let Interest::Partitions(partitions) = &consumer.interest {
                let partitions = partitions.clone();
                self.add_partitions(&name, &partitions);
            } else if consumer.interest == Interest::Nothing {
                consumer.restored = None;
            } else if let Err(error) = self.beat(&name) {
                tracing::warn!(
                    %error,
                    ?name,
                    "an HTTP consumer cannot join its group again; trying again when its client \
                     asks for records"
                );
            }
        }
        let groups: Vec<_> = self.consumers.groups().cloned().collect();
        groups.iter().for_each(|group| self.settle(group));
    }

    /// A partition by its name; `None` when its topic is gone.
    pub(super) fn named(&self, id: TopicIdPartition) -> Option<TopicPartition> {
        let topic = self.image.topics.get(id.topic_id)?.name.clone();
        Some(TopicPartition {
            topic,
            partition: id.partition,
        })
    }
}
