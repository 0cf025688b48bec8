//! Wire format of the stream that carries small appends between two brokers. Responses may arrive
//! in any order.
//!
//! The stream starts as an HTTP `GET` of [`APPEND_STREAM`](crate::paths::APPEND_STREAM) that
//! requests an upgrade to [`PROTOCOL`] and carries the usual inter-node headers. After the 101
//! response, both sides send big-endian frames, each prefixed with its length as a u32:
//!
//! - request: id u64, topic id 16 bytes, partition u32, acks i8 (Kafka's values), timeout in
//!   milliseconds u32, record batches v2;
//! - success response: id u64, 0 u8, flags u8 (1 has a base offset, 2 has an append time, 4
//!   duplicate), base offset i64, append time i64, leader epoch i32;
//! - error response: id u64, 1 u8, HTTP status u16, the error body as JSON.
//!
//! An append larger than [`STREAMED_BYTES_MAX`] is sent as a separate HTTP request, so that it
//! never blocks small appends.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use http::StatusCode;
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition};

use super::{AppendResponse, RequiredAcks};
use crate::{ApiError, ErrorBody};

/// The protocol name in the `Upgrade` headers. A change to the frame format requires a new name.
pub const PROTOCOL: &str = "trimaran-append-1";

/// Maximum size of the batches in one frame, in bytes.
pub const STREAMED_BYTES_MAX: usize = 64 * 1024;

/// Maximum frame size in bytes, excluding the length prefix.
const FRAME_BYTES_MAX: usize = STREAMED_BYTES_MAX + 1024;

const LENGTH_BYTES: usize = 4;
const REQUEST_HEADER_BYTES: usize = 8 + 16 + 4 + 1 + 4;
const SUCCESS_FRAME_BYTES: usize = 8 + 1 + 1 + 8 + 8 + 4;
const ERROR_HEADER_BYTES: usize = 8 + 1 + 2;

const KIND_SUCCESS: u8 = 0;
const KIND_ERROR: u8 = 1;
const HAS_BASE_OFFSET: u8 = 1;
const HAS_APPEND_TIME: u8 = 2;
const IS_DUPLICATE: u8 = 4;

/// A malformed frame. The stream must be closed, because the start of the next frame is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The frame exceeds the size limit.
    #[error("frame of {bytes} bytes exceeds the limit of {FRAME_BYTES_MAX}")]
    TooLong {
        /// The frame length in bytes.
        bytes: usize,
    },
    /// The frame is too short to hold its fields.
    #[error("frame of {bytes} bytes is too short for its fields")]
    TooShort {
        /// The frame length in bytes.
        bytes: usize,
    },
    /// A field has an invalid value.
    #[error("invalid frame field '{field}': {value}")]
    Field {
        /// The field name.
        field: &'static str,
        /// The invalid value.
        value: String,
    },
}

/// An append request sent to the partition leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendFrame {
    /// The correlation id, which the response echoes.
    pub id: u64,
    /// The target partition.
    pub partition: TopicIdPartition,
    /// The acknowledgements required before the leader responds.
    pub acks: RequiredAcks,
    /// How long the caller waits.
    pub timeout_ms: u32,
    /// Record batches, concatenated; at most [`STREAMED_BYTES_MAX`] bytes.
    pub batches: Bytes,
}

/// The response to one append request.
#[derive(Debug, Clone, PartialEq)]
pub struct AppendResponseFrame {
    /// The correlation id of the request.
    pub id: u64,
    /// The result of the append.
    pub result: Result<AppendResponse, ApiError>,
}

impl AppendFrame {
    /// Appends the encoded frame to `out`.
    ///
    /// # Errors
    /// Fails without writing anything if the batches exceed the frame size limit.
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), FrameError> {
        put_length(out, REQUEST_HEADER_BYTES + self.batches.len())?;
        out.put_u64(self.id);
        out.put_slice(self.partition.topic_id.as_uuid().as_bytes());
        out.put_u32(self.partition.partition.0);
        out.put_i8(match self.acks {
            RequiredAcks::All => -1,
            RequiredAcks::Leader => 1,
            RequiredAcks::None => 0,
        });
        out.put_u32(self.timeout_ms);
        out.put_slice(&self.batches);
        Ok(())
    }

    /// Removes and decodes the first frame of `input`. Returns `None` if the frame is incomplete.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid request frame.
    pub fn decode(input: &mut BytesMut) -> Result<Option<Self>, FrameError> {
        let Some(mut frame) = split_frame(input, REQUEST_HEADER_BYTES)? else {
            return Ok(None);
        };
        let id = frame.get_u64();
        let topic_id = TopicId::from_uuid(uuid::Uuid::from_u128(frame.get_u128()));
        let partition = PartitionIndex(frame.get_u32());
        let acks = match frame.get_i8() {
            -1 => RequiredAcks::All,
            1 => RequiredAcks::Leader,
            0 => RequiredAcks::None,
            other => {
                return Err(FrameError::Field {
                    field: "acks",
                    value: other.to_string(),
                });
            }
        };
        let timeout_ms = frame.get_u32();
        Ok(Some(Self {
            id,
            partition: TopicIdPartition {
                topic_id,
                partition,
            },
            acks,
            timeout_ms,
            batches: frame,
        }))
    }
}

impl AppendResponseFrame {
    /// Appends the encoded frame to `out`.
    ///
    /// # Errors
    /// Fails without writing anything if the error body exceeds the frame size limit.
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), FrameError> {
        match &self.result {
            Ok(appended) => {
                put_length(out, SUCCESS_FRAME_BYTES)?;
                out.put_u64(self.id);
                out.put_u8(KIND_SUCCESS);
                let base = appended.base_offset.map_or(0, |_| HAS_BASE_OFFSET);
                let time = appended.log_append_time.map_or(0, |_| HAS_APPEND_TIME);
                let duplicate = IS_DUPLICATE * u8::from(appended.is_duplicate);
                out.put_u8(base | time | duplicate);
                out.put_i64(appended.base_offset.map_or(0, |offset| offset.0));
                out.put_i64(appended.log_append_time.map_or(0, |time| time.0));
                out.put_i32(appended.leader_epoch.0);
            }
            Err(error) => {
                // Serialising a struct of numbers and strings cannot fail.
                let body = serde_json::to_vec(&*error.body).unwrap_or_default();
                put_length(out, ERROR_HEADER_BYTES + body.len())?;
                out.put_u64(self.id);
                out.put_u8(KIND_ERROR);
                out.put_u16(error.status.as_u16());
                out.put_slice(&body);
            }
        }
        Ok(())
    }

    /// Removes and decodes the first frame of `input`. Returns `None` if the frame is incomplete.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid response frame.
    pub fn decode(input: &mut BytesMut) -> Result<Option<Self>, FrameError> {
        let Some(mut frame) = split_frame(input, ERROR_HEADER_BYTES)? else {
            return Ok(None);
        };
        let bytes = frame.len();
        let id = frame.get_u64();
        let result = match frame.get_u8() {
            KIND_SUCCESS if bytes == SUCCESS_FRAME_BYTES => Ok(decode_success(&mut frame)),
            KIND_SUCCESS => return Err(FrameError::TooShort { bytes }),
            KIND_ERROR => Err(decode_error(&mut frame)?),
            other => {
                return Err(FrameError::Field {
                    field: "kind",
                    value: other.to_string(),
                });
            }
        };
        Ok(Some(Self { id, result }))
    }
}

fn decode_success(frame: &mut Bytes) -> AppendResponse {
    let flags = frame.get_u8();
    let (base_offset, time) = (Offset(frame.get_i64()), Timestamp(frame.get_i64()));
    AppendResponse {
        base_offset: (flags & HAS_BASE_OFFSET != 0).then_some(base_offset),
        log_append_time: (flags & HAS_APPEND_TIME != 0).then_some(time),
        leader_epoch: LeaderEpoch(frame.get_i32()),
        is_duplicate: flags & IS_DUPLICATE != 0,
    }
}

fn decode_error(frame: &mut Bytes) -> Result<ApiError, FrameError> {
    let status = frame.get_u16();
    let invalid_field = |field, value: String| FrameError::Field { field, value };
    let status =
        StatusCode::from_u16(status).map_err(|_| invalid_field("status", status.to_string()))?;
    let body: ErrorBody =
        serde_json::from_slice(frame).map_err(|error| invalid_field("body", error.to_string()))?;
    Ok(ApiError {
        status,
        body: Box::new(body),
    })
}

fn put_length(out: &mut BytesMut, bytes: usize) -> Result<(), FrameError> {
    let too_long = FrameError::TooLong { bytes };
    let length = u32::try_from(bytes).map_err(|_| too_long.clone())?;
    if bytes > FRAME_BYTES_MAX {
        return Err(too_long);
    }
    out.reserve(LENGTH_BYTES + bytes);
    out.put_u32(length);
    Ok(())
}

/// Removes the first frame from `input` and strips its length prefix. The frame must be at least
/// `header_bytes` long.
fn split_frame(input: &mut BytesMut, header_bytes: usize) -> Result<Option<Bytes>, FrameError> {
    let Some(length) = input.first_chunk::<LENGTH_BYTES>() else {
        return Ok(None);
    };
    let bytes = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
    if bytes > FRAME_BYTES_MAX {
        return Err(FrameError::TooLong { bytes });
    }
    if bytes < header_bytes {
        return Err(FrameError::TooShort { bytes });
    }
    if input.len() < LENGTH_BYTES + bytes {
        return Ok(None);
    }
    input.advance(LENGTH_BYTES);
    Ok(Some(input.split_to(bytes).freeze()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_types::KafkaError;

    fn append(id: u64, batches: &'static [u8]) -> AppendFrame {
        AppendFrame {
            id,
            partition: TopicIdPartition {
                topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(7)),
                partition: PartitionIndex(3),
            },
            acks: RequiredAcks::All,
            timeout_ms: 30_000,
            batches: Bytes::from_static(batches),
        }
    }

    fn responses() -> Vec<AppendResponseFrame> {
        let appended = AppendResponse {
            base_offset: Some(Offset(41)),
            log_append_time: None,
            leader_epoch: LeaderEpoch(2),
            is_duplicate: true,
        };
        let error = ApiError::kafka(KafkaError::NotLeaderOrFollower, "moved")
            .with_details(serde_json::json!({ "outcome": "nothing-written" }));
        vec![
            AppendResponseFrame {
                id: 1,
                result: Ok(appended),
            },
            AppendResponseFrame {
                id: u64::MAX,
                result: Err(error),
            },
        ]
    }

    #[test]
    fn frames_round_trip_when_received_byte_by_byte() {
        let appends = [append(1, b""), append(2, b"batches")];
        let mut wire = BytesMut::new();
        for frame in &appends {
            frame.encode(&mut wire).unwrap();
        }
        let golden = "0000002100000000000000010000000000000000000000000000000700000003ff00007530";
        let prefix: String = wire[..37]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        assert_eq!(prefix, golden);
        let (mut input, mut decoded) = (BytesMut::new(), Vec::new());
        for byte in wire {
            input.put_u8(byte);
            decoded.extend(AppendFrame::decode(&mut input).unwrap());
        }
        assert_eq!(decoded, appends);
        let mut wire = BytesMut::new();
        for frame in responses() {
            frame.encode(&mut wire).unwrap();
        }
        let (mut input, mut decoded) = (BytesMut::new(), Vec::new());
        for byte in wire {
            input.put_u8(byte);
            decoded.extend(AppendResponseFrame::decode(&mut input).unwrap());
        }
        assert_eq!(decoded, responses());
    }

    #[test]
    fn malformed_and_oversized_frames_are_rejected() {
        let mut long = BytesMut::from(&u32::MAX.to_be_bytes()[..]);
        assert!(matches!(
            AppendFrame::decode(&mut long),
            Err(FrameError::TooLong { .. })
        ));
        let mut short = BytesMut::from(&[0, 0, 0, 3, 1, 2, 3][..]);
        assert!(matches!(
            AppendResponseFrame::decode(&mut short),
            Err(FrameError::TooShort { bytes: 3 })
        ));
        let mut wire = BytesMut::new();
        append(1, b"x").encode(&mut wire).unwrap();
        wire[4 + 28] = 9;
        assert!(matches!(
            AppendFrame::decode(&mut wire),
            Err(FrameError::Field { field: "acks", .. })
        ));
        let large = AppendFrame {
            batches: Bytes::from(vec![0; FRAME_BYTES_MAX]),
            ..append(1, b"")
        };
        let mut wire = BytesMut::new();
        assert!(large.encode(&mut wire).is_err());
        assert!(wire.is_empty());
    }
}
