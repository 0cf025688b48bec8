//! Measures the resource usage of an idle cluster, with no partitions and with many replicated
//! partitions.

use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::time::{Instant, sleep};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage};

use super::failover::{add_partitions, wait_until_healthy};
use super::options::Options;
use super::report::Report;
use super::resources::{cpu_seconds, resident_mib};
use super::statistics::largest;

const PART: &str = "idle";

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk);
    let cluster = Cluster::start(&spec).await?;
    sleep(options.warm_up()).await;
    watch(options, &cluster, "", report).await?;

    let ((_, admin), (partitions, rest)) = (cluster.clients()?, options.idle_partitions());
    let added = async {
        add_partitions(&admin, partitions).await?;
        wait_until_healthy(&admin).await
    };
    added.await.with_context(|| cluster.report())?;
    sleep(rest).await;
    let label_suffix = format!(", {partitions} partitions");
    watch(options, &cluster, &label_suffix, report).await
}

async fn watch(
    options: &Options,
    cluster: &Cluster,
    label_suffix: &str,
    report: &mut Report,
) -> Result<()> {
    let (began, before) = (Instant::now(), cpu_seconds(cluster)?);
    sleep(options.row_duration().max(Duration::from_secs(2))).await;
    let cpu = (cpu_seconds(cluster)? - before) / began.elapsed().as_secs_f64();
    let largest_of = |name: fn(u32) -> NodeName| -> Result<f64> {
        let sizes: Result<Vec<f64>> = (1..=3).map(|id| resident_mib(cluster, name(id))).collect();
        Ok(largest(&sizes?))
    };
    let what = format!("resident memory of a controller, largest of 3{label_suffix}");
    report.add(PART, what, largest_of(NodeName::Controller)?, "MiB");
    let what = format!("resident memory of a broker, largest of 3{label_suffix}");
    report.add(PART, what, largest_of(NodeName::Broker)?, "MiB");
    let what = format!("processor time of all six together{label_suffix}");
    report.add(PART, what, cpu * 100.0, "% of a core");
    Ok(())
}
