//! [`Remote`]: forwards partition requests to another broker's inter-node listener.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use http::header::CONTENT_TYPE;
use trimaran_api::replica::AppendCondition;
use trimaran_api::replica::append_stream::STREAMED_BYTES_MAX;
use trimaran_api::replica::read_stream::{LogHistory, PartitionQuery, QueryResult};
use trimaran_api::replica::{
    ABORTED, AbortedRange, AppendQuery, AppendResponse, DeleteRecordsQuery, DeleteRecordsResponse,
    HIGH_WATERMARK, LAST_STABLE, LEADER_EPOCH, LOG_START, OffsetsQuery, PartitionOffsets,
    ReadQuery, RequiredAcks,
};
use trimaran_api::rpc::{CallError, Request, Response};
use trimaran_api::{headers, paths};
use trimaran_records::RecordBatch;
use trimaran_types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, TopicIdPartition};

use super::PartitionRecords;
use super::append_stream::AppendStreams;
use super::read_stream::ReadStreams;
use crate::peer::PeerClient;

/// Extra time for the network on top of the leader's timeout, so that the leader's response arrives
/// before the caller times out.
pub(super) const NETWORK_SLACK: Duration = Duration::from_millis(500);

/// A client for forwarding requests to other brokers.
#[derive(Debug, Clone)]
pub(super) struct Remote {
    peers: PeerClient,
    appends: AppendStreams,
    reads: ReadStreams,
}

/// The target broker and partition of a forwarded request.
#[derive(Debug, Clone)]
pub(super) struct Callee {
    pub(super) broker_id: BrokerId,
    /// The epoch of the broker's registration, which changes when it restarts.
    pub(super) broker_epoch: Option<BrokerEpoch>,
    pub(super) address: String,
    pub(super) partition: TopicIdPartition,
}

impl Callee {
    fn path(&self, path: &str) -> String {
        let TopicIdPartition {
            topic_id,
            partition,
        } = self.partition;
        paths::fill(path, &[&topic_id, &partition])
    }

    fn mismatched_response(&self) -> CallError {
        CallError::Unreadable {
            address: self.address.clone(),
            cause: "the response belongs to another kind of query".to_owned(),
        }
    }
}

impl Remote {
    pub(super) fn new(peers: PeerClient) -> Self {
        Self {
            appends: AppendStreams::new(peers.clone()),
            reads: ReadStreams::new(peers.clone()),
            peers,
        }
    }

    pub(super) fn append<'a>(
        &'a self,
        callee: &'a Callee,
        batches: &'a [RecordBatch],
        acks: RequiredAcks,
        condition: Option<AppendCondition>,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<AppendResponse, CallError>> {
        Box::pin(async move {
            let batches = concatenate(batches);
            if batches.len() <= STREAMED_BYTES_MAX && condition.is_none() {
                return self.appends.append(callee, batches, acks, timeout).await;
            }
            let query = AppendQuery {
                acks,
                expected_offset: condition.map(|condition| condition.offset),
                expected_leader_epoch: condition.and_then(|condition| condition.leader_epoch),
                timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            };
            let request = Request::post(callee.path(paths::PARTITION_APPEND))
                .query(&query)
                .header(CONTENT_TYPE, headers::RECORD_BATCHES)
                .timeout(timeout.saturating_add(NETWORK_SLACK))
                .body(batches);
            self.peers
                .call(callee.broker_id, &callee.address, request)
                .await
        })
    }

    pub(super) fn read<'a>(
        &'a self,
        callee: &'a Callee,
        query: &'a ReadQuery,
    ) -> BoxFuture<'a, Result<PartitionRecords, CallError>> {
        Box::pin(async move {
            let limit = Duration::from_millis(query.wait_ms).saturating_add(NETWORK_SLACK * 4);
            let response = self
                .reads
                .query(callee, PartitionQuery::Records(query.clone()), limit);
            match response.await? {
                Some((QueryResult::Records { bounds, aborted }, bytes)) => Ok(PartitionRecords {
                    bytes,
                    high_watermark: bounds.high_watermark,
                    last_stable: bounds.last_stable,
                    aborted,
                    log_start: bounds.log_start,
                    lost_from: None,
                    leader_epoch: bounds.leader_epoch,
                }),
                Some(_) => Err(callee.mismatched_response()),
                None => Box::pin(self.read_without_stream(callee, query, limit)).await,
            }
        })
    }

    /// Reads from a leader of an earlier release, which takes a connection for each read.
    async fn read_without_stream(
        &self,
        callee: &Callee,
        query: &ReadQuery,
        limit: Duration,
    ) -> Result<PartitionRecords, CallError> {
        let timed_out = |_| CallError::TimedOut {
            address: callee.address.clone(),
        };
        let request = Request::get(callee.path(paths::PARTITION_READ));
        let response = self
            .peers
            .send(callee.broker_id, &callee.address, request.query(query));
        let response = tokio::time::timeout(limit, response).await;
        let mut response = response.map_err(timed_out)??;
        let bounds = parse_log_headers(&response).ok_or_else(|| CallError::Unreadable {
            address: callee.address.clone(),
            cause: "the read response lacks its offset headers".to_owned(),
        })?;
        let aborted_count = parse_header(&response, ABORTED).unwrap_or(0);
        let last_stable = parse_header(&response, LAST_STABLE).map(Offset);
        // The first batch is always whole, however large it is.
        let mut bytes = response.bytes_unless_stalled(NETWORK_SLACK * 4).await?;
        let (high_watermark, log_start, leader_epoch) = bounds;
        let aborted = take_aborted(&mut bytes, aborted_count);
        Ok(PartitionRecords {
            aborted: aborted.ok_or_else(|| CallError::Unreadable {
                address: callee.address.clone(),
                cause: "the read response is truncated".to_owned(),
            })?,
            bytes,
            high_watermark,
            last_stable: last_stable.unwrap_or(high_watermark),
            log_start,
            lost_from: None,
            leader_epoch,
        })
    }

    pub(super) async fn delete_records(
        &self,
        callee: &Callee,
        before: Offset,
        timeout: Duration,
    ) -> Result<DeleteRecordsResponse, CallError> {
        let query = DeleteRecordsQuery {
            before,
            timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
        };
        let request = Request::post(callee.path(paths::PARTITION_DELETE_RECORDS))
            .query(&query)
            .timeout(timeout.saturating_add(NETWORK_SLACK));
        self.peers
            .call(callee.broker_id, &callee.address, request)
            .await
    }

    pub(super) async fn history(
        &self,
        callee: &Callee,
        timeout: Duration,
    ) -> Result<LogHistory, CallError> {
        match self
            .reads
            .query(callee, PartitionQuery::Epochs, timeout)
            .await?
        {
            Some((QueryResult::Epochs(history), _)) => Ok(history),
            _ => Err(callee.mismatched_response()),
        }
    }

    pub(super) async fn offsets(
        &self,
        callee: &Callee,
        query: OffsetsQuery,
        timeout: Duration,
    ) -> Result<PartitionOffsets, CallError> {
        let response = self
            .reads
            .query(callee, PartitionQuery::Offsets(query), timeout);
        match response.await? {
            Some((QueryResult::Offsets(offsets), _)) => return Ok(offsets),
            Some(_) => return Err(callee.mismatched_response()),
            // The leader runs an earlier release.
            None => {}
        }
        let request = Request::get(callee.path(paths::PARTITION_OFFSETS))
            .query(&query)
            .timeout(timeout.saturating_add(NETWORK_SLACK));
        self.peers
            .call(callee.broker_id, &callee.address, request)
            .await
    }
}

fn parse_header<T: std::str::FromStr>(response: &Response, header: &str) -> Option<T> {
    response.headers().get(header)?.to_str().ok()?.parse().ok()
}

fn parse_log_headers(response: &Response) -> Option<(Offset, Offset, LeaderEpoch)> {
    Some((
        Offset(parse_header(response, HIGH_WATERMARK)?),
        Offset(parse_header(response, LOG_START)?),
        LeaderEpoch(parse_header(response, LEADER_EPOCH)?),
    ))
}

/// Splits off the list of aborted transactions that precedes the records.
fn take_aborted(bytes: &mut Bytes, count: usize) -> Option<Vec<AbortedRange>> {
    let length = count.checked_mul(AbortedRange::BYTES)?;
    if length > bytes.len() {
        return None;
    }
    let aborted = bytes.split_to(length);
    aborted
        .chunks(AbortedRange::BYTES)
        .map(AbortedRange::decode)
        .collect()
}

/// Concatenates the batches. A single batch is not copied.
fn concatenate(batches: &[RecordBatch]) -> Bytes {
    if let [only] = batches {
        return only.bytes().clone();
    }
    let total = batches.iter().map(|batch| batch.bytes().len()).sum();
    let mut bytes = BytesMut::with_capacity(total);
    for batch in batches {
        bytes.extend_from_slice(batch.bytes());
    }
    bytes.freeze()
}
