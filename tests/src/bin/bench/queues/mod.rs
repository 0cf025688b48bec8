//! Queue benchmarks: Kafka's share consumer against Trimaran and Apache Kafka, and the latency and
//! throughput of HTTP workers.

mod http;
mod share_consumer;

use anyhow::{Context as _, Result};
use tokio::task::block_in_place;
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage};

use super::kafka::DURABILITIES;
use super::options::Options;
use super::report::Report;
use share_consumer::Jars;

const PART: &str = "queues";

/// A measurement's label, value and unit.
type Figure = (String, f64, &'static str);

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let jars = block_in_place(Jars::download)?;
    if jars.is_none() {
        println!("{PART:<20} Maven is not installed, so the share consumer is not measured");
    }
    for (durability, flush_messages) in DURABILITIES {
        let mut add = |figures: Vec<Figure>| {
            for (label, value, unit) in figures {
                report.add(PART, format!("{durability}: {label}"), value, unit);
            }
        };
        // The broker setting also applies to the internal topic that stores the acknowledgements.
        let spec = ClusterSpec::for_benchmark(3, 3)
            .storage(Storage::Disk)
            .broker_setting("log.flush.interval.messages", flush_messages);
        let cluster = Cluster::start(&spec).await?;
        let latency = http::latency(options, &cluster).await;
        add(latency.with_context(|| cluster.report())?);
        let throughput = http::throughput(options, &cluster, flush_messages).await;
        add(throughput.with_context(|| cluster.report())?);
        let Some(jars) = &jars else { continue };

        let trimaran = block_in_place(|| jars.consume(options, &cluster.bootstrap_servers()));
        let trimaran = trimaran.with_context(|| cluster.report())?;
        // Each system runs alone.
        drop(cluster);
        let kafka = block_in_place(|| jars.consume_from_kafka(options, flush_messages))?;
        let label = |system| format!("share consumer, records acknowledged, {system}");
        add(vec![
            (label("Trimaran"), trimaran, "/s"),
            (label("Kafka"), kafka, "/s"),
            (label("Trimaran / Kafka"), trimaran / kafka, "x"),
        ]);
    }
    Ok(())
}
