//! `/topics/{topic}/partitions/{partition}/offsets`: a partition's start and end offsets, and
//! offset lookup by timestamp.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use trimaran_api::ApiError;
use trimaran_api::rest::{OffsetsAtTimeV2, OffsetsV2};
use trimaran_broker_ops::records::OffsetQuery;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs, partition_index, topic_name};
use trimaran_broker_rest_common::{Caller, HttpResult};

use super::records::parse_isolation;
use super::time_query::parse_timestamp_query;
use crate::content_type::V2;

/// Returns the leader's log start offset and its end offset for the requested isolation level. With
/// `timestamp=`, also returns the first record at or after that time; with `timestamp=max`, the
/// record with the largest timestamp.
pub(crate) async fn offsets(caller: Caller, path: PathParams, query: QueryArgs) -> HttpResult {
    let (topic, partition) = (topic_name(&path.topic)?, partition_index(&path.partition)?);
    let (timestamp, isolation) = (parse_timestamp_query(&query)?, parse_isolation(&query)?);
    let query = OffsetQuery {
        topic,
        partition,
        timestamp,
        isolation,
    };
    let offsets = caller
        .ops
        .records
        .query_offsets(&caller.context, query)
        .await?;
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
