//! `trimaran bench`: measures the throughput and the latency of writes, and the throughput of reads, on temporary topics.

mod http;
mod kafka;
mod read_back;
mod report;

use std::convert::Infallible;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use indicatif::ProgressBar;
use serde::Serialize;
use tokio::time::Instant;
use trimaran_api::controller::ConfigEntry;
use trimaran_load::{Load, Measurement, Progress};
use trimaran_types::{KafkaError, TopicName};

use self::kafka::{KafkaCluster, KafkaOptions};
use self::read_back::{ReadBack, read_back};
use self::report::{BenchReport, ProtocolResult};
use crate::config::config_entry;
use crate::connection::Connection;
use crate::dev::Signals;
use crate::failure::{Failure, Result};
use crate::output::{Printer, grouped, notice, progress_bar};
use crate::quota::parse_byte_rate;
use crate::topic::{self, CreateArguments};

/// The most bytes of values in one request.
const REQUEST_BYTES_MAX: usize = 64 << 20;
/// The longest warm-up and the longest measurement.
const DURATION_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
const QUOTA_PAUSE: Duration = Duration::from_secs(1);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The protocol of a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum Protocol {
    Kafka,
    Http,
}

impl Protocol {
    const fn name(self) -> &'static str {
        match self {
            Self::Kafka => "kafka",
            Self::Http => "http",
        }
    }
}

/// The replicas that must have a record before it is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum Acks {
    #[value(alias = "-1")]
    All,
    #[value(alias = "1")]
    Leader,
}

impl Acks {
    const fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Leader => "leader",
        }
    }
}

/// The requests of a load.
#[derive(Debug, Clone, Copy, Args, Serialize)]
struct Workload {
    /// The records to send per second. Default: as many as the cluster acknowledges.
    #[arg(long, value_name = "RECORDS", value_parser = value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// The size of each record's value, such as 100 or 10KiB.
    #[arg(long = "record-size", value_name = "SIZE", default_value = "1KiB", value_parser = parse_record_size)]
    record_bytes: usize,
    /// The records in each request.
    #[arg(long, value_name = "RECORDS", default_value_t = 1, value_parser = value_parser!(u16).range(1..=10_000))]
    batch: u16,
    /// The most requests in flight.
    #[arg(long, value_name = "REQUESTS", default_value_t = 24, value_parser = value_parser!(u16).range(1..=1_024))]
    concurrency: u16,
    /// The partitions of the topic.
    #[arg(short, long, default_value_t = 12, value_parser = value_parser!(u16).range(1..=10_000))]
    partitions: u16,
    /// Whether all in-sync replicas acknowledge a record, or only the leader.
    #[arg(long, value_enum, default_value_t = Acks::All, allow_negative_numbers = true)]
    acks: Acks,
}

impl Workload {
    /// Returns the partitions to which one sender writes in turn. Together, the senders cover all.
    fn partitions_of(self, sender: u16) -> PartitionCycle {
        let indexes = (sender % self.partitions..self.partitions).step_by(self.concurrency.into());
        PartitionCycle(indexes.cycle())
    }

    /// Returns the number of concurrent readers, each of which has partitions of its own.
    fn readers(self) -> u16 {
        self.concurrency.min(self.partitions)
    }
}

/// An endless sequence of partitions.
struct PartitionCycle(std::iter::Cycle<std::iter::StepBy<std::ops::Range<u16>>>);

impl PartitionCycle {
    fn advance(&mut self) -> u16 {
        self.0.next().expect("every sender has a partition")
    }
}

/// Arguments of `trimaran bench`.
#[derive(Debug, Args)]
#[command(
    after_help = "Each protocol writes to a new topic and reads it back. The topic is purged afterwards. Without --rate, the load \
    slows down the cluster's other clients.

Examples:
  trimaran bench --rate 1000                  the latency at 1,000 records per second
  trimaran bench --batch 100 --duration 30s   the highest throughput"
)]
pub(crate) struct BenchArguments {
    /// The protocols to measure, one after the other.
    #[arg(
        long = "protocol",
        value_name = "PROTOCOL",
        value_enum,
        value_delimiter = ',',
        default_value = "kafka,http"
    )]
    protocols: Vec<Protocol>,
    /// How long to measure the writes of each protocol, and at most its reads.
    #[arg(long, default_value = "10s", value_parser = parse_duration)]
    duration: Duration,
    /// How long the load runs before the measurement.
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = parse_duration)]
    warm_up: Duration,
    #[command(flatten)]
    workload: Workload,
    /// The replicas of each partition. Default: the cluster's default.
    #[arg(short, long, value_parser = value_parser!(i64).range(1..=100))]
    replication_factor: Option<i64>,
    /// A setting of the topic, such as min.insync.replicas=2; may be repeated.
    #[arg(short, long = "config", value_name = "NAME=VALUE", value_parser = config_entry)]
    configs: Vec<ConfigEntry>,
    #[command(flatten)]
    kafka: KafkaOptions,
}

impl BenchArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        if self.duration.is_zero() {
            return Err(Failure::usage("--duration must be above zero"));
        }
        if self
            .workload
            .record_bytes
            .saturating_mul(self.workload.batch.into())
            > REQUEST_BYTES_MAX
        {
            return Err(Failure::usage("--batch times --record-size exceeds 64 MiB"));
        }
        // A wrong address or login must not show only after another protocol's load.
        let kafka = if self.protocols.contains(&Protocol::Kafka) {
            Some(Box::pin(self.kafka.connect(connection)).await?)
        } else {
            None
        };
        let mut signals = Signals::install()?;
        let mut report = BenchReport {
            workload: self.workload,
            results: Vec::new(),
        };
        let mut outcome = Ok(());
        for protocol in &self.protocols {
            let kafka = kafka.as_ref().filter(|_| *protocol == Protocol::Kafka);
            let results = &mut report.results;
            outcome = self
                .run_on_new_topic(connection, *protocol, kafka, &mut signals, results)
                .await;
            if outcome.is_err() {
                break;
            }
        }
        if !report.results.is_empty() {
            printer.result(&report, BenchReport::text)?;
        }
        outcome
    }

    /// Creates a topic, adds one protocol's result, and purges the topic even after an error or a signal.
    async fn run_on_new_topic(
        &self,
        connection: &Connection,
        protocol: Protocol,
        kafka: Option<&KafkaCluster>,
        signals: &mut Signals,
        results: &mut Vec<ProtocolResult>,
    ) -> Result {
        let name = format!("trimaran-bench-{:012x}", rand::random::<u64>() >> 16);
        let topic = TopicName::new(&name).expect("the name is legal");
        let creation = CreateArguments {
            topic: topic.clone(),
            partitions: Some(self.workload.partitions.into()),
            replication_factor: self.replication_factor,
            configs: self.configs.clone(),
        };
        let created = within_quota(signals, || creation.create(connection)).await?;
        let bar = progress_bar();
        let progress = Progress::default();
        let measured = tokio::select! {
            measured = Box::pin(self.measure(connection, kafka, &topic, &progress)) => measured,
            never = self.show_progress(protocol, &bar, &progress) => match never {},
            () = signals.next() => Err(Failure::interrupted("interrupted")),
        };
        let mut read = None;
        if measured.is_ok() {
            bar.set_message(format!("{}: reading", protocol.name()));
            read = tokio::select! {
                read = Box::pin(self.measure_reads(connection, kafka, &topic)) => Some(read),
                () = signals.next() => None,
            };
        }
        bar.finish_and_clear();
        let removed = remove_topic(connection, &topic, signals).await;
        let replicas = created.replication_factor;
        let result = measured.and_then(|written| {
            let read = read.ok_or_else(|| Failure::interrupted("interrupted"))?;
            let figures = read.as_ref().ok().copied();
            results.push(ProtocolResult::new(
                protocol,
                self.workload,
                replicas,
                &written,
                figures,
            )?);
            let context = format!("{} reads were not measured", protocol.name());
            match read.map_err(|failure| failure.with_context(&context)) {
                // A caller that may only write has all the figures that it can get.
                Err(failure) if failure.is_permanent() || failure.is_not_authorized() => {
                    notice(failure.message());
                    Ok(())
                }
                read => read.map(drop),
            }
        });
        match result {
            Ok(()) => removed,
            Err(failure) => {
                if let Err(remaining) = removed {
                    notice(&remaining.text());
                }
                Err(failure)
            }
        }
    }

    async fn measure(
        &self,
        connection: &Connection,
        kafka: Option<&KafkaCluster>,
        topic: &TopicName,
        progress: &Progress,
    ) -> Result<Measurement> {
        let workload = self.workload;
        let load = Load {
            warm_up: self.warm_up,
            duration: self.duration,
            requests_per_second: workload
                .rate
                .map(|rate| f64::from(rate) / f64::from(workload.batch)),
        };
        match kafka {
            Some(kafka) => {
                load.run(kafka.senders(topic, workload).await?, progress)
                    .await
            }
            None => {
                load.run(http::senders(connection, topic, workload), progress)
                    .await
            }
        }
    }

    async fn measure_reads(
        &self,
        connection: &Connection,
        kafka: Option<&KafkaCluster>,
        topic: &TopicName,
    ) -> Result<ReadBack> {
        let workload = self.workload;
        match kafka {
            Some(kafka) => {
                read_back(
                    kafka.readers(topic, workload).await?,
                    workload,
                    self.duration,
                )
                .await
            }
            None => {
                read_back(
                    http::readers(connection, topic, workload),
                    workload,
                    self.duration,
                )
                .await
            }
        }
    }

    /// Shows the elapsed seconds and the latest rate, until the future is dropped.
    async fn show_progress(
        &self,
        protocol: Protocol,
        bar: &ProgressBar,
        progress: &Progress,
    ) -> Infallible {
        let start = Instant::now();
        bar.set_length((self.warm_up + self.duration).as_secs());
        bar.set_message(format!("{}: starting", protocol.name()));
        loop {
            let (earlier, earlier_requests) = (Instant::now(), progress.requests());
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            let records = (progress.requests() - earlier_requests) * u64::from(self.workload.batch);
            let rate = records as f64 / earlier.elapsed().as_secs_f64();
            let megabytes = rate * self.workload.record_bytes as f64 / 1e6;
            let phase = if start.elapsed() <= self.warm_up {
                ", warming up"
            } else {
                ""
            };
            bar.set_position(start.elapsed().as_secs());
            bar.set_message(format!(
                "{}: {} records/s, {megabytes:.1} MB/s{phase}",
                protocol.name(),
                grouped(rate as usize)
            ));
        }
    }
}

async fn remove_topic(connection: &Connection, topic: &TopicName, signals: &mut Signals) -> Result {
    match within_quota(signals, || topic::delete(connection, topic, true)).await {
        Err(failure) if !failure.has_kafka_error(KafkaError::UnknownTopicOrPartition) => {
            let message = format!("the topic '{topic}' may still exist: {}", failure.message());
            let remedy = format!("once that is resolved, trimaran topic delete {topic} --purge");
            Err(Failure::failed(message).try_next(remedy))
        }
        _ => Ok(()),
    }
}

/// Repeats a change while a quota rejects it, until a signal arrives.
/// Creating the topic may have used up the quota.
async fn within_quota<T, F: Future<Output = Result<T>>>(
    signals: &mut Signals,
    change: impl Fn() -> F,
) -> Result<T> {
    let mut has_waited = false;
    loop {
        let failure = match Box::pin(change()).await {
            Err(failure) if failure.has_kafka_error(KafkaError::ThrottlingQuotaExceeded) => failure,
            result => return result,
        };
        if !std::mem::replace(&mut has_waited, true) {
            notice(&format!("waiting: {}", failure.message()));
        }
        tokio::select! {
            () = tokio::time::sleep(QUOTA_PAUSE) => {}
            () = signals.next() => return Err(Failure::interrupted("interrupted")),
        }
    }
}

fn parse_record_size(text: &str) -> Result<usize, &'static str> {
    const EXPECTED: &str = "expected at least 2 bytes, such as 100 or 10KiB";
    // The shortest JSON string has two bytes.
    let bytes = parse_byte_rate(text).ok().filter(|bytes| *bytes >= 2.0);
    bytes.map(|bytes| bytes as usize).ok_or(EXPECTED)
}

fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let duration = crate::units::parse_duration(text).ok();
    duration
        .filter(|duration| *duration <= DURATION_MAX)
        .ok_or("expected at most 7 days, such as 30s or 5m")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn senders_cover_all_partitions() {
        for (concurrency, partitions) in [(1, 1), (24, 12), (5, 12), (12, 5), (1, 7)] {
            let workload = Workload {
                rate: None,
                record_bytes: 2,
                batch: 1,
                concurrency,
                partitions,
                acks: Acks::All,
            };
            let mut written = BTreeSet::new();
            for sender in 0..concurrency {
                let mut cycle = workload.partitions_of(sender);
                written.extend((0..partitions).map(|_| cycle.advance()));
            }
            assert_eq!(written, (0..partitions).collect());
        }
    }
}
