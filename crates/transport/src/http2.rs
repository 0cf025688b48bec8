//! Serves one HTTP/2 connection, whose streams behave like HTTP/1.1 connections of their own.
//!
//! Each open stream counts against the listener's connection limits and has its own write timeout. Its
//! [`Peer`] closes when the client resets it, and its handler runs to completion even then. hyper's server
//! offers none of this, because it does not show when a stream is reset or its data is written.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::response::Response;
use bytes::{Buf, Bytes};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri, header};
use hyper::body::{Frame, SizeHint};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use trimaran_limits::Limit;

use crate::accept::acquire_for_stream;
use crate::connection::{Connection, StreamState};
use crate::write_timeout::WriteTimeout;
use crate::{Limits, Peer, host};

/// The most open streams of a connection. Browsers queue further requests.
const STREAMS_MAX: u32 = 250;
/// How much of a request's body may wait for its handler, as it would in the socket of a connection.
const STREAM_WINDOW_BYTES: u32 = 256 * 1024;
/// The write timeout applies to each piece of this size.
const PIECE_BYTES_MAX: usize = 64 * 1024;
/// HTTP/2 forbids these headers (RFC 9113, 8.2.2).
const CONNECTION_HEADERS: [&str; 5] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "transfer-encoding",
    "upgrade",
];

/// Serves requests with `handle` until the connection ends, or `close` is cancelled and its streams have ended.
pub(crate) async fn serve<F: Future<Output = Response> + Send + 'static>(
    socket: Connection,
    limits: &Limits,
    close: CancellationToken,
    handle: impl Fn(Request<Body>) -> F,
) -> Result<(), h2::Error> {
    let peer = socket.peer();
    let listener_permits = socket.listener_permits();
    let handshake = h2::server::Builder::new()
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(u32::try_from(limits.header_bytes_max).unwrap_or(u32::MAX))
        .initial_window_size(STREAM_WINDOW_BYTES)
        // A stream whose handler does not read must not block the others.
        .initial_connection_window_size(STREAM_WINDOW_BYTES * STREAMS_MAX)
        .handshake(WriteTimeout::new(socket, limits.write_timeout));
    let Some(Ok(connection)) = close
        .run_until_cancelled(timeout(limits.header_timeout, handshake))
        .await
    else {
        return Ok(());
    };
    let mut connection = connection?;
    let own_permit = Arc::new(Semaphore::new(1));
    // It is also cancelled when the connection is idle, or a response is meant to be the last.
    let go_away = close.child_token();
    let mut streams = JoinSet::new();
    let mut idle_since = Instant::now();
    let mut has_gone_away = false;
    let mut drained = pin!(async {
        close.cancelled().await;
        tokio::time::sleep(limits.drain_timeout).await;
    });
    let result = loop {
        let idle_timeout = if has_gone_away {
            limits.drain_timeout
        } else {
            limits.header_timeout
        };
        let (request, respond) = tokio::select! {
            accepted = connection.accept() => match accepted {
                Some(Ok(stream)) => stream,
                Some(Err(error)) => break Err(error),
                None => break Ok(()),
            },
            Some(_) = streams.join_next() => {
                idle_since = Instant::now();
                continue;
            }
            () = go_away.cancelled(), if !has_gone_away => {
                connection.graceful_shutdown();
                has_gone_away = true;
                idle_since = Instant::now();
                continue;
            }
            () = sleep_until(idle_since + idle_timeout), if streams.is_empty() => match has_gone_away {
                true => return Ok(()),
                false => {
                    go_away.cancel();
                    idle_since = Instant::now();
                    continue;
                }
            },
            () = &mut drained => return Ok(()),
        };
        let own = Arc::clone(&own_permit).try_acquire_owned().ok();
        let further = own
            .is_none()
            .then(|| acquire_for_stream(listener_permits.as_ref()?, limits, &peer))
            .flatten();
        let stream = Stream {
            state: Arc::default(),
            is_head: request.method() == Method::HEAD,
            write_timeout: limits.write_timeout,
            go_away: go_away.clone(),
            respond,
        };
        let handling = match (
            own.is_some() || further.is_some(),
            request.headers().len() > limits.headers_max,
        ) {
            (false, _) => Err(crate::serve::too_many_connections()),
            (true, true) => Err(too_many_headers(limits)),
            (true, false) => Ok(request),
        };
        let expects_continue = handling
            .as_ref()
            .is_ok_and(|request| expects_continue(request.headers()));
        let (unread_sender, unread) = oneshot::channel();
        let handling = handling.map(|request| {
            handle(to_http1_form(
                request,
                peer.for_stream(&stream.state),
                unread_sender,
            ))
        });
        streams.spawn(async move {
            stream.run(handling, expects_continue, unread).await;
            drop((own, further));
        });
    };
    drop(connection);
    tokio::select! {
        _ = streams.join_all() => {}
        () = drained => {}
    }
    result
}

fn too_many_headers(limits: &Limits) -> Response {
    let message = format!("a request head exceeds {} headers", limits.headers_max);
    Limit::RequestHead.report(&message);
    host::error_response(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, 431, &message)
}

fn expects_continue(headers: &HeaderMap) -> bool {
    headers
        .get(header::EXPECT)
        .is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"))
}

/// Moves the authority into the `Host` header, where the handlers expect it.
fn to_http1_form(
    request: Request<RecvStream>,
    peer: Peer,
    unread: oneshot::Sender<RecvStream>,
) -> Request<Body> {
    let (mut head, stream) = request.into_parts();
    let target = std::mem::take(&mut head.uri).into_parts();
    if let Some(Ok(authority)) = target
        .authority
        .map(|authority| HeaderValue::from_str(authority.as_str()))
    {
        head.headers.insert(header::HOST, authority);
    }
    head.uri = target.path_and_query.map(Uri::from).unwrap_or_default();
    head.extensions.insert(peer);
    let declared = head.headers.get(header::CONTENT_LENGTH);
    let remaining_bytes = declared.and_then(|value| value.to_str().ok()?.parse().ok());
    let body = match stream.is_end_stream() {
        true => Body::empty(),
        false => Body::new(RequestBody {
            stream: Some((stream, unread)),
            remaining_bytes,
        }),
    };
    Request::from_parts(head, body)
}

/// The body of a request, which opens the client's window as the handler reads it.
struct RequestBody {
    /// The stream, and where it goes if the handler does not read it to its end.
    stream: Option<(RecvStream, oneshot::Sender<RecvStream>)>,
    remaining_bytes: Option<u64>,
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        if let Some((stream, unread)) = self
            .stream
            .take()
            .filter(|(stream, _)| !stream.is_end_stream())
        {
            // Sending fails only if the stream's task has ended.
            let _ = unread.send(stream);
        }
    }
}

/// Discards the rest of a request's body. Some clients, such as httpx, read no response before they have sent all of it.
async fn discard(unread: oneshot::Receiver<RecvStream>) {
    let Ok(mut stream) = unread.await else {
        return;
    };
    while let Some(Ok(data)) = stream.data().await
        && stream.flow_control().release_capacity(data.len()).is_ok()
    {}
}

impl HttpBody for RequestBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let (stream, _) = self.stream.as_mut().expect("only `drop` takes the stream");
        let Some(data) = ready!(stream.poll_data(cx)?) else {
            return Poll::Ready(None);
        };
        stream.flow_control().release_capacity(data.len())?;
        self.remaining_bytes = self
            .remaining_bytes
            .map(|bytes| bytes.saturating_sub(data.len() as u64));
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn size_hint(&self) -> SizeHint {
        self.remaining_bytes
            .map(SizeHint::with_exact)
            .unwrap_or_default()
    }
}

/// A part of a response. The connection drops it when it has written it, or when the stream has failed.
struct Piece {
    bytes: Bytes,
    _until_dropped: oneshot::Sender<()>,
}

impl Buf for Piece {
    fn remaining(&self) -> usize {
        self.bytes.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.bytes.chunk()
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
    }
}

/// The server's side of one request.
struct Stream {
    state: Arc<StreamState>,
    is_head: bool,
    write_timeout: Duration,
    go_away: CancellationToken,
    respond: SendResponse<Piece>,
}

impl Stream {
    /// Runs the handler, unless the request is already rejected, and sends the response.
    async fn run(
        mut self,
        handling: Result<impl Future<Output = Response>, Response>,
        expects_continue: bool,
        unread: oneshot::Receiver<RecvStream>,
    ) {
        if expects_continue {
            let mut interim = http::Response::new(());
            *interim.status_mut() = StatusCode::CONTINUE;
            // After an error, the stream is reset, which the handler learns below.
            let _ = self.respond.send_informational(interim);
        }
        let response = match handling {
            Ok(handling) => {
                let mut handling = pin!(handling);
                tokio::select! {
                    biased;
                    _ = poll_fn(|cx| self.respond.poll_reset(cx)) => {
                        self.state.close();
                        handling.await
                    }
                    response = &mut handling => response,
                }
            }
            Err(rejection) => rejection,
        };
        if let Err(error) = self.send_response(response).await {
            tracing::trace!(%error, "stream ended");
            self.respond
                .send_reset(error.reason().unwrap_or(Reason::CANCEL));
        }
        self.state.close();
        // After the timeout, dropping the stream resets it.
        let _ = timeout(self.write_timeout, discard(unread)).await;
    }

    async fn send_response(&mut self, response: Response) -> Result<(), h2::Error> {
        let (mut head, mut body) = response.into_parts();
        if head
            .headers
            .get(header::CONNECTION)
            .is_some_and(|value| value == "close")
        {
            self.go_away.cancel();
        }
        for name in CONNECTION_HEADERS {
            head.headers.remove(name);
        }
        if let Ok(now) =
            HeaderValue::try_from(httpdate::fmt_http_date(trimaran_runtime::wall_clock()))
        {
            head.headers.entry(header::DATE).or_insert(now);
        }
        if let Some(length) = body.size_hint().exact().filter(|length| *length > 0) {
            head.headers
                .entry(header::CONTENT_LENGTH)
                .or_insert(length.into());
        }
        let is_empty = self.is_head || body.is_end_stream();
        let mut sender = self
            .respond
            .send_response(http::Response::from_parts(head, ()), is_empty)?;
        if is_empty {
            return Ok(());
        }
        loop {
            let frame = tokio::select! {
                biased;
                reason = poll_fn(|cx| sender.poll_reset(cx)) => return Err(reason?.into()),
                frame = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)) => frame,
            };
            let Some(frame) = frame else {
                return self.send_piece(&mut sender, Bytes::new(), true).await;
            };
            let mut data = frame
                .map_err(|_| Reason::INTERNAL_ERROR)?
                .into_data()
                .unwrap_or_default();
            let waiters = self.state.take_flush_waiters();
            // The failure of a stream that has ended cannot be observed, but the waiters depend on that.
            let is_last = body.is_end_stream() && waiters.is_empty() && !data.is_empty();
            while !data.is_empty() {
                let piece = data.split_to(data.len().min(PIECE_BYTES_MAX));
                self.send_piece(&mut sender, piece, is_last && data.is_empty())
                    .await?;
            }
            if is_last {
                return Ok(());
            }
            for waiter in waiters {
                // Sending fails only if the waiter has given up.
                let _ = waiter.send(());
            }
        }
    }

    /// Returns when the connection has written the bytes.
    async fn send_piece(
        &self,
        sender: &mut SendStream<Piece>,
        bytes: Bytes,
        is_last: bool,
    ) -> Result<(), h2::Error> {
        let (guard, dropped) = oneshot::channel();
        sender.send_data(
            Piece {
                bytes,
                _until_dropped: guard,
            },
            is_last,
        )?;
        // The channel only ever closes, so its result has no meaning.
        let _closed = timeout(self.write_timeout, dropped)
            .await
            .map_err(|_| Reason::CANCEL)?;
        poll_fn(|cx| match sender.poll_reset(cx) {
            Poll::Ready(reason) if !is_last => Poll::Ready(Err(reason?.into())),
            _ => Poll::Ready(Ok(())),
        })
        .await
    }
}
