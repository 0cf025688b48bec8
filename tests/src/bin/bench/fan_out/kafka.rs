//! The Kafka requests with which the fan-out part fills a topic and reads it.

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use tokio::task::JoinSet;
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_tests::client::KafkaConnection;
use trimaran_types::Timestamp;

pub(super) const TOPIC: &str = "batches";
pub(super) const PARTITIONS: u32 = 12;
/// Number of 1 KiB records per batch, to match the 128 KiB batches used for Kafka's perf tests.
pub(super) const RECORDS: usize = 127;
const FETCH_BYTES: i32 = 1024 * 1024;
/// API versions that identify topics by name, as older clients do.
const PRODUCE_VERSION: i16 = 9;
const FETCH_VERSION: i16 = 12;

/// Builds a batch of random, incompressible records of 1 KiB each.
pub(super) fn batch(records: usize) -> Result<Bytes> {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for _ in 0..records {
        let value: Vec<u8> = std::iter::repeat_with(rand::random).take(1_024).collect();
        builder.push(Timestamp(1_700_000_000_000), None, Some(&value), &[])?;
    }
    let batch = builder.build().context("an empty batch")?;
    Ok(batch.bytes().clone())
}

/// Builds a request that appends `batch` to one partition with `acks=all`.
pub(super) fn produce_request(
    topic: &'static str,
    partition: i32,
    batch: &Bytes,
) -> ProduceRequest {
    let data = PartitionProduceData::default()
        .with_index(partition)
        .with_records(Some(batch.clone()));
    let topic = TopicProduceData::default()
        .with_name(TopicName(StrBytes::from_static_str(topic)))
        .with_partition_data(vec![data]);
    ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic])
}

/// Sends a produce request, and fails if any partition has an error.
pub(super) async fn produce(leader: &mut KafkaConnection, request: &ProduceRequest) -> Result<()> {
    let response = leader.call(PRODUCE_VERSION, request).await?;
    let topics = response.responses.iter();
    let mut partitions = topics.flat_map(|it| &it.partition_responses);
    ensure!(partitions.all(|it| it.error_code == 0), "{response:?}");
    Ok(())
}

/// Builds a request that reads up to `bytes_max` from one partition without waiting.
fn fetch_request(topic: &'static str, partition: i32, offset: i64, bytes_max: i32) -> FetchRequest {
    let from = FetchPartition::default()
        .with_partition(partition)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(bytes_max);
    let topic = FetchTopic::default()
        .with_topic(TopicName(StrBytes::from_static_str(topic)))
        .with_partitions(vec![from]);
    FetchRequest::default()
        .with_max_bytes(bytes_max)
        .with_topics(vec![topic])
}

/// Sends a fetch request for one partition, and returns its batches.
async fn fetch(leader: &mut KafkaConnection, request: &FetchRequest) -> Result<Bytes> {
    let response = leader.call(FETCH_VERSION, request).await?;
    let mut partitions = response.responses.into_iter().flat_map(|it| it.partitions);
    let found = partitions.next().context("no partition in the response")?;
    ensure!(found.error_code == 0, "error {}", found.error_code);
    Ok(found.records.unwrap_or_default())
}

/// Fetches all partitions concurrently from start to end, and returns the bytes fetched.
pub(super) async fn read_all(servers: &str) -> Result<u64> {
    let mut readers = JoinSet::new();
    for number in 0..PARTITIONS {
        let number = i32::try_from(number)?;
        let (_, leader) = KafkaConnection::to_leader(servers, TOPIC, number).await?;
        readers.spawn(read(leader, number));
    }
    let mut bytes = 0;
    while let Some(ended) = readers.join_next().await {
        bytes += ended.context("a reader panicked")??;
    }
    Ok(bytes)
}

async fn read(mut leader: KafkaConnection, number: i32) -> Result<u64> {
    let (mut offset, mut bytes) = (0, 0);
    loop {
        let request = fetch_request(TOPIC, number, offset, FETCH_BYTES);
        let records = fetch(&mut leader, &request).await?;
        if records.is_empty() {
            return Ok(bytes);
        }
        for batch in trimaran_records::split(records) {
            let batch = batch?;
            offset = batch.header().next_offset().0;
            bytes += batch.bytes().len() as u64;
        }
    }
}
