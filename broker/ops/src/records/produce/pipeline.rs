//! Rejects a pipelined batch with a retriable error if its predecessor has failed with one.
//!
//! The producer sends both batches again. Kafka treats the second batch independently, which has two harmful results:
//!
//! - If the log knows the producer, it returns `OUT_OF_ORDER_SEQUENCE_NUMBER`. librdkafka then starts a new epoch, in
//!   which no log recognises the batches that it retries, so they are stored twice.
//! - Otherwise it accepts the batch. librdkafka then reports the predecessor as delivered too, although it is lost.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use trimaran_commit_log::Sequence;
use trimaran_records::{BatchHeader, BatchProducer};
use trimaran_types::KafkaError;

use crate::topics::TopicRef;
use crate::{OpError, OpResult};

/// The most partitions with a pending or failed batch that a connection remembers.
const PARTITIONS_MAX: usize = 4_096;

/// The latest sequenced batch of each partition on one connection, while it is pending or if it has failed retriably.
#[derive(Debug, Default)]
pub struct BatchPipeline {
    /// The key is a hash of the topic and the index, because the topic may be unknown and its name arbitrarily long.
    latest: Mutex<BTreeMap<u64, Predecessor>>,
}

#[derive(Debug)]
struct Predecessor {
    /// The producer fields of the batch that directly follows this one.
    successor: BatchProducer,
    /// Whether this is its producer's first batch, before which the log accepts any sequence number.
    is_first: bool,
    /// Receives the batch's retriable error, and closes after any other result.
    failure: oneshot::Receiver<KafkaError>,
}

/// The position of one batch in a [`BatchPipeline`].
#[derive(Debug)]
pub(super) struct PipelinedBatch<'a> {
    pipeline: &'a BatchPipeline,
    key: u64,
    successor: BatchProducer,
    predecessor: Option<Predecessor>,
    failure: oneshot::Sender<KafkaError>,
}

impl BatchPipeline {
    /// Adds a batch, unless it has no producer. The calls must be in the order of the connection's requests.
    pub(super) fn push(
        &self,
        topic: &TopicRef,
        partition: i32,
        header: &BatchHeader,
    ) -> Option<PipelinedBatch<'_>> {
        let producer = header.producer?;
        let successor = BatchProducer {
            base_sequence: Sequence(producer.base_sequence).plus(header.record_count).0,
            ..producer
        };
        let mut hasher = DefaultHasher::new();
        (topic, partition).hash(&mut hasher);
        let key = hasher.finish();
        let (sender, receiver) = oneshot::channel();
        let entry = Predecessor {
            successor,
            is_first: producer.base_sequence == 0,
            failure: receiver,
        };
        let mut latest = self.latest.lock();
        if latest.len() >= PARTITIONS_MAX && !latest.contains_key(&key) {
            latest.pop_first();
        }
        let previous = latest.insert(key, entry);
        Some(PipelinedBatch {
            pipeline: self,
            key,
            successor,
            predecessor: previous.filter(|it| it.successor == producer),
            failure: sender,
        })
    }
}

impl PipelinedBatch<'_> {
    /// Checks that the batch may be appended. It waits only for a producer's first batch, because the log itself
    /// detects a gap after any other.
    pub(super) async fn check_predecessor(&mut self) -> OpResult<()> {
        let Some(predecessor) = &mut self.predecessor else {
            return Ok(());
        };
        let failure = match predecessor.failure.try_recv() {
            Err(TryRecvError::Empty) if predecessor.is_first => {
                (&mut predecessor.failure).await.ok()
            }
            Err(TryRecvError::Empty) => return Ok(()),
            result => result.ok(),
        };
        self.predecessor = None;
        failure.map_or(Ok(()), |code| Err(predecessor_failed(code)))
    }

    /// Records the batch's result, after replacing a sequence error that the predecessor's failure explains.
    pub(super) async fn complete(self, mut error: Option<&mut OpError>) {
        if let Some(error) = &mut error
            && error.code == KafkaError::OutOfOrderSequenceNumber
            && let Some(predecessor) = self.predecessor
            && let Ok(code) = predecessor.failure.await
        {
            **error = predecessor_failed(code);
        }
        if let Some(error) = error.filter(|it| it.code.is_retriable()) {
            let _ = self.failure.send(error.code);
            return;
        }
        let mut latest = self.pipeline.latest.lock();
        if (latest.get(&self.key)).is_some_and(|it| it.successor == self.successor) {
            latest.remove(&self.key);
        }
    }
}

/// Every producer retries `NOT_ENOUGH_REPLICAS` in the same epoch, and concludes that nothing was written.
fn predecessor_failed(code: KafkaError) -> OpError {
    let message = format!("the preceding batch failed with {code}; nothing was written");
    OpError::new(KafkaError::NotEnoughReplicas, message)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use trimaran_records::{BatchBuilder, TimestampType};
    use trimaran_types::{ProducerEpoch, ProducerId, Timestamp};

    use super::*;

    const GAP: KafkaError = KafkaError::OutOfOrderSequenceNumber;
    const RETRY: KafkaError = KafkaError::NotEnoughReplicas;

    /// Adds a batch of one record.
    fn push(pipeline: &BatchPipeline, partition: i32, sequence: i32) -> PipelinedBatch<'_> {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime).producer(BatchProducer {
            id: ProducerId(7),
            epoch: ProducerEpoch(0),
            base_sequence: sequence,
        });
        builder.push(Timestamp(5), None, None, &[]).unwrap();
        let (topic, batch) = (TopicRef::Name("t".into()), builder.build().unwrap());
        pipeline.push(&topic, partition, batch.header()).unwrap()
    }

    /// Completes a batch with `code`, and returns the code for its client.
    async fn fail(batch: PipelinedBatch<'_>, code: KafkaError) -> KafkaError {
        let mut error = OpError::new(code, "failed");
        batch.complete(Some(&mut error)).await;
        error.code
    }

    #[tokio::test]
    async fn gap_after_a_retriable_error_is_retriable_in_any_order_of_completion() {
        let pipeline = BatchPipeline::default();
        let [first, mut second, third] =
            [i32::MAX - 2, i32::MAX - 1, i32::MAX].map(|sequence| push(&pipeline, 0, sequence));
        let wrapped = push(&pipeline, 0, 0);
        second.check_predecessor().await.unwrap();
        let codes = tokio::join!(
            fail(wrapped, GAP),
            fail(third, GAP),
            fail(second, GAP),
            fail(first, KafkaError::RequestTimedOut),
        );
        assert_eq!(codes, (RETRY, RETRY, RETRY, KafkaError::RequestTimedOut));
    }

    #[tokio::test]
    async fn gap_with_another_cause_is_reported() {
        let pipeline = BatchPipeline::default();
        fail(push(&pipeline, 0, 1), KafkaError::MessageTooLarge).await;
        assert_eq!(fail(push(&pipeline, 0, 2), GAP).await, GAP);

        fail(push(&pipeline, 0, 1), KafkaError::RequestTimedOut).await;
        assert_eq!(fail(push(&pipeline, 1, 2), GAP).await, GAP);
        assert_eq!(fail(push(&pipeline, 0, 3), GAP).await, GAP);

        // A producer that has abandoned the failed batch needs one more attempt to learn of the gap.
        fail(push(&pipeline, 0, 1), KafkaError::RequestTimedOut).await;
        assert_eq!(fail(push(&pipeline, 0, 2), GAP).await, RETRY);
        assert_eq!(fail(push(&pipeline, 0, 2), GAP).await, GAP);
    }

    #[tokio::test]
    async fn second_batch_of_a_producer_waits_for_the_result_of_the_first() {
        let pipeline = BatchPipeline::default();
        for code in [Some(KafkaError::NotLeaderOrFollower), None] {
            let (first, mut second) = (push(&pipeline, 0, 0), push(&pipeline, 0, 1));
            let mut check = pin!(second.check_predecessor());
            assert!(check.as_mut().now_or_never().is_none());
            let mut error = code.map(|code| OpError::new(code, "failed"));
            first.complete(error.as_mut()).await;
            let rejection = check.await.err().map(|error| error.code);
            assert_eq!(rejection, code.and(Some(RETRY)));
        }
    }

    #[tokio::test]
    async fn only_a_limited_number_of_failures_is_remembered() {
        let pipeline = BatchPipeline::default();
        push(&pipeline, 0, 0).complete(None).await;
        assert!(pipeline.latest.lock().is_empty());
        for partition in 0..5_000 {
            let batch = push(&pipeline, partition, 0);
            fail(batch, KafkaError::UnknownTopicOrPartition).await;
        }
        assert_eq!(pipeline.latest.lock().len(), PARTITIONS_MAX);
    }
}
