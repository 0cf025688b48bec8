//! Measures this controller's disk. The active controller also judges those of all voters, and hands
//! over if its own is the outlier (ADR 0050).

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use trimaran_api::controller::{QuorumStatus, VoterStatus};
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_disk_health::{DiskCall, DiskMonitor, DiskStatus, MonitorThread, PROBE_CONTENT};

use crate::bootstrap::Storage;
use crate::config::{controller_name, pinning_headers};
use crate::http::Node;
use crate::raft::{quorum_status, transfer_leadership};
use crate::sessions::log_disk_verdicts;

/// The pause between two rounds of queries, and the timeout of each query.
const QUERY_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the status of the metadata directory up to date until the future is dropped.
pub(super) async fn measure_disk(node: Arc<Node>, storage: Storage) {
    let monitor = Arc::clone(&node.disk_times.monitor);
    let has_files = matches!(storage, Storage::FileSystem);
    let run_probe = move |path: &Path| {
        if has_files {
            probe(&monitor, path)?;
        }
        Ok(())
    };
    node.disk_times
        .monitor
        .watch(MonitorThread::Shared, run_probe)
        .await;
}

fn probe(monitor: &DiskMonitor, path: &Path) -> io::Result<()> {
    let space = path
        .parent()
        .and_then(|directory| rustix::fs::statvfs(directory).ok());
    monitor.set_free_bytes(space.map(|space| space.f_bavail.saturating_mul(space.f_frsize)));
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    let file = options.open(path)?;
    monitor.time(DiskCall::Write, || file.write_all_at(PROBE_CONTENT, 0))?;
    monitor.time(DiskCall::Sync, || file.sync_data())?;
    trimaran_platform::evict(file.as_fd(), 0, None);
    monitor.time(DiskCall::Read, || file.read_exact_at(&mut [0], 0))
}

/// Collects and judges the status of the voters' disks until the future is dropped.
pub(super) async fn judge_voter_disks(node: &Node) {
    loop {
        let voters = quorum_status(&node.raft).voters;
        let statuses = join_all(voters.iter().map(|voter| query_disk(node, voter))).await;
        let mut reports: Vec<_> = voters
            .iter()
            .zip(statuses)
            .filter_map(|(voter, status)| Some((voter, status?)))
            .collect();
        // A disk with a fault is compared with the reports that precede its own.
        reports.sort_by_key(|(_, status)| status.fault.is_some());
        let now = node.raft.clock().now();
        let mut successors = Vec::new();
        for (voter, status) in reports {
            if status.fault.is_none() && !status.is_full() {
                successors.push(voter);
            }
            let id = voter.controller_id;
            let report = [(voter.directory_id, status)];
            let changed = node.voter_disks.lock().record(now, id, &report);
            log_disk_verdicts(format_args!("controller {id}"), &changed);
        }
        // This controller may be unable to store its vote, so the others must be a majority.
        if successors.len() > voters.len() / 2 {
            hand_over_if_outlier(node, &successors).await;
        }
        tokio::time::sleep(QUERY_INTERVAL).await;
    }
}

async fn query_disk(node: &Node, voter: &VoterStatus) -> Option<DiskStatus> {
    let id = voter.controller_id;
    if id == node.raft.identity().controller_id {
        return Some(node.disk_times.monitor.status());
    }
    let term = node.raft.leadership().term;
    let request = Request::get(paths::QUORUM)
        .headers(pinning_headers(&node.connector, controller_name(id.0)))
        .timeout(QUERY_INTERVAL);
    let status: QuorumStatus = request.call(&node.connector, &voter.address).await.ok()?;
    node.raft.note_successor(term, &status);
    // A controller of an earlier release reports no disk, and counts as sound.
    (status.observed_by == id).then(|| status.disk.unwrap_or_default())
}

async fn hand_over_if_outlier(node: &Node, successors: &[&VoterStatus]) {
    let own_id = node.raft.identity().controller_id;
    let is_outlier = node
        .voter_disks
        .lock()
        .outliers()
        .any(|(id, _)| id == own_id);
    let successor = successors.iter().max_by_key(|voter| voter.log_end);
    if is_outlier
        && let Some(successor) = successor
        && let Err(cause) = transfer_leadership(&node.raft, Some(successor.controller_id.0)).await
    {
        tracing::info!(%cause, "leadership was not transferred");
    }
}
