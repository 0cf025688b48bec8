//! Forwards leader elections to the controllers, and responds once this broker's metadata includes
//! the new leaders.

use trimaran_api::controller::{ElectLeadersRequest, ElectLeadersResponse};
use trimaran_api::{ApiError, paths};

use super::{Ops, admin};

/// Elects a leader for each requested partition where an election is possible.
pub(crate) async fn elect_leaders(
    service: &Ops,
    request: &ElectLeadersRequest,
) -> Result<ElectLeadersResponse, ApiError> {
    let elected: ElectLeadersResponse = admin::post(service, paths::LEADERS, request).await?;
    let end = elected.metadata_end;
    service
        .wait_for_metadata(|image| image.position.next_offset >= end)
        .await;
    Ok(elected)
}
