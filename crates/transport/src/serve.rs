//! [`serve`]: the HTTP server. It passes the connections that select HTTP/2 to `http2`.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderValue, Request, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::AsyncWriteExt as _;
use tokio_util::sync::CancellationToken;
use tower::Service;
use trimaran_limits::Limit;

use crate::accept::{ConnectionHandlers, accept};
use crate::browser::Admission;
use crate::connection::Connection;
use crate::login::LOGIN_PATH;
use crate::tls::inbound;
use crate::write_timeout::WriteTimeout;
use crate::{
    BrowserPolicy, ClientStream, Limits, Listener, Login, Peer, RejectionObserver, Reserve,
};
use crate::{host, http2, reserve};

/// The complete response sent to connections that exceed the limit.
const OVERLOADED: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/json\r\n\
retry-after: 1\r\nconnection: close\r\ncontent-length: 91\r\n\r\n\
{\"error_code\":503,\"message\":\"too many connections, try again in a moment\",\"retriable\":true}";

/// The body of the response to a request that exceeds a limit on connections.
const NOT_ADMITTED: &str = "{\"error_code\":503,\"message\":\"too many connections, try again in \
a moment\",\"retriable\":true,\"details\":{\"outcome\":\"nothing-written\"}}";

/// The complete response to a plaintext request at a TLS listener.
const TLS_REQUIRED: &[u8] = b"HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\n\
connection: close\r\ncontent-length: 108\r\n\r\n\
{\"error_code\":400,\"message\":\"this listener requires TLS: use https:// instead of http://\",\
\"retriable\":false}";

/// The body of the response to a request whose handler has panicked.
const PANICKED: &str = "{\"error_code\":500,\"message\":\"the request's handler has panicked, which \
is a bug in Trimaran; the request may have taken effect\",\"retriable\":false,\
\"details\":{\"outcome\":\"unknown\"}}";

/// Returns an error response that closes its connection.
fn final_response(status: StatusCode, body: &'static str) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::CONNECTION, "close"),
    ];
    (status, headers, body).into_response()
}

/// Returns the response to a client's request on a reserved connection, or on a stream that exceeds a limit.
pub(crate) fn too_many_connections() -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::RETRY_AFTER, "1"),
    ];
    (StatusCode::SERVICE_UNAVAILABLE, headers, NOT_ADMITTED).into_response()
}

/// The service behind a listener: a router or middleware around one. Clones should share their
/// state.
pub trait Routes:
    Service<Request<Body>, Response = Response, Error = Infallible, Future: Send>
    + Clone
    + Send
    + Sync
    + 'static
{
}

impl<S> Routes for S where
    S: Service<Request<Body>, Response = Response, Error = Infallible, Future: Send>
        + Clone
        + Send
        + Sync
        + 'static
{
}

/// Serves `routes` on `listener` until `stop` is cancelled. It then keeps serving for
/// [`Limits::linger`], and drains open connections for at most [`Limits::drain_timeout`].
pub async fn serve(
    listener: impl Into<Listener> + Send,
    routes: impl Routes,
    limits: Limits,
    stop: CancellationToken,
) {
    serve_with_frames(listener, routes, None, limits, stop).await;
}

/// Serves a connection whose protocol has length-prefixed frames, as Kafka's has. When the token is
/// cancelled, it must finish the current request and close.
pub type FrameHandler =
    Box<dyn Fn(ClientStream, CancellationToken) -> BoxFuture<'static, ()> + Send + Sync>;

/// Serves `routes` as [`serve`] does, but passes a connection to `frames` if its first byte, after
/// any TLS handshake, is zero. That byte starts every length below 16 MiB, and no HTTP request.
pub async fn serve_with_frames(
    listener: impl Into<Listener> + Send,
    routes: impl Routes,
    frames: Option<FrameHandler>,
    limits: Limits,
    stop: CancellationToken,
) {
    let handler = Arc::new(RequestHandler {
        routes,
        frames,
        browser_policy: Arc::clone(&limits.browser_policy),
        login: limits.login.clone(),
        on_login_rejected: limits.on_login_rejected.clone(),
        stopping: stop.clone(),
    });
    let handlers = ConnectionHandlers {
        on_accept: |stream, close| {
            serve_connection(stream, Arc::clone(&handler), limits.clone(), close)
        },
        // A handshake only to send the 503 response would add to the overload.
        reject: match limits.tls {
            Some(_) => drop,
            None => reject_connection,
        },
    };
    accept(listener.into(), handlers, &limits, stop).await;
}

/// Adds `Connection: close` to the response if `is_last` is true.
fn close_connection_if(is_last: bool, mut response: Response) -> Response {
    if is_last {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    response
}

/// The entry point for every request. Requests share one handler, because router layers would cost
/// several allocations per request, and cloning the cancellation token would take several locks.
struct RequestHandler<R> {
    routes: R,
    frames: Option<FrameHandler>,
    browser_policy: Arc<BrowserPolicy>,
    login: Option<Arc<Login>>,
    on_login_rejected: Option<RejectionObserver>,
    stopping: CancellationToken,
}

impl<R: Routes> RequestHandler<R> {
    async fn handle_catching_panics(
        self: Arc<Self>,
        request: Request<Body>,
        reserve: Option<Reserve>,
    ) -> Result<Response, Infallible> {
        let (method, uri) = (request.method(), request.uri());
        if reserve
            .is_some_and(|reserve| uri.path() != LOGIN_PATH && !(reserve.is_essential)(method, uri))
        {
            return Ok(close_connection_if(true, too_many_connections()));
        }
        let mut response = std::pin::pin!(self.handle(request));
        std::future::poll_fn(|context| {
            let polled = trimaran_runtime::catch_panic(|| response.as_mut().poll(context));
            polled.unwrap_or_else(|_| {
                Poll::Ready(Ok(final_response(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    PANICKED,
                )))
            })
        })
        .await
    }

    async fn handle(self: Arc<Self>, request: Request<Body>) -> Result<Response, Infallible> {
        if let Some(login) = &self.login
            && request.uri().path() == LOGIN_PATH
            && let Some(peer) = request.extensions().get::<Peer>()
        {
            let observer = self.on_login_rejected.as_ref();
            return Ok(Box::pin(login.respond(peer, request.headers(), observer)).await);
        }
        let admission = match host::validation_error(request.version(), request.headers()) {
            None => self.browser_policy.admit(&request),
            Some(message) => Admission::Respond(Box::new(host::bad_request(message))),
        };
        let response = match admission {
            Admission::Serve(cors) => {
                let mut response = self.routes.clone().call(request).await?;
                cors.add_to(response.headers_mut());
                response
            }
            Admission::Respond(response) => *response,
        };
        Ok(close_connection_if(self.stopping.is_cancelled(), response))
    }
}

async fn serve_connection(
    stream: Connection,
    handler: Arc<RequestHandler<impl Routes>>,
    mut limits: Limits,
    stop: CancellationToken,
) {
    let reserve = limits.reserve.filter(|_| stream.is_reserved());
    if reserve.is_some() {
        limits.header_timeout = limits.header_timeout.min(reserve::IDLE_TIMEOUT);
    }
    let Some(mut stream) = inbound::secure(stream, &limits, TLS_REQUIRED, &stop).await else {
        return;
    };
    if let Some(frames) = handler.frames.as_ref().filter(|_| reserve.is_none()) {
        let first = tokio::time::timeout(limits.header_timeout, stream.peek_byte());
        match stop.run_until_cancelled(first).await {
            Some(Ok(Ok(0))) => return frames(ClientStream::new(stream, &limits), stop).await,
            Some(Ok(Ok(_))) | None => {}
            // The client has closed the connection, or has sent nothing in time.
            Some(_) => return,
        }
    }
    if stream.uses_http2() {
        let handle = |request| {
            Arc::clone(&handler)
                .handle_catching_panics(request, None)
                .map(|Ok(response)| response)
        };
        // Boxed, because the task of every connection would otherwise reserve room for this state.
        if let Err(error) = Box::pin(http2::serve(stream, &limits, stop, handle)).await {
            tracing::trace!(%error, "connection ended");
        }
        return;
    }
    let peer = stream.peer();
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(peer.clone());
        Arc::clone(&handler).handle_catching_panics(request.map(Body::new), reserve)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.header_timeout)
        .max_headers(limits.headers_max)
        .max_buf_size(limits.header_bytes_max.max(8 * 1024))
        .half_close(limits.half_close)
        .keep_alive(reserve.is_none_or(|reserve| reserve.is_for_nodes))
        .serve_connection(
            TokioIo::new(WriteTimeout::new(stream, limits.write_timeout)),
            service,
        )
        .with_upgrades();
    tokio::pin!(connection);
    let result = tokio::select! {
        result = connection.as_mut() => result,
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            match tokio::time::timeout(limits.drain_timeout, connection).await {
                Ok(result) => result,
                Err(_) => return,
            }
        }
    };
    if let Err(error) = result {
        if error.is_parse_too_large() {
            Limit::RequestHead.report(format_args!(
                "a request head exceeds {} bytes or {} headers",
                limits.header_bytes_max, limits.headers_max
            ));
        }
        if peer.sent_tls_to_plaintext_listener() {
            let cause = "the client started TLS at a plaintext listener; use http://, or configure \
                         TLS for this listener";
            inbound::report(&peer, &limits, cause);
        }
        tracing::trace!(%error, "connection ended");
    }
}

/// Sends the 503 response in the background and closes the connection.
fn reject_connection(mut stream: Connection) {
    tokio::spawn(async move {
        let write = stream.write_all(OVERLOADED);
        let _ = tokio::time::timeout(Duration::from_secs(1), write).await;
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::Router;
    use axum::routing::get;
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpStream;

    async fn start_server(limits: Limits) -> (std::net::SocketAddr, CancellationToken) {
        let listener = crate::bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let router = Router::new().route("/", get(|| async { "ok" }));
        tokio::spawn(serve(listener, router, limits, stop.clone()));
        (address, stop)
    }

    async fn send_request(stream: &mut TcpStream) -> String {
        stream
            .write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
            .await
            .unwrap();
        let mut response = vec![0; 4096];
        let read = stream.read(&mut response).await.unwrap();
        String::from_utf8_lossy(&response[..read]).into_owned()
    }

    #[test]
    fn fixed_responses_have_correct_content_length() {
        for response in [OVERLOADED, TLS_REQUIRED] {
            let text = std::str::from_utf8(response).unwrap();
            let (head, body) = text.split_once("\r\n\r\n").unwrap();
            let length = format!("content-length: {}", body.len());
            assert!(head.ends_with(&length), "{length}");
        }
    }

    #[tokio::test]
    async fn connection_over_the_limit_gets_503() {
        let limits = Limits {
            connections_max: 1,
            ..Limits::default()
        };
        let (address, _stop) = start_server(limits).await;
        let mut first = TcpStream::connect(address).await.unwrap();
        assert!(send_request(&mut first).await.starts_with("HTTP/1.1 200"));
        let mut second = TcpStream::connect(address).await.unwrap();
        let mut response = String::new();
        second.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 503"), "{response}");
        assert!(send_request(&mut first).await.starts_with("HTTP/1.1 200"));
    }

    #[tokio::test]
    async fn header_timeout_closes_the_connection() {
        let limits = Limits {
            header_timeout: Duration::from_millis(50),
            ..Limits::default()
        };
        let (address, _stop) = start_server(limits).await;
        let mut slow = TcpStream::connect(address).await.unwrap();
        slow.write_all(b"GET / HT").await.unwrap();
        let mut response = Vec::new();
        let read = slow.read_to_end(&mut response);
        tokio::time::timeout(Duration::from_secs(10), read)
            .await
            .unwrap()
            .unwrap();
    }

    #[tokio::test]
    async fn half_closed_client_receives_its_response() {
        let limits = Limits {
            half_close: true,
            ..Limits::default()
        };
        let listener = crate::bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap();
        let request_started = Arc::new(tokio::sync::Notify::new());
        let release = Arc::new(tokio::sync::Notify::new());
        let (started_notifier, release_signal) =
            (Arc::clone(&request_started), Arc::clone(&release));
        let handler = move || async move {
            started_notifier.notify_one();
            release_signal.notified().await;
            "ok"
        };
        let router = Router::new().route("/", get(handler));
        tokio::spawn(serve(listener, router, limits, CancellationToken::new()));
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = b"GET / HTTP/1.1\r\nhost: x\r\n\r\n";
        stream.write_all(request).await.unwrap();
        request_started.notified().await;
        stream.shutdown().await.unwrap();
        // Let the connection task observe the half-close before the handler responds.
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        release.notify_one();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        assert!(response.ends_with("ok"), "{response}");
    }

    #[tokio::test]
    async fn trailing_bytes_do_not_delay_the_response() {
        let (address, _stop) = start_server(Limits::default()).await;
        for trailing in ["\r\n", "G", "GET / HT"] {
            let mut stream = TcpStream::connect(address).await.unwrap();
            let request = format!("GET / HTTP/1.1\r\nhost: x\r\n\r\n{trailing}");
            stream.write_all(request.as_bytes()).await.unwrap();
            let mut start = [0; 12];
            let read = stream.read_exact(&mut start);
            let read = tokio::time::timeout(Duration::from_secs(10), read);
            read.await.expect("an immediate response").unwrap();
            assert_eq!(&start, b"HTTP/1.1 200", "{trailing:?}");
        }
    }

    #[tokio::test]
    async fn invalid_or_oversized_head_gets_an_error_response() {
        let (address, _stop) = start_server(Limits::default()).await;
        let many = "a: b\r\n".repeat(101);
        for (head, status) in [
            ("nonsense\r\n\r\n".to_owned(), "400"),
            (format!("GET / HTTP/1.1\r\n{many}\r\n"), "431"),
            (
                format!("GET / HTTP/1.1\r\na: {}\r\n\r\n", "b".repeat(150_000)),
                "431",
            ),
        ] {
            let mut stream = TcpStream::connect(address).await.unwrap();
            // The server may respond before it has read the whole head.
            let _ = stream.write_all(head.as_bytes()).await;
            let mut start = [0; 12];
            stream.read_exact(&mut start).await.unwrap();
            assert_eq!(start, format!("HTTP/1.1 {status}").as_bytes());
        }
    }

    #[tokio::test]
    async fn lingering_listener_responds_and_then_closes() {
        let limits = Limits {
            linger: Duration::from_secs(3_600),
            ..Limits::default()
        };
        let (address, stop) = start_server(limits).await;
        let mut open = TcpStream::connect(address).await.unwrap();
        let before = send_request(&mut open).await;
        assert!(before.starts_with("HTTP/1.1 200"), "{before}");
        assert!(!before.contains("connection: close"), "{before}");
        stop.cancel();
        let mut new = TcpStream::connect(address).await.unwrap();
        for stream in [&mut open, &mut new] {
            let last = send_request(stream).await;
            assert!(last.starts_with("HTTP/1.1 200"), "{last}");
            assert!(last.contains("connection: close"), "{last}");
            assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
        }
    }

    #[tokio::test]
    async fn stopping_ends_idle_connections() {
        let (address, stop) = start_server(Limits::default()).await;
        let mut idle = TcpStream::connect(address).await.unwrap();
        assert!(send_request(&mut idle).await.starts_with("HTTP/1.1 200"));
        stop.cancel();
        let mut rest = Vec::new();
        let read = idle.read_to_end(&mut rest);
        tokio::time::timeout(Duration::from_secs(10), read)
            .await
            .unwrap()
            .unwrap();
    }

    #[tokio::test]
    async fn panic_of_a_handler_is_reported_as_a_bug() {
        async fn handler() {
            panic!("on purpose")
        }
        let listener = crate::bind("127.0.0.1:0", false).await.unwrap();
        let mut stream = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let router = Router::new().route("/", get(handler));
        tokio::spawn(serve(
            listener,
            router,
            Limits::default(),
            CancellationToken::new(),
        ));
        let response = send_request(&mut stream).await;
        assert!(response.starts_with("HTTP/1.1 500"), "{response}");
        assert!(response.ends_with(PANICKED), "{response}");
    }
}
