//! The members of the quorum: writes the initial voters, reports the current ones, and adds and
//! removes voters while the quorum runs (KIP-853).
//!
//! A voter is identified by its id and its directory id. A controller that lost its directory has
//! lost its votes too, so it never rejoins as the same voter: the operator removes it and adds it
//! with the new directory. A new voter replicates the log as a learner and votes once it has caught
//! up. Raft allows one membership change at a time.
//!
//! A change of the voters takes two log entries. Between them the membership is joint: every commit
//! and election needs a majority of both the old and the new voters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, InitializeError, RaftError};
use openraft::{ChangeMembers, Instant as _, ServerState};
use tokio_util::sync::CancellationToken;
use trimaran_api::controller::{
    AddControllerRequest, BootstrapStatus, BootstrapVoter, ClusterStatus, QuorumChange,
    QuorumStatus, RemoveControllerRequest, VoterRole, VoterStatus,
};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{ApiError, paths};
use trimaran_metadata::MetadataVersion;
use trimaran_types::{ControllerId, KafkaError};

use super::addresses::find_member;
use super::handover::transfer_leadership;
use super::node::RaftNode;
use super::probe::is_refused;
use super::superseded::wait_until_electable;
use super::types::{ControllerNode, TypeConfig};
use crate::config::{VoterAddress, controller_name, pinning_headers};

/// The timeout for querying the identity of a new controller.
const IDENTITY_QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for committing a membership change.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay after a failed attempt to complete an interrupted change of the voters.
const COMPLETION_RETRY_DELAY: Duration = Duration::from_millis(250);
/// The time that a learner has to catch up before the caller is told to retry.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);
/// The base delay, scaled by rank, before an initial voter initialises the log itself. The lowest
/// id goes first, because initialising all voters at once would split the first vote.
const INITIALIZE_STAGGER: Duration = Duration::from_millis(1_000);
/// Interval between polls of a voter that is starting.
const VOTER_POLL_INTERVAL: Duration = Duration::from_millis(5);

type MembershipChange = ChangeMembers<u64, ControllerNode>;
type Metrics = openraft::RaftMetrics<TypeConfig>;

/// Adds a running controller of this cluster as a voter, or records the new address of a voter.
///
/// # Errors
/// Fails if the controller is unreachable or has an unexpected identity, if its id is a member with
/// another directory, or if it does not catch up in time. In the last case, a retry resumes the
/// catch-up.
pub(crate) async fn add_voter(
    node: &RaftNode,
    request: &AddControllerRequest,
) -> Result<QuorumChange, ApiError> {
    check_metadata_version(node)?;
    let id = request.controller_id;
    let member = validate_new_controller(node, request).await?;
    if let Some(directory) = node.directory_of(id.0)
        && directory != member.directory_id
    {
        return Err(invalid_request(format!(
            "controller {id} is a member with directory {directory}, but {} has directory {}: a \
             replaced disk has lost its votes. Remove controller {id} first, then add it",
            request.address, member.directory_id
        )));
    }
    if let Some(known) = node.member(id.0).filter(|it| it.address != member.address) {
        move_member(node, id, &known, &member).await?;
    }
    // A controller that has moved itself ignores the addresses in its log until they are confirmed.
    node.addresses().announce(id.0, member.address.clone());
    let is_voter = current_quorum(node).voters.contains(&id);
    if !is_voter {
        let add_learner = node.handle().add_learner(id.0, member, true);
        let caught_up = tokio::time::timeout(CATCH_UP_TIMEOUT, add_learner).await;
        caught_up
            .map_err(|_| {
                let message = format!(
                    "controller {id} is still replicating the metadata log; add it again to \
                         continue"
                );
                ApiError::kafka(KafkaError::RequestTimedOut, message)
            })?
            .map_err(membership_error)?;
        let voters = ChangeMembers::AddVoterIds(BTreeSet::from([id.0]));
        change_membership(node, voters).await?;
        tracing::info!(controller = %id, "a controller has joined the quorum");
    }
    leave_joint_membership(node).await?;
    Ok(current_quorum(node))
}

/// Replaces the address of a member that has moved with its directory.
///
/// # Errors
/// Fails if another process still has that directory at the member's present address.
async fn move_member(
    node: &RaftNode,
    id: ControllerId,
    known: &ControllerNode,
    moved: &ControllerNode,
) -> Result<(), ApiError> {
    let present = node.addresses().address_of(id.0, known);
    let find = |address| {
        find_member(
            node,
            (id.0, known.directory_id),
            address,
            IDENTITY_QUERY_TIMEOUT,
        )
    };
    if let (Some(original), Some(new)) = tokio::join!(find(&present), find(&moved.address))
        && original.incarnation != new.incarnation
    {
        return Err(invalid_request(format!(
            "controller {id} still runs at {present}, so {} is a copy of it; stop one of them",
            moved.address
        )));
    }
    // Every request names its target's directory, so the new address cannot lead to another voter.
    let nodes = ChangeMembers::SetNodes(BTreeMap::from([(id.0, moved.clone())]));
    change_membership(node, nodes).await?;
    tracing::info!(controller = %id, address = moved.address, "a controller has a new address");
    Ok(())
}

/// Lets this controller stand for election once the membership has its directory. Otherwise a new voter that copies
/// the log could take an old membership with its id for its own, and lead a second quorum.
pub(crate) async fn campaign_once_member(node: Arc<RaftNode>, configured: Vec<VoterAddress>) {
    wait_until_electable(&node, &configured).await;
    node.handle().runtime_config().elect(true);
}

/// Removes a voter from the quorum. To remove itself, the active controller transfers leadership
/// and leaves the removal to its successor.
///
/// # Errors
/// Fails if the controller is not a member, or if too few of the remaining voters are reachable to
/// form a majority.
pub(crate) async fn remove_voter(
    node: &RaftNode,
    request: RemoveControllerRequest,
) -> Result<QuorumChange, ApiError> {
    check_metadata_version(node)?;
    let id = request.controller_id;
    let voters = current_quorum(node).voters;
    if !voters.contains(&id) {
        // It may be a learner that stopped before it became a voter.
        if node.directory_of(id.0).is_none() {
            return Err(invalid_request(format!(
                "controller {id} is not a member of the quorum"
            )));
        }
        let learner = ChangeMembers::RemoveNodes(BTreeSet::from([id.0]));
        change_membership(node, learner).await?;
        return Ok(current_quorum(node));
    }
    let remaining = voters.len() - 1;
    let reachable = count_reachable_voters(node, id).await;
    if remaining == 0 || reachable < remaining / 2 + 1 {
        return Err(invalid_request(format!(
            "without controller {id} there would be {remaining} voters, and {reachable} of them \
             are reachable: too few for a majority; start the others first"
        )));
    }
    if id.0 == node.identity().controller_id.0 {
        let successor = transfer_leadership(node, None).await?;
        let message =
            format!("controller {successor} is now the leader and must remove this controller");
        return Err(ApiError::kafka(KafkaError::NotController, message));
    }
    let voters = ChangeMembers::RemoveVoters(BTreeSet::from([id.0]));
    change_membership(node, voters).await?;
    tracing::info!(controller = %id, "a controller has left the quorum");
    Ok(current_quorum(node))
}

/// Completes every change of the voters whose request was interrupted after its first entry, until
/// `stop` is cancelled. A quorum that stayed joint would tolerate fewer failures than its size suggests.
pub(crate) async fn complete_membership_changes(node: Arc<RaftNode>, stop: CancellationToken) {
    let mut metrics = node.handle().server_metrics();
    let complete = async {
        loop {
            let is_leader = metrics.borrow_watched().state == ServerState::Leader;
            if !is_leader || !is_joint(&node) {
                if metrics.changed().await.is_err() {
                    return;
                }
            } else if let Err(error) = leave_joint_membership(&node).await {
                tracing::debug!(%error, "cannot complete the change of the quorum yet");
                tokio::time::sleep(COMPLETION_RETRY_DELAY).await;
            }
        }
    };
    stop.run_until_cancelled(complete).await;
}

fn is_joint(node: &RaftNode) -> bool {
    let metrics = node.handle().server_metrics();
    let metrics = metrics.borrow_watched();
    let membership = metrics.membership_config.membership();
    membership.get_joint_config().len() > 1
}

/// Commits the new voters of a joint membership. It does nothing if the membership is not joint.
async fn leave_joint_membership(node: &RaftNode) -> Result<(), ApiError> {
    let _only_change = node.membership_lock().lock().await;
    if !is_joint(node) {
        return Ok(());
    }
    commit_membership(node, ChangeMembers::AddVoterIds(BTreeSet::new())).await?;
    tracing::info!("completed an interrupted change of the quorum");
    Ok(())
}

/// Returns the current leader and voters.
pub(crate) fn current_quorum(node: &RaftNode) -> QuorumChange {
    let metrics = node.handle().metrics();
    let metrics = metrics.borrow_watched();
    QuorumChange {
        leader_id: node.leadership().leader.map(ControllerId),
        voters: metrics
            .membership_config
            .voter_ids()
            .map(ControllerId)
            .collect(),
    }
}

/// Requires `metadata.version` 2, because controllers of the first release know only their
/// configured voters.
fn check_metadata_version(node: &RaftNode) -> Result<(), ApiError> {
    let level = node.published().image().metadata_version();
    if level >= MetadataVersion::V2 {
        return Ok(());
    }
    let message = format!(
        "changing the quorum needs metadata.version 2, and the cluster is at {level}; once every node has \
         the new release: trimaran features upgrade"
    );
    Err(ApiError::kafka(KafkaError::UnsupportedVersion, message))
}

/// Queries the new controller and validates its id, cluster and supported metadata version.
async fn validate_new_controller(
    node: &RaftNode,
    request: &AddControllerRequest,
) -> Result<ControllerNode, ApiError> {
    let (id, address) = (request.controller_id, &request.address);
    let get = |path: &str| {
        Request::get(path)
            .headers(pinning_headers(node.connector(), controller_name(id.0)))
            .timeout(IDENTITY_QUERY_TIMEOUT)
    };
    // Do not pass the error on: it may contain the response of an unrelated service at that
    // address.
    let unreachable_error = |error| {
        tracing::info!(controller = %id, address, %error, "cannot add the controller yet");
        invalid_request(format!(
            "no controller responds at {address}; start controller {id} first, and check its log"
        ))
    };
    let status = joined_status(node, address, get(paths::BOOTSTRAP))
        .await
        .map_err(unreachable_error)?;
    if status.controller_id != id {
        let actual_id = status.controller_id;
        return Err(invalid_request(format!(
            "{address} is controller {actual_id}, not {id}"
        )));
    }
    let own_cluster_id = node.identity().cluster_id;
    match status.cluster_id {
        Some(cluster) if cluster == own_cluster_id => {}
        Some(cluster) => {
            return Err(invalid_request(format!(
                "controller {id} belongs to cluster {cluster}, this is {own_cluster_id}"
            )));
        }
        None => {
            return Err(invalid_request(format!(
                "controller {id} has not found this cluster; its controller.quorum.voters must name the \
                 other controllers"
            )));
        }
    }
    let cluster_status: ClusterStatus = get(paths::CLUSTER)
        .call(node.connector(), address)
        .await
        .map_err(unreachable_error)?;
    let (supported_max, level) = (
        cluster_status.metadata_version_max,
        node.published().image().metadata_version(),
    );
    if supported_max < level {
        return Err(invalid_request(format!(
            "controller {id} supports metadata.version {supported_max} at most, but the cluster \
             is at {level}; install the release that the others run"
        )));
    }
    Ok(ControllerNode {
        address: address.clone(),
        directory_id: status.directory_id,
    })
}

/// Returns a controller's status, after a short wait if it has no cluster yet: one with a replaced
/// disk joins just after its old identity is removed.
async fn joined_status(
    node: &RaftNode,
    address: &str,
    request: Request,
) -> Result<BootstrapStatus, CallError> {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(3);
    loop {
        let status: BootstrapStatus = request.clone().call(node.connector(), address).await?;
        if status.cluster_id.is_some() || tokio::time::Instant::now() >= deadline {
            return Ok(status);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Counts the voters other than `leaving`, including this leader, that responded recently and do
/// not refuse connections now.
async fn count_reachable_voters(node: &RaftNode, leaving: ControllerId) -> usize {
    let own_id = node.identity().controller_id.0;
    let recent_voters: Vec<u64> = {
        let metrics = node.handle().metrics();
        let metrics = metrics.borrow_watched();
        let timeout = node.election_timeout();
        let is_fresh = |id: &u64| {
            let heartbeat = metrics
                .heartbeat
                .as_ref()
                .and_then(|heartbeat| heartbeat.get(id));
            let heartbeat = heartbeat.and_then(Option::as_ref);
            *id == own_id || heartbeat.is_some_and(|heartbeat| heartbeat.elapsed() <= timeout)
        };
        let others = metrics.membership_config.voter_ids();
        others
            .filter(|id| *id != leaving.0 && is_fresh(id))
            .collect()
    };
    let probes = recent_voters.into_iter().map(|id| async move {
        let address = node.address_of(id);
        id == own_id
            || matches!(address, Some(address) if !is_refused(node.connector(), &address).await)
    });
    let results = join_all(probes).await;
    results
        .into_iter()
        .filter(|is_reachable| *is_reachable)
        .count()
}

/// Commits a membership change, which needs a majority of both the old and the new voters.
async fn change_membership(node: &RaftNode, members: MembershipChange) -> Result<(), ApiError> {
    let _only_change = node.membership_lock().lock().await;
    commit_membership(node, members).await
}

/// The caller must hold the membership lock.
async fn commit_membership(node: &RaftNode, members: MembershipChange) -> Result<(), ApiError> {
    let changes = node.handle().change_membership(members, false);
    match tokio::time::timeout(COMMIT_TIMEOUT, changes).await {
        Ok(changed) => changed.map(drop).map_err(membership_error),
        Err(_) => {
            let message =
                "the membership change is still waiting for a majority of the controllers";
            Err(ApiError::kafka(KafkaError::RequestTimedOut, message))
        }
    }
}

fn invalid_request(message: String) -> ApiError {
    ApiError::kafka(KafkaError::InvalidRequest, message)
}

/// Converts a failed Raft membership change into an API error.
fn membership_error(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ApiError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => ApiError::kafka(
            KafkaError::NotController,
            "this controller is no longer the leader",
        ),
        RaftError::APIError(error) => {
            invalid_request(format!("the quorum cannot change now: {error}"))
        }
        RaftError::Fatal(error) => {
            ApiError::kafka(KafkaError::UnknownServerError, error.to_string())
        }
    }
}

/// Returns this controller's view of the quorum.
pub(crate) fn quorum_status(node: &RaftNode) -> QuorumStatus {
    // Clone immediately, because holding the borrow would block Raft.
    let metrics = node.handle().metrics().borrow_watched().clone();
    let leader = node.leader().map(|(id, _)| id);
    let committed = metrics.local_committed.max(metrics.cluster_committed);
    let membership = &metrics.membership_config;
    let voters = membership
        .voter_ids()
        .filter_map(|id| Some((id, membership.get_node(&id)?)))
        .map(|(id, voter)| {
            let log_end = log_end(&metrics, id);
            let leader_end = metrics
                .last_log_index
                .map_or(0, |last| last.saturating_add(1));
            let knows_lag = leader == Some(metrics.id);
            VoterStatus {
                controller_id: ControllerId(id),
                directory_id: voter.directory_id,
                address: node.address_of(id).unwrap_or_else(|| voter.address.clone()),
                role: role(&metrics, leader, id),
                log_end,
                lag: log_end
                    .filter(|_| knows_lag)
                    .map(|end| leader_end.saturating_sub(end)),
                last_contact_ms: last_contact_ms(&metrics, id),
                disk_fault: None,
                is_catching_up: false,
            }
        })
        .collect();
    QuorumStatus {
        cluster_id: node.identity().cluster_id,
        observed_by: node.identity().controller_id,
        disk: None,
        problems: Vec::new(),
        leader_id: leader.map(ControllerId),
        leader_epoch: metrics.current_term,
        high_watermark: committed.map_or(0, |log_id| log_id.index.saturating_add(1)),
        applied_index: metrics.last_applied.map(|log_id| log_id.index),
        snapshot_index: metrics.snapshot.map(|log_id| log_id.index),
        log_start: metrics
            .purged
            .map_or(0, |log_id| log_id.index.saturating_add(1)),
        voters,
    }
}

/// Returns the first unwritten index of a voter's log, if this controller knows it.
fn log_end(metrics: &Metrics, id: u64) -> Option<u64> {
    let last = if id == metrics.id {
        metrics.last_log_index
    } else {
        let matching = metrics.replication.as_ref()?.get(&id)?;
        // A leader knows nothing about a voter that has not acknowledged an entry in its term.
        Some(matching.as_ref()?.index)
    };
    Some(last.map_or(0, |last| last.saturating_add(1)))
}

fn role(metrics: &Metrics, leader: Option<u64>, id: u64) -> VoterRole {
    if leader == Some(id) {
        return VoterRole::Leader;
    }
    if id == metrics.id {
        return match metrics.state {
            openraft::ServerState::Leader => VoterRole::Leader,
            openraft::ServerState::Follower => VoterRole::Follower,
            openraft::ServerState::Candidate => VoterRole::Candidate,
            openraft::ServerState::Learner => VoterRole::Learner,
            openraft::ServerState::Shutdown => VoterRole::Unknown,
        };
    }
    if leader.is_some() {
        VoterRole::Follower
    } else {
        VoterRole::Unknown
    }
}

fn last_contact_ms(metrics: &Metrics, id: u64) -> Option<u64> {
    let last_heartbeat = metrics.heartbeat.as_ref()?.get(&id)?.as_ref()?;
    u64::try_from(last_heartbeat.elapsed().as_millis()).ok()
}

/// Initialises the log with the initial voters, unless it is already initialised. All voters would
/// write the same first entry, so any of them may do it.
///
/// # Errors
/// Fails if Raft has stopped or rejects the membership.
pub(crate) async fn initialize_membership(
    node: &RaftNode,
    voters: &[BootstrapVoter],
) -> Result<(), RaftError<TypeConfig, InitializeError<TypeConfig>>> {
    let raft = node.handle();
    if raft.is_initialized().await? {
        return Ok(());
    }
    let own = node.identity().controller_id;
    let rank = voters
        .iter()
        .filter(|voter| voter.controller_id < own)
        .count();
    if rank == 0 {
        let serving = await_voters(node, voters);
        // A voter that starts too late receives the log through replication.
        drop(tokio::time::timeout(INITIALIZE_STAGGER, serving).await);
    }
    let timeout = INITIALIZE_STAGGER
        .saturating_mul(u32::try_from(rank).unwrap_or(u32::MAX))
        .saturating_mul(2);
    let mut leadership = node.watch_leadership();
    let elected = leadership.wait_for(|leadership| leadership.leader.is_some());
    if tokio::time::timeout(timeout, elected)
        .await
        .is_ok_and(|elected| elected.is_ok())
        || raft.is_initialized().await?
    {
        return Ok(());
    }
    let members: BTreeMap<u64, ControllerNode> = voters
        .iter()
        .map(|voter| {
            let node = ControllerNode {
                address: voter.address.clone(),
                directory_id: voter.directory_id,
            };
            (voter.controller_id.0, node)
        })
        .collect();
    match raft.initialize(members).await {
        // The log was initialised in the meantime.
        Err(RaftError::APIError(InitializeError::NotAllowed(_))) | Ok(()) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Starts an election if this controller is the only voter. openraft would do the same, but only at
/// its first tick, which would delay the start by 50 to 100 ms.
pub(crate) async fn elect_if_sole_voter(node: &RaftNode, configured: &[VoterAddress]) {
    let (raft, own) = (node.handle(), node.identity().controller_id.0);
    let directory = Some(node.identity().directory_id);
    // The calls fail only if Raft has stopped, which the controller reports as a fatal error.
    let is_sole_candidate = || {
        raft.with_raft_state(move |state| {
            let membership = state.membership_state.effective();
            membership.voter_ids().eq([own])
                && membership.get_node(&own).map(|it| it.directory_id) == directory
                && !state.server_state.is_leader()
        })
    };
    if matches!(is_sole_candidate().await, Ok(true)) {
        wait_until_electable(node, configured).await;
        if matches!(is_sole_candidate().await, Ok(true)) {
            drop(raft.trigger().elect(false).await);
        }
    }
}

/// Waits until the other voters can handle vote requests. A request that arrives too early costs a
/// full election timeout.
async fn await_voters(node: &RaftNode, voters: &[BootstrapVoter]) {
    let own = node.identity().controller_id;
    for voter in voters.iter().filter(|voter| voter.controller_id != own) {
        let Some(address) = node.address_of(voter.controller_id.0) else {
            continue;
        };
        while Request::get(paths::QUORUM)
            .headers(pinning_headers(
                node.connector(),
                controller_name(voter.controller_id.0),
            ))
            .send(node.connector(), &address)
            .await
            .is_err()
        {
            tokio::time::sleep(VOTER_POLL_INTERVAL).await;
        }
    }
}
