//! Measures the start-up time and idle memory of one `trimaran-server` with both roles. The baseline
//! is a `trimaran-controller` and a `trimaran-broker` that are started together.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::protocol::StrBytes;
use tokio::time::{Instant, sleep};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage};

use super::options::Options;
use super::report::Report;
use super::resources::resident_mib;
use super::start::retry_until_ok;
use super::statistics::{median, ms};

const PART: &str = "single-node";
const TOPIC: &str = "first";
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

const BROKER: NodeName = NodeName::Broker(1);
const CONTROLLER: NodeName = NodeName::Controller(1);

/// The label and unit of each figure that [`run_round`] returns.
const FIGURES: [(&str, &str); 4] = [
    ("first record acknowledged, empty directory", "ms"),
    ("first record acknowledged, after SIGTERM", "ms"),
    ("first record acknowledged, after SIGKILL", "ms"),
    ("resident memory when idle", "MiB"),
];

type Round = [f64; FIGURES.len()];

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::for_benchmark(1, 1).storage(Storage::Disk);
    let (mut combined, mut separate) = (Vec::new(), Vec::new());
    // The rounds alternate, so that both variants see the same load on the machine.
    for _ in 0..options.starts() {
        let mut cluster = Cluster::prepare(&spec)?;
        let round = run_round(options, &mut cluster, &[CONTROLLER, BROKER]).await;
        separate.push(round.with_context(|| cluster.report())?);

        let mut cluster = Cluster::prepare(&spec)?;
        combine_roles(&mut cluster)?;
        let round = run_round(options, &mut cluster, &[BROKER]).await;
        combined.push(round.with_context(|| cluster.report())?);
    }
    for (index, (what, unit)) in FIGURES.into_iter().enumerate() {
        let median_of = |rounds: &[Round]| {
            let values: Vec<f64> = rounds.iter().map(|round| round[index]).collect();
            median(&values)
        };
        let (combined, separate) = (median_of(&combined), median_of(&separate));
        let label = format!("trimaran-server: {what}, median");
        report.add(PART, label, combined, unit);
        let label = format!("two programs: {what}, median");
        report.add(PART, label, separate, unit);
        let label = format!("{what}: of two programs");
        report.add(PART, label, 100.0 * combined / separate, "%");
    }
    Ok(())
}

/// Makes the broker's node run `trimaran-server` with both roles.
fn combine_roles(cluster: &mut Cluster) -> Result<()> {
    let controller = cluster.node(CONTROLLER)?.address().to_owned();
    let config = cluster.path().join("server.properties");
    let node = cluster.node_mut(BROKER)?;
    let properties = format!(
        "process.roles=broker,controller\n\
         node.id=1\n\
         log.dirs={}\n\
         listeners=PLAINTEXT://{},HTTP://{},INTER_NODE://{},CONTROLLER://{controller}\n\
         controller.listener.names=CONTROLLER\n\
         controller.quorum.voters=1@{controller}\n",
        node.data_path().display(),
        node.kafka_address(),
        node.address(),
        node.inter_node_address(),
    );
    std::fs::write(&config, properties)?;
    node.use_program("trimaran-server");
    node.use_config(config);
    node.add_arguments(["--ignore-environment".to_owned()]);
    Ok(())
}

/// Starts `nodes` three times on the same directories, and leaves them stopped.
async fn run_round(options: &Options, cluster: &mut Cluster, nodes: &[NodeName]) -> Result<Round> {
    let on_empty_directory = time_to_first_record(cluster, nodes).await?;
    sleep(options.warm_up()).await;
    let sizes = nodes.iter().map(|&name| resident_mib(cluster, name));
    let resident = sizes.sum::<Result<f64>>()?;

    for &name in nodes.iter().rev() {
        let status = cluster.node_mut(name)?.terminate(STOP_TIMEOUT).await?;
        ensure!(status.success(), "{name} ended with {status}");
    }
    let after_sigterm = time_to_first_record(cluster, nodes).await?;

    // The controller is killed first, so that it cannot fence the broker, as in a single process.
    kill(cluster, nodes)?;
    let after_sigkill = time_to_first_record(cluster, nodes).await?;
    kill(cluster, nodes)?;
    Ok([on_empty_directory, after_sigterm, after_sigkill, resident])
}

fn kill(cluster: &mut Cluster, nodes: &[NodeName]) -> Result<()> {
    nodes.iter().try_for_each(|&name| cluster.kill(name))
}

/// Starts `nodes`, and returns the milliseconds until a Kafka client's record is acknowledged with
/// `acks=all`. The client's metadata request creates the topic if it does not exist.
async fn time_to_first_record(cluster: &mut Cluster, nodes: &[NodeName]) -> Result<f64> {
    let address = cluster.node(BROKER)?.kafka_address().to_owned();
    let name = StrBytes::from_static_str(TOPIC).into();
    let metadata = MetadataRequest::default()
        .with_topics(Some(vec![
            MetadataRequestTopic::default().with_name(Some(name)),
        ]))
        .with_allow_auto_topic_creation(true);
    let started = Instant::now();
    for &name in nodes {
        cluster.node_mut(name)?.start()?;
    }
    retry_until_ok(async || {
        let mut connection = KafkaConnection::open(&address).await?;
        connection.call(9, &metadata).await?;
        connection.produce(TOPIC, b"record").await.map(drop)
    })
    .await?;
    Ok(ms(started.elapsed()))
}
