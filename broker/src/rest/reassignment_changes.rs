//! Forwards partition reassignments to the controllers, and responds once this broker's metadata
//! includes them.

use trimaran_api::controller::{ReassignRequest, ReassignResponse};
use trimaran_api::{ApiError, paths};
use trimaran_metadata::MetadataImage;

use super::{Ops, admin};

/// Starts or cancels reassignments atomically, and returns once the change is committed.
pub(crate) async fn reassign(
    service: &Ops,
    request: &ReassignRequest,
) -> Result<ReassignResponse, ApiError> {
    let response: ReassignResponse = admin::post(service, paths::REASSIGNMENTS, request).await?;
    let is_applied = |image: &MetadataImage| {
        response.partitions.iter().all(|change| {
            let state = image.partition(change.partition);
            state.is_none_or(|state| state.partition_epoch >= change.partition_epoch)
        })
    };
    service.wait_for_metadata(is_applied).await;
    Ok(response)
}
