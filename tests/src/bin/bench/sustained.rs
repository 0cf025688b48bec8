//! Produces single records for minutes, to expose stalls that short runs miss: full disk caches,
//! journal switches and segment rolls.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use trimaran_load::histogram;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage};

use super::baseline::Baseline;
use super::connection::Connection;
use super::failover::{Fault, measure_gaps};
use super::options::Options;
use super::produce::request;
use super::report::Report;
use super::resources::cpu_seconds;
use super::row::Row;
use super::statistics::{largest, median, ms};

const PART: &str = "sustained";
const PARTITIONS: u32 = 12;
const ROW: Row = Row {
    records: 1,
    acks: "all",
    connections: 63,
};
/// Retention is limited because half an hour at full load would fill the disk of a small machine.
const RETENTION: [(&str, &str); 2] = [
    ("retention.bytes", "268435456"),
    ("segment.bytes", "134217728"),
];
/// The delay before a client sends its next request after a failure.
const RETRY_BACKOFF: Duration = Duration::from_millis(10);
/// Maximum duration of the background load, so that it ends even if the kills hang.
const KILLS_TIMEOUT: Duration = Duration::from_secs(600);

/// Each durability mode and the `flush.messages` value that selects it.
const DURABILITIES: [(&str, &str); 2] = [("synced", "1"), ("in memory", "9223372036854775807")];

/// Combined statistics of all clients in one run.
struct LoadStats {
    latencies: Histogram<u64>,
    failed: u64,
    first_failure: Option<String>,
    longest_pause: Pause,
    elapsed: Duration,
}

/// The cluster's CPU usage and leader changes during one run.
struct Cost {
    cpu_seconds: f64,
    /// Every broker leads some partitions, so zero means that no broker was fenced.
    leader_changes: f64,
}

/// An interval in which no client received a response.
#[derive(Default, Clone, Copy)]
struct Pause {
    length: Duration,
    /// The end of the pause, relative to the start of the load.
    end: Duration,
}

impl LoadStats {
    fn response_count(&self) -> f64 {
        u32::try_from(self.latencies.len()).map_or(f64::MAX, f64::from)
    }

    fn per_second(&self) -> f64 {
        self.response_count() / self.elapsed.as_secs_f64()
    }

    fn quantile_ms(&self, quantile: f64) -> f64 {
        ms(Duration::from_micros(
            self.latencies.value_at_quantile(quantile),
        ))
    }
}

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let mut spec = ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk);
    for (key, value) in &options.broker_settings {
        spec = spec.broker_setting(key, value);
    }
    let mut cluster = Cluster::start(&spec).await?;
    println!(
        "{} clients, one 1 KiB record per request, acks=all, {PARTITIONS} partitions, for {} s",
        ROW.connections,
        options.sustained_duration().as_secs()
    );
    println!(
        "{:>12} {:>11} {:>11} {:>9} {:>9} {:>16} {:>7} {:>15} {:>14}",
        "",
        "requests/s",
        "% of parse",
        "p50 ms",
        "p99 ms",
        "longest pause ms",
        "failed",
        "leader changes",
        "CPU us/record"
    );
    let baseline = Baseline::start().await?;
    for (name, flush_messages) in DURABILITIES {
        let servers = std::slice::from_ref(&baseline.address);
        let parse_only = generate_load(servers, "none", options.row_duration()).await?;
        let figures = run_load(options, &cluster, flush_messages)
            .await
            .with_context(|| cluster.report())?;
        print_and_record(report, name, &parse_only, figures);
    }
    let gaps = kills_under_load(options, &mut cluster).await;
    let gaps = gaps.with_context(|| cluster.report())?;
    let label = format!(
        "produce gap after kill -9 of the leader under that load, p50 of {}",
        gaps.len()
    );
    report.add(PART, label, median(&gaps), "ms");
    report.add(PART, "longest produce gap".to_owned(), largest(&gaps), "ms");
    Ok(())
}

/// Returns a separate producer's gap after each kill, in milliseconds, while all clients write
/// synced records.
async fn kills_under_load(options: &Options, cluster: &mut Cluster) -> Result<Vec<f64>> {
    let (servers, topic) = (cluster.broker_addresses(), "sustained-kills");
    let (_, admin) = cluster.clients()?;
    admin.create_topic(topic, PARTITIONS, 3, &RETENTION).await?;
    tokio::select! {
        gaps = measure_gaps(cluster, Fault::Killed, options.kills()) => Ok(gaps?.0),
        result = generate_load(&servers, topic, KILLS_TIMEOUT) => {
            result?;
            anyhow::bail!("the kills took longer than {} s", KILLS_TIMEOUT.as_secs())
        }
    }
}

fn print_and_record(
    report: &mut Report,
    name: &str,
    parse_only: &LoadStats,
    (stats, cost): (LoadStats, Cost),
) {
    let failed = u32::try_from(stats.failed).map_or(f64::MAX, f64::from);
    let figures = [
        ("requests", stats.per_second(), "/s"),
        (
            "relative to the parse-only baseline",
            100.0 * stats.per_second() / parse_only.per_second(),
            "%",
        ),
        ("p50", stats.quantile_ms(0.5), "ms"),
        ("p99", stats.quantile_ms(0.99), "ms"),
        (
            "longest time without a response",
            ms(stats.longest_pause.length),
            "ms",
        ),
        ("failed requests", failed, ""),
        ("leader changes", cost.leader_changes, ""),
        (
            "processor time of all six nodes per record",
            cost.cpu_seconds / stats.response_count() * 1e6,
            "us",
        ),
    ];
    let widths = [11, 11, 9, 9, 16, 7, 15, 14];
    let mut line = format!("{name:>12}");
    for ((label, value, unit), width) in figures.into_iter().zip(widths) {
        let digits = if unit.is_empty() { 0 } else { 1 };
        line.push_str(&format!(" {value:>width$.digits$}"));
        report.record(
            PART,
            format!("1 x 1 KiB, acks=all, {name}: {label}"),
            value,
            unit,
        );
    }
    println!("{line}");
    println!(
        "{:>12} the longest pause ended after {:.1} s",
        "",
        stats.longest_pause.end.as_secs_f64()
    );
    if let Some(failure) = stats.first_failure {
        println!("{:>12} the first failure: {failure}", "");
    }
}

/// Runs the load on a new topic, and deletes the topic afterwards.
async fn run_load(
    options: &Options,
    cluster: &Cluster,
    flush_messages: &str,
) -> Result<(LoadStats, Cost)> {
    let servers = cluster.broker_addresses();
    let admin = Admin::new(Rest::new(cluster.http().clone(), servers.clone(), 1)?);
    let topic = format!("sustained-{}", flush_messages.len());
    let [bytes, segment] = RETENTION;
    let configs = [
        ("flush.messages", flush_messages),
        ("file.delete.delay.ms", "0"),
        bytes,
        segment,
    ];
    admin.create_topic(&topic, PARTITIONS, 3, &configs).await?;
    generate_load(&servers, &topic, options.warm_up()).await?;
    let cpu_before = cpu_seconds(cluster)?;
    let stats = generate_load(&servers, &topic, options.sustained_duration()).await?;
    let cpu_seconds = cpu_seconds(cluster)? - cpu_before;
    // Leader epochs start at 0, so their sum is the number of leader changes.
    let partitions = admin.topic(&topic).await?.partitions;
    let epochs = partitions
        .iter()
        .map(|partition| f64::from(partition.leader_epoch.0));
    let cost = Cost {
        cpu_seconds,
        leader_changes: epochs.sum(),
    };
    let deleted = admin.try_delete(&admin.cluster_id().await?, &topic).await?;
    anyhow::ensure!(deleted.status == 204, "deleting {topic} returned {deleted}");
    Ok((stats, cost))
}

/// Tracks the time of the last response and the longest pause.
#[derive(Default)]
struct Pauses {
    last: Duration,
    longest: Pause,
}

impl Pauses {
    fn record_response(&mut self, now: Duration) {
        let length = now.saturating_sub(self.last);
        self.last = self.last.max(now);
        if length > self.longest.length {
            self.longest = Pause { length, end: now };
        }
    }
}

async fn generate_load(servers: &[String], topic: &str, length: Duration) -> Result<LoadStats> {
    let start = Instant::now();
    let pauses = Arc::new(Mutex::new(Pauses::default()));
    let path = format!("/topics/{topic}");
    let requests: Arc<[Vec<u8>]> = (0..8).map(|_| request(ROW, &path)).collect();
    let mut clients = JoinSet::new();
    for (index, server) in (0..ROW.connections).zip(servers.iter().cycle()) {
        let (server, requests) = (server.clone(), Arc::clone(&requests));
        clients.spawn(run_client(
            server,
            requests,
            index,
            start,
            length,
            Arc::clone(&pauses),
        ));
    }
    let mut stats = LoadStats {
        latencies: histogram(),
        failed: 0,
        first_failure: None,
        longest_pause: Pause::default(),
        elapsed: length,
    };
    while let Some(result) = clients.join_next().await {
        let (latencies, failures) = result.context("a caller panicked")??;
        stats.latencies.add(latencies)?;
        stats.failed += failures.count;
        stats.first_failure = stats.first_failure.or(failures.first);
    }
    // The last requests may finish after `length` has elapsed.
    stats.elapsed = start.elapsed();
    let mut pauses = pauses.lock();
    pauses.record_response(stats.elapsed);
    stats.longest_pause = pauses.longest;
    drop(pauses);
    Ok(stats)
}

#[derive(Default)]
struct Failures {
    count: u64,
    first: Option<String>,
}

/// Sends requests in sequence for `length`, reconnecting after a failure.
async fn run_client(
    server: String,
    requests: Arc<[Vec<u8>]>,
    index: usize,
    start: Instant,
    length: Duration,
    pauses: Arc<Mutex<Pauses>>,
) -> Result<(Histogram<u64>, Failures)> {
    let mut connection = None;
    let (mut latencies, mut failures) = (histogram(), Failures::default());
    for request in requests.iter().cycle().skip(index) {
        let sent = Instant::now();
        if sent - start >= length {
            break;
        }
        match exchange(&mut connection, &server, request).await {
            Ok(()) => {
                let now = Instant::now();
                pauses.lock().record_response(now - start);
                latencies.saturating_record(micros(now - sent));
            }
            Err(failure) => {
                connection = None;
                failures.count += 1;
                failures.first.get_or_insert_with(|| format!("{failure:#}"));
                sleep(RETRY_BACKOFF).await;
            }
        }
    }
    Ok((latencies, failures))
}

async fn exchange(cached: &mut Option<Connection>, server: &str, request: &[u8]) -> Result<()> {
    let connection = match cached {
        Some(connection) => connection,
        None => cached.insert(Connection::open(server).await?),
    };
    connection.exchange(request).await
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
