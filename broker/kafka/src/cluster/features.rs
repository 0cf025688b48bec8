//! `UpdateFeatures` (57) changes the cluster's feature levels (KIP-584, KIP-778).

use trimaran_kafka_admin::features::{parse_updates, update_response};
use trimaran_kafka_wire::cluster::update_features::{
    UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use trimaran_security::acl::Operation;

use super::reject_if_denied;
use crate::{Context, Request, ResponseError};

pub(super) async fn update(
    context: &Context,
    request: Request<UpdateFeaturesRequest>,
) -> UpdateFeaturesResponse {
    let result = apply_updates(context, &request).await;
    update_response(request.body, result)
}

async fn apply_updates(
    context: &Context,
    request: &Request<UpdateFeaturesRequest>,
) -> Result<(), ResponseError> {
    reject_if_denied(context, request, Operation::Alter)?;
    let (ops, caller) = (&context.ops, &request.context);
    let (current, _) = ops.cluster.metadata_version();
    if let Some(change) = parse_updates(&request.body, current)? {
        ops.cluster.update_metadata_version(caller, &change).await?;
    }
    Ok(())
}
