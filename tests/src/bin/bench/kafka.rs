//! Compares producing and fetching batches over the Kafka protocol with plain file I/O of the same
//! bytes.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use tokio::task::JoinSet;
use tokio::time::Instant;
use trimaran_load::{Load, Measurement, Progress, Sender};
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage};
use trimaran_types::Timestamp;

use super::options::Options;
use super::report::Report;
use super::resources::cpu_seconds;
use super::statistics::median;

const PART: &str = "kafka";
pub(super) const TOPIC: &str = "batches";
pub(super) const PARTITIONS: u32 = 12;
const REPLICAS: u32 = 3;
/// Concurrent requests per partition.
const IN_FLIGHT: u32 = 2;
/// Number of 1 KiB records per batch, to match the 128 KiB batches used for Kafka's perf tests.
pub(super) const RECORDS: usize = 127;
pub(super) const FETCH_BYTES: i32 = 1024 * 1024;
/// API versions that identify topics by name, as older clients do.
const PRODUCE_VERSION: i16 = 9;
pub(super) const FETCH_VERSION: i16 = 12;

/// Each durability mode and the `flush.messages` value that selects it.
pub(super) const DURABILITIES: [(&str, &str); 2] =
    [("synced", "1"), ("in memory", "9223372036854775807")];

/// The measurements, with one entry per round.
#[derive(Default)]
struct Rounds {
    written: Vec<f64>,
    of_plain_writes: Vec<f64>,
    p50: Vec<f64>,
    p99: Vec<f64>,
    cpu: Vec<f64>,
    read: Vec<f64>,
    of_plain_reads: Vec<f64>,
}

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let cluster = Cluster::start(&ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk)).await?;
    for (name, flush_messages) in DURABILITIES {
        let mut rounds = Rounds::default();
        for _ in 0..options.rounds() {
            let round = run_round(options, &cluster, flush_messages, &mut rounds).await;
            round.with_context(|| cluster.report())?;
        }
        let figures = [
            ("written", &rounds.written, "MB/s"),
            ("of plain writes", &rounds.of_plain_writes, "%"),
            ("p50", &rounds.p50, "ms"),
            ("p99", &rounds.p99, "ms"),
            ("processor time of all six", &rounds.cpu, "s/GB"),
            ("read by one client", &rounds.read, "MB/s"),
            ("of plain reads", &rounds.of_plain_reads, "%"),
        ];
        for (what, values, unit) in figures {
            let what = format!("batches of 128 KiB, acks=all, {name}: {what}");
            report.add(PART, what, median(values), unit);
        }
    }
    Ok(())
}

/// Statistics of producing to a new topic.
pub(super) struct WriteStats {
    batch: Bytes,
    measured: Measurement,
    /// Total CPU time of all nodes, in seconds.
    cpu: f64,
}

impl WriteStats {
    fn bytes(&self) -> f64 {
        size(self.measured.requests() * self.batch.len() as u64)
    }

    pub(super) fn mb_per_second(&self) -> f64 {
        self.bytes() / 1e6 / self.measured.elapsed.as_secs_f64()
    }

    pub(super) fn cpu_seconds_per_gb(&self) -> f64 {
        self.cpu / self.bytes() * 1e9
    }
}

/// Writes to a new topic, which the caller deletes.
pub(super) async fn write(
    options: &Options,
    cluster: &Cluster,
    flush_messages: &str,
) -> Result<WriteStats> {
    let (_, admin) = cluster.clients()?;
    let configs = [
        ("flush.messages", flush_messages),
        ("file.delete.delay.ms", "0"),
        // The records have a fixed timestamp far in the past.
        ("retention.ms", "-1"),
    ];
    admin
        .create_topic(TOPIC, PARTITIONS, REPLICAS, &configs)
        .await?;
    let (servers, batch) = (cluster.bootstrap_servers(), batch(RECORDS)?);
    load(&servers, &batch, options.warm_up()).await?;
    let before = cpu_seconds(cluster)?;
    let measured = load(&servers, &batch, options.row_duration()).await?;
    let cpu = cpu_seconds(cluster)? - before;
    Ok(WriteStats {
        batch,
        measured,
        cpu,
    })
}

pub(super) async fn delete(cluster: &Cluster) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    let deleted = admin.try_delete(&admin.cluster_id().await?, TOPIC).await?;
    ensure!(deleted.status == 204, "deleting {TOPIC} returned {deleted}");
    Ok(())
}

async fn run_round(
    options: &Options,
    cluster: &Cluster,
    flush_messages: &str,
    rounds: &mut Rounds,
) -> Result<()> {
    let written = write(options, cluster, flush_messages).await?;
    let (bytes, count) = (written.bytes(), written.measured.requests());
    let servers = cluster.bootstrap_servers();
    let (began, read) = (Instant::now(), read_all(&servers).await?);
    let read = size(read) / began.elapsed().as_secs_f64();

    let (folder, is_synced) = (cluster.path().join("plain"), flush_messages == "1");
    std::fs::create_dir(&folder)?;
    let plain = {
        let (folder, batch) = (folder.clone(), written.batch.clone());
        tokio::task::spawn_blocking(move || plain(&folder, &batch, count, is_synced)).await??
    };
    std::fs::remove_dir_all(&folder)?;
    rounds.written.push(written.mb_per_second());
    let share = 100.0 * plain.write.as_secs_f64() / written.measured.elapsed.as_secs_f64();
    rounds.of_plain_writes.push(share);
    rounds.p50.push(written.measured.latency_ms(0.5));
    rounds.p99.push(written.measured.latency_ms(0.99));
    rounds.cpu.push(written.cpu_seconds_per_gb());
    rounds.read.push(read / 1e6);
    let share = 100.0 * read * plain.read.as_secs_f64() / bytes;
    rounds.of_plain_reads.push(share);
    delete(cluster).await
}

fn size(bytes: u64) -> f64 {
    u32::try_from(bytes / 1_000).map_or(f64::MAX, f64::from) * 1e3
}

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
pub(super) fn fetch_request(
    topic: &'static str,
    partition: i32,
    offset: i64,
    bytes_max: i32,
) -> FetchRequest {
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
pub(super) async fn fetch(leader: &mut KafkaConnection, request: &FetchRequest) -> Result<Bytes> {
    let response = leader.call(FETCH_VERSION, request).await?;
    let mut partitions = response.responses.into_iter().flat_map(|it| it.partitions);
    let found = partitions.next().context("no partition in the response")?;
    ensure!(found.error_code == 0, "error {}", found.error_code);
    Ok(found.records.unwrap_or_default())
}

/// Produces to all partitions for `duration`.
async fn load(servers: &str, batch: &Bytes, duration: Duration) -> Result<Measurement> {
    let mut senders = Vec::new();
    for number in (0..PARTITIONS * IN_FLIGHT).map(|number| number % PARTITIONS) {
        let number = i32::try_from(number)?;
        let (_, leader) = KafkaConnection::to_leader(servers, TOPIC, number).await?;
        let request = produce_request(TOPIC, number, batch);
        senders.push(KafkaSender { leader, request });
    }
    let load = Load {
        warm_up: Duration::ZERO,
        duration,
        requests_per_second: None,
    };
    load.run(senders, &Progress::default()).await
}

/// Repeats one request.
struct KafkaSender {
    leader: KafkaConnection,
    request: ProduceRequest,
}

impl Sender for KafkaSender {
    type Error = anyhow::Error;

    async fn send(&mut self) -> Result<()> {
        produce(&mut self.leader, &self.request).await
    }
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

/// The time to write and read the same bytes in plain files.
struct FileBaseline {
    write: Duration,
    read: Duration,
}

/// Writes `count` batches per replica to plain files, with one thread per partition replica, then
/// reads one copy back.
fn plain(folder: &Path, batch: &Bytes, count: u64, is_synced: bool) -> Result<FileBaseline> {
    let each = count.div_ceil(PARTITIONS.into());
    let file = |number: u32| folder.join(number.to_string());
    let copies: Vec<PathBuf> = (0..PARTITIONS * REPLICAS).map(file).collect();
    let write = |path: PathBuf, batch: Arc<[u8]>| -> Result<()> {
        let mut file = File::create(path)?;
        for _ in 0..each {
            file.write_all(&batch)?;
            if is_synced {
                file.sync_data()?;
            }
        }
        Ok(())
    };
    let read = |path: PathBuf, batch: Arc<[u8]>| -> Result<()> {
        let (mut file, mut into) = (File::open(path)?, batch.to_vec());
        for _ in 0..each {
            file.read_exact(&mut into)?;
        }
        Ok(())
    };
    let firsts = copies[..PARTITIONS as usize].to_vec();
    Ok(FileBaseline {
        write: time_in_parallel(copies, batch, write)?,
        read: time_in_parallel(firsts, batch, read)?,
    })
}

fn time_in_parallel(
    files: Vec<PathBuf>,
    batch: &Bytes,
    work: impl Fn(PathBuf, Arc<[u8]>) -> Result<()> + Sync,
) -> Result<Duration> {
    let (began, batch): (_, Arc<[u8]>) = (Instant::now(), batch.as_ref().into());
    std::thread::scope(|scope| {
        let work = &work;
        let threads: Vec<_> = files
            .into_iter()
            .map(|path| {
                let batch = Arc::clone(&batch);
                scope.spawn(move || work(path, batch))
            })
            .collect();
        for thread in threads {
            thread
                .join()
                .map_err(|_panic| anyhow::anyhow!("a thread panicked"))??;
        }
        Ok(began.elapsed())
    })
}
