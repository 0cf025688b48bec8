//! Serves another broker's stream of small appends. Each request frame gets a response frame as
//! soon as its result is known.
//!
//! The number of streams, the in-flight appends per stream and the unsent response bytes are all
//! limited. The bytes of the appends count against the budgets for queued appends.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use bytes::BytesMut;
use futures_util::FutureExt as _;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use trimaran_api::replica::append_stream::{AppendFrame, AppendResponseFrame, PROTOCOL};

use super::append::{TIMEOUT_MAX, nothing_written, parse_batches};
use crate::peer::node_stream::{accept, reserve_input};
use crate::peer::routing::LocalPartitions;
use crate::rest::HttpResult;
use crate::rest::app::{App, InterNodeService};
use crate::rest::partition_errors::append_error;

/// Maximum number of in-flight appends per stream. At the limit, no more frames are read.
const IN_FLIGHT_MAX: usize = 4_096;
/// Maximum size of unsent responses, in bytes. At the limit, no more frames are read.
const OUTPUT_BYTES_MAX: usize = 1024 * 1024;
/// Capacity of the input buffer, for appends that arrive together.
const INPUT_BYTES: usize = 128 * 1024;

/// Upgrades the connection to an append stream.
pub(super) async fn open(
    State(app): State<Arc<App>>,
    InterNodeService(service): InterNodeService,
    request: Request,
) -> HttpResult {
    let local = Arc::clone(service.router().local());
    let serve = |stream| async move { serve(stream, &*local).await };
    Ok(accept(request, PROTOCOL, &app.node_streams, serve)?)
}

/// Serves one stream until it ends, and returns the reason. Appends that were already submitted
/// continue after the stream ends.
async fn serve(stream: impl AsyncRead + AsyncWrite, local: &dyn LocalPartitions) -> String {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
    let mut appends = FuturesUnordered::new();
    loop {
        let can_read = appends.len() < IN_FLIGHT_MAX && output.len() < OUTPUT_BYTES_MAX;
        if can_read {
            reserve_input(&mut input, INPUT_BYTES);
        }
        tokio::select! {
            Some(completed) = appends.next(), if !appends.is_empty() => {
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
                        Ok(Some(frame)) => appends.push(append(local, frame)),
                        Ok(None) => break,
                        Err(error) => return error.to_string(),
                    }
                },
                Err(error) => return error.to_string(),
            },
        }
    }
}

async fn append(local: &dyn LocalPartitions, frame: AppendFrame) -> AppendResponseFrame {
    let timeout = Duration::from_millis(u64::from(frame.timeout_ms)).min(TIMEOUT_MAX);
    let result = match parse_batches(frame.batches) {
        Ok(batches) => {
            let appended = local.append(frame.partition, batches, frame.acks, timeout);
            appended.await.map_err(|error| append_error(error.into()))
        }
        Err(invalid) => Err(nothing_written(invalid)),
    };
    AppendResponseFrame {
        id: frame.id,
        result,
    }
}

#[cfg(test)]
mod append_stream_test;
