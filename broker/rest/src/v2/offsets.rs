//! `/topics/{topic}/partitions/{partition}/offsets`: a partition's start and end offsets, and
//! offset lookup by timestamp.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use trimaran_api::ApiError;
use trimaran_api::rest::{OffsetsAtTimeV2, OffsetsOfEpochV2, OffsetsV2};
use trimaran_broker_ops::records::OffsetQuery;
use trimaran_broker_rest_common::params::{
    PathParams, QueryArgs, bad_request, partition_index, topic_name,
};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_types::LeaderEpoch;

use super::records::parse_isolation;
use super::time_query::parse_timestamp_query;
use crate::content_type::V2;

/// Returns the leader's log start offset and its end offset for the requested isolation level. With
/// `timestamp=`, also returns the first record at or after that time; with `timestamp=max`, the
/// record with the largest timestamp. With `leader_epoch=`, also returns the end of that epoch.
pub(crate) async fn offsets(caller: Caller, path: PathParams, query: QueryArgs) -> HttpResult {
    let (topic, partition) = (topic_name(&path.topic)?, partition_index(&path.partition)?);
    let (timestamp, isolation) = (parse_timestamp_query(&query)?, parse_isolation(&query)?);
    let epoch = match query.text("leader_epoch").map(str::parse) {
        None => None,
        Some(Ok(epoch)) if epoch >= 0 && timestamp.is_none() => Some(LeaderEpoch(epoch)),
        Some(_) => {
            let message = "'leader_epoch' must be a non-negative integer, and excludes 'timestamp'";
            return Err(bad_request(message.to_owned()).into());
        }
    };
    let query = OffsetQuery {
        topic: topic.clone(),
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
    let body = match (timestamp, epoch) {
        (None, None) => serde_json::to_vec(&bounds),
        (None, Some(epoch)) => {
            let end = caller
                .ops
                .records
                .query_epoch_end(&caller.context, &topic, partition, epoch);
            let (epoch_end_offset, leader_epoch) = Box::pin(end).await?.unzip();
            serde_json::to_vec(&OffsetsOfEpochV2 {
                bounds,
                epoch_end_offset,
                leader_epoch,
            })
        }
        (Some(_), _) => serde_json::to_vec(&OffsetsAtTimeV2 {
            bounds,
            offset: offsets.found.map(|found| found.offset),
            timestamp: offsets.found.map(|found| found.timestamp),
        }),
    };
    let bytes = body.map_err(|error| ApiError::new(500, error.to_string()))?;
    Ok(([(CONTENT_TYPE, V2)], bytes).into_response())
}
