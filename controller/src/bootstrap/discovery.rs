//! [`bootstrap_cluster`]: discovers the cluster, or creates it, for an empty directory.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use trimaran_api::controller::{BootstrapRequest, BootstrapStatus, BootstrapVoter, QuorumStatus};
use trimaran_api::paths;
use trimaran_api::rpc::{CallError, Connector, Request};
use trimaran_metadata::MetadataVersion;
use trimaran_types::ClusterId;
use uuid::Uuid;

use super::dynamic_quorum::find_controllers;
use super::state::{AdoptError, BootstrapState};
use crate::config::{ControllerConfig, VoterAddress, controller_name, pinning_headers};

/// Interval between rounds of status requests.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout for a request to one voter.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The reason why this controller cannot join the cluster.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// This directory cannot adopt the other voters' bootstrap record.
    #[error(transparent)]
    Adopt(#[from] AdoptError),
    /// Voters belong to different clusters.
    #[error(
        "controller {first} belongs to cluster {first_cluster}, controller {second} to cluster {second_cluster}: \
         correct controller.quorum.voters or metadata.log.dir"
    )]
    TwoClusters {
        /// One voter.
        first: u64,
        /// The cluster of `first`.
        first_cluster: ClusterId,
        /// Another voter.
        second: u64,
        /// The cluster of `second`.
        second_cluster: ClusterId,
    },
}

/// Polls the other voters until this directory belongs to a cluster.
///
/// # Errors
/// Fails if bootstrap can never succeed, so that retrying would not help.
pub(crate) async fn bootstrap_cluster(
    config: &ControllerConfig,
    bootstrap: &Arc<BootstrapState>,
    connector: &Connector,
) -> Result<BootstrapStatus, BootstrapError> {
    let mut status_changes = bootstrap.watch();
    loop {
        let own = bootstrap.status();
        if own.cluster_id.is_some() {
            return Ok(own);
        }
        let (mut config, mut obstacle) = (Cow::Borrowed(config), None);
        if let Some(quorum) = &config.dynamic_quorum {
            let found = find_controllers(&config, quorum, &own, connector).await;
            (config.to_mut().voters, obstacle) = (found.voters, found.waiting_for);
        }
        let config = &*config;
        let responses = fetch_bootstrap_statuses(config, connector).await;
        if let Some(record) = existing_bootstrap_record(&responses)? {
            if is_new_member(
                &record,
                &own,
                &fetch_quorum_statuses(config, connector).await,
            ) {
                let id = own.controller_id;
                tracing::warn!(
                    cluster_id = %record.cluster_id,
                    "this controller is not a voter yet; to add it, run: trimaran quorum add {id}@{}", config.own_address()
                );
                bootstrap.join(record).await?;
                bootstrap.awaits_replacement.store(false, Ordering::Relaxed);
            } else {
                adopt_existing(config, bootstrap, record).await?;
            }
            continue;
        }
        let missing = missing_voters(&responses);
        if obstacle.is_none() && missing.is_empty() && has_lowest_id(config) {
            let record = new_bootstrap_record(config, &own, &responses);
            tracing::info!(cluster_id = %record.cluster_id, "bootstrapping a new cluster");
            bootstrap.adopt(record.clone()).await?;
            broadcast_bootstrap_record(config, connector, &record).await;
            continue;
        }
        let waiting_for = if let Some(obstacle) = obstacle {
            obstacle
        } else if missing.is_empty() {
            "the voter with the lowest id to bootstrap the cluster".to_owned()
        } else {
            format!("controllers {} to respond", missing.join(", "))
        };
        if bootstrap.set_waiting_for(format!("it is waiting for {waiting_for}")) {
            tracing::info!("first start: waiting for {waiting_for}");
        }
        // Wait for the lowest voter's bootstrap request, or for the next round.
        drop(tokio::time::timeout(POLL_INTERVAL, status_changes.changed()).await);
    }
}

/// Adopts the record of an existing cluster. If this voter's disk was replaced and the process has
/// a broker, it only pauses, so that the caller tries again until the operator has removed the old
/// voter.
async fn adopt_existing(
    config: &ControllerConfig,
    bootstrap: &BootstrapState,
    record: BootstrapRequest,
) -> Result<(), AdoptError> {
    let (cluster_id, id) = (record.cluster_id, config.node_id);
    match bootstrap.adopt(record).await {
        Err(AdoptError::ReplacedDisk { .. }) if config.shares_process => {
            bootstrap.awaits_replacement.store(true, Ordering::Relaxed);
            let remedy = format!(
                "trimaran quorum remove {id} && trimaran quorum add {id}@{}",
                config.own_address()
            );
            if bootstrap.set_waiting_for(format!("its disk was replaced: {remedy}")) {
                tracing::error!(
                    remedy,
                    "the disk of this controller was replaced, so it stays out of the quorum; the \
                     broker starts anyway"
                );
            }
            tokio::time::sleep(5 * POLL_INTERVAL).await;
            Ok(())
        }
        result => result.inspect(|()| tracing::info!(%cluster_id, "joining the existing cluster")),
    }
}

type VoterResponse<'a> = (&'a VoterAddress, Result<BootstrapStatus, CallError>);

fn other_voters(config: &ControllerConfig) -> impl Iterator<Item = &VoterAddress> {
    config
        .voters
        .iter()
        .filter(|voter| voter.controller_id != config.node_id)
}

fn has_lowest_id(config: &ControllerConfig) -> bool {
    other_voters(config).all(|voter| voter.controller_id > config.node_id)
}

async fn fetch_bootstrap_statuses<'a>(
    config: &'a ControllerConfig,
    connector: &Connector,
) -> Vec<VoterResponse<'a>> {
    join_all(other_voters(config).map(|voter| async move {
        let request = Request::get(paths::BOOTSTRAP)
            .headers(pinning_headers(
                connector,
                controller_name(voter.controller_id.0),
            ))
            .timeout(REQUEST_TIMEOUT);
        let response = request
            .call::<BootstrapStatus>(connector, &voter.address)
            .await;
        if let Ok(status) = &response
            && status.controller_id != voter.controller_id
        {
            tracing::error!(
                address = %voter.address,
                expected = %voter.controller_id,
                found = %status.controller_id,
                "a different controller is listening at a voter's address: correct \
                 controller.quorum.voters"
            );
        }
        (voter, response)
    }))
    .await
}

/// Fetches the quorum status from each other voter that is running.
async fn fetch_quorum_statuses(
    config: &ControllerConfig,
    connector: &Connector,
) -> Vec<QuorumStatus> {
    let responses = join_all(other_voters(config).map(|voter| async move {
        let request = Request::get(paths::QUORUM)
            .headers(pinning_headers(
                connector,
                controller_name(voter.controller_id.0),
            ))
            .timeout(REQUEST_TIMEOUT);
        request.call(connector, &voter.address).await
    }));
    responses.await.into_iter().filter_map(Result::ok).collect()
}

/// Returns whether the cluster has no voter with this controller's id, so that it may join with a
/// new directory. Otherwise the id may have voted from another directory, and those votes are
/// unknown here.
fn is_new_member(
    record: &BootstrapRequest,
    own: &BootstrapStatus,
    quorums: &[QuorumStatus],
) -> bool {
    let id = own.controller_id;
    let initial_voter = record.voters.iter().find(|voter| voter.controller_id == id);
    if initial_voter.is_some_and(|voter| voter.directory_id == own.directory_id) {
        return false;
    }
    // Trust the most up-to-date quorum status. If no voter is running yet, use the bootstrap
    // record.
    let members = quorums.iter().filter(|status| !status.voters.is_empty());
    match members.max_by_key(|status| (status.leader_epoch, status.high_watermark)) {
        Some(quorum) => quorum.voters.iter().all(|voter| voter.controller_id != id),
        None => initial_voter.is_none(),
    }
}

/// Returns the voters that did not respond with their expected id, formatted as `id at address`.
fn missing_voters(responses: &[VoterResponse<'_>]) -> Vec<String> {
    responses
        .iter()
        .filter(|(voter, response)| {
            !response
                .as_ref()
                .is_ok_and(|status| status.controller_id == voter.controller_id)
        })
        .map(|(voter, _)| format!("{} at {}", voter.controller_id, voter.address))
        .collect()
}

/// Returns the bootstrap record of the voters that already have one. Fails if their cluster ids
/// differ.
fn existing_bootstrap_record(
    responses: &[VoterResponse<'_>],
) -> Result<Option<BootstrapRequest>, BootstrapError> {
    let mut common: Option<(u64, BootstrapRequest)> = None;
    for status in responses
        .iter()
        .filter_map(|(_, response)| response.as_ref().ok())
    {
        let Some(cluster_id) = status.cluster_id else {
            continue;
        };
        match &common {
            None => {
                let record = BootstrapRequest {
                    cluster_id,
                    voters: status.voters.clone(),
                    metadata_version: status.metadata_version,
                };
                common = Some((status.controller_id.0, record));
            }
            Some((first, record)) if record.cluster_id != cluster_id => {
                return Err(BootstrapError::TwoClusters {
                    first: *first,
                    first_cluster: record.cluster_id,
                    second: status.controller_id.0,
                    second_cluster: cluster_id,
                });
            }
            Some(_) => {}
        }
    }
    Ok(common.map(|(_, record)| record))
}

fn new_bootstrap_record(
    config: &ControllerConfig,
    own: &BootstrapStatus,
    responses: &[VoterResponse<'_>],
) -> BootstrapRequest {
    let ours = BootstrapVoter {
        controller_id: own.controller_id,
        address: config.own_address().to_owned(),
        directory_id: own.directory_id,
    };
    let theirs = responses.iter().filter_map(|(voter, response)| {
        let status = response.as_ref().ok()?;
        Some(BootstrapVoter {
            controller_id: voter.controller_id,
            address: voter.address.clone(),
            directory_id: status.directory_id,
        })
    });
    let supported = responses
        .iter()
        .filter_map(|(_, response)| response.as_ref().ok());
    let supported = supported.map(|status| status.metadata_version);
    let metadata_version = supported.fold(own.metadata_version, MetadataVersion::min);
    let mut voters: Vec<_> = std::iter::once(ours).chain(theirs).collect();
    voters.sort_by_key(|voter| voter.controller_id);
    let cluster_id = config
        .cluster_id
        .unwrap_or_else(|| ClusterId::from_uuid(Uuid::new_v4()));
    BootstrapRequest {
        cluster_id,
        voters,
        metadata_version,
    }
}

/// Sends the bootstrap record to the other voters. A voter that misses it fetches it in its next
/// round.
async fn broadcast_bootstrap_record(
    config: &ControllerConfig,
    connector: &Connector,
    record: &BootstrapRequest,
) {
    join_all(other_voters(config).map(|voter| async move {
        let request = Request::post(paths::BOOTSTRAP)
            .headers(pinning_headers(
                connector,
                controller_name(voter.controller_id.0),
            ))
            .json(record)
            .timeout(REQUEST_TIMEOUT);
        if let Err(error) = request
            .call::<BootstrapStatus>(connector, &voter.address)
            .await
        {
            tracing::warn!(
                controller = %voter.controller_id,
                %error,
                "cannot notify a controller of the new cluster yet; it will keep polling"
            );
        }
    }))
    .await;
}

#[cfg(test)]
mod discovery_test;
