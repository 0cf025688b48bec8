//! [`Load`]: a producer that sends at a fixed rate, and a consumer that times each record from the
//! moment when it was due. A stall therefore counts for every record that it delays.
//!
//! Both behave like Kafka's Java clients with `linger.ms=0`: up to five produce requests in flight
//! for each broker, and one fetch session for each broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use hdrhistogram::Histogram;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, MetadataRequest, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::until;
use trimaran_types::Timestamp;

use crate::kafka::{FETCH_BYTES, FETCH_VERSION, produce};
use crate::produce::histogram;

pub(super) const RECORD_BYTES: usize = 1_024;
const OPEN_TIMEOUT: Duration = Duration::from_secs(120);
const IN_FLIGHT: usize = 5;
/// The most records in one request, so that a backlog stays below the size limit of a batch.
const REQUEST_RECORDS_MAX: usize = 500;

/// A record's partition, and when it was due, in microseconds since the load's origin.
type DueRecord = (i32, u64);

/// The clients of one topic. They stop when this is dropped.
pub(super) struct Load {
    origin: Instant,
    /// The queue of each written partition's leader, by partition.
    queues: Vec<mpsc::UnboundedSender<DueRecord>>,
    latencies_us: mpsc::UnboundedReceiver<u64>,
    clients: JoinSet<Result<()>>,
}

impl Load {
    /// Connects a consumer of all partitions of `topic`, and a producer for the first `written` ones.
    pub(super) async fn connect(servers: &str, topic: &str, written: u32) -> Result<Self> {
        let topic = TopicName(StrBytes::from_string(topic.to_owned()));
        let mut any = KafkaConnection::open_any(servers).await?;
        let addresses = any.broker_addresses().await?;
        let metadata = any
            .call(9, &MetadataRequest::default().with_topics(None))
            .await?;
        let mut topics = metadata.topics.iter();
        let described = topics.find(|it| it.name.as_ref() == Some(&topic));
        let mut led = BTreeMap::<i32, Vec<i32>>::new();
        for partition in &described.context("no such topic")?.partitions {
            led.entry(partition.leader_id.0)
                .or_default()
                .push(partition.partition_index);
        }
        let (origin, mut clients) = (Instant::now(), JoinSet::new());
        let (measured, latencies_us) = mpsc::unbounded_channel();
        let mut queues = BTreeMap::new();
        for (leader, partitions) in led {
            let address = &addresses[&leader];
            let (queue, due) = mpsc::unbounded_channel();
            let due = Arc::new(Mutex::new(due));
            for _ in 0..IN_FLIGHT {
                let connection = KafkaConnection::open(address).await?;
                clients.spawn(send_due(connection, topic.clone(), Arc::clone(&due)));
            }
            queues.extend(
                partitions
                    .iter()
                    .map(|partition| (*partition, queue.clone())),
            );
            let mut connection = KafkaConnection::open(address).await?;
            let first = open_session(&mut connection, &topic, &partitions).await?;
            clients.spawn(consume(connection, first, origin, measured.clone()));
        }
        let queues = queues.into_values().take(written as usize).collect();
        Ok(Self {
            origin,
            queues,
            latencies_us,
            clients,
        })
    }

    /// Produces `rate` records per second for `length`, and returns their latencies in microseconds.
    pub(super) async fn run(&mut self, rate: u32, length: Duration) -> Result<Histogram<u64>> {
        let count = (length.as_secs_f64() * f64::from(rate)) as u32;
        let (origin, queues) = (self.origin, self.queues.clone());
        // Tokio's timers have a resolution of 1 ms, which is too coarse.
        std::thread::spawn(move || {
            let start = origin.elapsed();
            for (number, (partition, queue)) in (0..count).zip((0..).zip(&queues).cycle()) {
                let due = start + Duration::from_secs(number.into()) / rate;
                std::thread::sleep(due.saturating_sub(origin.elapsed()));
                // If the producer has failed, `run` reports it.
                let _ = queue.send((partition, due.as_micros() as u64));
            }
        });
        let mut latencies = histogram()?;
        for _ in 0..count {
            tokio::select! {
                Some(latency) = self.latencies_us.recv() => latencies.saturating_record(latency),
                ended = self.clients.join_next() => bail!("a client has stopped: {ended:?}"),
            }
        }
        Ok(latencies)
    }
}

/// Sends all records that are due in one request, again and again.
async fn send_due(
    mut connection: KafkaConnection,
    topic: TopicName,
    due: Arc<Mutex<mpsc::UnboundedReceiver<DueRecord>>>,
) -> Result<()> {
    let mut records = Vec::new();
    while due
        .lock()
        .await
        .recv_many(&mut records, REQUEST_RECORDS_MAX)
        .await
        > 0
    {
        let now = Timestamp(std::time::UNIX_EPOCH.elapsed()?.as_millis().try_into()?);
        let mut batches = BTreeMap::new();
        for (partition, due_us) in records.drain(..) {
            let mut value = [0; RECORD_BYTES];
            value[..8].copy_from_slice(&due_us.to_be_bytes());
            let new_batch = || BatchBuilder::new(TimestampType::CreateTime);
            let batch = batches.entry(partition).or_insert_with(new_batch);
            batch.push(now, None, Some(&value), &[])?;
        }
        let partitions = batches.into_iter().map(|(partition, batch)| {
            let records = batch.build().map(|batch| batch.into_bytes());
            PartitionProduceData::default()
                .with_index(partition)
                .with_records(records)
        });
        let data = TopicProduceData::default()
            .with_name(topic.clone())
            .with_partition_data(partitions.collect());
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(30_000)
            .with_topic_data(vec![data]);
        produce(&mut connection, &request).await?;
    }
    Ok(())
}

fn position(partition: i32, offset: i64) -> FetchPartition {
    FetchPartition::default()
        .with_partition(partition)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(FETCH_BYTES)
}

/// Creates a fetch session, and returns its next request, which moves every partition to its end.
async fn open_session(
    connection: &mut KafkaConnection,
    topic: &TopicName,
    partitions: &[i32],
) -> Result<FetchRequest> {
    let starts = partitions.iter().map(|partition| position(*partition, 0));
    let topic = FetchTopic::default()
        .with_topic(topic.clone())
        .with_partitions(starts.collect());
    let mut request = FetchRequest::default()
        .with_session_epoch(0)
        .with_topics(vec![topic]);
    let response = until(
        "the leader to open all partitions",
        OPEN_TIMEOUT,
        async || {
            let response = connection.call(FETCH_VERSION, &request).await?;
            let mut reported = response
                .responses
                .iter()
                .flat_map(|topic| &topic.partitions);
            Ok(reported.all(|it| it.error_code == 0).then_some(response))
        },
    );
    let response = response.await?;
    ensure!(
        response.session_id != 0,
        "the broker created no fetch session"
    );
    let reported = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions);
    let ends = reported.map(|it| position(it.partition_index, it.high_watermark));
    request.topics[0].partitions = ends.collect();
    Ok(request
        .with_session_id(response.session_id)
        .with_min_bytes(1)
        .with_max_wait_ms(500))
}

/// Follows the partitions of a session, and reports the latency of each record.
async fn consume(
    mut connection: KafkaConnection,
    mut request: FetchRequest,
    origin: Instant,
    latencies_us: mpsc::UnboundedSender<u64>,
) -> Result<()> {
    loop {
        request.session_epoch += 1;
        let response = connection.call(FETCH_VERSION, &request).await?;
        ensure!(
            response.error_code == 0,
            "fetch error {}",
            response.error_code
        );
        let now_us = u64::try_from(origin.elapsed().as_micros())?;
        let moved = &mut request.topics[0].partitions;
        moved.clear();
        for partition in response.responses.into_iter().flat_map(|it| it.partitions) {
            ensure!(partition.error_code == 0, "{partition:?}");
            let mut next_offset = None;
            for batch in trimaran_records::split(partition.records.unwrap_or_default()) {
                let batch = batch?;
                next_offset = Some(batch.header().next_offset().0);
                for record in batch.records()? {
                    let value = record?.value.context("a record has no value")?;
                    let due_us = u64::from_be_bytes(*value.first_chunk().context("a short value")?);
                    latencies_us.send(now_us.saturating_sub(due_us))?;
                }
            }
            moved.extend(next_offset.map(|offset| position(partition.partition_index, offset)));
        }
    }
}
