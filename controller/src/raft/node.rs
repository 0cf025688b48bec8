//! [`RaftNode`]: starts Raft, and reports this controller's view of the leader and the voters.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Config, Instant as _, ServerState, SnapshotPolicy};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::rpc::Connector;
use trimaran_raft_store::{LogReader, SnapshotStore};
use trimaran_types::{DirectoryId, MonotonicTime};

use super::addresses::AddressBook;
use super::bounds::MessageBounds;
use super::candidates::{Candidates, CopyRejections};
use super::client::Peers;
use super::clock::Clock;
use super::divergences::Divergences;
use super::envelope::Identity;
use super::published::Published;
use super::state_machine::{Raft, StateMachine};
use super::store::{Store, StoredCodec};
use super::types::{ControllerNode, TypeConfig};
use crate::config::ControllerConfig;

/// The connect timeout for probing whether a voter is reachable.
pub(crate) const VOTER_PROBE_TIMEOUT: Duration = Duration::from_millis(200);

/// How long a replaced leader whose Raft is blocked forwards requests to a successor that it no longer sees.
const SUCCESSOR_KNOWN_MS: u64 = 5_000;

/// The reason why Raft did not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RaftStartError {
    /// The timers are inconsistent.
    #[error(transparent)]
    Config(#[from] openraft::ConfigError),
    /// openraft could not load its state from the store.
    #[error(transparent)]
    Load(#[from] openraft::errors::RaftError<TypeConfig, openraft::ConfigError>),
}

/// This controller as a member of the Raft group.
pub(crate) struct RaftNode {
    identity: Identity,
    election_timeout: Duration,
    addresses: Arc<AddressBook>,
    candidates: Candidates,
    rejections: Arc<CopyRejections>,
    divergences: Arc<Divergences>,
    /// Whether this controller is an initial voter, as opposed to one added later.
    is_initial_voter: bool,
    clock: Clock,
    raft: Raft,
    published: Arc<Published>,
    log_reader: LogReader<TypeConfig, StoredCodec>,
    snapshots: SnapshotStore<TypeConfig, StoredCodec>,
    connector: Connector,
    stopping: CancellationToken,
    leadership: watch::Receiver<Leadership>,
    leader_contact: LeaderContact,
    /// The term, and the time when this leader was first seen without any quorum acknowledgement in
    /// it.
    unacknowledged_since: Mutex<Option<(u64, MonotonicTime)>>,
    membership_lock: tokio::sync::Mutex<()>,
    succession: Mutex<Option<Succession>>,
}

/// A leader's knowledge that another has replaced it. Raft reports that only after it has stored its new vote, which
/// a hung disk prevents.
#[derive(Debug, Clone, Copy)]
struct Succession {
    /// The term in which this controller led.
    term: u64,
    successor: u64,
    seen_at: MonotonicTime,
}

impl RaftNode {
    /// Starts Raft on an open store. Also returns the task that updates [`Self::leadership`], which
    /// the caller must run.
    ///
    /// # Errors
    /// Fails if the timers are inconsistent or the store cannot be read.
    pub(crate) async fn start(
        config: &ControllerConfig,
        identity: Identity,
        is_initial_voter: bool,
        store: &Store,
        connector: Connector,
        stopping: CancellationToken,
    ) -> Result<(Arc<Self>, impl Future<Output = ()> + Send + use<>), RaftStartError> {
        let addresses: BTreeMap<u64, String> = config
            .voters
            .iter()
            .map(|voter| (voter.controller_id.0, voter.address.clone()))
            .collect();
        let addresses = Arc::new(AddressBook::new(addresses));
        let rejections = Arc::new(CopyRejections::default());
        let divergences = Arc::new(Divergences::default());
        let published = Arc::new(Published::new(config.feed_cache_bytes_max));
        let raft = Raft::build(
            config.node_id.0,
            openraft_config(config)?,
            Peers::new(
                connector.clone(),
                identity,
                Arc::clone(&addresses),
                Arc::clone(&rejections),
                Arc::clone(&divergences),
                store.log().reader(),
            ),
            store.log(),
            StateMachine::new(Arc::clone(&published), store.snapshots()),
        )
        .await?;
        let leadership = watch::Sender::new(Leadership::default());
        let node = Self {
            identity,
            election_timeout: config.election_timeout,
            addresses,
            candidates: Candidates::default(),
            rejections,
            divergences,
            is_initial_voter,
            clock: Clock::start(),
            raft: raft.clone(),
            published,
            log_reader: store.log().reader(),
            snapshots: store.snapshots(),
            connector,
            stopping,
            leadership: leadership.subscribe(),
            // A follower starts an election after this long without contact.
            leader_contact: LeaderContact::new(config.election_timeout.saturating_mul(3)),
            unacknowledged_since: Mutex::new(None),
            membership_lock: tokio::sync::Mutex::new(()),
            succession: Mutex::new(None),
        };
        raft.run();
        Ok((Arc::new(node), publish_leadership(raft, leadership)))
    }

    /// Returns the cluster, controller and directory ids.
    pub(crate) fn identity(&self) -> &Identity {
        &self.identity
    }

    pub(super) fn addresses(&self) -> &AddressBook {
        &self.addresses
    }

    pub(super) const fn candidates(&self) -> &Candidates {
        &self.candidates
    }

    /// Waits until the other voters have rejected this process as the copy of a running one, and returns their message.
    pub(crate) async fn wait_until_known_as_copy(&self) -> String {
        self.rejections.wait_for_verdict().await
    }

    /// Returns the members that have committed entries which this controller's log lacks.
    pub(crate) fn diverged_members(&self) -> Vec<u64> {
        let mut members = self.divergences.members();
        members.retain(|id, directory| self.directory_of(*id) == Some(*directory));
        members.into_keys().collect()
    }

    pub(super) fn election_timeout(&self) -> Duration {
        self.election_timeout
    }

    /// Returns the lock that is held while a membership change is committed.
    pub(super) fn membership_lock(&self) -> &tokio::sync::Mutex<()> {
        &self.membership_lock
    }

    pub(crate) const fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Returns openraft's handle.
    pub(crate) fn handle(&self) -> &Raft {
        &self.raft
    }

    /// Returns the published state, which holds the applied image.
    pub(crate) fn published(&self) -> &Arc<Published> {
        &self.published
    }

    pub(crate) fn log_reader(&self) -> &LogReader<TypeConfig, StoredCodec> {
        &self.log_reader
    }

    pub(crate) fn snapshots(&self) -> &SnapshotStore<TypeConfig, StoredCodec> {
        &self.snapshots
    }

    /// Returns the connector for all traffic to other nodes.
    pub(crate) fn connector(&self) -> &Connector {
        &self.connector
    }

    /// Returns a token that is cancelled when shutdown begins.
    pub(crate) fn stopping(&self) -> CancellationToken {
        self.stopping.clone()
    }

    /// Returns this controller's current role in the Raft group.
    pub(crate) fn leadership(&self) -> Leadership {
        *self.leadership.borrow()
    }

    /// Subscribes to changes of [`Self::leadership`].
    pub(crate) fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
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
        if let Some(succession) = self.succession_after(leadership) {
            let is_recent = self.clock().now().ms_since(succession.seen_at) < SUCCESSOR_KNOWN_MS;
            let address = self.address_of(succession.successor).filter(|_| is_recent);
            return Some((succession.successor, address?));
        }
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

    /// Returns whether `status` comes from the leader of a later term than `term`, in which this controller has led,
    /// and records that.
    pub(crate) fn note_successor(&self, term: u64, status: &QuorumStatus) -> bool {
        let has_succeeded = status.cluster_id == self.identity.cluster_id
            && status.leader_epoch > term
            && status.leader_id == Some(status.observed_by);
        if has_succeeded {
            *self.succession.lock() = Some(Succession {
                term,
                successor: status.observed_by.0,
                seen_at: self.clock().now(),
            });
        }
        has_succeeded
    }

    fn succession_after(&self, leadership: Leadership) -> Option<Succession> {
        (*self.succession.lock()).filter(|it| leadership.is_leader && it.term == leadership.term)
    }

    /// Records that the leader sent entries or a heartbeat.
    pub(crate) fn record_leader_contact(&self) {
        self.leader_contact.record_contact(self.clock().now());
    }

    /// Returns whether this controller is the leader but has had no quorum acknowledgement for
    /// longer than an election takes, or has been replaced.
    pub(crate) fn has_lost_quorum(&self) -> bool {
        let leadership = self.leadership();
        if !leadership.is_leader {
            return false;
        }
        if self.succession_after(leadership).is_some() {
            return true;
        }
        let timeout = self.election_timeout.saturating_mul(4);
        let metrics = self.raft.metrics();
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
        let metrics = self.raft.metrics();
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

    /// Returns the address of a member, or of a configured controller that is none.
    pub(crate) fn address_of(&self, id: u64) -> Option<String> {
        match self.member(id) {
            Some(member) => Some(self.addresses.address_of(id, &member)),
            None => self.addresses.configured().get(&id).cloned(),
        }
    }

    /// Returns a controller's entry in the Raft membership.
    pub(super) fn member(&self, id: u64) -> Option<ControllerNode> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.get_node(&id).cloned()
    }

    /// Returns whether the membership has this controller with its own directory. While a new voter copies the log,
    /// the membership can have an earlier voter of the same id.
    pub(super) fn is_member(&self) -> bool {
        self.directory_of(self.identity.controller_id.0) == Some(self.identity.directory_id)
    }

    /// Returns the voters as `id@host:port`, separated by commas.
    pub(crate) fn voter_list(&self) -> String {
        let voters = self.voter_ids().into_iter();
        let voters = voters.filter_map(|id| Some(format!("{id}@{}", self.address_of(id)?)));
        voters.collect::<Vec<_>>().join(",")
    }

    /// Returns a voter's directory id from the Raft membership.
    pub(crate) fn directory_of(&self, id: u64) -> Option<DirectoryId> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics
            .membership_config
            .get_node(&id)
            .map(|node| node.directory_id)
    }

    /// Returns the highest term and index to accept from other controllers.
    pub(crate) fn message_bounds(&self) -> MessageBounds {
        let term = {
            let metrics = self.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            metrics.vote.leader_id.term
        };
        let metrics = self.raft.data_metrics();
        let last = metrics.borrow_watched().last_log;
        MessageBounds::new(term, last.map(|log_id| log_id.index))
    }

    /// Returns the first index that the Raft log still holds.
    pub(crate) fn log_start(&self) -> u64 {
        let metrics = self.raft.data_metrics();
        let purged = metrics.borrow_watched().purged;
        purged.map_or(0, |log_id| log_id.index.saturating_add(1))
    }

    /// Returns whether this controller has not been added to the quorum yet, or was removed.
    pub(crate) fn is_non_voter(&self) -> bool {
        let is_member = self.is_member();
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let own = self.identity.controller_id.0;
        let mut voters = metrics.membership_config.voter_ids().peekable();
        match voters.peek() {
            Some(_) => !is_member || voters.all(|id| id != own),
            // An initial voter has no membership until its log is initialised.
            None => !self.is_initial_voter,
        }
    }

    /// Returns whether this controller is the only voter.
    pub(crate) fn is_sole_voter(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let own = self.identity.controller_id.0;
        metrics.membership_config.voter_ids().eq([own])
    }

    /// Returns the ids of the current voters, or of the configured ones while the log holds no
    /// membership.
    pub(super) fn voter_ids(&self) -> Vec<u64> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        if voters.is_empty() {
            return self.addresses.configured().keys().copied().collect();
        }
        voters
    }

    /// Returns whether voter `id` accepts a connection in time.
    async fn accepts_connection(&self, id: u64) -> bool {
        let Some(address) = self.address_of(id) else {
            return false;
        };
        let probe = tokio::time::timeout(VOTER_PROBE_TIMEOUT, self.connector.probe(&address));
        matches!(probe.await, Ok(Ok(_)))
    }

    /// Probes the current voters and returns the ids of the reachable and the unreachable ones.
    pub(crate) async fn reachable_voters(&self) -> (Vec<u64>, Vec<u64>) {
        let own = self.identity.controller_id.0;
        let probes = self
            .voter_ids()
            .into_iter()
            .map(|id| async move { (id, id == own || self.accepts_connection(id).await) });
        let (reachable, unreachable): (Vec<_>, Vec<_>) = join_all(probes)
            .await
            .into_iter()
            .partition(|(_, is_reachable)| *is_reachable);
        let ids = |pairs: Vec<(u64, bool)>| pairs.into_iter().map(|(id, _)| id).collect();
        (ids(reachable), ids(unreachable))
    }
}

/// Builds the openraft configuration.
///
/// # Errors
/// Fails if the timers are inconsistent.
fn openraft_config(config: &ControllerConfig) -> Result<Arc<Config>, openraft::ConfigError> {
    let milliseconds =
        |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX / 4);
    let election_timeout = milliseconds(config.election_timeout);
    let raft = Config {
        cluster_name: "trimaran".to_owned(),
        heartbeat_interval: milliseconds(config.raft_heartbeat),
        election_timeout_min: election_timeout,
        election_timeout_max: election_timeout.saturating_mul(2),
        // A partitioned voter must not depose a healthy leader when it reconnects (KIP-996).
        enable_pre_vote: Some(true),
        // A restarted leader must win an election like any other voter.
        enable_leader_restore: Some(false),
        // `campaign_once_member` enables elections.
        enable_elect: false,
        // A voter whose volume was restored has lost entries that it acknowledged. Until it has them again,
        // it could help to elect a leader that lacks them, so the leader sends them at once.
        allow_log_reversion: Some(true),
        // A leader that has lost its quorum pauses its heartbeats, so that the followers that still
        // receive them can elect another leader. This is the shortest interval that openraft
        // permits: twice the maximum election timeout.
        quorum_loss_probe_interval: Some(election_timeout.saturating_mul(4)),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_every_entries),
        max_in_snapshot_log_to_keep: config.log_entries_retained,
        // Many small range deletions slow every read of the log.
        purge_batch_size: (config.snapshot_every_entries / 4).clamp(1, 1_000),
        // Snapshots are streamed, so this timeout covers the whole transfer.
        install_snapshot_timeout: 120_000,
        backoff: Some("50ms 100ms 200ms ...500ms".to_owned()),
        ..Config::default()
    };
    Ok(Arc::new(raft.validate()?))
}

/// The current leader and term, as known to this controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Leadership {
    /// The raft term of the vote.
    pub term: u64,
    /// The id of the current leader, which may be this controller.
    pub leader: Option<u64>,
    /// Whether this controller is the leader.
    pub is_leader: bool,
    /// Whether this controller is a candidate.
    pub is_candidate: bool,
}

/// Publishes leadership changes until Raft stops or all receivers are dropped.
async fn publish_leadership(raft: Raft, leadership: watch::Sender<Leadership>) {
    let mut metrics = raft.server_metrics();
    loop {
        let latest = {
            let metrics = metrics.borrow_watched();
            Leadership {
                term: metrics.vote.leader_id.term,
                leader: metrics.current_leader,
                is_leader: metrics.state == ServerState::Leader
                    && metrics.current_leader == Some(metrics.id),
                is_candidate: metrics.state == ServerState::Candidate,
            }
        };
        leadership.send_if_modified(|current| {
            let is_new = *current != latest;
            *current = latest;
            is_new
        });
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() { break },
            () = leadership.closed() => break,
        }
    }
    leadership.send_replace(Leadership::default());
}

/// The time of the last request from the leader.
#[derive(Debug)]
struct LeaderContact {
    timeout_ms: u64,
    /// Milliseconds of the monotonic clock, plus one; 0 before the first contact.
    last: AtomicU64,
}

impl LeaderContact {
    /// Creates a tracker with no contact yet. A contact stays fresh for `timeout`.
    fn new(timeout: Duration) -> Self {
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        Self {
            timeout_ms,
            last: AtomicU64::new(0),
        }
    }

    fn record_contact(&self, now: MonotonicTime) {
        self.last
            .fetch_max(now.0.saturating_add(1), Ordering::Relaxed);
    }

    /// Returns whether the last contact is within the timeout.
    fn is_fresh(&self, now: MonotonicTime) -> bool {
        match self.last.load(Ordering::Relaxed).checked_sub(1) {
            Some(last) => now.ms_since(MonotonicTime(last)) <= self.timeout_ms,
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contact_expires_after_timeout() {
        let contact = LeaderContact::new(Duration::from_millis(100));
        assert!(!contact.is_fresh(MonotonicTime(0)));
        contact.record_contact(MonotonicTime(0));
        assert!(contact.is_fresh(MonotonicTime(100)));
        assert!(!contact.is_fresh(MonotonicTime(101)));
    }
}
