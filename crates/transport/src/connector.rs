//! [`Connector`]: sends HTTP/1.1 requests to other nodes over pooled connections.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes};
use http::uri::PathAndQuery;
use http::{Request, Response};
use hyper::body::{Body as _, Incoming};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{CaptureConnection, capture_connection};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::time::Sleep;
use trimaran_certificates::{NodeName, NodeRole};

use crate::dial::{Dialer, io_error_kind, node_uri, root_cause};
use crate::stream::OpenedAt;
use crate::tls::outbound::NodeTls;
use crate::{NodeSecurity, SocketBuffers, Stream, Tls};

/// How long an unused connection stays in the pool. A node that was killed and restarted leaves dead
/// connections there, and this timeout and the caller's retries keep them from hiding the new process.
const POOL_IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of unused connections to one address.
const POOL_IDLE_MAX: usize = 64;
/// A younger connection is retained despite an error response, so that a run of errors does not cause
/// a handshake for each request.
const RECONNECT_AGE_MIN: Duration = Duration::from_secs(1);

/// A connection that has switched from HTTP to another protocol, on either side.
pub type Upgraded = TokioIo<hyper::upgrade::Upgraded>;

/// The reason why no complete response arrived. The variant shows whether the other node may have
/// received the request, which decides whether a write may be retried.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    /// No connection was established, so the other node has not seen the request.
    #[error("cannot connect: {0}")]
    Unreachable(String),
    /// The timeout expired. The other node may have received the request.
    #[error("no response in time")]
    TimedOut,
    /// The connection broke. The other node may have received the request.
    #[error("the connection broke: {0}")]
    Broken(String),
}

impl TransportError {
    /// Classifies an error of an established connection.
    fn after_connect(error: &(dyn Error + 'static)) -> Self {
        match io_error_kind(error) {
            Some(io::ErrorKind::TimedOut) => Self::TimedOut,
            _ => Self::Broken(root_cause(error)),
        }
    }
}

/// The client side of all traffic between nodes. Clones share one connection pool.
///
/// A connection is driven by the runtime that opened it, so a runtime that must not depend on another
/// one needs its own connector.
#[derive(Debug, Clone)]
pub struct Connector {
    pool: Arc<Client<Dialer, Body>>,
    dialer: Dialer,
}

impl Connector {
    /// Creates a connector that gives up on establishing a connection after `connect_timeout`.
    pub fn new(connect_timeout: Duration) -> Self {
        Self::from_dialer(Dialer::new(connect_timeout))
    }

    /// Returns a connector with its own pool that uses mutual TLS, if `tls` is given. The other side
    /// must be the node that a request names, or else any node of `role`.
    #[must_use]
    pub fn with_tls(self, tls: Option<Tls>, role: NodeRole) -> Self {
        self.secured(&NodeSecurity { tls, login: None }, role)
    }

    /// Returns a connector as [`Self::with_tls`] does, which also logs in if `security` has passwords.
    #[must_use]
    pub fn secured(self, security: &NodeSecurity, role: NodeRole) -> Self {
        let mut dialer = self.dialer;
        dialer.tls = security.tls.clone().map(|tls| NodeTls { tls, role });
        dialer.login.clone_from(&security.login);
        Self::from_dialer(dialer)
    }

    /// Returns a connector with its own pool for the requests of clients. It leaves the last file
    /// descriptors of the process to the other connectors.
    #[must_use]
    pub fn for_clients(self) -> Self {
        let mut dialer = self.dialer;
        dialer.spares_reserve = true;
        Self::from_dialer(dialer)
    }

    /// Returns a connector with its own pool whose connections have these buffers.
    #[must_use]
    pub fn with_buffers(self, buffers: SocketBuffers) -> Self {
        let mut dialer = self.dialer;
        dialer.set_buffers(buffers);
        Self::from_dialer(dialer)
    }

    /// Returns whether the connector verifies the certificates of other nodes.
    pub const fn uses_tls(&self) -> bool {
        self.dialer.tls.is_some()
    }

    fn from_dialer(dialer: Dialer) -> Self {
        let pool = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(POOL_IDLE_TIMEOUT)
            .pool_max_idle_per_host(POOL_IDLE_MAX)
            .build(dialer.clone());
        let pool = Arc::new(pool);
        Self { pool, dialer }
    }

    /// Sends `request`, whose URI is a path with an optional query, to `address` (`host:port`).
    /// Returns the response, whatever its status, with the body unread. `timeout` covers everything
    /// from connecting to the end of the response body. With TLS, a [`NodeName`] among the request's
    /// extensions names the only node that may receive it.
    ///
    /// # Errors
    /// Fails if no response head arrives. A request that may have been received is never resent.
    pub async fn send(
        &self,
        address: &str,
        mut request: Request<Body>,
        timeout: Option<Duration>,
    ) -> Result<Response<ResponseBody>, TransportError> {
        let target = request.uri().path_and_query().cloned();
        let target = target.unwrap_or_else(|| PathAndQuery::from_static("/"));
        let node = request.extensions().get::<NodeName>().copied();
        *request.uri_mut() = node_uri(address, node.filter(|_| self.uses_tls()), target)
            .map_err(|error| TransportError::Unreachable(error.to_string()))?;
        let mut deadline = timeout.map(|timeout| Box::pin(tokio::time::sleep(timeout)));
        let is_name = address.parse::<SocketAddr>().is_err();
        let connection = is_name.then(|| capture_connection(&mut request));
        let response = self.pool.request(request);
        let response = match &mut deadline {
            None => response.await,
            Some(deadline) => tokio::select! {
                biased;
                () = deadline => return Err(TransportError::TimedOut),
                response = response => response,
            },
        };
        match response {
            Ok(response) => {
                if let Some(connection) = connection {
                    retire_after_error(&connection, &response);
                }
                Ok(response.map(|body| ResponseBody { body, deadline }))
            }
            Err(error) if error.is_connect() => {
                Err(TransportError::Unreachable(root_cause(&error)))
            }
            Err(error) => Err(TransportError::after_connect(&error)),
        }
    }

    /// Opens a TCP connection outside the pool, to find out whether a process listens at `address`.
    ///
    /// # Errors
    /// Returns an error of the kind that the operating system reported, such as `ConnectionRefused`.
    pub async fn probe(&self, address: &str) -> io::Result<Stream> {
        self.dialer.connect_plaintext(address).await
    }
}

/// Removes a connection from the pool after an error response, so that the host name is resolved
/// again. The name may have led to an old address that now belongs to another node. That node rejects
/// every request, and the retries would keep the connection in use forever.
fn retire_after_error(connection: &CaptureConnection, response: &Response<Incoming>) {
    let (status, opened_at) = (response.status(), response.extensions().get::<OpenedAt>());
    if (status.is_client_error() || status.is_server_error())
        && opened_at.is_some_and(|opened_at| opened_at.0.elapsed() >= RECONNECT_AGE_MIN)
        && let Some(connected) = &*connection.connection_metadata()
    {
        connected.poison();
    }
}

/// Takes over the connection of a response with status 101. The request's timeout no longer applies.
///
/// # Errors
/// Fails if the response is no upgrade, or the connection breaks.
pub async fn upgrade(response: Response<ResponseBody>) -> Result<Upgraded, TransportError> {
    match hyper::upgrade::on(response).await {
        Ok(upgraded) => Ok(TokioIo::new(upgraded)),
        Err(error) => Err(TransportError::Broken(root_cause(&error))),
    }
}

/// The body of a response, as a stream of chunks. It fails when the request's timeout expires.
#[derive(Debug)]
pub struct ResponseBody {
    body: Incoming,
    deadline: Option<Pin<Box<Sleep>>>,
}

impl ResponseBody {
    /// Returns the number of unread bytes, if the response stated its length.
    pub fn remaining_bytes(&self) -> Option<u64> {
        self.body.size_hint().exact()
    }
}

impl futures_util::Stream for ResponseBody {
    type Item = Result<Bytes, TransportError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Some(deadline) = &mut self.deadline
            && deadline.as_mut().poll(cx).is_ready()
        {
            return Poll::Ready(Some(Err(TransportError::TimedOut)));
        }
        loop {
            match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                None => return Poll::Ready(None),
                Some(Err(error)) => {
                    return Poll::Ready(Some(Err(TransportError::after_connect(&error))));
                }
                Some(Ok(frame)) => {
                    // Any other frame holds trailers, which no node sends.
                    if let Ok(chunk) = frame.into_data() {
                        return Poll::Ready(Some(Ok(chunk)));
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    const LONG: Duration = Duration::from_secs(30);

    async fn listen() -> (TcpListener, String, Connector) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        (listener, address, Connector::new(LONG))
    }

    fn request() -> Request<Body> {
        Request::get("/a?b=c").body(Body::empty()).unwrap()
    }

    /// Reads one request head from `stream`, sends `response`, and returns the head.
    async fn respond(stream: &mut TcpStream, response: &str) -> String {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        stream.write_all(response.as_bytes()).await.unwrap();
        String::from_utf8(head).unwrap()
    }

    async fn accept_and_respond(listener: &TcpListener, response: &str) -> TcpStream {
        let (mut stream, _) = listener.accept().await.unwrap();
        respond(&mut stream, response).await;
        stream
    }

    #[tokio::test]
    async fn requests_name_their_host_and_share_a_connection() {
        let (listener, address, connector) = listen().await;
        let empty = "HTTP/1.1 204 No Content\r\n\r\n";
        let send = || connector.send(&address, request(), Some(LONG));
        let (first, mut stream) = tokio::join!(send(), accept_and_respond(&listener, empty));
        assert_eq!(first.unwrap().status(), 204);
        tokio::task::yield_now().await;
        let (second, head) = tokio::join!(send(), respond(&mut stream, empty));
        assert_eq!(second.unwrap().status(), 204);
        let expected = format!("GET /a?b=c HTTP/1.1\r\nhost: {address}\r\n\r\n");
        assert_eq!(head, expected);
    }

    #[tokio::test]
    async fn only_a_failed_connect_is_unreachable() {
        let (listener, address, connector) = listen().await;
        let close = async { drop(accept_and_respond(&listener, "").await) };
        let (closed, ()) = tokio::join!(connector.send(&address, request(), None), close);
        assert!(
            matches!(closed, Err(TransportError::Broken(_))),
            "{closed:?}"
        );
        let silent = connector.send(&address, request(), Some(Duration::from_millis(20)));
        assert_eq!(silent.await.unwrap_err(), TransportError::TimedOut);
        drop(listener);
        let refused = Connector::new(LONG).send(&address, request(), None).await;
        assert!(
            matches!(&refused, Err(TransportError::Unreachable(cause)) if cause.contains("refused")),
            "{refused:?}"
        );
    }

    /// Completes one request, and returns the server's end of the connection that is now pooled.
    async fn pool_connection(listener: &TcpListener, connector: &Connector) -> TcpStream {
        let address = listener.local_addr().unwrap().to_string();
        let response = connector.send(&address, request(), Some(LONG));
        let empty = "HTTP/1.1 204 No Content\r\n\r\n";
        let (response, stream) = tokio::join!(response, accept_and_respond(listener, empty));
        assert_eq!(response.unwrap().status(), 204);
        tokio::task::yield_now().await;
        stream
    }

    #[tokio::test]
    async fn request_received_on_a_pooled_connection_is_not_unreachable() {
        let (listener, address, connector) = listen().await;
        let mut stream = pool_connection(&listener, &connector).await;
        // The server dies after it has read the request, so a second attempt would be refused.
        let die = async move {
            respond(&mut stream, "").await;
            drop((listener, stream));
        };
        let (result, ()) = tokio::join!(connector.send(&address, request(), Some(LONG)), die);
        assert!(
            matches!(result, Err(TransportError::Broken(_))),
            "{result:?}"
        );
    }

    #[tokio::test]
    async fn pooled_connection_that_the_server_closed_is_replaced() {
        let (listener, _, connector) = listen().await;
        let mut stream = pool_connection(&listener, &connector).await;
        stream.shutdown().await.unwrap();
        // The client closes its end when it notices.
        assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
        pool_connection(&listener, &connector).await;
    }

    #[tokio::test]
    async fn connection_to_a_name_is_replaced_after_an_error_response() {
        let (listener, address, connector) = listen().await;
        let address = address.replace("127.0.0.1", "localhost");
        let success = "HTTP/1.1 204 No Content\r\n\r\n";
        let conflict = "HTTP/1.1 409 Conflict\r\ncontent-length: 0\r\n\r\n";
        let send = async || {
            let response = connector.send(&address, request(), Some(LONG)).await;
            tokio::task::yield_now().await;
            response.unwrap().status()
        };
        let (_, mut stream) = tokio::join!(send(), accept_and_respond(&listener, success));
        tokio::time::pause();
        tokio::time::advance(RECONNECT_AGE_MIN).await;
        tokio::time::resume();
        for (response, expected) in [(success, 204), (conflict, 409)] {
            let (status, _) = tokio::join!(send(), respond(&mut stream, response));
            assert_eq!(status, expected);
        }
        let replacement = tokio::time::timeout(LONG, accept_and_respond(&listener, success));
        let (status, _replacement) = tokio::join!(send(), replacement);
        assert_eq!(status, 204);
    }

    #[tokio::test]
    async fn body_fails_if_it_is_late_or_truncated() {
        let (listener, address, connector) = listen().await;
        let partial = "HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nab";
        let start = async || {
            let response = connector.send(&address, request(), Some(LONG));
            let (response, stream) = tokio::join!(response, accept_and_respond(&listener, partial));
            let mut body = response.unwrap().into_body();
            assert_eq!(body.remaining_bytes(), Some(4));
            assert_eq!(body.next().await, Some(Ok(Bytes::from("ab"))));
            (body, stream)
        };
        let (mut truncated, stream) = start().await;
        drop(stream);
        let end = truncated.next().await;
        assert!(
            matches!(end, Some(Err(TransportError::Broken(_)))),
            "{end:?}"
        );
        let (mut late, _stream) = start().await;
        tokio::time::pause();
        assert_eq!(late.next().await, Some(Err(TransportError::TimedOut)));
    }

    #[tokio::test]
    async fn upgraded_connection_carries_bytes_in_both_directions() {
        let (listener, address, connector) = listen().await;
        let accepted = "HTTP/1.1 101 Switching Protocols\r\nupgrade: echo\r\n\r\nx";
        let response = connector.send(&address, request(), None);
        let (response, mut server) =
            tokio::join!(response, accept_and_respond(&listener, accepted));
        let mut client = upgrade(response.unwrap()).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), b'x');
        client.write_u8(7).await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), 7);
    }
}
