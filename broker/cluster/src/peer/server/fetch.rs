//! Serves a follower's fetch stream for the partitions that this broker leads. It speaks the pipelined
//! protocol, and the two alternating protocols of earlier releases.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use axum::extract::{Request, State};
use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use trimaran_api::paths;
use trimaran_api::replica::fetch_stream::{
    INTERRUPT, PROTOCOL, decode_request, encode_response_header,
};
use trimaran_api::replica::fetch_stream::{PIPELINED_PROTOCOL, encode_streamed_header};
use trimaran_api::replica::frame::split_frame;
use trimaran_api::replica::{REPLICA_FETCH_PROTOCOL, ReplicaFetchResponse};
use trimaran_data_plane::replicas::PipelinedSession;
use trimaran_data_plane::replicas::{FetchInterrupt, FollowerSession, Replicas};

use super::PeerServer;
use super::caller::CallingBroker;
use super::error::PeerResult;
use crate::peer::stream::{
    MessageError, accept, read_frame, read_message, requests_upgrade, reserve_input, write_buffers,
    write_message,
};

/// Maximum size of a fetch request. At about 100 bytes per partition, it allows more partitions
/// than one broker will ever lead.
const REQUEST_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Capacity of the input buffer, which is reused across requests.
const INPUT_BYTES: usize = 16 * 1024;

/// Upgrades the connection to a fetch stream, in the protocol version that the follower requests.
pub(super) async fn open(
    State(server): State<Arc<PeerServer>>,
    caller: CallingBroker,
    request: Request,
) -> PeerResult {
    let broker = server.broker()?;
    let (stream_permits, local) = (&server.streams, Arc::clone(&broker.partitions));
    let accepted = if requests_upgrade(request.headers(), PIPELINED_PROTOCOL) {
        let serve =
            |stream| async move { end_reason(serve_pipelined(stream, &local, &caller).await) };
        accept(request, PIPELINED_PROTOCOL, stream_permits, serve)
    } else if requests_upgrade(request.headers(), REPLICA_FETCH_PROTOCOL) {
        let serve = |stream| async move { end_reason(serve_legacy(stream, &local, &caller).await) };
        accept(request, REPLICA_FETCH_PROTOCOL, stream_permits, serve)
    } else {
        let serve = |stream| async move { end_reason(serve(stream, &local, &caller).await) };
        accept(request, PROTOCOL, stream_permits, serve)
    };
    Ok(accepted?)
}

/// Returns the reason why a stream ended.
fn end_reason(served: Result<Infallible, MessageError>) -> String {
    let Err(error) = served;
    error.to_string()
}

/// Sends records as they are appended, and applies the follower's requests, until the stream ends.
async fn serve_pipelined(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    local: &Replicas,
    caller: &CallingBroker,
) -> Result<Infallible, MessageError> {
    let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
    let mut session = PipelinedSession::default();
    loop {
        reserve_input(&mut input, INPUT_BYTES);
        let mut next = tokio::select! {
            biased;
            frame = read_frame(&mut stream, &mut input, REQUEST_BYTES_MAX) => Some(frame?),
            () = session.changed() => None,
        };
        while let Some(frame) = next {
            let request = decode_request(frame, session.partitions())?;
            caller
                .require(request.replica_id, paths::REPLICA_FETCH)
                .map_err(MessageError::Denied)?;
            session.apply(local, request);
            next = split_frame(&mut input, REQUEST_BYTES_MAX)?;
        }
        if let Some(streamed) = session.next_response(local).await {
            output.clear();
            encode_streamed_header(&streamed, &mut output);
            let records = streamed
                .response
                .partitions
                .iter()
                .map(|it| &it.records[..]);
            write_buffers(&mut stream, std::iter::once(&output[..]).chain(records)).await?;
        }
    }
}

/// Serves one fetch request at a time until the stream ends.
async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    local: &Replicas,
    caller: &CallingBroker,
) -> Result<Infallible, MessageError> {
    let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
    let mut follower = FollowerSession::default();
    loop {
        reserve_input(&mut input, INPUT_BYTES);
        let fetch_request = read_frame(&mut stream, &mut input, REQUEST_BYTES_MAX).await?;
        if fetch_request.is_empty() {
            // The follower's interrupt arrived after the response had already been sent.
            continue;
        }
        let fetch_request = decode_request(fetch_request, follower.partitions())?;
        caller
            .require(fetch_request.replica_id, paths::REPLICA_FETCH)
            .map_err(MessageError::Denied)?;
        let interrupt = follower.interrupt_handle();
        let fetching = local.follower_fetch(&mut follower, fetch_request);
        let response = await_response(&mut stream, &mut input, &interrupt, fetching).await?;
        output.clear();
        encode_response_header(&response, &mut output);
        let records = response.partitions.iter().map(|it| &it.records[..]);
        let chunks = std::iter::once(&output[..]).chain(records);
        write_buffers(&mut stream, chunks).await?;
    }
}

/// Serves fetch requests in the protocol of the first release, until the stream ends.
async fn serve_legacy(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    local: &Replicas,
    caller: &CallingBroker,
) -> Result<Infallible, MessageError> {
    let (mut input, mut output) = (BytesMut::new(), Vec::new());
    let mut follower = FollowerSession::default();
    loop {
        reserve_input(&mut input, INPUT_BYTES);
        let request = read_message(&mut stream, &mut input, REQUEST_BYTES_MAX).await?;
        let fetch_request = follower.to_incremental(request);
        caller
            .require(fetch_request.replica_id, paths::REPLICA_FETCH)
            .map_err(MessageError::Denied)?;
        let interrupt = follower.interrupt_handle();
        let fetching = local.follower_fetch(&mut follower, fetch_request);
        let response = await_response(&mut stream, &mut input, &interrupt, fetching).await?;
        write_message(&mut stream, &mut output, &response).await?;
    }
}

/// Waits for the fetch response, and fails if the follower disconnects first. While it waits, a
/// follower may send only an interrupt, which completes the fetch early.
async fn await_response(
    stream: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
    interrupt: &FetchInterrupt,
    fetching: impl Future<Output = ReplicaFetchResponse>,
) -> Result<ReplicaFetchResponse, MessageError> {
    let unexpected = |cause: &str| MessageError::Io(io::Error::other(cause.to_owned()));
    // The interrupt may have been read together with its request.
    if input.starts_with(&INTERRUPT) {
        interrupt.trigger();
    }
    tokio::pin!(fetching);
    loop {
        tokio::select! {
            response = &mut fetching => return Ok(response),
            read = stream.read_buf(input) => match read? {
                0 => return Err(MessageError::Closed),
                _ if INTERRUPT.starts_with(input) => interrupt.trigger(),
                _ => return Err(unexpected("the follower sent data before receiving its fetch response")),
            },
        }
    }
}
