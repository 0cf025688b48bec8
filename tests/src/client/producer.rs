//! [`Producer`]: writes unique values until stopped, and records every attempt.
//!
//! It sends one request at a time and retries rejected values. Values with an unknown outcome are
//! retried only if the plan allows it, because a retry without an idempotency key can create
//! duplicates.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use tokio::sync::watch;
use trimaran_types::PartitionIndex;

use super::{ProduceRequest, RecordOutcome, Rest};
use crate::history::{Attempt, AttemptOutcome, Idempotence, Recorder, ValueId};

/// Delay before a retry.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// How to handle a value with an unknown outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnUnknown {
    /// Do not retry (at most once).
    Skip,
    /// Retry, which may create duplicates (at least once).
    Retry,
    /// Retry with the same idempotency key (exactly once).
    RetryWithKey,
}

/// The configuration of a producer.
#[derive(Debug, Clone)]
pub struct ProducerPlan {
    /// The producer's id, unique within a run.
    pub producer: u32,
    /// The topic.
    pub topic: String,
    /// The number of partitions. Requests go to `0..partitions` in round-robin order.
    pub partitions: u32,
    /// The number of values in each request.
    pub records_per_request: usize,
    /// Bytes of padding added to each value.
    pub padding_bytes: usize,
    /// Pause between requests, which leaves CPU time for the cluster on a small machine.
    pub pause: Duration,
    /// How long a request may take.
    pub timeout: Duration,
    /// How to handle a value with an unknown outcome.
    pub on_unknown: OnUnknown,
}

impl ProducerPlan {
    /// Returns a low-load plan that sends one small record every few milliseconds.
    pub fn gentle(producer: u32, topic: &str, partitions: u32) -> Self {
        Self {
            producer,
            topic: topic.to_owned(),
            partitions,
            records_per_request: 1,
            padding_bytes: 100,
            pause: Duration::from_millis(2),
            timeout: Duration::from_secs(4),
            on_unknown: OnUnknown::Skip,
        }
    }
}

/// A producer that records every attempt.
#[derive(Debug)]
pub struct Producer {
    plan: ProducerPlan,
    rest: Rest,
    recorder: Recorder,
    acked: Arc<[AtomicU64]>,
    stop: watch::Receiver<bool>,
    next_sequence: u64,
}

impl Producer {
    /// Creates a producer that counts acknowledgements per partition in `acked`.
    pub fn new(
        plan: ProducerPlan,
        rest: Rest,
        recorder: Recorder,
        acked: Arc<[AtomicU64]>,
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self {
            plan,
            rest,
            recorder,
            acked,
            stop,
            next_sequence: 0,
        }
    }

    /// Produces until stopped.
    pub async fn run(mut self) -> Result<()> {
        let partitions = (0..self.plan.partitions).cycle().map(PartitionIndex);
        for partition in partitions {
            if *self.stop.borrow() {
                return Ok(());
            }
            let values = self.next_values();
            self.write(partition, values).await?;
            tokio::time::sleep(self.plan.pause).await;
        }
        Ok(())
    }

    fn next_values(&mut self) -> Vec<ValueId> {
        let producer = self.plan.producer;
        let first = self.next_sequence;
        let count = u64::try_from(self.plan.records_per_request).unwrap_or(1);
        self.next_sequence += count;
        (first..first + count)
            .map(|sequence| ValueId { producer, sequence })
            .collect()
    }

    /// Produces `values`, retrying as the plan allows.
    async fn write(&self, partition: PartitionIndex, mut values: Vec<ValueId>) -> Result<()> {
        while !values.is_empty() {
            let outcomes = self.attempt(partition, &values).await;
            let mut to_retry = Vec::new();
            for (value, record_outcome) in values.into_iter().zip(outcomes) {
                match record_outcome {
                    RecordOutcome::Acked(_) => self.count_acked(partition),
                    RecordOutcome::Rejected {
                        retriable: true, ..
                    } => to_retry.push(value),
                    RecordOutcome::Rejected {
                        retriable: false,
                        why,
                    } => {
                        bail!("value {value} was rejected with a non-retriable error: {why}")
                    }
                    RecordOutcome::Unknown(_) if self.plan.on_unknown == OnUnknown::Skip => {}
                    RecordOutcome::Unknown(_) => to_retry.push(value),
                }
            }
            values = to_retry;
            if *self.stop.borrow() {
                return Ok(());
            }
            if !values.is_empty() {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        Ok(())
    }

    /// Sends one request and records its outcomes in the history.
    async fn attempt(&self, partition: PartitionIndex, values: &[ValueId]) -> Vec<RecordOutcome> {
        let request = ProduceRequest {
            topic: &self.plan.topic,
            partition,
            values,
            padding_bytes: self.plan.padding_bytes,
            timeout: self.plan.timeout,
            keyed: self.plan.on_unknown == OnUnknown::RetryWithKey,
        };
        let invoked = self.recorder.now();
        let outcomes = request.send(&self.rest).await;
        let completed = self.recorder.now();
        let idempotence = match self.plan.on_unknown {
            OnUnknown::RetryWithKey => Idempotence::Keyed,
            OnUnknown::Skip | OnUnknown::Retry => Idempotence::None,
        };
        let attempts = values
            .iter()
            .zip(&outcomes)
            .map(|(value, record_outcome)| Attempt {
                topic: self.plan.topic.clone(),
                value: *value,
                partition,
                invoked,
                completed,
                outcome: to_attempt_outcome(record_outcome),
                idempotence,
                ..Attempt::default()
            });
        self.recorder.attempts(attempts);
        outcomes
    }

    fn count_acked(&self, partition: PartitionIndex) {
        let index = usize::try_from(partition.0).unwrap_or(usize::MAX);
        if let Some(count) = self.acked.get(index) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn to_attempt_outcome(record_outcome: &RecordOutcome) -> AttemptOutcome {
    match record_outcome {
        RecordOutcome::Acked(offset) => AttemptOutcome::Acked(*offset),
        RecordOutcome::Rejected { why, .. } => AttemptOutcome::Rejected(why.clone()),
        RecordOutcome::Unknown(why) => AttemptOutcome::Unknown(why.clone()),
    }
}
