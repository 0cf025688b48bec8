//! Wire format of a follower's fetch stream.
//!
//! In [`PIPELINED_PROTOCOL`], both sides send at any time (ADR 0049). A request starts a partition by
//! listing it both as a position and as removed. Any other position acknowledges progress. A response
//! begins with the number of requests that the leader has applied, as a u64.
//!
//! In [`PROTOCOL`], which earlier releases speak, requests and responses alternate. While the follower
//! waits for a response, it may send [`INTERRUPT`] once, and the leader then responds immediately.
//!
//! Like the [append stream](super::append_stream), it starts as a `GET` of
//! [`REPLICA_FETCH`](crate::paths::REPLICA_FETCH) that requests an upgrade to either one. Both
//! sides keep session state, so each message carries only the changes since the previous one and
//! idle partitions cost nothing (KIP-227). Frames are big-endian, each prefixed with its length as
//! a u32. A partition is encoded as a 16-byte topic id and a u32; an absent epoch is -1.
//!
//! - request: follower id u32, broker epoch u64, maximum wait in milliseconds u64, maximum bytes
//!   u64, the partition to read first, count u32; `count` positions: partition, leader epoch i32,
//!   fetch offset i64, flushed end offset i64, last fetched epoch i32, log start offset i64; then,
//!   until the end of the frame, the partitions to remove from the session. If the last of them is
//!   all zeros, the follower serves consumers; an earlier release ignores it as an unknown partition;
//! - response: count u32; `count` results: partition, Kafka error code i16 (0 for none), high
//!   watermark i64, log start offset i64, diverging epoch i32, its end offset i64, size of the
//!   records u32; then the records of all results.

use bytes::{Buf, BufMut as _, Bytes, BytesMut, TryGetError};
use trimaran_types::replica::StreamedResponse;
use trimaran_types::{
    BrokerEpoch, BrokerId, KafkaError, LeaderEpoch, Offset, PartitionIndex, TopicId,
    TopicIdPartition,
};

use super::frame::LENGTH_BYTES;
use super::{
    DivergingEpoch, FetchPartition, FetchPartitionResult, IncrementalFetchRequest,
    ReplicaFetchResponse,
};

/// The protocol name in the `Upgrade` headers. A change to the frame format requires a new name.
pub const PIPELINED_PROTOCOL: &str = "trimaran-fetch-3";
/// The protocol in which requests and responses alternate.
pub const PROTOCOL: &str = "trimaran-fetch-2";

/// Maximum number of partitions per stream. It exceeds what any broker will host.
const PARTITIONS_MAX: usize = 1 << 18;

/// An empty frame that makes the leader respond immediately. It is ignored if the response has
/// already been sent.
pub const INTERRUPT: [u8; LENGTH_BYTES] = [0; LENGTH_BYTES];

const PARTITION_BYTES: usize = 16 + 4;
const NO_EPOCH: i32 = -1;

/// A malformed fetch request or response. The stream must be closed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FetchFrameError {
    /// The frame is too short to hold its fields.
    #[error("truncated frame: {0}")]
    TooShort(#[from] TryGetError),
    /// The session would exceed the partition limit.
    #[error("fetch session has {partitions} partitions, the limit is {PARTITIONS_MAX}")]
    TooManyPartitions {
        /// The number of partitions in the session.
        partitions: usize,
    },
}

/// Appends the encoded request to `out`.
pub fn encode_request(request: &IncrementalFetchRequest, out: &mut BytesMut) {
    let frame_start = out.len();
    out.put_u32(0);
    out.put_u32(request.replica_id.0);
    out.put_u64(request.broker_epoch.0);
    out.put_u64(request.wait_ms);
    out.put_u64(request.bytes_max as u64);
    encode_partition(out, request.first_partition.unwrap_or(NO_PARTITION));
    encode_count(out, request.changed.len());
    for position in &request.changed {
        encode_position(out, position);
    }
    for partition in &request.removed {
        encode_partition(out, *partition);
    }
    if request.serves_consumers {
        encode_partition(out, NO_PARTITION);
    }
    set_length(out, frame_start, 0);
}

/// Decodes a request from a follower whose session already has `session_partitions` partitions.
///
/// # Errors
/// Fails if the frame is truncated or the session would exceed the partition limit.
pub fn decode_request(
    mut frame: Bytes,
    session_partitions: usize,
) -> Result<IncrementalFetchRequest, FetchFrameError> {
    let replica_id = BrokerId(frame.try_get_u32()?);
    let broker_epoch = BrokerEpoch(frame.try_get_u64()?);
    let wait_ms = frame.try_get_u64()?;
    let bytes_max = usize::try_from(frame.try_get_u64()?).unwrap_or(usize::MAX);
    let first = decode_partition(&mut frame)?;
    let mut changed = Vec::new();
    for _ in 0..frame.try_get_u32()? {
        changed.push(decode_position(&mut frame)?);
    }
    let mut removed = Vec::new();
    while frame.has_remaining() {
        removed.push(decode_partition(&mut frame)?);
    }
    let serves_consumers = removed.pop_if(|last| *last == NO_PARTITION).is_some();
    let partitions = session_partitions.saturating_add(changed.len());
    if partitions > PARTITIONS_MAX {
        return Err(FetchFrameError::TooManyPartitions { partitions });
    }
    Ok(IncrementalFetchRequest {
        replica_id,
        broker_epoch,
        wait_ms,
        bytes_max,
        first_partition: (first != NO_PARTITION).then_some(first),
        changed,
        removed,
        serves_consumers,
    })
}

/// A partition that cannot exist. It stands for no first partition, and marks a follower that serves
/// consumers.
const NO_PARTITION: TopicIdPartition = TopicIdPartition {
    topic_id: TopicId::from_uuid(uuid::Uuid::nil()),
    partition: PartitionIndex(0),
};

/// Appends the encoded response, without its records, to `out`. The caller must then send the
/// records of all results in order.
pub fn encode_response_header(response: &ReplicaFetchResponse, out: &mut BytesMut) {
    let frame_start = out.len();
    out.put_u32(0);
    encode_results(response, out, frame_start);
}

/// Like [`encode_response_header`], for [`PIPELINED_PROTOCOL`].
pub fn encode_streamed_header(streamed: &StreamedResponse, out: &mut BytesMut) {
    let frame_start = out.len();
    out.put_u32(0);
    out.put_u64(streamed.requests_applied);
    encode_results(&streamed.response, out, frame_start);
}

fn encode_results(response: &ReplicaFetchResponse, out: &mut BytesMut, frame_start: usize) {
    encode_count(out, response.partitions.len());
    let mut records = 0;
    for result in &response.partitions {
        encode_partition(out, result.partition);
        out.put_i16(result.error.map_or(0, KafkaError::code));
        out.put_i64(result.high_watermark.0);
        out.put_i64(result.log_start.0);
        let diverging = result.diverging;
        out.put_i32(diverging.map_or(NO_EPOCH, |divergence| divergence.epoch.0));
        out.put_i64(diverging.map_or(0, |divergence| divergence.end_offset.0));
        encode_count(out, result.records.len());
        records += result.records.len();
    }
    set_length(out, frame_start, records);
}

/// Decodes a response. The records share the memory of `frame`.
///
/// # Errors
/// Fails if the frame is truncated.
pub fn decode_response(mut frame: Bytes) -> Result<ReplicaFetchResponse, FetchFrameError> {
    let mut partitions = Vec::new();
    let mut lengths = Vec::new();
    for _ in 0..frame.try_get_u32()? {
        let partition = decode_partition(&mut frame)?;
        let error = frame.try_get_i16()?;
        let (high_watermark, log_start) = (frame.try_get_i64()?, frame.try_get_i64()?);
        let epoch = decode_epoch(&mut frame)?;
        let end_offset = Offset(frame.try_get_i64()?);
        lengths.push(usize::try_from(frame.try_get_u32()?).unwrap_or(usize::MAX));
        partitions.push(FetchPartitionResult {
            partition,
            error: (error != 0).then(|| error_from_code(error)),
            high_watermark: Offset(high_watermark),
            log_start: Offset(log_start),
            diverging: epoch.map(|epoch| DivergingEpoch { epoch, end_offset }),
            records: Bytes::new(),
        });
    }
    for (result, length) in partitions.iter_mut().zip(lengths) {
        if length > frame.len() {
            let (requested, available) = (length, frame.len());
            let missing = TryGetError {
                requested,
                available,
            };
            return Err(missing.into());
        }
        result.records = frame.split_to(length);
    }
    Ok(ReplicaFetchResponse { partitions })
}

/// Like [`decode_response`], for [`PIPELINED_PROTOCOL`].
///
/// # Errors
/// Fails if the frame is truncated.
pub fn decode_streamed(mut frame: Bytes) -> Result<StreamedResponse, FetchFrameError> {
    Ok(StreamedResponse {
        requests_applied: frame.try_get_u64()?,
        response: decode_response(frame)?,
    })
}

fn error_from_code(code: i16) -> KafkaError {
    let mut all = KafkaError::ALL.iter();
    let matching = all.find(|error| error.code() == code);
    matching.copied().unwrap_or(KafkaError::UnknownServerError)
}

fn encode_position(out: &mut BytesMut, position: &FetchPartition) {
    encode_partition(out, position.partition);
    out.put_i32(position.current_leader_epoch.0);
    out.put_i64(position.fetch_offset.0);
    out.put_i64(position.flushed_end.0);
    out.put_i32(
        position
            .last_fetched_epoch
            .map_or(NO_EPOCH, |epoch| epoch.0),
    );
    out.put_i64(position.log_start.0);
}

fn decode_position(frame: &mut Bytes) -> Result<FetchPartition, TryGetError> {
    Ok(FetchPartition {
        partition: decode_partition(frame)?,
        current_leader_epoch: LeaderEpoch(frame.try_get_i32()?),
        fetch_offset: Offset(frame.try_get_i64()?),
        flushed_end: Offset(frame.try_get_i64()?),
        last_fetched_epoch: decode_epoch(frame)?,
        log_start: Offset(frame.try_get_i64()?),
    })
}

fn decode_epoch(frame: &mut Bytes) -> Result<Option<LeaderEpoch>, TryGetError> {
    let epoch = frame.try_get_i32()?;
    Ok((epoch != NO_EPOCH).then_some(LeaderEpoch(epoch)))
}

fn encode_partition(out: &mut BytesMut, partition: TopicIdPartition) {
    out.reserve(PARTITION_BYTES);
    out.put_slice(partition.topic_id.as_uuid().as_bytes());
    out.put_u32(partition.partition.0);
}

fn decode_partition(frame: &mut Bytes) -> Result<TopicIdPartition, TryGetError> {
    Ok(TopicIdPartition {
        topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(frame.try_get_u128()?)),
        partition: PartitionIndex(frame.try_get_u32()?),
    })
}

/// Encodes a length or count. Real values are far below 4 GiB, and the peer rejects a frame whose
/// length is wrong.
fn encode_count(out: &mut BytesMut, count: usize) {
    out.put_u32(u32::try_from(count).unwrap_or(u32::MAX));
}

/// Fills in the length prefix of the frame at `frame_start`, including `trailing_bytes` that the
/// caller sends later.
fn set_length(out: &mut BytesMut, frame_start: usize, trailing_bytes: usize) {
    let length = out.len() - frame_start - LENGTH_BYTES + trailing_bytes;
    let length = u32::try_from(length).unwrap_or(u32::MAX);
    out[frame_start..frame_start + LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(number: u32) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(7)),
            partition: PartitionIndex(number),
        }
    }

    fn fetch_request(changed: &[(u32, i64)], removed: &[u32]) -> IncrementalFetchRequest {
        let position = |&(number, offset): &(u32, i64)| FetchPartition {
            partition: partition(number),
            current_leader_epoch: LeaderEpoch(2),
            fetch_offset: Offset(offset),
            flushed_end: Offset(offset / 2),
            last_fetched_epoch: (offset > 0).then_some(LeaderEpoch(1)),
            log_start: Offset(0),
        };
        IncrementalFetchRequest {
            replica_id: BrokerId(3),
            broker_epoch: BrokerEpoch(41),
            wait_ms: 500,
            bytes_max: 1_000_000,
            first_partition: changed.first().map(|(first, _)| partition(*first)),
            changed: changed.iter().map(position).collect(),
            removed: removed.iter().copied().map(partition).collect(),
            serves_consumers: false,
        }
    }

    fn frame(wire: &BytesMut) -> Bytes {
        let length = u32::from_be_bytes(*wire.first_chunk().unwrap());
        assert_eq!(length as usize, wire.len() - LENGTH_BYTES);
        Bytes::copy_from_slice(&wire[LENGTH_BYTES..])
    }

    #[test]
    fn requests_round_trip_and_truncated_or_oversized_ones_are_rejected() {
        for (changed, removed) in [
            (&[(1, 0), (2, 5), (4, 9)][..], &[][..]),
            (&[(4, 10)], &[1, 3]),
            (&[], &[2]),
            (&[], &[]),
        ] {
            let (request, mut wire) = (fetch_request(changed, removed), BytesMut::new());
            encode_request(&request, &mut wire);
            let frame = frame(&wire);
            assert_eq!(decode_request(frame.clone(), 0), Ok(request));
            let truncated = decode_request(frame.slice(..frame.len() - 1), 0);
            assert!(matches!(truncated, Err(FetchFrameError::TooShort(_))));
        }
        let mut wire = BytesMut::new();
        encode_request(&fetch_request(&[(1, 0)], &[]), &mut wire);
        let partitions = PARTITIONS_MAX + 1;
        let rejected = decode_request(frame(&wire), PARTITIONS_MAX);
        assert_eq!(
            rejected,
            Err(FetchFrameError::TooManyPartitions { partitions })
        );
    }

    #[test]
    fn consumer_marker_is_encoded_as_the_removal_of_an_unknown_partition() {
        let encode = |request: &IncrementalFetchRequest| {
            let mut wire = BytesMut::new();
            encode_request(request, &mut wire);
            frame(&wire)
        };
        let mut plain = fetch_request(&[(4, 10)], &[1]);
        let marked = IncrementalFetchRequest {
            serves_consumers: true,
            ..plain.clone()
        };
        plain.removed.push(NO_PARTITION);
        assert_eq!(encode(&marked), encode(&plain));
        assert_eq!(decode_request(encode(&marked), 0), Ok(marked));
    }

    #[test]
    fn request_encoding_is_stable() {
        let mut wire = BytesMut::new();
        encode_request(&fetch_request(&[(5, 6)], &[]), &mut wire);
        let text: String = wire.iter().map(|byte| format!("{byte:02x}")).collect();
        let partition = "0000000000000000000000000000000700000005";
        let expected = [
            "0000006800000003000000000000002900000000000001f400000000000f4240",
            partition,
            "00000001",
            partition,
            "0000000200000000000000060000000000000003000000010000000000000000",
        ];
        assert_eq!(text, expected.concat());
    }

    #[test]
    fn responses_round_trip_with_records_and_truncated_ones_are_rejected() {
        let result = |number, error, diverging, records: &'static str| FetchPartitionResult {
            partition: partition(number),
            error,
            high_watermark: Offset(12),
            log_start: Offset(3),
            diverging,
            records: Bytes::from_static(records.as_bytes()),
        };
        let diverging = DivergingEpoch {
            epoch: LeaderEpoch(0),
            end_offset: Offset(8),
        };
        let response = ReplicaFetchResponse {
            partitions: vec![
                result(1, None, None, "first"),
                result(2, Some(KafkaError::NotLeaderOrFollower), None, ""),
                result(3, None, Some(diverging), ""),
                result(4, None, None, "last"),
            ],
        };
        let mut wire = BytesMut::new();
        encode_response_header(&response, &mut wire);
        for result in &response.partitions {
            wire.put_slice(&result.records);
        }
        let frame = frame(&wire);
        assert_eq!(decode_response(frame.clone()), Ok(response));
        for length in 0..frame.len() {
            let truncated = decode_response(frame.slice(..length));
            assert!(
                matches!(truncated, Err(FetchFrameError::TooShort(_))),
                "{length}"
            );
        }
    }
}
