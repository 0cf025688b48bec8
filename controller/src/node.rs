//! [`Node`]: the state of a running controller, shared by its HTTP handlers and tasks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trimaran_raft_store::{LogReader, SnapshotStore};
use trimaran_types::{DirectoryId, MonotonicTime};

use crate::clock::Clock;
use crate::config::ControllerConfig;
use crate::leader_contact::LeaderContact;
use crate::leadership::Leadership;
use crate::proposer::Proposer;
use crate::published::Published;
use crate::raft_network::{Identity, MessageBounds};
use crate::sessions::{Connections, SharedSessions};
use crate::stored_codec::StoredCodec;
use crate::sync_times::SyncTimes;
use crate::type_config::{Raft, TypeConfig};
use crate::unclean_elections::UncleanElections;

/// The connect timeout for probing whether a voter is reachable.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_millis(200);

/// The parts of a running controller.
pub(crate) struct NodeParts {
    pub(crate) config: ControllerConfig,
    pub(crate) identity: Identity,
    pub(crate) clock: Clock,
    pub(crate) raft: Raft,
    pub(crate) published: Arc<Published>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) proposer: Proposer,
    pub(crate) sessions: SharedSessions,
    pub(crate) log_reader: LogReader<TypeConfig, StoredCodec>,
    pub(crate) snapshots: SnapshotStore<TypeConfig, StoredCodec>,
    pub(crate) http: reqwest::Client,
    pub(crate) sync_times: SyncTimes,
    pub(crate) unclean_elections: UncleanElections,
    pub(crate) addresses: BTreeMap<u64, String>,
    /// Whether this controller is an initial voter, as opposed to one added later.
    pub(crate) is_initial_voter: bool,
    pub(crate) stopping: CancellationToken,
}

/// A running controller.
pub(crate) struct Node {
    parts: NodeParts,
    connections: Connections,
    leader_contact: LeaderContact,
    /// The term, and the time when this leader was first seen without any quorum acknowledgement in
    /// it.
    unacknowledged_since: Mutex<Option<(u64, MonotonicTime)>>,
}

impl Node {
    pub(crate) fn new(parts: NodeParts) -> Self {
        // A follower starts an election after this long without contact.
        let timeout = parts.config.election_timeout.saturating_mul(3);
        let leader_contact = LeaderContact::new(timeout);
        Self {
            parts,
            connections: Connections::default(),
            leader_contact,
            unacknowledged_since: Mutex::new(None),
        }
    }

    pub(crate) fn config(&self) -> &ControllerConfig {
        &self.parts.config
    }

    /// Returns the cluster, controller and directory ids.
    pub(crate) fn identity(&self) -> &Identity {
        &self.parts.identity
    }

    pub(crate) fn clock(&self) -> Clock {
        self.parts.clock
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.parts.raft
    }

    /// Returns the published state, which holds the applied image.
    pub(crate) fn published(&self) -> &Arc<Published> {
        &self.parts.published
    }

    pub(crate) fn proposer(&self) -> &Proposer {
        &self.parts.proposer
    }

    /// Returns the broker session table.
    pub(crate) fn sessions(&self) -> &SharedSessions {
        &self.parts.sessions
    }

    /// The brokers' session connections.
    pub(crate) fn connections(&self) -> &Connections {
        &self.connections
    }

    /// The raft log.
    pub(crate) fn log_reader(&self) -> &LogReader<TypeConfig, StoredCodec> {
        &self.parts.log_reader
    }

    /// The stored snapshots.
    pub(crate) fn snapshots(&self) -> &SnapshotStore<TypeConfig, StoredCodec> {
        &self.parts.snapshots
    }

    /// Returns the HTTP client for requests to other nodes.
    pub(crate) fn http(&self) -> &reqwest::Client {
        &self.parts.http
    }

    pub(crate) fn sync_times(&self) -> &SyncTimes {
        &self.parts.sync_times
    }

    pub(crate) fn unclean_elections(&self) -> &UncleanElections {
        &self.parts.unclean_elections
    }

    /// Returns a token that is cancelled when shutdown begins.
    pub(crate) fn stopping(&self) -> CancellationToken {
        self.parts.stopping.clone()
    }

    /// Returns this controller's current role in the Raft group.
    pub(crate) fn leadership(&self) -> Leadership {
        *self.parts.leadership.borrow()
    }

    /// Subscribes to changes of [`Self::leadership`].
    pub(crate) fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.parts.leadership.clone()
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leadership().is_leader
    }

    /// Returns the id and address of the leader, which may be this controller, if it was in contact
    /// recently. Raft itself remembers a leader until another is elected. A leader that has lost
    /// its quorum does not count, because the others may have replaced it.
    pub(crate) fn leader(&self) -> Option<(u64, String)> {
        let leadership = self.leadership();
        let id = leadership.leader?;
        let is_live = if leadership.is_leader {
            !self.has_lost_quorum()
        } else {
            self.leader_contact.is_fresh(self.clock().now())
        };
        if !is_live {
            return None;
        }
        Some((id, self.address_of(id)?))
    }

    /// Records that the leader sent entries or a heartbeat.
    pub(crate) fn record_leader_contact(&self) {
        self.leader_contact.record_contact(self.clock().now());
    }

    /// Returns whether this controller is the leader but has had no quorum acknowledgement for
    /// longer than an election takes.
    pub(crate) fn has_lost_quorum(&self) -> bool {
        let leadership = self.leadership();
        if !leadership.is_leader {
            return false;
        }
        let timeout = self.parts.config.election_timeout.saturating_mul(4);
        let metrics = self.parts.raft.metrics();
        let metrics = metrics.borrow_watched();
        // Raft records a quorum acknowledgement only when another node responds.
        let is_single_voter = metrics.membership_config.voter_ids().nth(1).is_none();
        if is_single_voter {
            return false;
        }
        match &metrics.last_quorum_acked {
            Some(acked) => acked.elapsed() > timeout,
            None => self.time_without_quorum_ack(leadership.term) > timeout,
        }
    }

    /// Returns the time since a majority last acknowledged this controller as leader, or `None` if
    /// it is not the leader or has no acknowledgement yet.
    pub(crate) fn quorum_age(&self) -> Option<Duration> {
        if !self.leadership().is_leader {
            return None;
        }
        let metrics = self.parts.raft.metrics();
        let metrics = metrics.borrow_watched();
        // A single voter is its own majority.
        if metrics.membership_config.voter_ids().nth(1).is_none() {
            return Some(Duration::ZERO);
        }
        // Raft measures from the time that the acknowledged request was sent.
        metrics
            .last_quorum_acked
            .as_ref()
            .map(|acked| acked.elapsed())
    }

    /// Returns the time since this leader was first seen without a quorum acknowledgement in
    /// `term`.
    fn time_without_quorum_ack(&self, term: u64) -> Duration {
        let now = self.clock().now();
        let mut since = self.unacknowledged_since.lock();
        let start = match *since {
            Some((recorded_term, start)) if recorded_term == term => start,
            _ => now,
        };
        *since = Some((term, start));
        Duration::from_millis(now.ms_since(start))
    }

    /// Returns a voter's configured address, falling back to its address in the Raft membership.
    pub(crate) fn address_of(&self, id: u64) -> Option<String> {
        if let Some(address) = self.parts.addresses.get(&id) {
            return Some(address.clone());
        }
        let metrics = self.parts.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics
            .membership_config
            .get_node(&id)
            .map(|node| node.address.clone())
    }

    /// Returns a voter's directory id from the Raft membership.
    pub(crate) fn directory_of(&self, id: u64) -> Option<DirectoryId> {
        let metrics = self.parts.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics
            .membership_config
            .get_node(&id)
            .map(|node| node.directory_id)
    }

    /// Returns the highest term and index to accept from other controllers.
    pub(crate) fn message_bounds(&self) -> MessageBounds {
        let term = {
            let metrics = self.parts.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            metrics.vote.leader_id.term
        };
        let metrics = self.parts.raft.data_metrics();
        let last = metrics.borrow_watched().last_log;
        MessageBounds::new(term, last.map(|log_id| log_id.index))
    }

    /// Returns the first index that the Raft log still holds.
    pub(crate) fn log_start(&self) -> u64 {
        let metrics = self.parts.raft.data_metrics();
        let purged = metrics.borrow_watched().purged;
        purged.map_or(0, |log_id| log_id.index.saturating_add(1))
    }

    /// Returns the reasons why this controller is not ready; empty if it is ready.
    pub(crate) fn not_ready_reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if self.parts.stopping.is_cancelled() {
            reasons.push("it is stopping".to_owned());
        }
        let leadership = self.leadership();
        if self.has_lost_quorum() {
            reasons.push(
                "it is the leader, but no majority of the controllers is reachable".to_owned(),
            );
        } else if self.is_non_voter() {
            reasons.push(format!(
                "it is not a voter: trimaran quorum add {}@{}",
                self.parts.identity.controller_id,
                self.parts.config.own_address()
            ));
        } else if self.leader().is_none() {
            reasons.push("no active controller is known".to_owned());
        } else if leadership.is_leader && self.proposer().active_term().is_none() {
            reasons.push("it is the leader, but is still applying earlier entries".to_owned());
        }
        reasons
    }

    /// Returns whether this controller has not been added to the quorum yet, or was removed.
    fn is_non_voter(&self) -> bool {
        let metrics = self.parts.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let own = self.parts.config.node_id.0;
        let mut voters = metrics.membership_config.voter_ids().peekable();
        match voters.peek() {
            Some(_) => voters.all(|id| id != own),
            // An initial voter has no membership until its log is initialised.
            None => !self.parts.is_initial_voter,
        }
    }

    /// Probes the voters and returns the ids of the reachable and the unreachable ones.
    pub(crate) async fn reachable_voters(&self) -> (Vec<u64>, Vec<u64>) {
        let own = self.parts.config.node_id.0;
        let probes = self.parts.addresses.iter().map(|(id, address)| async move {
            let probe = tokio::time::timeout(PROBE_TIMEOUT, TcpStream::connect(address));
            (*id, *id == own || matches!(probe.await, Ok(Ok(_))))
        });
        let (reachable, unreachable): (Vec<_>, Vec<_>) = join_all(probes)
            .await
            .into_iter()
            .partition(|(_, is_reachable)| *is_reachable);
        let ids = |pairs: Vec<(u64, bool)>| pairs.into_iter().map(|(id, _)| id).collect();
        (ids(reachable), ids(unreachable))
    }
}
