//! Measures the cold start time, from launching the first of six processes to the first
//! acknowledged record.

use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::time::{Instant, sleep};
use trimaran_tests::client::{Admin, Rest, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage};

use super::options::Options;
use super::report::Report;
use super::statistics::{largest, median, ms};

const PART: &str = "start";
const TIMEOUT: Duration = Duration::from_secs(60);

/// The poll interval is short because it adds to the measured time.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let (mut ready, mut acked) = (Vec::new(), Vec::new());
    for _ in 0..options.starts() {
        let spec = ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk);
        let mut cluster = Cluster::prepare(&spec)?;
        let times = measure_cold_start(&mut cluster).await;
        let (all_ready, first_ack) = times.with_context(|| cluster.report())?;
        ready.push(ms(all_ready));
        acked.push(ms(first_ack));
    }
    report.add(
        PART,
        "six processes to all ready, median".to_owned(),
        median(&ready),
        "ms",
    );
    let label = "six processes to first record acknowledged (acks=all, RF 3), median";
    report.add(PART, label.to_owned(), median(&acked), "ms");
    report.add(
        PART,
        "six processes to first record acknowledged, slowest".to_owned(),
        largest(&acked),
        "ms",
    );
    Ok(())
}

async fn measure_cold_start(cluster: &mut Cluster) -> Result<(Duration, Duration)> {
    let rest = Rest::new(cluster.http().clone(), cluster.broker_addresses(), 1)?;
    let start = Instant::now();
    cluster.start_all()?;
    for address in cluster.broker_addresses() {
        retry_until_ok(async || {
            trimaran_tests::cluster::is_ready(cluster.http(), &address).await?;
            Ok(())
        })
        .await
        .with_context(|| format!("{address} did not become ready"))?;
    }
    let all_ready = start.elapsed();
    let admin = Admin::new(rest.clone());
    let cluster_id = admin.cluster_id().await?;
    let created = admin.try_create(&cluster_id, "first", 1, 3, &[]).await?;
    anyhow::ensure!(created.status == 201, "{created}");
    retry_until_ok(async || write_one(&rest, "first", 0).await.map(drop)).await?;
    Ok((all_ready, start.elapsed()))
}

/// Repeats `poll` until it succeeds, and returns its last error after a timeout.
pub(super) async fn retry_until_ok(mut poll: impl AsyncFnMut() -> Result<()>) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match poll().await {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() >= deadline => return Err(error),
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}
