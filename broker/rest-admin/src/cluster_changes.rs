//! Handlers that change the cluster's features and members, and that plan a rebalance. Their paths
//! are next to those of the corresponding views.

use trimaran_api::controller::{
    AddControllerRequest, RemoveBrokerRequest, RemoveControllerRequest, TransferLeadershipRequest,
    UpdateFeaturesRequest,
};
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::{QueryArgs, bad_request};
use trimaran_broker_rest_common::strict_body::StrictBody;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_types::BrokerId;

/// Switches the cluster to another `metadata.version`.
pub(super) async fn update_features(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<UpdateFeaturesRequest>,
) -> HttpResult {
    json_response(
        &ops.cluster
            .update_metadata_version(&context, &request)
            .await?,
    )
}

/// Transfers the quorum leadership to another controller.
pub(super) async fn transfer_leadership(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<TransferLeadershipRequest>,
) -> HttpResult {
    json_response(
        &ops.cluster
            .transfer_quorum_leadership(&context, request)
            .await?,
    )
}

/// Adds a controller to the quorum as a voter.
pub(super) async fn add_controller(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<AddControllerRequest>,
) -> HttpResult {
    json_response(&ops.cluster.add_controller(&context, &request, None).await?)
}

/// Removes a controller from the quorum.
pub(super) async fn remove_controller(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<RemoveControllerRequest>,
) -> HttpResult {
    json_response(
        &ops.cluster
            .remove_controller(&context, request, None)
            .await?,
    )
}

/// Unregisters a broker.
pub(super) async fn handle_remove_broker(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<RemoveBrokerRequest>,
) -> HttpResult {
    json_response(&ops.cluster.remove_broker(&context, &request).await?)
}

/// Returns a plan for balancing partitions across the brokers.
pub(super) async fn plan_rebalance(
    Caller { ops, context, .. }: Caller,
    query: QueryArgs,
) -> HttpResult {
    let without = match query.number("without")? {
        None => None,
        Some(id) => Some(BrokerId(u32::try_from(id).map_err(|_| {
            bad_request(format!("'without' = '{id}' is not a broker id"))
        })?)),
    };
    json_response(&ops.cluster.plan_rebalance(&context, without).await?)
}
