//! Measures end-to-end latency and CPU cost at fixed rates below saturation, over the Kafka protocol.

mod load;
mod plot;

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage};

use super::kafka::DURABILITIES;
use super::options::Options;
use super::report::Report;
use super::resources::cpu_seconds;
use super::statistics::{median, ms};
use load::{Load, RECORD_BYTES};
use plot::{Point, Series};

const PART: &str = "fixed-rate";
const PARTITIONS: u32 = 12;
/// The partition count and the rate of the row in which most of the consumer's partitions are idle.
const WIDE: (u32, u32) = (1_200, 200);

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let mut spec = ClusterSpec::three_and_three().storage(Storage::Disk);
    for (key, value) in &options.broker_settings {
        spec = spec.broker_setting(key, value);
    }
    let cluster = Cluster::start(&spec).await?;
    let measured = measure_rows(options, &cluster, report).await;
    let series = measured.with_context(|| cluster.report())?;
    let path = options.json.with_extension("svg");
    let written = std::fs::write(&path, plot::render(&series));
    written.with_context(|| format!("cannot write {}", path.display()))?;
    println!("Latency against throughput plotted in {}", path.display());
    Ok(())
}

async fn measure_rows(
    options: &Options,
    cluster: &Cluster,
    report: &mut Report,
) -> Result<Vec<Series>> {
    let (_, admin) = cluster.clients()?;
    let mut all_series = Vec::new();
    for (name, flush_messages) in DURABILITIES {
        let (is_synced, topic) = (flush_messages == "1", name.replace(' ', "-"));
        let configs = [("flush.messages", flush_messages)];
        admin.create_topic(&topic, PARTITIONS, 3, &configs).await?;
        let baseline_ms = bare_pipeline_ms(&cluster.path().join("bare"), is_synced)?;
        report.add(
            PART,
            format!("{name}: bare pipeline, p50"),
            baseline_ms,
            "ms",
        );
        let mut points = Vec::new();
        for &rate in options.fixed_rates() {
            let label = format!("{name}, {rate} records/s");
            let point = measure_row(options, cluster, &topic, rate, &label, report).await?;
            let ratio = point.p50_ms / baseline_ms;
            report.add(PART, format!("{label}: p50 / bare pipeline"), ratio, "x");
            points.push(point);
        }
        all_series.push(Series { name, points });
    }
    let ((partitions, rate), (name, flush_messages)) = (WIDE, DURABILITIES[1]);
    let configs = [("flush.messages", flush_messages)];
    admin.create_topic("wide", partitions, 3, &configs).await?;
    let label = format!("{name}, {rate} records/s, consumer of {partitions} partitions");
    measure_row(options, cluster, "wide", rate, &label, report).await?;
    Ok(all_series)
}

async fn measure_row(
    options: &Options,
    cluster: &Cluster,
    topic: &str,
    rate: u32,
    label: &str,
    report: &mut Report,
) -> Result<Point> {
    let mut load = Load::connect(&cluster.bootstrap_servers(), topic, PARTITIONS).await?;
    load.run(rate, options.warm_up()).await?;
    let (mut p50, mut p99, mut cpu) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..options.rounds() {
        let before = cpu_seconds(cluster)?;
        let latencies = load.run(rate, options.row_duration()).await?;
        cpu.push((cpu_seconds(cluster)? - before) * 1e6 / latencies.len() as f64);
        let quantile = |quantile| ms(Duration::from_micros(latencies.value_at_quantile(quantile)));
        p50.push(quantile(0.5));
        p99.push(quantile(0.99));
    }
    let (p50_ms, p99_ms) = (median(&p50), median(&p99));
    report.add(PART, format!("{label}: p50"), p50_ms, "ms");
    report.add(PART, format!("{label}: p99"), p99_ms, "ms");
    report.add(PART, format!("{label}: CPU per record"), median(&cpu), "us");
    Ok(Point {
        rate,
        p50_ms,
        p99_ms,
    })
}

/// Returns the median time of the steps that a record cannot avoid: two loopback round trips
/// between threads and, if `is_synced`, one sync.
fn bare_pipeline_ms(path: &Path, is_synced: bool) -> Result<f64> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut client = TcpStream::connect(listener.local_addr()?)?;
    let (mut server, _) = listener.accept()?;
    std::thread::spawn(move || {
        let mut record = [0; RECORD_BYTES];
        while server.read_exact(&mut record).is_ok() && server.write_all(&record).is_ok() {}
    });
    let (file, mut record, mut times) = (File::create(path)?, [1; RECORD_BYTES], Vec::new());
    for _ in 0..200 {
        // The pause lets the cores go idle, as they do between the records of a slow producer.
        std::thread::sleep(Duration::from_millis(5));
        let began = Instant::now();
        for _ in 0..2 {
            client.write_all(&record)?;
            client.read_exact(&mut record)?;
        }
        file.write_all_at(&record, 0)?;
        if is_synced {
            file.sync_data()?;
        }
        times.push(ms(began.elapsed()));
    }
    Ok(median(&times))
}
