//! [`Consumer`]: long-polls one partition from offset 0 and records every read.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use tokio::sync::watch;
use trimaran_types::{Offset, PartitionIndex};

use super::{JsonResponse, Rest};
use crate::history::{ObservedRecord, Read, Recorder, RejectedPosition, ValueId};

/// How long the broker may wait for records before it returns an empty response.
const LONG_POLL: Duration = Duration::from_millis(500);

/// Client-side timeout of a long poll.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause after a read that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Maximum bytes per read.
const READ_BYTES_MAX: usize = 256 * 1024;

/// The configuration of a consumer.
#[derive(Debug, Clone)]
pub struct ConsumerPlan {
    /// The consumer's id, unique within a run.
    pub consumer: u32,
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
}

/// A consumer that records every read.
#[derive(Debug)]
pub struct Consumer {
    plan: ConsumerPlan,
    rest: Rest,
    recorder: Recorder,
    stop: watch::Receiver<bool>,
}

/// The outcome of one read.
#[derive(Debug)]
pub(super) enum ReadOutcome {
    /// The read succeeded. The list is empty if there are no new records.
    Records(Vec<ObservedRecord>),
    /// The offset is out of range.
    OutOfRange(String),
    /// The read failed with a retriable error.
    Retry,
}

impl Consumer {
    /// Creates a consumer positioned at offset 0.
    pub const fn new(
        plan: ConsumerPlan,
        rest: Rest,
        recorder: Recorder,
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self {
            plan,
            rest,
            recorder,
            stop,
        }
    }

    /// Reads until stopped, using a random broker for each request.
    pub async fn run(self) -> Result<()> {
        let partition = self.plan.partition;
        let mut position = Offset::ZERO;
        while !*self.stop.borrow() {
            let broker = self.rest.any_broker();
            match read(
                &self.rest,
                broker,
                self.plan.topic.as_str(),
                partition,
                position,
                LONG_POLL,
            )
            .await?
            {
                ReadOutcome::Records(records) => {
                    let from = position;
                    position = records.last().map_or(from, |record| record.offset.next());
                    self.recorder.record(Read {
                        topic: self.plan.topic.clone(),
                        consumer: self.plan.consumer,
                        partition,
                        from,
                        completed: self.recorder.now(),
                        records,
                        ..Read::default()
                    });
                }
                ReadOutcome::OutOfRange(message) => {
                    self.recorder.record(RejectedPosition {
                        topic: self.plan.topic.clone(),
                        consumer: self.plan.consumer,
                        partition,
                        position,
                        completed: self.recorder.now(),
                        message,
                    });
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                ReadOutcome::Retry => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
        Ok(())
    }
}

/// Sends one read request for `(topic, partition, offset)` to `broker`.
pub(super) async fn read(
    rest: &Rest,
    broker: &str,
    topic: &str,
    partition: PartitionIndex,
    from: Offset,
    wait: Duration,
) -> Result<ReadOutcome> {
    let path = format!(
        "/topics/{topic}/partitions/{partition}/records?offset={from}&timeout={}\
         &max_bytes={READ_BYTES_MAX}",
        wait.as_millis()
    );
    let request = rest
        .http()
        .get(rest.url(broker, &path))
        .header("accept", "application/vnd.kafka.json.v2+json")
        .timeout(READ_TIMEOUT);
    let reply = match request.send().await {
        Ok(response) => JsonResponse::read(response).await,
        Err(error) => Err(error),
    };
    let Ok(reply) = reply else {
        rest.mark_unresponsive(broker);
        return Ok(ReadOutcome::Retry);
    };
    if reply.is_success() {
        return parse_records(&reply).map(ReadOutcome::Records);
    }
    let error = reply.body.get("kafka_error").and_then(Value::as_str);
    if error == Some("OFFSET_OUT_OF_RANGE") {
        return Ok(ReadOutcome::OutOfRange(format!("{reply} from {broker}")));
    }
    if reply.is_retriable() || reply.status >= 500 {
        return Ok(ReadOutcome::Retry);
    }
    bail!("reading {topic}-{partition} at {from} returned {reply}")
}

fn parse_records(reply: &JsonResponse) -> Result<Vec<ObservedRecord>> {
    let records = reply
        .body
        .as_array()
        .context("the read response is not an array")?;
    let parse_record = |record: &Value| {
        let offset = record.get("offset").and_then(Value::as_i64);
        Some(ObservedRecord {
            offset: Offset(offset?),
            value: record.get("value").and_then(ValueId::from_json),
            ..ObservedRecord::default()
        })
    };
    let parsed: Option<Vec<ObservedRecord>> = records.iter().map(parse_record).collect();
    parsed.with_context(|| format!("a record without an offset in {reply}"))
}
