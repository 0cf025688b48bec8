//! `/topics/{topic}/partitions/{partition}/offsets`: a partition's start and end offsets, and
//! offset lookup by timestamp.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use trimaran_api::ApiError;
use trimaran_api::rest::{OffsetsAtTimeV2, OffsetsV2};

use super::records::parse_isolation;
use super::time_query::parse_timestamp_query;
use crate::rest::HttpResult;
use crate::rest::app::ClientService;
use crate::rest::content_type::V2;
use crate::rest::path_params::{PathParams, partition_index, topic_name};
use crate::rest::query::QueryArgs;
use crate::rest::topic_lookup::{self, UNKNOWN_TOPIC};

/// Returns the leader's log start offset and its end offset for the requested isolation level. With
/// `timestamp=`, also returns the first record at or after that time; with `timestamp=max`, the
/// record with the largest timestamp.
pub(in crate::rest) async fn offsets(
    ClientService(service): ClientService,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let name = topic_name(path.at(0))?;
    let index = partition_index(path.at(1))?;
    let (timestamp_query, isolation) = (parse_timestamp_query(&query)?, parse_isolation(&query)?);
    let topic = topic_lookup::resolve_topic(&service, &name, UNKNOWN_TOPIC).await?;
    let partition = topic.partition(index)?;
    let leader_offsets = service.router().offsets(partition, timestamp_query).await?;
    let end = leader_offsets.end_for(isolation);
    let bounds = OffsetsV2 {
        beginning_offset: leader_offsets.log_start,
        end_offset: end,
    };
    // Hide a match that is not yet visible at this isolation level.
    let matched = leader_offsets.found.filter(|matched| matched.offset < end);
    let body = match timestamp_query {
        None => serde_json::to_vec(&bounds),
        Some(_) => serde_json::to_vec(&OffsetsAtTimeV2 {
            bounds,
            offset: matched.map(|matched| matched.offset),
            timestamp: matched.map(|matched| matched.timestamp),
        }),
    };
    let bytes = body.map_err(|error| ApiError::new(500, error.to_string()))?;
    Ok(([(CONTENT_TYPE, V2)], bytes).into_response())
}
