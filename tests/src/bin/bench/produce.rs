//! Closed-loop HTTP produce benchmark: throughput, latency and server CPU cost.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use tokio::time::Instant;
use trimaran_load::{Load, Measurement, Progress, Sender, json_records};
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage};

use super::baseline::Baseline;
use super::connection::Connection;
use super::options::Options;
use super::report::Report;
use super::resources::cpu_seconds;
use super::row::Row;
use super::statistics::median;

const PART: &str = "produce";
/// Placeholder topic for requests to the baseline.
const NO_TOPIC: &str = "none";
const PARTITIONS: usize = 6;

/// The size of each record's value, in bytes.
const VALUE_BYTES: usize = 1_024;

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let mut spec = ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk);
    for (key, value) in &options.broker_settings {
        spec = spec.broker_setting(key, value);
    }
    let cluster = Cluster::start(&spec).await?;
    println!(
        "{:>7} {:>8} {:>12} {:>11} {:>11} {:>11} {:>11} {:>11} {:>11} {:>11}",
        "records",
        "acks",
        "connections",
        "requests/s",
        "records/s",
        "MB/s",
        "% of parse",
        "p50 ms",
        "p99 ms",
        "CPU s/GB"
    );
    for row in Row::all() {
        if options.is_row_selected(row) {
            measure_row(options, report, &cluster, row)
                .await
                .with_context(|| format!("row {row}\n{}", cluster.report()))?;
        }
    }
    Ok(())
}

async fn measure_row(
    options: &Options,
    report: &mut Report,
    cluster: &Cluster,
    row: Row,
) -> Result<()> {
    let baseline = Baseline::start().await?;
    let (mut rates, mut ratios, mut p50s, mut p99s, mut costs) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for number in 0..options.rounds() {
        // Alternate the baseline and the cluster, so that machine noise affects both.
        let address = std::slice::from_ref(&baseline.address);
        let parse_only = run_load(options, address, NO_TOPIC, row).await?;
        let (round, cpu) = cluster_round(options, cluster, row, number).await?;
        let bytes_per_second = round.requests_per_second() * value_bytes(row);
        rates.push(round.requests_per_second());
        ratios.push(round.requests_per_second() / parse_only.requests_per_second());
        p50s.push(round.latency_ms(0.5));
        p99s.push(round.latency_ms(0.99));
        costs.push(cpu / bytes_per_second * 1e9);
    }
    let rate = median(&rates);
    let figures = [
        ("requests", rate, "/s"),
        ("records", rate * record_count(row), "/s"),
        ("values", rate * value_bytes(row) / 1e6, "MB/s"),
        (
            "relative to the parse-only baseline",
            median(&ratios) * 100.0,
            "%",
        ),
        ("p50", median(&p50s), "ms"),
        ("p99", median(&p99s), "ms"),
        ("processor time of all six nodes", median(&costs), "s/GB"),
    ];
    let Row {
        records,
        acks,
        connections,
    } = row;
    let mut line = format!("{records:>7} {acks:>8} {connections:>12}");
    for (label, value, unit) in figures {
        let label = format!("{records} x 1 KiB, acks={acks}, {connections} connections: {label}");
        report.record(PART, label, value, unit);
        line.push_str(&format!(" {value:>11.2}"));
    }
    println!("{line}");
    Ok(())
}

/// Runs one round and also returns the CPU seconds that all six nodes used per second. The topic is
/// deleted afterwards to bound disk usage.
async fn cluster_round(
    options: &Options,
    cluster: &Cluster,
    row: Row,
    number: usize,
) -> Result<(Measurement, f64)> {
    let Row {
        records,
        acks,
        connections,
    } = row;
    let topic = format!("load-{records}-{acks}-{connections}-{number}");
    let admin = Admin::new(Rest::new(
        cluster.http().clone(),
        cluster.broker_addresses(),
        1,
    )?);
    let partitions = u32::try_from(PARTITIONS)?;
    let configs = [("file.delete.delay.ms", "0")];
    admin.create_topic(&topic, partitions, 3, &configs).await?;
    let (start, cpu_before) = (Instant::now(), cpu_seconds(cluster)?);
    let round = run_load(options, &cluster.broker_addresses(), &topic, row).await?;
    let cpu = (cpu_seconds(cluster)? - cpu_before) / start.elapsed().as_secs_f64();
    let deleted = admin.try_delete(&admin.cluster_id().await?, &topic).await?;
    anyhow::ensure!(deleted.status == 204, "deleting {topic} returned {deleted}");
    Ok((round, cpu))
}

fn record_count(row: Row) -> f64 {
    u32::try_from(row.records).map_or(0.0, f64::from)
}

/// Returns the total size of the values in one request of `row`.
fn value_bytes(row: Row) -> f64 {
    record_count(row) * u32::try_from(VALUE_BYTES).map_or(0.0, f64::from)
}

/// Runs all connections of a row, spread over `servers` and partitions.
async fn run_load(
    options: &Options,
    servers: &[String],
    topic: &str,
    row: Row,
) -> Result<Measurement> {
    let requests: Arc<[Vec<u8>]> = (0..PARTITIONS)
        .map(|partition| request(row, &format!("/topics/{topic}/partitions/{partition}")))
        .collect();
    let mut senders = Vec::new();
    for (next, server) in (0..row.connections).zip(servers.iter().cycle()) {
        senders.push(HttpSender {
            connection: Connection::open(server).await?,
            requests: Arc::clone(&requests),
            next,
        });
    }
    let load = Load {
        warm_up: options.warm_up(),
        duration: options.row_duration(),
        requests_per_second: None,
    };
    load.run(senders, &Progress::default()).await
}

/// Sends encoded requests in turn.
struct HttpSender {
    connection: Connection,
    requests: Arc<[Vec<u8>]>,
    next: usize,
}

impl Sender for HttpSender {
    type Error = anyhow::Error;

    async fn send(&mut self) -> Result<()> {
        self.next = (self.next + 1) % self.requests.len();
        self.connection.exchange(&self.requests[self.next]).await
    }
}

/// Encodes a produce request with `row.records` distinct JSON values of 1 KiB each, half of which
/// is random.
pub(super) fn request(row: Row, path: &str) -> Vec<u8> {
    let body = json_records(row.records, VALUE_BYTES);
    format!(
        "POST {path} HTTP/1.1\r\nhost: bench\r\ncontent-type: \
         application/vnd.kafka.json.v2+json\r\nkafka-acks: {}\r\ncontent-length: {}\r\n\r\n{body}",
        row.acks,
        body.len()
    )
    .into_bytes()
}
