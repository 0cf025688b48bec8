//! [`App`]: the state shared by all HTTP handlers. It provides the running [`Node`], or the reason
//! why the node is still starting.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use trimaran_api::ApiError;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::problems::{Problem, Severity};
use trimaran_api::rpc::Connector;
use trimaran_clock::ClockCensus;
use trimaran_disk_health::DiskJudge;
use trimaran_metadata::MetadataVersion;
use trimaran_types::{BrokerId, ControllerId, MetadataOffset, MonotonicTime};

use super::access::AccessControl;
use super::page_cache::PageCache;
use super::rollout::CatchUp;
use crate::bootstrap::BootstrapState;
use crate::config::ControllerConfig;
use crate::proposer::{Proposer, UncleanElections};
use crate::raft::{DiskTimes, RaftNode, quorum_status};
use crate::sessions::{BrokerCopies, BrokerSessions, ReportedFiles, disk_problem, space_problem};

/// The time that a peer's request waits for a starting node. Rejecting a vote request would cost
/// the candidate a full election timeout.
const START_WAIT: Duration = Duration::from_millis(500);

/// The state of the HTTP listener. The listener starts before the node, because bootstrapping uses
/// it.
pub(crate) struct App {
    name: String,
    bootstrap: Arc<BootstrapState>,
    access: AccessControl,
    node: OnceLock<Arc<Node>>,
    started: Notify,
    /// The reason why the node has stopped, if its log has diverged from the leader's.
    divergence: OnceLock<String>,
    catch_up: Arc<CatchUp>,
    feed_pages: PageCache,
    /// Held during a stop probe, which needs no credentials but causes requests to every node.
    pub(super) stop_probe: tokio::sync::Mutex<()>,
}

impl App {
    /// Creates the state for a controller whose node is not running yet.
    pub(crate) fn new(bootstrap: Arc<BootstrapState>, access: AccessControl) -> Self {
        let name = format!("controller-{}", bootstrap.controller_id());
        Self {
            name,
            bootstrap,
            access,
            node: OnceLock::new(),
            started: Notify::new(),
            divergence: OnceLock::new(),
            catch_up: Arc::default(),
            feed_pages: PageCache::default(),
            stop_probe: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the node's name, `controller-{id}`.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn bootstrap(&self) -> &BootstrapState {
        &self.bootstrap
    }

    /// Returns the listener's access control, which also holds its certificates and audit log.
    pub(crate) const fn access(&self) -> &AccessControl {
        &self.access
    }

    pub(super) fn catch_up(&self) -> &CatchUp {
        &self.catch_up
    }

    pub(super) const fn feed_pages(&self) -> &PageCache {
        &self.feed_pages
    }

    /// Makes the started node available to handlers, wakes those waiting for it, and watches it
    /// until it has caught up.
    pub(crate) fn set_node(&self, node: Arc<Node>) {
        tokio::spawn(Arc::clone(&self.catch_up).watch(Arc::clone(&node)));
        if self.node.set(node).is_err() {
            tracing::error!("the node was started twice");
        }
        self.started.notify_waiters();
    }

    /// Withdraws the node from the handlers, because its log has diverged from the leader's.
    pub(crate) fn set_divergence(&self, cause: &str) {
        self.divergence.get_or_init(|| cause.to_owned());
    }

    /// Returns the withdrawn node and the cause, if its log has diverged.
    pub(super) fn divergence(&self) -> Option<(&Node, &str)> {
        Some((self.node.get()?, self.divergence.get()?))
    }

    /// Returns the running node.
    ///
    /// # Errors
    /// Returns a retriable 503 with the reason while the node is starting, and after its log has diverged.
    pub(crate) fn node(&self) -> Result<Arc<Node>, ApiError> {
        if self.divergence.get().is_some() {
            let message = format!("{} has stopped: its metadata log has diverged", self.name);
            return Err(ApiError::new(503, message).retriable());
        }
        self.node.get().cloned().ok_or_else(|| {
            let message = format!(
                "{} is starting: {}",
                self.name,
                self.bootstrap.waiting_for()
            );
            ApiError::new(503, message).retriable()
        })
    }

    /// Returns the running node, waiting up to `START_WAIT` if it is still starting.
    pub(super) async fn wait_for_node(&self) -> Result<Arc<Node>, ApiError> {
        // Register before checking, so that a start in between is not missed.
        let started = self.started.notified();
        if self.node.get().is_none() {
            // After a timeout, `node` returns the error.
            drop(tokio::time::timeout(START_WAIT, started).await);
        }
        self.node()
    }
}

/// The parts of a running controller that the handlers use.
pub(crate) struct Node {
    pub(crate) config: ControllerConfig,
    pub(crate) raft: Arc<RaftNode>,
    pub(crate) proposer: Proposer,
    pub(crate) sessions: Arc<BrokerSessions>,
    pub(crate) connector: Connector,
    pub(crate) disk_times: DiskTimes,
    /// The disks of all voters, while this controller is active.
    pub(crate) voter_disks: Mutex<DiskJudge<ControllerId>>,
    /// The clocks of all nodes, while this controller is active.
    pub(crate) clocks: Mutex<ClockCensus>,
    pub(crate) broker_copies: Mutex<BrokerCopies>,
    /// When each broker's request for the metadata log last reported that the controllers have lost metadata.
    pub(crate) loss_reported_at: Mutex<BTreeMap<BrokerId, MonotonicTime>>,
    pub(crate) reported_files: ReportedFiles,
    pub(crate) unclean_elections: UncleanElections,
    /// The metadata version with which the cluster was formed.
    pub(crate) initial_version: MetadataVersion,
    /// What this controller has found while it is active, for `trimaran health`.
    pub(crate) problems: Mutex<Vec<Problem>>,
    /// The end of the entries that were committed a few seconds ago, while this controller is active.
    pub(crate) settled_end: Mutex<Option<u64>>,
    /// The lowest producer id that this process allocates. It is chosen at the first allocation.
    pub(crate) lowest_producer_id: OnceLock<u64>,
}

impl Node {
    /// Returns this controller's view of the quorum, with the state of the disks and its other findings.
    pub(crate) fn describe_quorum(&self) -> QuorumStatus {
        let mut status = quorum_status(&self.raft);
        status.problems = self.problems.lock().clone();
        status.disk = Some(self.disk_times.monitor.status());
        let now = self.raft.clock().now();
        let judge = self.voter_disks.lock();
        let settled_end = *self.settled_end.lock();
        for voter in &mut status.voters {
            voter.is_catching_up =
                status.leader_id == Some(status.observed_by) && voter.log_end < settled_end;
            let noun = format!("controller {}'s metadata directory", voter.controller_id);
            let disk = judge.disks_of(voter.controller_id).first();
            let of_space = disk.and_then(|disk| space_problem(&noun, &disk.status));
            let of_calls = disk.and_then(|disk| disk_problem(&noun, disk, now));
            for problem in of_space.into_iter().chain(of_calls) {
                if problem.severity > Severity::Note {
                    voter.disk_fault = Some(problem.cause.clone());
                }
                status.problems.push(problem);
            }
        }
        status
    }

    /// Returns whether this controller is active and its image has the cluster's metadata version.
    /// A new cluster's image is at version 1 until the record of its initial version is applied.
    pub(crate) fn is_active(&self) -> bool {
        self.proposer.active_term().is_some()
            && (self.initial_version <= MetadataVersion::V1
                || self.raft.published().image().position.next_offset > MetadataOffset::ZERO)
    }
}
