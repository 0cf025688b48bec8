//! Checks that no node spins, floods its log, or leaks tasks or connections.
//!
//! A loop that never waits stops the simulated time, and the watchdog reports it. These checks find
//! loops that wait only for a response or for a very short timer.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::{Cluster, Node};
use crate::runtime::network::{self, Traffic};
use crate::runtime::{Usage, Violation};

const BUSY_LOOP: &str = "no-busy-loop";
/// The period over which rates are measured.
const WINDOW: Duration = Duration::from_secs(10);
/// The limit on a node's log events in a window. Production drops the lines beyond it.
const LOG_LINES_MAX: u64 = 2_000;
const IDLE_LOG_LINES_MAX: u64 = 50;
/// The limit on connection attempts from one node to another in a window. A loop that does not
/// back off makes 1,000 with ticks of 5 ms.
const CONNECTION_ATTEMPTS_MAX: u64 = 700;
/// The limit on an idle node's writes to one other node in a window.
const IDLE_WRITES_MAX: u64 = 700;
/// The limit on an idle node's waits in a window, beyond those that the ticks cause. A timer of
/// 1 ms makes 10,000.
const IDLE_WAITS_MAX: u64 = 5_000;

/// The counters of one node, with its traffic to each node.
struct Sample {
    usage: Usage,
    traffic: BTreeMap<&'static str, Traffic>,
}

impl Sample {
    fn of(nodes: &[Rc<Node>], node: &Node) -> Self {
        let to = |peer: &Rc<Node>| {
            let (from, to) = (node.machine.index, peer.machine.index);
            (
                peer.name(),
                network::with(|network| network.traffic(from, to)),
            )
        };
        Self {
            usage: node.machine.usage(),
            traffic: nodes.iter().map(to).collect(),
        }
    }
}

/// Samples every node before and after one window.
async fn measure(nodes: &[Rc<Node>]) -> Vec<(&Rc<Node>, Sample, Sample)> {
    let before: Vec<Sample> = nodes.iter().map(|it| Sample::of(nodes, it)).collect();
    sleep(WINDOW).await;
    let samples = nodes.iter().zip(before);
    samples
        .map(|(node, before)| (node, before, Sample::of(nodes, node)))
        .collect()
}

fn limit(check: &str, node: &Node, what: &str, count: u64, max: u64) -> Result<(), Violation> {
    if count <= max {
        return Ok(());
    }
    let detail = format!("{} has {count} {what}; the limit is {max}", node.name());
    Err(Violation::new(check, detail))
}

/// Checks the limits that hold under any load and fault, until one is exceeded.
pub(crate) async fn watch(nodes: Vec<Rc<Node>>) {
    loop {
        if let Err(violation) = check_window(&nodes).await {
            return violation.report();
        }
    }
}

async fn check_window(nodes: &[Rc<Node>]) -> Result<(), Violation> {
    for (node, before, after) in measure(nodes).await {
        let lines = after.usage.log_lines - before.usage.log_lines;
        let what = format!("log lines in {WINDOW:?}");
        limit("no-log-flood", node, &what, lines, LOG_LINES_MAX)?;
        for (peer, traffic) in &after.traffic {
            let attempts = traffic.connection_attempts - before.traffic[peer].connection_attempts;
            let what = format!("attempts to connect to {peer} in {WINDOW:?}");
            limit(BUSY_LOOP, node, &what, attempts, CONNECTION_ATTEMPTS_MAX)?;
        }
    }
    Ok(())
}

/// Checks a cluster without clients and faults: its nodes must be quiet, and must have released
/// the tasks and connections of the past requests.
pub(crate) async fn check_idle(cluster: &Cluster) -> Result<(), Violation> {
    let ticks = (WINDOW.as_millis() / cluster.settings.tick.as_millis()) as u64;
    let nodes: Vec<_> = cluster.nodes().cloned().collect();
    let partitions = cluster.metadata.image().partitions().count() as u64;
    for (node, before, after) in measure(&nodes).await {
        let lines = after.usage.log_lines - before.usage.log_lines;
        let what = format!("log lines in {WINDOW:?} without clients");
        limit("no-log-flood", node, &what, lines, IDLE_LOG_LINES_MAX)?;
        let waits = after.usage.waits.saturating_sub(before.usage.waits);
        let what = format!("wake-ups in {WINDOW:?} without clients");
        limit(BUSY_LOOP, node, &what, waits, 2 * ticks + IDLE_WAITS_MAX)?;
        for (peer, traffic) in &after.traffic {
            let writes = traffic.writes - before.traffic[peer].writes;
            let what = format!("writes to {peer} in {WINDOW:?} without clients");
            limit(BUSY_LOOP, node, &what, writes, IDLE_WRITES_MAX)?;
        }
        let sockets = network::with(|network| network.sockets_of(node.machine.index)).len() as u64;
        let sockets_max = 40 * nodes.len() as u64;
        limit("no-leak", node, "open connections", sockets, sockets_max)?;
        // A connection has up to three tasks, and a partition its owner and a coordinator.
        let (tasks, tasks_max) = (after.usage.tasks as u64, 100 + 3 * sockets + 3 * partitions);
        limit("no-leak", node, "tasks", tasks, tasks_max)?;
    }
    Ok(())
}
