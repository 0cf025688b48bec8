//! Reads the voters' clocks for the cluster's time, and reports when too few nodes contribute to it.

use std::time::Duration;

use futures_util::future::join_all;
use trimaran_api::controller::{ClusterStatus, VoterStatus};
use trimaran_api::paths;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_api::rpc::Request;

use super::maintenance::report;
use crate::config::{controller_name, pinning_headers};
use crate::http::Node;
use crate::raft::quorum_status;

/// The pause between two rounds of queries, and the timeout of each query.
const QUERY_INTERVAL: Duration = Duration::from_millis(500);
/// How long the cluster's time may be unknown before `health` says so.
const UNKNOWN_MS_MAX: u64 = 30_000;

/// Runs until the future is dropped. Brokers report their clocks in heartbeats.
pub(super) async fn watch_clocks(node: &Node) {
    let clock = node.raft.clock();
    let mut needed_since = clock.now();
    loop {
        let voters = quorum_status(&node.raft).voters;
        let ids = voters.iter().map(|voter| voter.controller_id).collect();
        node.clocks.lock().set_voters(ids, clock.now());
        join_all(voters.iter().map(|voter| read_clock(node, voter))).await;
        let image = node.raft.published().image();
        if clock.cluster().bounds().is_some() || image.brokers.iter().all(|it| it.fenced) {
            needed_since = clock.now();
        }
        let is_overdue = clock.now().ms_since(needed_since) >= UNKNOWN_MS_MAX;
        let problems = Vec::from_iter(is_overdue.then(unknown_time_problem));
        report(node, &[kinds::CLOCK_SKEW], problems);
        tokio::time::sleep(QUERY_INTERVAL).await;
    }
}

async fn read_clock(node: &Node, voter: &VoterStatus) {
    let (id, own) = (voter.controller_id, node.raft.identity());
    if id == own.controller_id {
        return;
    }
    let request = Request::get(paths::CLUSTER)
        .headers(pinning_headers(&node.connector, controller_name(id.0)))
        .timeout(QUERY_INTERVAL);
    let status = request.call::<ClusterStatus>(&node.connector, &voter.address);
    if let Ok(status) = status.await
        && status.cluster_id == Some(own.cluster_id)
        && status.node == format!("controller-{id}")
        && let Some(time) = status.clock
    {
        let now = node.raft.clock().now();
        node.clocks.lock().record_voter(id, time, now);
    }
}

fn unknown_time_problem() -> Problem {
    Problem {
        kind: kinds::CLOCK_SKEW.to_owned(),
        severity: Severity::Note,
        summary: "brokers that start now neither compact nor expire anything by age".to_owned(),
        cause: "at most half of the nodes have reported their clocks to the active controller; \
                the others are down, or are brokers of an earlier release"
            .to_owned(),
        remedy:
            "start or upgrade those nodes; after 15 minutes, the cluster continues without them"
                .to_owned(),
        partitions: 0,
    }
}
