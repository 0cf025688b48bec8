//! Checks one broker with 10,000 partitions against the limits in ADR 0010.

use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::time::{Instant, sleep};
use trimaran_tests::client::{Rest, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage};

use super::options::Options;
use super::report::Report;
use super::resources::{cpu_seconds, open_files, resident_mib};

const PART: &str = "many";
const BROKER: NodeName = NodeName::Broker(1);
const PARTITIONS_PER_TOPIC: u32 = 1_000;

/// Allows time for the broker to open thousands of directories on a slow disk.
const TIMEOUT: Duration = Duration::from_secs(300);
/// Once a minute the broker closes logs with no appends since its previous check, so all idle files
/// are closed after two checks.
const FILES_CLOSE_AFTER: Duration = Duration::from_secs(130);

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let topics = options.many_topics();
    let spec = ClusterSpec::for_benchmark(1, 1).storage(Storage::Disk);
    let mut cluster = Cluster::start(&spec).await?;
    let figures = all_figures(&mut cluster, options, topics).await;
    let figures = figures.with_context(|| cluster.report())?;
    let partitions = topics * PARTITIONS_PER_TOPIC;
    let mut exceeded = Vec::new();
    for (description, value, unit, limit) in figures {
        let label = match limit {
            Some(limit) => {
                format!("{description}, {partitions} partitions; the limit for 10000 is {limit}")
            }
            None => format!("{description}, {partitions} partitions"),
        };
        report.add(PART, label, value, unit);
        if limit.is_some_and(|limit| value > f64::from(limit)) {
            exceeded.push(description);
        }
    }
    anyhow::ensure!(
        exceeded.is_empty(),
        "limits exceeded: {}",
        exceeded.join(", ")
    );
    Ok(())
}

type Figure = (&'static str, f64, &'static str, Option<u32>);

async fn all_figures(cluster: &mut Cluster, options: &Options, topics: u32) -> Result<Vec<Figure>> {
    let (rest, admin) = cluster.clients()?;
    let start = Instant::now();
    for number in 0..topics {
        let topic = topic(number);
        admin
            .create_topic(&topic, PARTITIONS_PER_TOPIC, 1, &[])
            .await?;
    }
    write_to_every_topic(&rest, topics).await?;
    let created = start.elapsed().as_secs_f64();
    write_to_every_partition(&rest, topics).await?;
    let files_after_writes = open_files(cluster, BROKER)?;

    sleep(FILES_CLOSE_AFTER).await;
    let (idle_start, before) = (Instant::now(), cpu_seconds(cluster)?);
    sleep(options.row_duration().max(Duration::from_secs(5))).await;
    let idle = (cpu_seconds(cluster)? - before) / idle_start.elapsed().as_secs_f64();
    let (memory, files) = (resident_mib(cluster, BROKER)?, open_files(cluster, BROKER)?);

    let start = Instant::now();
    cluster.node_mut(BROKER)?.terminate(TIMEOUT).await?;
    let stopped = start.elapsed().as_secs_f64();
    let opened = time_restart(cluster, &rest, topics).await?;
    write_to_every_partition(&rest, topics).await?;
    cluster.kill(BROKER)?;
    let recovered = time_restart(cluster, &rest, topics).await?;
    Ok(vec![
        ("created, and every topic written to", created, "s", None),
        ("clean stop", stopped, "s", None),
        ("startup after a clean stop", opened, "s", Some(10)),
        ("startup after a kill", recovered, "s", Some(30)),
        ("resident memory, idle", memory, "MiB", Some(200)),
        ("processor time, idle", idle * 100.0, "% of a core", Some(2)),
        (
            "open files, after writing to every partition",
            files_after_writes,
            "files",
            None,
        ),
        ("open files, idle", files, "files", Some(200)),
    ])
}

fn topic(number: u32) -> String {
    format!("many-{number}")
}

async fn time_restart(cluster: &mut Cluster, rest: &Rest, topics: u32) -> Result<f64> {
    let start = Instant::now();
    cluster.node_mut(BROKER)?.start()?;
    cluster.wait_until_node_ready(BROKER, TIMEOUT).await?;
    write_to_every_topic(rest, topics).await?;
    Ok(start.elapsed().as_secs_f64())
}

/// Produces one record to the last partition of each topic.
async fn write_to_every_topic(rest: &Rest, topics: u32) -> Result<()> {
    for number in 0..topics {
        write_one(rest, &topic(number), PARTITIONS_PER_TOPIC - 1).await?;
    }
    Ok(())
}

async fn write_to_every_partition(rest: &Rest, topics: u32) -> Result<()> {
    for number in 0..topics {
        let topic = topic(number);
        for partition in 0..PARTITIONS_PER_TOPIC {
            write_one(rest, &topic, partition).await?;
        }
    }
    Ok(())
}
