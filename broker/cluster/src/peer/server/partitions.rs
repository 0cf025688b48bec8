//! Handles the reads, offset queries and deletions that another broker forwards to this broker as the
//! partition leader, and other nodes' queries about leaderships and log ends.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::extract::{Query, State};
use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use bytes::Bytes;
use trimaran_api::replica::read_stream::LogHistory;
use trimaran_api::replica::{
    ABORTED, AbortedRange, DeleteRecordsQuery, DeleteRecordsResponse, HIGH_WATERMARK, LAST_STABLE,
    LEADER_EPOCH, LOG_START, LeadershipsQuery, LeadershipsResponse, OffsetsQuery, PartitionOffsets,
    ReadQuery, ReplicaEnd,
};
use trimaran_api::{ApiError, headers, paths};
use trimaran_data_plane::partition::{PartitionError, PartitionRecords};
use trimaran_data_plane::replicas::Replicas;
use trimaran_types::TopicIdPartition;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use super::caller::CallingBroker;
use super::error::PeerResult;
use super::{PartitionPath, PeerServer, TIMEOUT_MAX, msgpack_response, parse_partition};
use crate::response_body::{budgeted_body, reserve_response};

/// Returns record batches as they are stored in the log, with the log's offsets in the response
/// headers.
pub(super) async fn read(
    State(server): State<Arc<PeerServer>>,
    path: PartitionPath,
    query: Result<Query<ReadQuery>, QueryRejection>,
) -> PeerResult {
    let broker = server.broker()?;
    let Query(query) = query?;
    let records = read_records(&broker.partitions, parse_partition(path)?, query).await?;
    let bytes = match records.aborted.is_empty() {
        true => records.bytes,
        false => prepend_aborted(&records.aborted, &records.bytes),
    };
    let share = reserve_response(&server.response_budget, bytes.len())?;
    let mut response = budgeted_body(bytes, share).into_response();
    let response_headers = response.headers_mut();
    response_headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static(headers::RECORD_BATCHES),
    );
    response_headers.insert(HIGH_WATERMARK, records.high_watermark.0.into());
    response_headers.insert(LAST_STABLE, records.last_stable.0.into());
    if !records.aborted.is_empty() {
        response_headers.insert(ABORTED, records.aborted.len().into());
    }
    response_headers.insert(LOG_START, records.log_start.0.into());
    response_headers.insert(LEADER_EPOCH, records.leader_epoch.0.into());
    Ok(response)
}

/// Encodes the aborted transactions followed by the records.
fn prepend_aborted(aborted: &[AbortedRange], records: &Bytes) -> Bytes {
    let mut bytes = Vec::with_capacity(aborted.len() * AbortedRange::BYTES + records.len());
    for transaction in aborted {
        transaction.encode(&mut bytes);
    }
    bytes.extend_from_slice(records);
    bytes.into()
}

/// Returns the offset bounds of the log and, if the query has a timestamp, the matching record.
pub(super) async fn offsets(
    State(server): State<Arc<PeerServer>>,
    path: PartitionPath,
    query: Result<Query<OffsetsQuery>, QueryRejection>,
) -> PeerResult {
    let broker = server.broker()?;
    let Query(query) = query?;
    msgpack_response(&query_offsets(&broker.partitions, parse_partition(path)?, query).await?)
}

/// Reads for another broker, within this broker's limits.
pub(super) async fn read_records(
    local: &Replicas,
    partition: TopicIdPartition,
    query: ReadQuery,
) -> Result<PartitionRecords, PartitionError> {
    let query = ReadQuery {
        bytes_max: query.bytes_max.min(READ_BYTES_MAX),
        wait_ms: query.wait_ms.min(LONG_POLL_MS_MAX),
        ..query
    };
    local.read(partition, &query).await
}

pub(super) async fn query_offsets(
    local: &Replicas,
    partition: TopicIdPartition,
    query: OffsetsQuery,
) -> Result<PartitionOffsets, PartitionError> {
    match query.log_start_only {
        true => local.offsets_with_start(partition).await,
        false => local.query_offsets(partition, query.timestamp).await,
    }
}

/// Returns the confirmed offsets of a local leader, and the epochs of the same log.
pub(in crate::peer) async fn log_history(
    local: &Replicas,
    partition: TopicIdPartition,
) -> Result<LogHistory, PartitionError> {
    let offsets = local.offsets(partition).await?;
    let epochs = local.leader_epochs(partition)?;
    if local.unconfirmed_offsets(partition)?.leader_epoch != offsets.leader_epoch {
        return Err(PartitionError::Deposed { partition });
    }
    let epochs = epochs
        .entries()
        .iter()
        .map(|entry| (entry.epoch, entry.start))
        .collect();
    Ok(LogHistory { offsets, epochs })
}

/// Deletes records from the local partition and returns the new log start offset.
pub(super) async fn delete_records(
    State(server): State<Arc<PeerServer>>,
    path: PartitionPath,
    query: Result<Query<DeleteRecordsQuery>, QueryRejection>,
) -> PeerResult {
    let broker = server.broker()?;
    let Query(query) = query?;
    let timeout = Duration::from_millis(query.timeout_ms).min(TIMEOUT_MAX);
    let local = Arc::clone(&broker.partitions);
    let log_start = local
        .delete_records(parse_partition(path)?, query.before, timeout)
        .await?;
    msgpack_response(&DeleteRecordsResponse { log_start })
}

/// Lists the partitions that the caller leads, if this broker has newer metadata than the caller.
pub(super) async fn leaderships(
    State(server): State<Arc<PeerServer>>,
    caller: CallingBroker,
    query: Result<Query<LeadershipsQuery>, QueryRejection>,
) -> PeerResult<Json<LeadershipsResponse>> {
    let broker = server.broker()?;
    let Query(query) = query?;
    caller.require(query.leader, paths::REPLICA_LEADERSHIPS)?;
    let image = Arc::clone(&broker.images.borrow());
    let newer = (image.position.next_offset > query.metadata_end).then(|| {
        let led_partitions = image.partitions_led_by(query.leader);
        led_partitions
            .map(|partition| (partition.id(), partition.state.leader_epoch))
            .collect()
    });
    Ok(Json(LeadershipsResponse { newer }))
}

/// Returns the log ends of the requested partitions that are open on this broker. A controller
/// uses them to choose a leader among the surviving replicas.
pub(super) async fn replica_ends(
    State(server): State<Arc<PeerServer>>,
    partitions: Result<Json<Vec<TopicIdPartition>>, JsonRejection>,
) -> PeerResult<Json<Vec<ReplicaEnd>>> {
    let broker = server.broker()?;
    let Json(partitions) = partitions.map_err(|error| ApiError::new(400, error.body_text()))?;
    Ok(Json(broker.partitions.replica_ends(partitions).await))
}
