//! Consumer group benchmarks: time to the first record, commit throughput, an HTTP worker's backlog, rebalance time, the cost
//! of idle members, and coordinator load time.

mod backlog;
mod commits;
mod idle_members;
mod loading;
mod members;

use anyhow::{Context as _, Result};
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage};

use super::options::Options;
use super::report::Report;

const PART: &str = "groups";

/// A measurement's label, value and unit.
type Figure = (String, f64, &'static str);

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk);
    let cluster = Cluster::start(&spec).await?;
    let measured = async {
        add_figures(report, backlog::measure(options, &cluster).await?);
        add_figures(report, members::measure(options, &cluster).await?);
        add_figures(report, commits::measure(options, &cluster).await?);
        add_figures(report, idle_members::measure(options, &cluster).await?);
        Ok::<_, anyhow::Error>(())
    };
    measured.await.with_context(|| cluster.report())?;
    drop(cluster);
    // All groups belong to one partition, so that one broker has to load them all.
    let spec = spec.broker_setting("offsets.topic.num.partitions", 1);
    let mut cluster = Cluster::start(&spec).await?;
    let loaded = loading::measure(options, &mut cluster).await;
    add_figures(report, loaded.with_context(|| cluster.report())?);
    Ok(())
}

fn add_figures(report: &mut Report, figures: Vec<Figure>) {
    for (label, value, unit) in figures {
        report.add(PART, label, value, unit);
    }
}
