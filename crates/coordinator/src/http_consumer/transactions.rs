//! The rules for committing one poll in a transaction (ADR 0066).
//!
//! A transaction commits exactly the ranges of its poll, and only if each begins at the consumer's last commit.
//! No sequence of requests can therefore commit an input twice, or commit past one that has no transaction.

use trimaran_types::{Offset, TopicIdPartition};

use super::{CheckpointDue, ConsumerProgress, DeliveryId, OffsetsByPartition};

/// Why a transaction cannot commit a poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PollConflict {
    /// The token names no poll whose records are known.
    #[error("the token is not that of the consumer's latest poll with records")]
    UnknownToken,
    /// The poll has records of a partition that is no longer assigned.
    #[error("the consumer has lost a partition of this poll")]
    Revoked,
    /// Another commit or a seek has passed records of the poll.
    #[error("records of this poll are already committed")]
    Committed,
    /// The client has polled again without a transaction.
    #[error(
        "an earlier poll is not committed; every poll with records needs a transaction, even without outputs"
    )]
    EarlierPoll,
}

impl ConsumerProgress {
    /// Returns the offsets with which a transaction commits the poll `token`. There are none for an empty
    /// poll, which can have no outputs.
    ///
    /// # Errors
    /// The transaction must abort, and the caller must call [`Self::reject_transaction`].
    pub fn transaction_offsets(
        &self,
        token: DeliveryId,
        has_outputs: bool,
    ) -> Result<OffsetsByPartition, PollConflict> {
        let ranges = match self.deliveries.iter().find(|delivery| delivery.id == token) {
            _ if self.is_streaming() => return Err(PollConflict::UnknownToken),
            Some(delivery) if delivery.is_trimmed => return Err(PollConflict::Revoked),
            Some(delivery) => &delivery.ranges,
            None if token == self.token && !(has_outputs && self.token_ranges.is_empty()) => {
                &self.token_ranges
            }
            None => return Err(PollConflict::UnknownToken),
        };
        if !ranges.keys().all(|id| self.holds(*id)) {
            return Err(PollConflict::Revoked);
        }
        for (id, position) in &self.positions {
            let first = ranges.get(id).map(|range| range.first);
            if first.or(position.received) > position.restart_at {
                return Err(PollConflict::EarlierPoll);
            }
            if first.is_some() && first < position.restart_at {
                return Err(PollConflict::Committed);
            }
        }
        Ok(ranges.iter().map(|(id, range)| (*id, range.end)).collect())
    }

    /// Invalidates a poll that cannot be committed. The next poll begins at the last commit, whatever its token.
    pub fn reject_transaction(&mut self, token: DeliveryId) {
        if self.is_streaming() {
            return;
        }
        self.restart();
        self.deliveries.retain(|delivery| delivery.id != token);
        if token == self.token {
            self.token_ranges.clear();
        }
        for position in self.positions.values_mut() {
            position.received = position.received.max(position.restart_at);
            position.processed = position.processed.max(position.restart_at);
        }
        self.due = CheckpointDue::Now;
    }

    /// Returns whether the consumer has a partition, and has read nothing of it beyond the group's offset.
    pub fn stands_at_commit(&self, id: TopicIdPartition) -> bool {
        let position = self.positions.get(&id);
        position.is_some_and(|position| position.received == position.committed)
            && !self
                .deliveries
                .iter()
                .any(|delivery| delivery.ranges.contains_key(&id))
    }

    /// Continues after an offset that a transaction has committed, for this consumer or for an earlier owner.
    pub fn record_transaction(&mut self, id: TopicIdPartition, offset: Offset) {
        self.record_commit(id, offset);
        if let Some(position) = self.positions.get_mut(&id) {
            position.received = position.received.max(position.restart_at);
        }
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::{PartitionIndex, Timestamp, TopicId};

    use super::*;
    use crate::{OffsetRange, ReadAttempt, ReadKind};

    fn partition() -> TopicIdPartition {
        TopicIdPartition {
            topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(9)),
            partition: PartitionIndex(0),
        }
    }

    fn consumer() -> ConsumerProgress {
        let mut progress = ConsumerProgress::new(true);
        progress.assign(&[partition()].into(), |_| Some((Offset(10), Timestamp(0))));
        progress
    }

    /// Polls `count` records as delivery `id`, and returns the first offset.
    fn poll(progress: &mut ConsumerProgress, token: u64, id: u64, count: i64) -> i64 {
        let attempt = ReadAttempt {
            id: DeliveryId(id),
            kind: ReadKind::Token(DeliveryId(token)),
        };
        progress.start(attempt).unwrap();
        let first = progress.read_bounds().next().unwrap().1.unwrap();
        let range = (count > 0).then(|| (partition(), OffsetRange::new(first, first.plus(count))));
        progress
            .deliver(attempt, attempt.id, range.into_iter().collect())
            .unwrap();
        first.0
    }

    #[test]
    fn only_one_of_two_overlapping_polls_commits() {
        let mut progress = consumer();
        poll(&mut progress, 0, 1, 5);
        poll(&mut progress, 0, 2, 8);
        assert_eq!(
            progress.transaction_offsets(DeliveryId(1), true),
            Ok([(partition(), Offset(15))].into())
        );
        progress.record_transaction(partition(), Offset(15));
        for token in [1, 2] {
            assert_eq!(
                progress.transaction_offsets(DeliveryId(token), true),
                Err(PollConflict::Committed)
            );
        }
        progress.reject_transaction(DeliveryId(2));
        assert_eq!(poll(&mut progress, 2, 3, 1), 15);
    }

    #[test]
    fn consumer_stands_at_its_commit_until_it_reads() {
        let mut progress = consumer();
        assert!(progress.stands_at_commit(partition()));
        poll(&mut progress, 0, 1, 5);
        assert!(!progress.stands_at_commit(partition()));
        poll(&mut progress, 1, 2, 0);
        assert!(!progress.stands_at_commit(partition()));
        progress.record_transaction(partition(), Offset(15));
        assert!(progress.stands_at_commit(partition()));
    }

    #[test]
    fn poll_without_a_transaction_is_delivered_again() {
        let mut progress = consumer();
        poll(&mut progress, 0, 1, 5);
        poll(&mut progress, 1, 2, 5);
        assert_eq!(
            progress.transaction_offsets(DeliveryId(2), true),
            Err(PollConflict::EarlierPoll)
        );
        progress.reject_transaction(DeliveryId(2));
        assert_eq!(poll(&mut progress, 2, 3, 1), 10);
    }

    #[test]
    fn empty_poll_does_not_commit_the_records_of_its_token() {
        let mut progress = consumer();
        poll(&mut progress, 0, 1, 5);
        poll(&mut progress, 1, 2, 5);
        poll(&mut progress, 0, 3, 0);
        assert_eq!(
            progress.transaction_offsets(DeliveryId(1), false),
            Ok(OffsetsByPartition::new())
        );
        assert_eq!(
            progress.transaction_offsets(DeliveryId(1), true),
            Err(PollConflict::UnknownToken)
        );
    }

    #[test]
    fn poll_of_a_lost_partition_is_rejected() {
        let changes: [fn(&mut ConsumerProgress); 3] = [
            |progress| progress.revoke(partition()),
            |progress| progress.retain(|_| false),
            |progress| progress.seek(partition(), Offset(10)),
        ];
        for change in changes {
            let mut progress = consumer();
            poll(&mut progress, 0, 1, 5);
            change(&mut progress);
            assert_eq!(
                progress.transaction_offsets(DeliveryId(1), true),
                Err(PollConflict::Revoked)
            );
        }
    }
}
