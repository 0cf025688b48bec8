//! The scale mode: measures what a cluster with default settings costs its controllers while it
//! starts, idles and fails over.
//!
//! Computation takes no simulated time. A phase's simulated time therefore counts only timeouts,
//! round trips and syncs, and its CPU time shows what a real controller would add.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;
use trimaran_types::BrokerId;

use crate::checks::{PROBE_TOPIC, Probe, check_in_sync, poll_until};
use crate::cluster::{Cluster, Node, Settings};
use crate::report::Phase;
use crate::runtime::{Violation, elapsed, network};
use crate::seed::Results;

const PARTITIONS_PER_TOPIC: u32 = 1_000;
const PHASE_LIMIT: Duration = Duration::from_secs(900);
const IDLE_PERIOD: Duration = Duration::from_secs(10);
const OPEN_PERIOD: Duration = Duration::from_secs(5);
/// The resolution of the measured times.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const CHECK: &str = "cluster-recovers";

/// Runs the measurements on the operator's machine.
pub(crate) async fn run(
    settings: Settings,
    partitions: u32,
    results: &Results,
) -> Result<(), Violation> {
    let cluster = &Cluster::start(settings);
    for controller in &cluster.controllers {
        controller.machine.measure_cpu();
    }
    let mut meter = Meter::new(cluster, results);
    wait_for_sync(cluster).await?;
    meter.end_phase("start");

    let probe = Probe::create(cluster).await?;
    for first in (0..partitions).step_by(PARTITIONS_PER_TOPIC as usize) {
        let count = PARTITIONS_PER_TOPIC.min(partitions - first);
        cluster
            .create_topic(&format!("scale-{first}"), count)
            .await?;
    }
    meter.end_phase("create topics");
    // Listing the disks is expensive, so the first attempt should succeed.
    sleep(OPEN_PERIOD).await;
    let logs_exist = async || check_logs_exist(cluster);
    poll_until(CHECK, PHASE_LIMIT, OPEN_PERIOD, logs_exist).await?;
    meter.end_phase("open logs");
    sleep(IDLE_PERIOD).await;
    meter.end_phase("idle");

    let failures: [fn(&Node); 2] = [Node::kill, Node::cut_power];
    for (name, fail) in ["crash", "power cut"].into_iter().zip(failures) {
        let broker = fail_over(cluster, &probe, fail).await?;
        meter.end_phase(&format!("failover after a broker's {name}"));
        broker.start();
        wait_for_sync(cluster).await?;
        meter.end_phase(&format!("rejoin after a broker's {name}"));
    }

    let active = wait_for(async || cluster.active_controller().await);
    active.await?.0.kill();
    wait_for(async || cluster.commit_metadata().await).await?;
    meter.end_phase("failover after a controller's crash");
    Ok(())
}

async fn wait_for<T>(condition: impl AsyncFnMut() -> Result<T, String>) -> Result<T, Violation> {
    poll_until(CHECK, PHASE_LIMIT, POLL_INTERVAL, condition).await
}

async fn wait_for_sync(cluster: &Cluster) -> Result<(), Violation> {
    wait_for(async || check_in_sync(cluster)).await
}

/// Succeeds if every replica has a log. The ISR does not show that, because it starts complete.
fn check_logs_exist(cluster: &Cluster) -> Result<(), String> {
    let image = cluster.metadata.image();
    let replicas: usize = image.partitions().map(|it| it.state.replicas.len()).sum();
    let disks = cluster.brokers.iter().filter_map(|it| it.log_disk());
    let files = disks.flat_map(|disk| disk.files());
    let logs = files.filter(|(path, _)| path.ends_with("partition.metadata"));
    match logs.count() {
        logs if logs < replicas => Err(format!("only {logs} of {replicas} replicas have a log")),
        _ => Ok(()),
    }
}

/// Fails the leader of the probe's first partition. Returns that broker when it is fenced, and the
/// probe's partition accepts writes again.
async fn fail_over(
    cluster: &Cluster,
    probe: &Probe,
    fail: fn(&Node),
) -> Result<Rc<Node>, Violation> {
    let image = cluster.metadata.image();
    let topic = image
        .topics
        .iter()
        .find(|it| it.name.as_str() == PROBE_TOPIC);
    let leader = topic.and_then(|topic| topic.partitions().next()?.1.leader);
    let leader: BrokerId = leader.expect("every partition of a cluster in sync has a leader");
    let position = leader.0 as usize - 1;
    let failed = Rc::clone(&cluster.brokers[position]);
    let survivor = &cluster.brokers[(position + 1) % cluster.brokers.len()];
    fail(&failed);
    wait_for(async || {
        let image = cluster.metadata.image();
        if image.brokers.is_active(leader) || image.partitions_led_by(leader).next().is_some() {
            return Err(format!("{} is still in service", failed.name()));
        }
        probe.write(survivor, 0).await
    })
    .await?;
    Ok(failed)
}

/// The totals since the start of the run.
struct Totals {
    time: Duration,
    controller_cpu: Vec<Duration>,
    bytes_to_brokers: u64,
    bytes_from_brokers: u64,
}

impl Totals {
    fn of(cluster: &Cluster) -> Self {
        let controllers = cluster.controllers.iter();
        Self {
            time: elapsed(),
            controller_cpu: controllers.map(|it| it.machine.usage().cpu).collect(),
            bytes_to_brokers: bytes_sent(&cluster.controllers, &cluster.brokers),
            bytes_from_brokers: bytes_sent(&cluster.brokers, &cluster.controllers),
        }
    }
}

fn bytes_sent(senders: &[Rc<Node>], receivers: &[Rc<Node>]) -> u64 {
    let mut bytes = 0;
    for from in senders {
        for to in receivers {
            let (from, to) = (from.machine.index, to.machine.index);
            bytes += network::with(|network| network.traffic(from, to)).bytes;
        }
    }
    bytes
}

/// Divides the run into consecutive phases.
struct Meter<'a> {
    cluster: &'a Cluster,
    results: &'a Results,
    phase_start: Totals,
}

impl<'a> Meter<'a> {
    fn new(cluster: &'a Cluster, results: &'a Results) -> Self {
        Self {
            cluster,
            results,
            phase_start: Totals::of(cluster),
        }
    }

    fn end_phase(&mut self, name: &str) {
        let start = std::mem::replace(&mut self.phase_start, Totals::of(self.cluster));
        let end = &self.phase_start;
        let cpu = end.controller_cpu.iter().zip(start.controller_cpu);
        let busiest = cpu.map(|(end, start)| *end - start).max();
        let phase = Phase {
            name: name.to_owned(),
            simulated_seconds: (end.time - start.time).as_secs_f64(),
            controller_cpu_seconds: busiest.unwrap_or_default().as_secs_f64(),
            bytes_to_brokers: end.bytes_to_brokers - start.bytes_to_brokers,
            bytes_from_brokers: end.bytes_from_brokers - start.bytes_from_brokers,
        };
        tracing::info!(target: "simulation", ?phase, "phase ended");
        self.results.phases.borrow_mut().push(phase);
    }
}
