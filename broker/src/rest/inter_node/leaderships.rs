//! Handles a leader's request to check whether this broker's metadata shows a newer leader.

use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use trimaran_api::replica::{LeadershipsQuery, LeadershipsResponse};

use super::partition_path::bad_query;
use crate::rest::HttpError;
use crate::rest::app::InterNodeService;

/// Lists the partitions that the caller leads, if this broker has newer metadata than the caller.
pub(super) async fn leaderships(
    InterNodeService(service): InterNodeService,
    query: Result<Query<LeadershipsQuery>, QueryRejection>,
) -> Result<Json<LeadershipsResponse>, HttpError> {
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let image = service.image();
    let newer = (image.position.next_offset > query.metadata_end).then(|| {
        let led_partitions = image.partitions_led_by(query.leader);
        led_partitions
            .map(|partition| (partition.id(), partition.state.leader_epoch))
            .collect()
    });
    Ok(Json(LeadershipsResponse { newer }))
}
