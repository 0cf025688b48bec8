//! Idempotent producers for both front ends. They retry every record until it is acknowledged.

use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use trimaran_kafka_wire::transactions::init_producer_id::InitProducerIdRequest;
use trimaran_tests::client::{ProduceRequest, RecordOutcome};
use trimaran_tests::history::{Attempt, AttemptOutcome, Idempotence};
use trimaran_types::{KafkaError, Offset};

use super::client::{
    CallError, CallResult, Client, Partition, Producer, REQUEST_TIMEOUT, check, tolerate,
};
use super::topics::{EXPIRING_TOPIC, INPUT_TOPIC, SHRINKING_TOPICS, random_partition};
use super::{HTTP_TOPIC, KAFKA_TOPIC};

/// The longest pause between two writes of a producer.
const PAUSE_MS: u64 = 3_000;

/// The largest number of records in a batch, which keeps it below 1 KiB.
pub(super) const BATCH_RECORDS_MAX: usize = 4;

/// An idempotent Kafka producer that gets its id when it first needs one.
#[derive(Debug, Default)]
pub(super) struct Writer {
    producer: Option<Producer>,
}

impl Writer {
    /// Appends `batches`, and returns the base offset of the last acknowledgement. It returns `None`
    /// if the producer has no id or the workloads stop.
    pub(super) async fn write(
        &mut self,
        client: &mut Client,
        partition: &Partition,
        batches: &[Vec<Attempt>],
    ) -> Result<Option<Offset>> {
        if self.producer.is_none() {
            self.producer = tolerate(init_producer(client).await).context("InitProducerId")?;
        }
        let Some(producer) = &mut self.producer else {
            return Ok(None);
        };
        // A log derives its producer state from its batches. After their deletion it may store a
        // delayed request again, and then reject the producer's next sequence number.
        let may_forget = SHRINKING_TOPICS.contains(&partition.topic.as_str());
        if may_forget {
            producer.idempotence = Idempotence::None;
        }
        match producer
            .send(client, partition, batches, Duration::MAX)
            .await
        {
            Ok(offset) => {
                client.report_success();
                Ok(Some(offset))
            }
            Err(CallError::Kafka(KafkaError::OutOfOrderSequenceNumber)) if may_forget => {
                self.producer = None;
                Ok(None)
            }
            result => tolerate(result).with_context(|| format!("producing to {partition}")),
        }
    }
}

async fn init_producer(client: &mut Client) -> CallResult<Producer> {
    let request = InitProducerIdRequest {
        transaction_timeout_ms: i32::MAX,
        ..Default::default()
    };
    client.change_broker();
    let response = client.call_any(5, request).await?;
    check(response.error_code)?;
    Ok(Producer::new(response.producer_id, response.producer_epoch))
}

/// Returns a batch of new records.
pub(super) fn new_batch(client: &mut Client, partition: &Partition) -> Vec<Attempt> {
    let count = client.rng.random_range(1..=BATCH_RECORDS_MAX);
    client.new_records(partition, count)
}

/// Writes to one partition of [`KAFKA_TOPIC`], sometimes with several requests in flight.
pub(super) async fn write_over_kafka(mut client: Client, index: u32) -> Result<()> {
    let (partition, mut writer) = (Partition::new(KAFKA_TOPIC, index), Writer::default());
    while client.pause(PAUSE_MS).await {
        let count = if client.one_in(8) {
            client.rng.random_range(2..=5)
        } else {
            1
        };
        let batches = std::iter::repeat_with(|| new_batch(&mut client, &partition));
        let batches: Vec<_> = batches.take(count).collect();
        writer.write(&mut client, &partition, &batches).await?;
    }
    Ok(())
}

/// Writes the records that groups consume and transactions copy.
pub(super) async fn write_input(client: Client) -> Result<()> {
    write_all_partitions(client, INPUT_TOPIC).await
}

/// Writes to the topic with short retention.
pub(super) async fn write_expiring(client: Client) -> Result<()> {
    write_all_partitions(client, EXPIRING_TOPIC).await
}

async fn write_all_partitions(mut client: Client, topic: &str) -> Result<()> {
    let mut writer = Writer::default();
    while client.pause(PAUSE_MS).await {
        let partition = random_partition(&mut client, topic);
        let batch = new_batch(&mut client, &partition);
        writer.write(&mut client, &partition, &[batch]).await?;
    }
    Ok(())
}

/// Writes to one partition of [`HTTP_TOPIC`], and repeats each request with its idempotency key.
pub(super) async fn write_over_http(mut client: Client, index: u32) -> Result<()> {
    let partition = Partition::new(HTTP_TOPIC, index);
    while client.pause(PAUSE_MS).await {
        let records = new_batch(&mut client, &partition);
        let values: Vec<_> = records.iter().map(|record| record.value).collect();
        let request = ProduceRequest {
            topic: HTTP_TOPIC,
            partition: partition.index,
            values: &values,
            padding_bytes: client.rng.random_range(0..100),
            timeout: REQUEST_TIMEOUT,
            keyed: true,
        };
        let attempt = async |client: &mut Client| post(client, &request, &records).await;
        let result = client.retry(Duration::MAX, attempt).await;
        let result = tolerate(result).with_context(|| format!("producing to {partition}"))?;
        if result.is_some() {
            client.report_write(&partition);
            client.report_success();
        }
    }
    Ok(())
}

/// Sends `request` once, and fails unless all of its records are acknowledged.
async fn post(
    client: &mut Client,
    request: &ProduceRequest<'_>,
    records: &[Attempt],
) -> CallResult<()> {
    let path = format!("/topics/{}/partitions/{}", request.topic, request.partition);
    let headers = format!(
        "content-type: application/vnd.kafka.json.v2+json\r\nidempotency-key: {}-{}\r\n",
        records[0].value.producer, records[0].value.sequence
    );
    let (body, invoked) = (request.body(), client.now());
    let result = client.http("POST", &path, &headers, Some(&body)).await;
    let outcomes = match &result {
        Ok(response) | Err(CallError::Http(response)) => request.outcomes(response),
        Err(CallError::Unavailable(_)) => Vec::new(),
        Err(error) => vec![RecordOutcome::Unknown(error.to_string()); records.len()],
    };
    let mut result = result.map(drop);
    for (record, outcome) in records.iter().zip(outcomes) {
        let outcome = match outcome {
            RecordOutcome::Acked(offset) => AttemptOutcome::Acked(offset),
            RecordOutcome::Rejected { why, .. } => AttemptOutcome::Rejected(why),
            RecordOutcome::Unknown(why) => AttemptOutcome::Unknown(why),
        };
        if let AttemptOutcome::Rejected(why) | AttemptOutcome::Unknown(why) = &outcome {
            result = result.and(Err(CallError::NoResponse(why.clone())));
        }
        client.record(Attempt {
            invoked,
            completed: client.now(),
            outcome,
            idempotence: Idempotence::Keyed,
            ..record.clone()
        });
    }
    result
}
