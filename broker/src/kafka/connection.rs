//! Handles one client connection. As in Kafka, responses are sent in the order of the requests.
//!
//! A request starts after the previous one has completed. Produce requests are the exception:
//! several may await acknowledgement at once, so that they are written, flushed and replicated
//! together. Each one's position in the log is fixed before the next one starts.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio_util::sync::CancellationToken;
use trimaran_data_plane::partition::{AppendOrder, AppendsQueued};
use trimaran_transport::ClientStream;

use super::apis::{API_VERSIONS, Api, PRODUCE, find_api};
use super::context::Context;
use super::frame_reader::{FrameError, FrameReader};
use super::request::{ParsedRequest, Request, RequestHeader, parse};
use super::wire::{DecodeError, Response};
use super::{NoResponse, api_versions};
use crate::ops::App;

/// The most produce requests that may await acknowledgement on one connection. Idempotent producers
/// send up to five.
const IN_FLIGHT_PRODUCES_MAX: usize = 8;

/// Handles requests until the client disconnects, a request is invalid, or `stop` is cancelled.
pub(super) async fn handle_connection(
    mut stream: ClientStream,
    app: Arc<App>,
    stop: CancellationToken,
) {
    let address = stream.address();
    // Close connections until the broker is ready, so that clients try another broker.
    let Some(service) = app.ops().cloned() else {
        return;
    };
    let context = Context {
        peer: stream.peer(),
        address,
        service,
        app,
        fetch_session: Mutex::default(),
    };
    let mut inbox = FrameReader::default();
    let mut share = context.app.body_budget.share();
    let mut in_flight = FuturesOrdered::new();
    let mut previous_produce: Option<AppendsQueued> = None;
    loop {
        let can_read = in_flight.len() < IN_FLIGHT_PRODUCES_MAX && !stop.is_cancelled();
        let next = tokio::select! {
            biased;
            Some(result) = in_flight.next() => match send_response(&mut stream, address, result).await {
                true => continue,
                false => return,
            },
            () = stop.cancelled(), if in_flight.is_empty() => return,
            next = inbox.next(&mut stream, &mut share), if can_read => next,
        };
        let incoming = match next {
            Ok(frame) if context.app.readiness.accepts_requests() => parse(frame),
            Ok(_) => break,
            Err(error) => {
                log_disconnect(address, &error);
                break;
            }
        };
        let share = std::mem::replace(&mut share, context.app.body_budget.share());
        match incoming {
            Ok(ParsedRequest::Supported(api, header, mut request)) if api.key == PRODUCE => {
                let (turn, end) = AppendOrder::new();
                request.turn = turn;
                let (context, previous_produce) = (&context, previous_produce.replace(end));
                in_flight.push_back(async move {
                    if let Some(previous_produce) = previous_produce {
                        previous_produce.wait().await;
                    }
                    let result = dispatch(context, api, &header, request).await;
                    drop(share);
                    result
                });
            }
            incoming => {
                // Complete the pending produce requests first, so that this request observes their
                // writes.
                while let Some(result) = in_flight.next().await {
                    if !send_response(&mut stream, address, result).await {
                        return;
                    }
                }
                let result = dispatch_unpipelined(&context, incoming).await;
                if !send_response(&mut stream, address, result).await {
                    return;
                }
            }
        }
    }
    // Complete the accepted produce requests even if the client has disconnected.
    while let Some(result) = in_flight.next().await {
        send_response(&mut stream, address, result).await;
    }
}

async fn dispatch(
    context: &Context,
    api: &Api,
    header: &RequestHeader,
    request: Request,
) -> Result<Response, NoResponse> {
    let mut reply = header.response_writer(api);
    (api.handler)(context, request, &mut reply).await?;
    Ok(reply.finish())
}

async fn dispatch_unpipelined(
    context: &Context,
    incoming: Result<ParsedRequest, DecodeError>,
) -> Result<Response, NoResponse> {
    match incoming? {
        ParsedRequest::Supported(api, header, request) => {
            dispatch(context, api, &header, request).await
        }
        ParsedRequest::Unsupported(header) if header.key == API_VERSIONS => {
            Ok(api_versions::unsupported_version_response(&header))
        }
        ParsedRequest::Unsupported(header) => Err(NoResponse::Unsupported {
            key: header.key,
            version: header.version,
            supported: find_api(header.key).map(|api| api.versions.clone()),
        }),
    }
}

/// Sends the response, if there is one. Returns whether the connection stays open.
async fn send_response(
    stream: &mut ClientStream,
    address: SocketAddr,
    result: Result<Response, NoResponse>,
) -> bool {
    match result {
        Ok(mut response) => {
            let sent = stream.write_all_buf(&mut response).await;
            if let Err(error) = &sent {
                tracing::debug!(%address, %error, "the client did not read its response in time");
            }
            sent.is_ok()
        }
        Err(NoResponse::NotRequested) => true,
        Err(error) => {
            tracing::warn!(%address, %error, "closed the connection of a Kafka client");
            false
        }
    }
}

fn log_disconnect(address: SocketAddr, error: &FrameError) {
    match error {
        FrameError::Tls
        | FrameError::Http
        | FrameError::Length(_)
        | FrameError::ReadTimeout
        | FrameError::MemoryExhausted => tracing::warn!(
            %address,
            %error,
            "closed the connection of a Kafka client"
        ),
        error => tracing::trace!(%address, %error, "connection ended"),
    }
}
