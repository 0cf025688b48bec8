//! Raft group setup: timers, snapshot policy and the initial membership.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{InitializeError, RaftError};
use openraft::{Config, SnapshotPolicy};
use trimaran_api::controller::BootstrapVoter;
use trimaran_api::paths;

use crate::config::ControllerConfig;
use crate::node::Node;
use crate::type_config::{ControllerNode, TypeConfig};

/// The base delay, scaled by rank, before an initial voter initialises the log itself. The lowest
/// id goes first, because initialising all voters at once would split the first vote.
const INITIALIZE_STAGGER: Duration = Duration::from_millis(1_000);
/// Interval between polls of a voter that is starting.
const VOTER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Builds the openraft configuration.
///
/// # Errors
/// Fails if the timers are inconsistent.
pub(crate) fn config(config: &ControllerConfig) -> Result<Arc<Config>, openraft::ConfigError> {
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
        // A voter whose log reverted has lost entries that it acknowledged.
        allow_log_reversion: Some(false),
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
        backoff: "50ms 100ms 200ms ...500ms".to_owned(),
        ..Config::default()
    };
    Ok(Arc::new(raft.validate()?))
}

/// Initialises the log with the initial voters, unless it is already initialised. All voters would
/// write the same first entry, so any of them may do it.
///
/// # Errors
/// Fails if Raft has stopped or rejects the membership.
pub(crate) async fn initialize(
    node: &Node,
    voters: &[BootstrapVoter],
) -> Result<(), RaftError<TypeConfig, InitializeError<TypeConfig>>> {
    let raft = node.raft();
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

/// Waits until the other voters can handle vote requests. A request that arrives too early costs a
/// full election timeout.
async fn await_voters(node: &Node, voters: &[BootstrapVoter]) {
    let own = node.identity().controller_id;
    for voter in voters.iter().filter(|voter| voter.controller_id != own) {
        let Some(address) = node.address_of(voter.controller_id.0) else {
            continue;
        };
        let url = format!("http://{address}{}", paths::QUORUM);
        while !node
            .http()
            .get(&url)
            .send()
            .await
            .is_ok_and(|response| response.status().is_success())
        {
            tokio::time::sleep(VOTER_POLL_INTERVAL).await;
        }
    }
}
