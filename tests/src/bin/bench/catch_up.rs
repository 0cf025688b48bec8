//! Compares a new replica's catch-up time with a plain copy of the same files on the same disk.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::time::Instant;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage};

use super::bulk;
use super::options::Options;
use super::report::Report;
use super::statistics::median;

const PART: &str = "catch-up";
const TOPIC: &str = "copied";
/// Requests per connection between checks of the log size.
const REQUESTS: u32 = 10;
const TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk);
    let cluster = Cluster::start(&spec).await?;
    let figures = measure_rounds(options, &cluster).await;
    let (bytes, copies, catch_ups) = figures.with_context(|| cluster.report())?;
    let megabytes = bytes / 1e6;
    let rate = |seconds: &[f64]| megabytes / median(seconds);
    let label = format!("plain copy of {megabytes:.0} MB, synced");
    report.add(PART, label, rate(&copies), "MB/s");
    let label = "catch-up of a new replica with the same data, until it is in sync".to_owned();
    report.add(PART, label, rate(&catch_ups), "MB/s");
    let ratios: Vec<f64> = catch_ups.iter().zip(&copies).map(|(a, b)| a / b).collect();
    let label = "catch-up time relative to the plain copy".to_owned();
    report.add(PART, label, median(&ratios), "times");
    Ok(())
}

/// Returns the log size in bytes and the duration in seconds of each file copy and each catch-up.
async fn measure_rounds(options: &Options, cluster: &Cluster) -> Result<(f64, Vec<f64>, Vec<f64>)> {
    let (_, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 2, &[]).await?;
    let partition = admin.partition(TOPIC, 0).await?;
    let original_replicas: Vec<u32> = partition.replicas.iter().map(|broker| broker.0).collect();
    let new_broker = (1..=3).find(|broker| !original_replicas.contains(broker));
    let new_broker = new_broker.context("a third broker")?;
    let source = cluster.replica_dir(NodeName::Broker(original_replicas[0]), TOPIC, 0)?;
    while segment_bytes(&source)? < options.catch_up_bytes() {
        bulk::write(&cluster.broker_addresses(), TOPIC, 1, REQUESTS).await?;
    }
    let (mut copies, mut catch_ups) = (Vec::new(), Vec::new());
    let mut bytes = 0;
    for _ in 0..options.rounds() {
        let (from, to) = (source.clone(), cluster.path().join("copy"));
        let start = Instant::now();
        bytes = tokio::task::spawn_blocking(move || copy_and_sync(&from, &to)).await??;
        copies.push(start.elapsed().as_secs_f64());
        std::fs::remove_dir_all(cluster.path().join("copy"))?;

        let expanded_replicas = [original_replicas[0], original_replicas[1], new_broker];
        let start = Instant::now();
        admin.reassign(TOPIC, 0, &expanded_replicas).await?;
        admin
            .wait_for_replicas(TOPIC, 0, &expanded_replicas, TIMEOUT)
            .await?;
        catch_ups.push(start.elapsed().as_secs_f64());
        admin.reassign(TOPIC, 0, &original_replicas).await?;
        let name = NodeName::Broker(new_broker);
        trimaran_tests::until("the replica to be deleted", TIMEOUT, async || {
            let directory = cluster.replica_dir(name, TOPIC, 0);
            Ok(directory.is_err().then_some(()))
        })
        .await?;
    }
    ensure!(bytes > 0, "nothing was copied");
    Ok((
        u32::try_from(bytes / 1_000).map_or(0.0, f64::from) * 1e3,
        copies,
        catch_ups,
    ))
}

/// Returns the total size of the segment files.
fn segment_bytes(directory: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        if entry
            .path()
            .extension()
            .is_some_and(|extension| extension == "log")
        {
            bytes += entry.metadata()?.len();
        }
    }
    Ok(bytes)
}

fn copy_and_sync(from: &Path, to: &Path) -> Result<u64> {
    std::fs::create_dir_all(to)?;
    let mut bytes = 0;
    for entry in std::fs::read_dir(from)? {
        let copied = to.join(entry?.file_name());
        let name = copied.file_name().context("the path has no file name")?;
        bytes += std::fs::copy(from.join(name), &copied)?;
        File::open(&copied)?.sync_all()?;
    }
    Ok(bytes)
}
