//! `/topics/{topic}/partitions/{partition}/offsets`: a partition's start and end offsets, and
//! offset lookup by timestamp.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use trimaran_api::ApiError;
use trimaran_api::rest::{OffsetsAtTimeV2, OffsetsV2};

use super::records::parse_isolation;
use super::time_query::parse_timestamp_query;
use crate::ops::records::OffsetQuery;
use crate::rest::content_type::V2;
use crate::rest::params::{PathParams, QueryArgs, partition_index, topic_name};
use crate::rest::{Caller, HttpResult};

/// Returns the leader's log start offset and its end offset for the requested isolation level. With
/// `timestamp=`, also returns the first record at or after that time; with `timestamp=max`, the
/// record with the largest timestamp.
pub(in crate::rest) async fn offsets(
    caller: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let (topic, partition) = (topic_name(path.at(0))?, partition_index(path.at(1))?);
    let (timestamp, isolation) = (parse_timestamp_query(&query)?, parse_isolation(&query)?);
    let query = OffsetQuery {
        topic,
        partition,
        timestamp,
        isolation,
    };
    let offsets = caller.ops.query_offsets(&caller.context, query).await?;
    let bounds = OffsetsV2 {
        beginning_offset: offsets.log_start,
        end_offset: offsets.end,
    };
    let body = match timestamp {
        None => serde_json::to_vec(&bounds),
        Some(_) => serde_json::to_vec(&OffsetsAtTimeV2 {
            bounds,
            offset: offsets.found.map(|found| found.offset),
            timestamp: offsets.found.map(|found| found.timestamp),
        }),
    };
    let bytes = body.map_err(|error| ApiError::new(500, error.to_string()))?;
    Ok(([(CONTENT_TYPE, V2)], bytes).into_response())
}
