//! Reports the progress of this broker's replicas under reassignment to another broker, which
//! requests it on behalf of a client.

use axum::Json;
use trimaran_api::replica::ReplicaSize;

use crate::rest::app::InterNodeService;

/// Returns the sizes of the local replicas of partitions that are being reassigned.
pub(super) async fn replica_sizes(
    InterNodeService(service): InterNodeService,
) -> Json<Vec<ReplicaSize>> {
    Json(service.router().local().reassigning_replicas())
}
