//! Batches far above the default size, and small batches that decompress to many megabytes, on every path: produce,
//! replication, recovery, fetch, HTTP, the command line, time search, compaction and retention.

use std::fs::File;
use std::io::Read as _;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use kafka_protocol::protocol::StrBytes;
use serde_json::Value;
use trimaran_records::{
    BATCH_HEADER_BYTES, BatchBuilder, BatchHeader, BatchProducer, Codec, DecompressLimits,
    RecordBatch, TimestampType, compress, split,
};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, find_binary, scenario};
use trimaran_tests::until;
use trimaran_types::{ProducerEpoch, ProducerId, Timestamp};

const MIB: usize = 1024 * 1024;
const TIMEOUT: Duration = Duration::from_secs(120);
const TOPIC: &str = "large";
const BROKERS: [NodeName; 2] = [NodeName::Broker(1), NodeName::Broker(2)];
const TEXT_V2: &str = "application/vnd.kafka.text.v2+json";
const COMPACTED: [(&str, &str); 3] = [
    ("cleanup.policy", "compact"),
    ("min.cleanable.dirty.ratio", "0.0"),
    ("segment.ms", "100"),
];

/// The queue budgets have their smallest values, so a large batch exceeds each of them.
fn spec() -> ClusterSpec {
    ClusterSpec::new(1, 2)
        .broker_setting("queued.append.max.bytes", 16 * MIB)
        .broker_setting("queued.max.response.bytes", 32 * MIB)
        .broker_setting("log.cleaner.backoff.ms", 100)
}

#[test]
fn a_record_of_100_mib_is_replicated_recovered_fetched_and_compacted() {
    let spec = spec().broker_setting("queued.max.request.bytes", 16 * MIB);
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        let limit = (101 * MIB).to_string();
        let configs = [&COMPACTED[..], &[("max.message.bytes", &limit)]].concat();
        admin.create_topic(TOPIC, 1, 2, &configs).await?;
        let large = batch(0, &[("large", &vec![7; 100 * MIB]), ("old", b"1")], now()?)?;
        produce(cluster, &large).await?;
        cluster.kill_all()?;
        ensure!(cluster.compare_replicas(TOPIC, 1, &BROKERS)? == 1);
        cluster.restart_all().await?;
        let fetched = until("the batch after recovery", TIMEOUT, async || {
            fetch(cluster).await
        });
        ensure!(fetched.await?.record_bytes() == large.record_bytes());
        let compacted = overwrite_old_key(cluster).await?;
        let record = compacted.records()?.next().context("no record")??;
        ensure!(record.value.is_some_and(|value| value.len() == 100 * MIB));
        Ok(())
    });
}

#[test]
fn the_http_and_command_line_limits_follow_the_topic() {
    scenario(&spec(), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        let limit = (16 * MIB).to_string();
        admin
            .create_topic(TOPIC, 1, 2, &[("max.message.bytes", &limit)])
            .await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        let value = "x".repeat(15 * MIB);
        // One of the two brokers has to forward the records.
        let [first, second] = rest.brokers() else {
            anyhow::bail!("the cluster has two brokers");
        };
        let file = cluster.path().join("large.txt");
        std::fs::write(&file, &value)?;
        let mut command = Command::new(find_binary("trimaran")?);
        let output = command
            .args(["--server", first, "produce", TOPIC])
            .arg(&file)
            .output()?;
        ensure!(output.status.success(), "{output:?}");
        let cluster_id = admin.cluster_id().await?;
        let stream = format!("http://{second}/v3/clusters/{cluster_id}/topics/{TOPIC}/records");
        let record = |value: &str| format!(r#"{{"value":{{"type":"STRING","data":"{value}"}}}}"#);
        let body = record(&value) + &record(&"x".repeat(16 * MIB));
        let request = cluster
            .http()
            .post(stream)
            .header("content-type", "application/json");
        let receipts = request
            .body(body)
            .timeout(TIMEOUT)
            .send()
            .await?
            .text()
            .await?;
        let receipts = serde_json::Deserializer::from_str(&receipts).into_iter::<Value>();
        let receipts = receipts.collect::<Result<Vec<_>, _>>()?;
        let codes: Vec<_> = receipts
            .iter()
            .map(|receipt| &receipt["error_code"])
            .collect();
        ensure!(codes == [200, 413], "{receipts:?}");
        for (offset, broker) in [first, second].into_iter().enumerate() {
            let record = read_text(cluster, broker, &format!("offset={offset}")).await?;
            ensure!(record["value"] == value.as_str() && record["offset"] == offset);
        }
        Ok(())
    });
}

#[test]
fn a_small_zstd_batch_of_12_mb_is_read_searched_and_compacted() {
    scenario(&spec(), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 2, &COMPACTED).await?;
        let (value, time) = ("x".repeat(12_000_000), now()?);
        let plain = batch(0, &[("large", value.as_bytes()), ("old", b"1")], time)?;
        // Older versions of Sarama send this maximum timestamp.
        produce(cluster, &zstd(&plain)?.with_max_timestamp(Timestamp(-1))).await?;
        let record = read_text(cluster, rest.any_broker(), &format!("timestamp={time}")).await?;
        ensure!(record["value"] == value.as_str() && record["offset"] == 0);
        let compacted = overwrite_old_key(cluster).await?;
        ensure!(compacted.header().max_timestamp == Timestamp(time));
        Ok(())
    });
}

/// Retention has to read these records before it trusts their age, and they are too large to be read inline.
#[test]
fn backfilled_records_expire_and_fresh_ones_with_a_wrong_header_stay() {
    let spec = spec()
        .broker_setting("log.retention.check.interval.ms", 100)
        .broker_setting("log.initial.task.delay.ms", 0);
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        let configs = [("retention.ms", "3600000"), ("segment.ms", "60000")];
        admin.create_topic(TOPIC, 1, 2, &configs).await?;
        let (value, old) = (vec![0; MIB], now()? - 7_200_000);
        produce(cluster, &zstd(&batch(0, &[("old", &value)], old)?)?).await?;
        let fresh = zstd(&batch(1, &[("fresh", &value)], now()?)?)?;
        produce(cluster, &fresh.with_max_timestamp(Timestamp(old))).await?;
        let path = format!("/topics/{TOPIC}/partitions/0/offsets");
        let start = until("the first deletion", TIMEOUT, async || {
            let offsets: Value = rest.get(&path).await?.success()?;
            Ok(offsets["beginning_offset"]
                .as_i64()
                .filter(|start| *start > 0))
        });
        ensure!(start.await? == 1, "the fresh record was deleted");
        let record = read_text(cluster, rest.any_broker(), "offset=earliest").await?;
        ensure!(record["key"] == "fresh");
        Ok(())
    });
}

fn now() -> Result<i64> {
    Ok(SystemTime::now()
        .duration_since(UNIX_EPOCH)?
        .as_millis()
        .try_into()?)
}

/// A batch of an idempotent producer, so that it can be sent again after a timeout.
fn batch(producer: i64, records: &[(&str, &[u8])], time: i64) -> Result<RecordBatch> {
    let builder = BatchBuilder::with_bytes_max(TimestampType::CreateTime, usize::MAX);
    let mut builder = builder.producer(BatchProducer {
        id: ProducerId(producer),
        epoch: ProducerEpoch(0),
        base_sequence: 0,
    });
    for (key, value) in records {
        builder.push(Timestamp(time), Some(key.as_bytes()), Some(value), &[])?;
    }
    builder.build().context("no records")
}

fn zstd(batch: &RecordBatch) -> Result<RecordBatch> {
    Ok(compress(
        batch,
        Codec::Zstd { level: 3 },
        &DecompressLimits::default(),
    )?)
}

async fn leader(cluster: &Cluster) -> Result<KafkaConnection> {
    let servers = cluster.bootstrap_servers();
    Ok(KafkaConnection::to_leader(&servers, TOPIC, 0).await?.1)
}

async fn produce(cluster: &Cluster, batch: &RecordBatch) -> Result<()> {
    let data = PartitionProduceData::default().with_records(Some(batch.bytes().clone()));
    let topic = TopicProduceData::default()
        .with_name(StrBytes::from_static_str(TOPIC).into())
        .with_partition_data(vec![data]);
    let request = ProduceRequest::default()
        .with_transactional_id(None)
        .with_acks(-1)
        .with_timeout_ms(15_000)
        .with_topic_data(vec![topic]);
    until("the acknowledgement", TIMEOUT, async || {
        let response = leader(cluster).await?.call(9, &request).await?;
        let mut results = response
            .responses
            .iter()
            .flat_map(|it| &it.partition_responses);
        ensure!(
            results.next().is_some_and(|it| it.error_code == 0),
            "{response:?}"
        );
        Ok(Some(()))
    })
    .await
}

/// Fetches the first batch of the log. The broker returns it whole, although the fetch limit is one byte.
async fn fetch(cluster: &Cluster) -> Result<Option<RecordBatch>> {
    let topic = FetchTopic::default()
        .with_topic(StrBytes::from_static_str(TOPIC).into())
        .with_partitions(vec![FetchPartition::default().with_partition_max_bytes(1)]);
    let request = FetchRequest::default()
        .with_max_bytes(1)
        .with_topics(vec![topic]);
    let response = leader(cluster).await?.call(12, &request).await?;
    let mut partitions = response.responses.into_iter().flat_map(|it| it.partitions);
    let records: Option<Bytes> = partitions.next().and_then(|it| it.records);
    Ok(split(records.unwrap_or_default()).next().transpose()?)
}

/// Overwrites the key `old`, waits until the cleaner has rewritten the first batch without it, and returns that batch.
async fn overwrite_old_key(cluster: &Cluster) -> Result<RecordBatch> {
    // Each batch is more than `segment.ms` later than the one before, so it starts a new segment.
    let time = now()?;
    for (producer, key) in [(1, "old"), (2, "last")] {
        let later = time + 1_000 * producer;
        let overwrite = batch(producer, &[(key, b"2")], later)?;
        until("the batch's time", TIMEOUT, async || {
            Ok((now()? >= later).then_some(()))
        })
        .await?;
        produce(cluster, &overwrite).await?;
    }
    for broker in BROKERS {
        let segment = cluster
            .replica_dir(broker, TOPIC, 0)?
            .join("00000000000000000000.log");
        until("compaction", TIMEOUT, async || {
            let mut header = [0; BATCH_HEADER_BYTES];
            File::open(&segment)?.read_exact(&mut header)?;
            let header = BatchHeader::parse(&header)?;
            Ok((header.record_count == 1).then_some(()))
        })
        .await?;
    }
    until("the compacted batch", TIMEOUT, async || {
        fetch(cluster).await
    })
    .await
}

/// The first record that an HTTP read at `broker` returns.
async fn read_text(cluster: &Cluster, broker: &str, position: &str) -> Result<Value> {
    let url = format!("http://{broker}/topics/{TOPIC}/partitions/0/records?{position}&max_bytes=1");
    until("the record over HTTP", TIMEOUT, async || {
        let request = cluster.http().get(&url).header("accept", TEXT_V2);
        let response = request.timeout(TIMEOUT).send().await?;
        ensure!(response.status().is_success(), "{}", response.text().await?);
        Ok(response.json::<Vec<Value>>().await?.into_iter().next())
    })
    .await
}
