//! `…/partitions/{partition}/offset`: the start and end offsets of a partition.

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::PartitionOffsetsData;

use super::cluster_request::ClusterPath;
use super::links::Links;
use super::response::json;
use crate::ops::records::OffsetQuery;
use crate::rest::HttpResult;
use crate::rest::path_params::{partition_index, topic_name};
use crate::rest::query::QueryArgs;

/// The only supported `offset_type`.
const EARLIEST_AND_LATEST: &str = "earliest_and_latest";

/// Returns the leader's log start offset and high watermark.
pub(in crate::rest) async fn partition_offset(
    request: ClusterPath,
    query: QueryArgs,
) -> HttpResult {
    let offset_type = query.text("offset_type").unwrap_or(EARLIEST_AND_LATEST);
    if offset_type != EARLIEST_AND_LATEST {
        let truncated: String = offset_type.chars().take(64).collect();
        let message =
            format!("offset_type '{truncated}' is not supported, expected '{EARLIEST_AND_LATEST}'");
        return Err(ApiError::new(400, message).into());
    }
    let index = partition_index(request.path.at(2))?;
    let name = topic_name(request.path.at(1))?;
    let query = OffsetQuery {
        topic: name.clone(),
        partition: index,
        timestamp: None,
        isolation: Isolation::ReadUncommitted,
    };
    let caller = &request.caller;
    let offsets = caller.ops.query_offsets(&caller.context, query).await?;
    let subpath = format!("/topics/{name}/partitions/{index}/offset");
    let crn = format!("/topic={name}/partition={index}/offset_type={EARLIEST_AND_LATEST}");
    let data = PartitionOffsetsData {
        kind: "KafkaPartitionWithOffsets".to_owned(),
        metadata: Links(caller).resource(&subpath, &crn),
        cluster_id: caller.ops.cluster_id(),
        topic_name: name,
        partition_id: index,
        earliest_offset: offsets.log_start,
        latest_offset: offsets.end,
    };
    Ok(json(StatusCode::OK, &data)?)
}
