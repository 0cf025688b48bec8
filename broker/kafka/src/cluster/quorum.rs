//! `DescribeQuorum` (55) returns the metadata log position of each controller and broker (KIP-595).
//! `AddRaftVoter` (80) and `RemoveRaftVoter` (81) change the voters (KIP-853).

use trimaran_broker_ops::wall_clock;
use trimaran_kafka_admin::quorum::{
    describe_response, error_response, parse_addition, parse_removal, reject_other_logs,
};
use trimaran_kafka_wire::cluster::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use trimaran_kafka_wire::cluster::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse,
};
use trimaran_kafka_wire::cluster::remove_raft_voter::{
    RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};
use trimaran_security::acl::Operation;

use super::reject_if_denied;
use crate::error::error_fields;
use crate::{Context, Request, ResponseError};

pub(super) async fn describe(
    context: &Context,
    request: Request<DescribeQuorumRequest>,
) -> DescribeQuorumResponse {
    if let Err(denial) = reject_if_denied(context, &request, Operation::Describe) {
        return error_response(denial);
    }
    if let Some(rejection) = reject_other_logs(&request.body) {
        return rejection;
    }
    match context.ops.cluster.describe_quorum(&request.context).await {
        Ok(quorum) => describe_response(&quorum, wall_clock::now().0),
        Err(error) => error_response(error.into()),
    }
}

/// Responds after the commit, even if the request's `ack_when_committed` allows an earlier response.
pub(super) async fn add_voter(
    context: &Context,
    request: Request<AddRaftVoterRequest>,
) -> AddRaftVoterResponse {
    let (error_code, error_message) = error_fields(&try_add_voter(context, &request).await);
    AddRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    }
}

async fn try_add_voter(
    context: &Context,
    request: &Request<AddRaftVoterRequest>,
) -> Result<(), ResponseError> {
    reject_if_denied(context, request, Operation::Alter)?;
    let (change, directory_id) = parse_addition(&request.body, context.ops.metadata.cluster_id())?;
    context
        .ops
        .cluster
        .add_controller(&request.context, &change, Some(directory_id))
        .await?;
    Ok(())
}

pub(super) async fn remove_voter(
    context: &Context,
    request: Request<RemoveRaftVoterRequest>,
) -> RemoveRaftVoterResponse {
    let (error_code, error_message) = error_fields(&try_remove_voter(context, &request).await);
    RemoveRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    }
}

async fn try_remove_voter(
    context: &Context,
    request: &Request<RemoveRaftVoterRequest>,
) -> Result<(), ResponseError> {
    reject_if_denied(context, request, Operation::Alter)?;
    let (change, directory_id) = parse_removal(&request.body, context.ops.metadata.cluster_id())?;
    context
        .ops
        .cluster
        .remove_controller(&request.context, change, Some(directory_id))
        .await?;
    Ok(())
}
