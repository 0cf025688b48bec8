//! Measures several consumers that read the same records from one broker, with and without
//! zero-copy reads, from the page cache and from the disk.

mod kafka;
mod veth;

use std::fs::File;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
#[cfg(target_os = "linux")]
use rustix::fs::{Advice, fadvise};
use tokio::task::JoinSet;
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage};

use super::options::Options;
use super::report::Report;
use super::resources::ThreadTimes;
use super::statistics::median;
use kafka::{PARTITIONS, RECORDS, TOPIC, batch, produce, produce_request, read_all};
use veth::VethPair;

const PART: &str = "fan-out";
const BROKER: NodeName = NodeName::Broker(1);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// The conditions of one measurement.
#[derive(Debug, Clone, Copy)]
struct Read<'a> {
    consumers: usize,
    is_cached: bool,
    /// The link to the consumers, unless they use loopback.
    veth: Option<&'a VethPair>,
}

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let veth = options.veth.then(VethPair::create).transpose()?;
    let mut cluster =
        Cluster::start(&ClusterSpec::for_benchmark(1, 1).storage(Storage::Disk)).await?;
    let measured = async {
        fill(&cluster, options.fan_out_batches()).await?;
        for is_cached in [true, false] {
            for consumers in [1, 3, 8] {
                let veth = veth.as_ref();
                let read = Read {
                    consumers,
                    is_cached,
                    veth,
                };
                compare(options, &mut cluster, read, report).await?;
            }
        }
        anyhow::Ok(())
    };
    measured.await.with_context(|| cluster.report())
}

/// Creates the topic, with `batches` batches in each partition.
async fn fill(cluster: &Cluster, batches: usize) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    // The records have a fixed timestamp far in the past.
    admin
        .create_topic(TOPIC, PARTITIONS, 1, &[("retention.ms", "-1")])
        .await?;
    let mut broker = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    let batch = batch(RECORDS)?;
    for partition in 0..i32::try_from(PARTITIONS)? {
        let request = produce_request(TOPIC, partition, &batch);
        for _ in 0..batches {
            produce(&mut broker, &request).await?;
        }
    }
    Ok(())
}

/// Alternates between copied and zero-copy reads, and reports the medians.
async fn compare(
    options: &Options,
    cluster: &mut Cluster,
    read: Read<'_>,
    report: &mut Report,
) -> Result<()> {
    let mut modes =
        [("copied", false), ("zero-copy", true)].map(|mode| (mode, Vec::new(), Vec::new()));
    for _ in 0..options.rounds() {
        for ((_, is_zero_copy), rates, costs) in &mut modes {
            // A restarted broker has verified nothing, and has no records in its own memory.
            let broker = cluster.node_mut(BROKER)?;
            broker.terminate(STOP_TIMEOUT).await?;
            broker.set("fetch.zero.copy.enable", *is_zero_copy)?;
            cluster.restart(BROKER).await?;
            let (mb_per_second, cpu_seconds_per_gb) = read_once(cluster, read).await?;
            rates.push(mb_per_second);
            costs.push(cpu_seconds_per_gb);
        }
    }
    let link = if read.veth.is_some() {
        "veth"
    } else {
        "loopback"
    };
    let source = if read.is_cached { "page cache" } else { "disk" };
    for ((mode, _), rates, costs) in modes {
        let label = format!("{link}, {source}, consumers: {}, {mode}", read.consumers);
        report.add(PART, format!("{label}: read"), median(&rates), "MB/s");
        report.add(PART, format!("{label}: broker CPU"), median(&costs), "s/GB");
    }
    Ok(())
}

/// Lets all consumers read the topic at once. Returns their total MB/s and the broker's CPU-seconds
/// per GB.
async fn read_once(cluster: &Cluster, read: Read<'_>) -> Result<(f64, f64)> {
    let stored_bytes = prepare_page_cache(cluster, read.is_cached)?;
    let process_id = cluster.node(BROKER)?.process_id();
    let process_ids = [process_id.context("the broker is not running")?];
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if let Some(veth) = read.veth {
        runtime.on_thread_start(veth.enter_far_end()?);
    }
    let runtime = runtime.enable_all().build()?;
    let (began, before) = (Instant::now(), ThreadTimes::read(&process_ids)?);
    let mut consumers = JoinSet::new();
    for _ in 0..read.consumers {
        let servers = cluster.bootstrap_servers();
        consumers.spawn_on(async move { read_all(&servers).await }, runtime.handle());
    }
    let results = consumers.join_all().await;
    let (elapsed, cpu) = (
        began.elapsed(),
        ThreadTimes::read(&process_ids)?.since(&before),
    );
    runtime.shutdown_background();
    for bytes in results {
        let bytes = bytes?;
        ensure!(
            bytes == stored_bytes,
            "a consumer read {bytes} of {stored_bytes} bytes"
        );
    }
    let bytes = stored_bytes as f64 * read.consumers as f64;
    Ok((
        bytes / 1e6 / elapsed.as_secs_f64(),
        cpu.as_secs_f64() / bytes * 1e9,
    ))
}

/// Loads the topic's segments into the page cache, or evicts them. Returns their total size.
fn prepare_page_cache(cluster: &Cluster, is_cached: bool) -> Result<u64> {
    let mut bytes = 0;
    for partition in 0..PARTITIONS {
        let directory = cluster.replica_dir(BROKER, TOPIC, partition)?;
        let mut segment = File::open(directory.join(format!("{:020}.log", 0)))?;
        bytes += segment.metadata()?.len();
        match is_cached {
            true => drop(std::io::copy(&mut segment, &mut std::io::sink())?),
            #[cfg(target_os = "linux")]
            false => fadvise(&segment, 0, None, Advice::DontNeed)?,
            #[cfg(not(target_os = "linux"))]
            false => anyhow::bail!("only Linux can drop a file from the page cache"),
        }
    }
    Ok(bytes)
}
