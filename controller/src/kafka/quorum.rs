//! `DescribeQuorum` (55), `AddRaftVoter` (80) and `RemoveRaftVoter` (81).

use std::time::{Duration, UNIX_EPOCH};

use trimaran_api::controller::{BootstrapStatus, BrokersResponse};
use trimaran_api::{paths, rpc};
use trimaran_kafka_admin::quorum::{
    QuorumDescription, check_addable, check_identity, check_removable, describe_response,
    error_response, parse_addition, parse_removal, reject_other_logs,
};
use trimaran_kafka_admin::{ResponseError, error_fields};
use trimaran_kafka_wire::cluster::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use trimaran_kafka_wire::cluster::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse,
};
use trimaran_kafka_wire::cluster::remove_raft_voter::{
    RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};

use super::context::Context;
use crate::config::{controller_name, pinning_headers};

/// The timeout for querying the identity of a new controller.
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(2);

/// Only the active controller responds, because only it knows the positions of the others.
pub(super) async fn describe(
    context: &Context,
    request: &DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    try_describe(context, request)
        .await
        .unwrap_or_else(error_response)
}

async fn try_describe(
    context: &Context,
    request: &DescribeQuorumRequest,
) -> Result<DescribeQuorumResponse, ResponseError> {
    let (node, status) = context.authorize_on_active().await?;
    if let Some(rejection) = reject_other_logs(request) {
        return Ok(rejection);
    }
    let BrokersResponse { brokers } = context.get(paths::BROKERS).await?;
    let position = node.raft.published().image().position;
    let now = trimaran_runtime::wall_clock().duration_since(UNIX_EPOCH);
    let now = i64::try_from(now.unwrap_or_default().as_millis()).unwrap_or(i64::MAX);
    let quorum = QuorumDescription {
        status,
        brokers,
        position,
    };
    Ok(describe_response(&quorum, now))
}

pub(super) async fn add_voter(
    context: &Context,
    request: &AddRaftVoterRequest,
) -> AddRaftVoterResponse {
    let (error_code, error_message) = error_fields(&try_add_voter(context, request).await);
    AddRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    }
}

async fn try_add_voter(
    context: &Context,
    request: &AddRaftVoterRequest,
) -> Result<(), ResponseError> {
    let (node, status) = context.authorize_on_active().await?;
    let (change, directory_id) = parse_addition(request, status.cluster_id)?;
    let (id, address) = (change.controller_id, change.address.as_str());
    check_addable(&status, id)?;
    let query = rpc::Request::get(paths::BOOTSTRAP)
        .headers(pinning_headers(&node.connector, controller_name(id.0)))
        .timeout(IDENTITY_TIMEOUT);
    let identity = query
        .call::<BootstrapStatus>(&node.connector, address)
        .await;
    let identity = identity.inspect_err(|error| {
        tracing::info!(controller = %id, address, %error, "cannot add the controller yet");
    });
    check_identity(&change, directory_id, identity.ok())?;
    context.post(paths::QUORUM_ADD, change).await.map(drop)
}

pub(super) async fn remove_voter(
    context: &Context,
    request: &RemoveRaftVoterRequest,
) -> RemoveRaftVoterResponse {
    let result = async {
        let (_, status) = context.authorize_on_active().await?;
        let (change, directory_id) = parse_removal(request, status.cluster_id)?;
        check_removable(&status, change.controller_id, directory_id)?;
        context.post(paths::QUORUM_REMOVE, change).await
    };
    let (error_code, error_message) = error_fields(&result.await);
    RemoveRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    }
}
