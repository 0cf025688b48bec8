//! Appends the batches that another broker forwards to this broker as the partition leader. Large
//! appends arrive as requests, and small ones on a stream.
//!
//! The number of streams, the in-flight appends per stream and the unsent response bytes are all
//! limited. The bytes of the appends count against the budgets for queued appends.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, Request, State};
use bytes::{Bytes, BytesMut};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use http_body_util::BodyExt as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_api::replica::AppendCondition;
use trimaran_api::replica::AppendQuery;
use trimaran_api::replica::append_stream::{AppendFrame, AppendResponseFrame, PROTOCOL};
use trimaran_data_plane::replicas::Replicas;
use trimaran_records::{
    BatchError, EndMarker, RecordBatch, ValidationError, split, validate_forwarded_batch,
};
use trimaran_runtime::SelfWakes;
use trimaran_types::KafkaError;
use trimaran_types::limits::BATCH_BYTES_MAX;

use super::error::{PeerResult, append_error, nothing_written};
use super::{PartitionPath, PeerServer, TIMEOUT_MAX, msgpack_response, parse_partition};
use crate::peer::stream::{accept, reserve_input};

/// Maximum size of the batches in one request. It allows for a full client body that was split into
/// small batches.
const BODY_BYTES_MAX: usize = 2 * BATCH_BYTES_MAX;
/// Forwarded batches are not decompressed, so a byte costs far less than a byte of codec input.
const BYTES_PER_EFFORT: usize = 256;
/// Timeout for receiving the batches.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of in-flight appends per stream. At the limit, no more frames are read.
const IN_FLIGHT_MAX: usize = 4_096;
/// Maximum size of unsent responses, in bytes. At the limit, no more frames are read.
const OUTPUT_BYTES_MAX: usize = 1024 * 1024;
/// Capacity of the input buffer, for appends that arrive together.
const INPUT_BYTES: usize = 128 * 1024;

/// Appends the batches to the local partition.
pub(super) async fn append(
    State(server): State<Arc<PeerServer>>,
    path: PartitionPath,
    query: Result<Query<AppendQuery>, QueryRejection>,
    body: Body,
) -> PeerResult {
    let broker = server.broker()?;
    let Query(query) = query?;
    let mut share = server.body_budget.share();
    let grow = |more| share.grow(more);
    let reading = tokio::time::timeout(READ_TIMEOUT, read_body(body, grow));
    let bytes = reading
        .await
        .map_err(|_| {
            nothing_written(ApiError::new(408, "the batches did not arrive in time").retriable())
        })?
        .map_err(nothing_written)?;
    let effort = bytes.len() / BYTES_PER_EFFORT;
    let batches = broker
        .codecs
        .run(effort, move || parse_batches(bytes))
        .await;
    let batches = batches
        .map_err(|error| ApiError::kafka(KafkaError::UnknownServerError, error.to_string()))
        .flatten()
        .map_err(nothing_written)?;
    let partition_id = parse_partition(path).map_err(nothing_written)?;
    let timeout = Duration::from_millis(query.timeout_ms).min(TIMEOUT_MAX);
    let local = &broker.partitions;
    let appended = match query.expected_offset {
        Some(offset) => {
            let expected = AppendCondition {
                offset,
                leader_epoch: query.expected_leader_epoch,
            };
            local
                .append_at(expected, partition_id, batches, timeout)
                .await
        }
        None => {
            local
                .append(partition_id, batches, query.acks, timeout)
                .await
        }
    };
    let appended = appended.map_err(|error| append_error(&error))?;
    msgpack_response(&appended)
}

/// Reads the whole body, up to [`BODY_BYTES_MAX`], and charges every byte to the budget through
/// `charge`.
async fn read_body(
    mut body: Body,
    mut charge: impl FnMut(usize) -> bool,
) -> Result<Bytes, ApiError> {
    let too_large = || {
        let message = format!("more than {BODY_BYTES_MAX} bytes of batches");
        ApiError::kafka(KafkaError::MessageTooLarge, message)
    };
    if body.size_hint().lower() > BODY_BYTES_MAX as u64 {
        return Err(too_large());
    }
    let mut buffer = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| {
            ApiError::kafka(
                KafkaError::NetworkException,
                format!("failed to read the batches: {error}"),
            )
        })?;
        let Ok(chunk) = frame.into_data() else {
            continue;
        };
        if buffer.len().saturating_add(chunk.len()) > BODY_BYTES_MAX {
            return Err(too_large());
        }
        if !charge(chunk.len()) {
            let message = "queued.max.request.bytes is exhausted by other requests; \
                           try again in a moment";
            Limit::RequestMemory.report(message);
            return Err(ApiError::throttled(message));
        }
        buffer.extend_from_slice(&chunk);
    }
    Ok(buffer.freeze())
}

/// Parses the batches and validates them like a producer's. Another broker should have built them,
/// but any peer that reaches this listener could send them. Transaction markers from coordinators
/// also arrive here and are accepted.
fn parse_batches(bytes: Bytes) -> Result<Vec<RecordBatch>, ApiError> {
    let admit = |batch: RecordBatch| match EndMarker::read(&batch) {
        Some(_) => Ok(batch),
        None => validate_forwarded_batch(batch),
    };
    let corrupt =
        |error: BatchError| ApiError::kafka(KafkaError::CorruptMessage, error.to_string());
    let invalid = |error: ValidationError| ApiError::kafka(error.kafka_error(), error.to_string());
    split(bytes)
        .map(|batch| admit(batch.map_err(corrupt)?).map_err(invalid))
        .collect()
}

/// Upgrades the connection to a stream of small appends. Each request frame gets a response frame as
/// soon as its result is known.
pub(super) async fn open_stream(
    State(server): State<Arc<PeerServer>>,
    request: Request,
) -> PeerResult {
    let broker = server.broker()?;
    let local = Arc::clone(&broker.partitions);
    let serve = |stream| async move { serve_stream(stream, &local).await };
    Ok(accept(request, PROTOCOL, &server.streams, serve)?)
}

/// Serves one stream until it ends, and returns the reason. Appends that were already submitted
/// continue after the stream ends.
pub(super) async fn serve_stream(stream: impl AsyncRead + AsyncWrite, local: &Replicas) -> String {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
    let mut appends = FuturesUnordered::new();
    let mut self_wakes = SelfWakes::default();
    loop {
        let can_read = appends.len() < IN_FLIGHT_MAX && output.len() < OUTPUT_BYTES_MAX;
        if can_read {
            reserve_input(&mut input, INPUT_BYTES);
        }
        let first =
            poll_fn(|task| self_wakes.poll(task, |context| appends.poll_next_unpin(context)));
        tokio::select! {
            Some(completed) = first => {
                // Send all responses that are ready in the same write.
                let mut next = Some(completed);
                while let Some(completed) = next {
                    let frame: &AppendResponseFrame = &completed;
                    if let Err(error) = frame.encode(&mut output) {
                        return error.to_string();
                    }
                    next = appends.next().now_or_never().flatten();
                }
            }
            written = writer.write_buf(&mut output), if !output.is_empty() => match written {
                Ok(0) => return "the peer stopped accepting data".to_owned(),
                Ok(_) => {}
                Err(error) => return error.to_string(),
            },
            read = reader.read_buf(&mut input), if can_read => match read {
                Ok(0) => return "the peer closed the stream".to_owned(),
                Ok(_) => loop {
                    match AppendFrame::decode(&mut input) {
                        Ok(Some(frame)) => appends.push(append_frame(local, frame)),
                        Ok(None) => break,
                        Err(error) => return error.to_string(),
                    }
                },
                Err(error) => return error.to_string(),
            },
        }
    }
}

async fn append_frame(local: &Replicas, frame: AppendFrame) -> AppendResponseFrame {
    let timeout = Duration::from_millis(u64::from(frame.timeout_ms)).min(TIMEOUT_MAX);
    let result = match parse_batches(frame.batches) {
        Ok(batches) => {
            let appended = local.append(frame.partition, batches, frame.acks, timeout);
            appended.await.map_err(|error| append_error(&error))
        }
        Err(invalid) => Err(nothing_written(invalid)),
    };
    AppendResponseFrame {
        id: frame.id,
        result,
    }
}

#[cfg(test)]
mod tests {
    use trimaran_records::{Attributes, BatchBuilder, BatchHeader, TimestampType};
    use trimaran_types::Timestamp;

    use super::*;

    #[test]
    fn forwarded_batches_are_validated_like_client_batches() {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder.push(Timestamp(5), None, Some(b"1"), &[]).unwrap();
        let valid = builder.build().unwrap();
        assert_eq!(
            parse_batches(valid.bytes().clone()).unwrap(),
            std::slice::from_ref(&valid)
        );
        let with_attributes = |bits: i16| {
            let attributes = Attributes::from_bits(bits).unwrap();
            let header = BatchHeader {
                attributes,
                ..*valid.header()
            };
            RecordBatch::assemble(&header, &valid.record_bytes()).unwrap()
        };
        let truncated = RecordBatch::assemble(valid.header(), &valid.record_bytes()[1..]).unwrap();
        for (bad, expected) in [
            (with_attributes(1 << 4), KafkaError::InvalidRecord),
            (with_attributes(1 << 5), KafkaError::InvalidRecord),
            (truncated, KafkaError::InvalidRecord),
        ] {
            let api_error = parse_batches(bad.into_bytes()).unwrap_err();
            assert_eq!(api_error.body.kafka_error, Some(expected));
            assert!(!api_error.body.retriable, "{api_error}");
        }
    }
}
