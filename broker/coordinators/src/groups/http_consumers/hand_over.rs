//! The cooperative hand-over of partitions from one HTTP consumer to another member.
//!
//! A consumer that is still processing records keeps the partitions that its group has revoked, and gets no
//! more of their records. It releases them with its next read, with a commit that covers the records, or
//! after a timeout. Its successor therefore does not receive the records that it is working on.

use trimaran_coordinator::MemberId;
use trimaran_types::{MonotonicTime, TopicIdPartition};

use super::consumer::ConsumerSubscription;
use super::{ConsumerName, earlier};
use crate::groups::shard::Shard;

/// The partitions that a consumer has to give up.
#[derive(Debug)]
pub(super) struct HandOver {
    /// Sorted.
    pub(super) partitions: Vec<TopicIdPartition>,
    pub(super) deadline: MonotonicTime,
}

impl Shard {
    /// Removes the partitions that the consumer may keep for now from `revoked`, which is sorted.
    pub(super) fn defer_hand_over(
        &mut self,
        name: &ConsumerName,
        revoked: &mut Vec<TopicIdPartition>,
    ) {
        let Some(consumer) = self.consumers.get_mut(name) else {
            return;
        };
        let timeout_ms = consumer.hand_over_timeout_ms();
        let deadline = consumer
            .hand_over
            .take()
            .map(|hand_over| hand_over.deadline);
        let deadline = deadline.unwrap_or(self.now.plus_ms(timeout_ms));
        let ConsumerSubscription::Topics(subscription) = &consumer.subscription else {
            return;
        };
        // The consumer has no claim to a topic that is deleted, unsubscribed or no longer visible to it.
        let is_subscribed = |id: &TopicIdPartition| {
            let topic = self.image.topics.get(id.topic_id);
            topic.is_some_and(|topic| subscription.includes(&topic.name))
        };
        let is_processing =
            |id: &TopicIdPartition| is_subscribed(id) && consumer.progress.is_processing(*id);
        if self.now >= deadline || !revoked.iter().any(is_processing) {
            return;
        }
        // The group moves none of the partitions before all are released.
        let partitions = revoked.extract_if(.., |id| is_subscribed(id)).collect();
        consumer.hand_over = Some(HandOver {
            partitions,
            deadline,
        });
        self.consumers.next_expiry = earlier(self.consumers.next_expiry, deadline);
    }

    /// Gives a loaded consumer the partitions that it was handing over, which it would release by joining again.
    pub(super) fn resume_hand_over(&mut self, name: &ConsumerName) {
        let member = MemberId::new(&name.instance).ok();
        let assignment =
            member.and_then(|member| self.groups.assignment_before_release(&name.group, &member));
        let Some((epoch, partitions)) = assignment else {
            return;
        };
        self.add_partitions(name, &partitions);
        if let Some(consumer) = self.consumers.get_mut(name) {
            consumer.epoch = Some(epoch);
        }
    }

    /// Completes the consumer's hand-over, if it has one.
    pub(super) fn finish_hand_over(&mut self, name: &ConsumerName) {
        let consumer = self.consumers.get_mut(name);
        let Some(hand_over) = consumer.and_then(|consumer| consumer.hand_over.as_mut()) else {
            return;
        };
        hand_over.deadline = self.now;
        if let Err(error) = self.send_heartbeat(name) {
            tracing::warn!(%error, ?name, "heartbeat of an HTTP consumer failed; retrying on its next poll");
            if let Some(consumer) = self.consumers.get_mut(name) {
                consumer.hand_over = None;
            }
        }
        self.reconcile_http_consumers(&name.group);
    }

    /// Completes the consumer's hand-over if it has timed out, or has no more records to wait for.
    pub(in crate::groups) fn finish_hand_over_if_due(&mut self, name: &ConsumerName) {
        let Some(consumer) = self.consumers.get(name) else {
            return;
        };
        let Some(hand_over) = &consumer.hand_over else {
            return;
        };
        if hand_over
            .partitions
            .iter()
            .any(|id| consumer.progress.is_processing(*id))
        {
            if self.now < hand_over.deadline {
                return;
            }
            self.record_lost_work(name, consumer.hand_over_timeout_ms());
        }
        self.finish_hand_over(name);
    }
}
