//! Accepts client connections and handles their requests. As in Kafka, a connection's responses are
//! sent in the order of its requests.
//!
//! A request starts after the previous one has completed. Produce requests are the exception:
//! several may await acknowledgement at once, so that they are written, flushed and replicated
//! together. Each one's position in the log is fixed before the next one starts.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use trimaran_broker_ops::queues::ShareConnection;
use trimaran_broker_ops::records::produce::BatchPipeline;
use trimaran_broker_ops::security::ListenerSecurity;
use trimaran_broker_ops::{App, AppendOrder, AppendsQueued};
use trimaran_kafka_wire::{ApiKey, DecodeError};
use trimaran_runtime::SelfWakes;
use trimaran_security::Principal;
use trimaran_transport::{ClientStream, Limits, Listener, serve_streams};

use super::apis::find_api;
use super::frame_reader::{FrameError, FrameReader};
use super::login::Session;
use super::request::{ParsedRequest, parse};
use super::response::Response;
use super::usage::Usage;
use super::{Context, NoResponse, api_versions};
use crate::metrics::serve_and_record;

/// Serves Kafka clients on `listener` until `stop` is cancelled.
pub async fn serve(
    listener: Listener,
    app: Arc<App>,
    security: Arc<ListenerSecurity>,
    limits: Limits,
    stop: CancellationToken,
) {
    let on_connection = move |stream, stop| {
        handle_connection(stream, Arc::clone(&app), Arc::clone(&security), stop)
    };
    serve_streams(listener, limits, stop, on_connection).await;
}

/// The most produce requests that may await acknowledgement on one connection. Idempotent producers
/// send up to five.
const IN_FLIGHT_PRODUCES_MAX: usize = 8;

/// Logs the client in, handles its requests, and finally ends its share sessions.
async fn handle_connection(
    mut stream: ClientStream,
    app: Arc<App>,
    listener: Arc<ListenerSecurity>,
    stop: CancellationToken,
) {
    // Close connections while the broker is starting or cut off, so that clients try another broker.
    let Some(ops) = app.ops().cloned() else {
        return;
    };
    if app.readiness.release_reason().is_some() {
        return;
    }
    let mut context = Context {
        listener,
        principal: Principal::anonymous(),
        uses_delegation_token: false.into(),
        peer: stream.peer(),
        address: stream.address(),
        ops,
        app,
        software: Mutex::default(),
        fetch_session: Mutex::default(),
        batch_pipeline: BatchPipeline::default(),
        share_connection: ShareConnection::default(),
        last_metadata_at: Mutex::new(Instant::now()),
        usage: Usage::default(),
    };
    if !context
        .ops
        .security
        .admit_connection(context.address.ip())
        .await
    {
        return;
    }
    let mut inbox = FrameReader::new(context.listener.config.idle_timeout);
    let login = stop.run_until_cancelled(Session::start(&mut stream, &mut inbox, &context));
    if let Some(session) = login.await.flatten() {
        context.principal = session.principal.clone();
        tokio::select! {
            biased;
            _ = context.app.readiness.wait_for_release() => {
                // The context keeps the socket open while the share sessions end, which may wait for
                // an unreachable coordinator. An error means that the client has already gone.
                let _ = stream.shutdown().await;
            }
            () = handle_requests(&mut stream, inbox, &context, session, stop) => {}
        }
        drop(stream);
        context
            .ops
            .queues
            .end_share_sessions(&context.share_connection)
            .await;
    }
}

/// Handles requests until the client disconnects, a request is invalid, the session expires or
/// `stop` is cancelled.
async fn handle_requests(
    stream: &mut ClientStream,
    mut inbox: FrameReader,
    context: &Context,
    mut session: Session,
    stop: CancellationToken,
) {
    let address = context.address;
    let budget = context.app.memory.for_bodies(&context.principal);
    let mut share = budget.share();
    let mut in_flight = FuturesOrdered::new();
    let mut self_wakes = SelfWakes::default();
    let mut previous_produce: Option<AppendsQueued> = None;
    loop {
        let can_read = in_flight.len() < IN_FLIGHT_PRODUCES_MAX && !stop.is_cancelled();
        let is_idle = in_flight.is_empty();
        let completed =
            poll_fn(|task| self_wakes.poll(task, |context| in_flight.poll_next_unpin(context)));
        let next = tokio::select! {
            biased;
            Some(result) = completed => match send_response(stream, address, result).await {
                true => continue,
                false => return,
            },
            () = stop.cancelled(), if is_idle => return,
            next = async {
                context.usage.wait_while_throttled().await;
                inbox.next(&mut *stream, &mut share).await
            }, if can_read => next,
        };
        let incoming = match next {
            Ok(frame) if context.app.readiness.accepts_requests() => parse(frame),
            Ok(_) => break,
            Err(error) => {
                log_disconnect(address, &error);
                break;
            }
        };
        let share = std::mem::replace(&mut share, budget.share());
        match incoming {
            _ if !session.admits(&incoming, address) => break,
            Ok(ParsedRequest::Supported(api, mut request)) if api.key == ApiKey::Produce => {
                let (append_order, end) = AppendOrder::new();
                request.append_order = append_order;
                let previous_produce = previous_produce.replace(end);
                in_flight.push_back(async move {
                    if let Some(previous_produce) = previous_produce {
                        previous_produce.wait().await;
                    }
                    let result = serve_and_record(api, context, request).await;
                    drop(share);
                    result
                });
            }
            incoming => {
                // Complete the pending produce requests first, so that this request observes their
                // writes.
                while let Some(result) = in_flight.next().await {
                    if !send_response(stream, address, result).await {
                        return;
                    }
                }
                if !handle_unpipelined(stream, &mut inbox, context, &mut session, incoming).await {
                    return;
                }
            }
        }
    }
    // Complete the accepted produce requests even if the client has disconnected.
    while let Some(result) = in_flight.next().await {
        send_response(stream, address, result).await;
    }
}

/// Handles a request while no other is in flight. Returns whether the connection stays open.
async fn handle_unpipelined(
    stream: &mut ClientStream,
    inbox: &mut FrameReader,
    context: &Context,
    session: &mut Session,
    incoming: Result<ParsedRequest, DecodeError>,
) -> bool {
    match incoming {
        Ok(ParsedRequest::Supported(api, handshake)) if session.is_renewed_by(api.key) => {
            session.renew(stream, inbox, context, handshake).await
        }
        incoming => {
            let result = dispatch_unpipelined(context, incoming).await;
            send_response(stream, context.address, result).await
        }
    }
}

async fn dispatch_unpipelined(
    context: &Context,
    incoming: Result<ParsedRequest, DecodeError>,
) -> Result<Response, NoResponse> {
    match incoming? {
        ParsedRequest::Supported(api, request) => serve_and_record(api, context, request).await,
        ParsedRequest::Unsupported {
            key,
            correlation_id,
            ..
        } if key == ApiKey::ApiVersions.code() => {
            Ok(api_versions::unsupported_version_response(correlation_id))
        }
        ParsedRequest::Unsupported { key, version, .. } => Err(NoResponse::Unsupported {
            key,
            version,
            supported: find_api(key).map(|api| api.versions.clone()),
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
        Ok(response) => {
            let sent = response.send(stream).await;
            if let Err(error) = &sent {
                tracing::debug!(%address, %error, "cannot send a response to a Kafka client");
            }
            sent.is_ok()
        }
        Err(NoResponse::NotRequested) => true,
        Err(error) => {
            if let Some(limit) = error.limit() {
                limit.report(format_args!("{address}: {error}"));
            }
            tracing::warn!(%address, %error, "closed the connection of a Kafka client");
            false
        }
    }
}

fn log_disconnect(address: SocketAddr, error: &FrameError) {
    if let Some(limit) = error.limit() {
        limit.report(format_args!("{address}: {error}"));
    }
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
