//! [`FirstSequences`]: keeps a transaction's later batches from overtaking its rejected first batch.
//!
//! The log accepts any sequence from a producer that it does not know, because retention may have deleted the
//! earlier batches. If the leader rejects the first batch with a retriable error and accepts the second, the retry of
//! the first is out of order for ever. So the leader remembers the lowest sequence that it has received from such a
//! producer, as Kafka's `VerificationStateEntry` does.

use std::collections::BTreeMap;

use trimaran_records::BatchProducer;
use trimaran_types::{MonotonicTime, ProducerEpoch, ProducerId};

/// The maximum number of producers tracked per partition. Beyond it, the least recently seen one is
/// evicted.
const PRODUCERS_MAX: usize = 1_024;
/// A producer that has sent nothing for this long is evicted. The value is the default of
/// `transaction.max.timeout.ms`.
const EXPIRATION_MS: u64 = 15 * 60 * 1_000;

#[derive(Debug, Clone, Copy)]
struct FirstSequence {
    epoch: ProducerEpoch,
    sequence: i32,
    last_seen: MonotonicTime,
}

/// The lowest sequence received from each transactional producer that has nothing in the log yet.
#[derive(Debug, Default)]
pub(super) struct FirstSequences(BTreeMap<ProducerId, FirstSequence>);

impl FirstSequences {
    /// Records a batch before anything can reject it.
    pub(super) fn record(&mut self, batch: BatchProducer, now: MonotonicTime) {
        if batch.base_sequence < 0 {
            return;
        }
        self.0
            .retain(|_, first| now.ms_since(first.last_seen) < EXPIRATION_MS);
        if self.0.len() >= PRODUCERS_MAX
            && !self.0.contains_key(&batch.id)
            && let Some((&oldest, _)) = self.0.iter().min_by_key(|(_, first)| first.last_seen)
        {
            self.0.remove(&oldest);
        }
        let received = FirstSequence {
            epoch: batch.epoch,
            sequence: batch.base_sequence,
            last_seen: now,
        };
        let first = self.0.entry(batch.id).or_insert(received);
        first.last_seen = now;
        if received.epoch > first.epoch
            || (received.epoch == first.epoch && received.sequence < first.sequence)
        {
            *first = received;
        }
    }

    /// Whether the leader has received an earlier batch of the same producer epoch and has not appended it.
    pub(super) fn overtakes(&self, batch: BatchProducer) -> bool {
        let first = self.0.get(&batch.id);
        first.is_some_and(|it| it.epoch == batch.epoch && it.sequence < batch.base_sequence)
    }

    /// Forgets a producer that the log knows: the log checks its sequences from now on.
    pub(super) fn remove(&mut self, producer: ProducerId) {
        self.0.remove(&producer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn batch(id: i64, epoch: i16, base_sequence: i32) -> BatchProducer {
        BatchProducer {
            id: ProducerId(id),
            epoch: ProducerEpoch(epoch),
            base_sequence,
        }
    }

    #[test]
    fn only_the_lowest_sequence_of_the_latest_epoch_may_be_first() {
        let mut sequences = FirstSequences::default();
        for (received, overtakes) in [
            (batch(1, 0, 5), false),
            (batch(1, 0, 3), false),
            (batch(1, 0, 5), true),
            (batch(1, 0, -1), false),
            (batch(1, 0, 3), false),
            (batch(2, 0, 5), false),
            (batch(1, 1, 7), false),
            (batch(1, 0, 0), false),
            (batch(1, 1, 8), true),
        ] {
            sequences.record(received, MonotonicTime(0));
            assert_eq!(sequences.overtakes(received), overtakes, "{received:?}");
        }
    }

    #[test]
    fn producers_are_forgotten_beyond_the_limit_and_after_the_expiration() {
        let mut sequences = FirstSequences::default();
        for id in 0..1_100_u32 {
            sequences.record(batch(id.into(), 0, 0), MonotonicTime(id.into()));
        }
        assert_eq!(sequences.0.len(), PRODUCERS_MAX);
        assert!(!sequences.overtakes(batch(0, 0, 1)));
        assert!(sequences.overtakes(batch(1_099, 0, 1)));
        sequences.record(batch(1_099, 0, 1), MonotonicTime(1_099 + EXPIRATION_MS));
        assert!(!sequences.overtakes(batch(1_099, 0, 1)));
        assert_eq!(sequences.0.len(), 1);
    }
}
