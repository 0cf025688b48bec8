//! The listener's side of the handshake. It runs in the connection's task, so a slow or broken
//! client delays no other.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConnection;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use trimaran_limits::Limit;

use super::failure::to_io_error;
use super::{HANDSHAKE_RECORD, Tls, TlsSession};
use crate::connection::Connection;
use crate::simulated::unsupported_error;
use crate::{Limits, Peer};

/// How long, and for how many bytes, a rejected connection is drained. Closing a socket with unread
/// data resets the connection, and the client would lose the explanation.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
const DRAIN_BYTES_MAX: u64 = 1024 * 1024;
/// The protocols of a listener that offers HTTP/2, by preference. A client that names only others is rejected.
const HTTP_PROTOCOLS: [&[u8]; 3] = [b"h2", b"http/1.1", b"http/1.0"];

/// A callback that receives the client's address and the cause of each failed handshake or login.
#[derive(Clone)]
pub struct RejectionObserver(Arc<RejectionCallback>);

type RejectionCallback = dyn Fn(SocketAddr, &str) + Send + Sync;

impl RejectionObserver {
    /// Wraps `observe`, which runs on a serving thread and must not block.
    pub fn new(observe: impl Fn(SocketAddr, &str) + Send + Sync + 'static) -> Self {
        Self(Arc::new(observe))
    }

    pub(crate) fn notify(&self, address: SocketAddr, cause: &str) {
        (self.0)(address, cause);
    }
}

impl fmt::Debug for RejectionObserver {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("RejectionObserver")
    }
}

/// Runs the handshake if the listener has TLS. Returns `None` if the connection was rejected, sent
/// nothing, or `close` was cancelled first. A plaintext HTTP client receives `plaintext_response`.
pub(crate) async fn secure(
    connection: Connection,
    limits: &Limits,
    plaintext_response: &[u8],
    close: &CancellationToken,
) -> Option<Connection> {
    let Some(tls) = &limits.tls else {
        return Some(connection);
    };
    // Boxed, because the task of every connection would otherwise reserve room for the TLS state.
    let negotiating = Box::pin(negotiate(connection, tls, limits, plaintext_response));
    tokio::select! {
        biased;
        connection = negotiating => connection,
        () = close.cancelled() => None,
    }
}

async fn negotiate(
    mut connection: Connection,
    tls: &Tls,
    limits: &Limits,
    plaintext_response: &[u8],
) -> Option<Connection> {
    let allows_plaintext = tls.allows_plaintext() || limits.accepts_plaintext;
    // A plaintext client may open a connection long before its first request.
    let idle_timeout = if allows_plaintext {
        limits.header_timeout
    } else {
        limits.handshake_timeout
    };
    let mut first = [0];
    let socket = connection.read_half()?;
    let Ok(Ok(1)) = timeout(idle_timeout, socket.peek(&mut first)).await else {
        // Load balancers and other nodes connect only to see whether the port is open.
        return None;
    };
    if first == [HANDSHAKE_RECORD] {
        let Err(error) = handshake(&mut connection, tls, limits).await else {
            return Some(connection);
        };
        report(&connection.peer(), limits, &error.to_string());
        respond_and_drain(connection, &[]).await;
    } else if allows_plaintext {
        return Some(connection);
    } else {
        let cause = "the client sent plaintext to a TLS listener; enable TLS in the client \
                     (https://, or security.protocol SSL or SASL_SSL)";
        report(&connection.peer(), limits, cause);
        // Only an HTTP client, whose request starts with a method, gets a response. Kafka's Java
        // client would read any bytes, even an alert, as the length of a huge frame.
        if first[0].is_ascii_uppercase() && !plaintext_response.is_empty() {
            respond_and_drain(connection, plaintext_response).await;
        }
    }
    None
}

async fn handshake(connection: &mut Connection, tls: &Tls, limits: &Limits) -> io::Result<()> {
    let limit = limits.handshake_timeout;
    let mut config = tls.server_config();
    // A reserved connection serves a single request.
    if limits.offers_http2 && !connection.is_reserved() {
        Arc::make_mut(&mut config).alpn_protocols = HTTP_PROTOCOLS.map(<[u8]>::to_vec).into();
    }
    let server = ServerConnection::new(config).map_err(to_io_error)?;
    let mut session = TlsSession::new(server);
    let socket = connection.read_half().ok_or_else(unsupported_error)?;
    let result = timeout(limit, session.handshake(&mut *socket)).await;
    let result = result.unwrap_or_else(|_| {
        let cause = format!("the peer did not complete the handshake within {limit:?}");
        Limit::LoginTime.report(&cause);
        Err(io::Error::new(io::ErrorKind::TimedOut, cause))
    });
    match result.and_then(|()| session.peer_certificate()) {
        Ok(certificate) => {
            connection.start_tls(session, certificate);
            Ok(())
        }
        Err(error) => {
            session.close(socket.as_ref());
            Err(error)
        }
    }
}

async fn respond_and_drain(mut connection: Connection, response: &[u8]) {
    let draining = async {
        connection.write_all(response).await?;
        connection.shutdown().await?;
        let mut rest = connection.take(DRAIN_BYTES_MAX);
        tokio::io::copy(&mut rest, &mut tokio::io::sink()).await
    };
    // The connection is closed in any case.
    let _ = timeout(DRAIN_TIMEOUT, draining).await;
}

/// Logs a failed handshake, and notifies the listener's observer.
pub(crate) fn report(peer: &Peer, limits: &Limits, cause: &str) {
    let Some(address) = peer.address() else {
        return;
    };
    // Without the client's port, the lines of a client that retries are identical, and the rate
    // limit suppresses them before they can displace those of other clients.
    tracing::warn!(
        address = %address.ip().to_canonical(),
        listener = peer.local_address().map(tracing::field::display),
        cause,
        "TLS handshake failed"
    );
    if let Some(observer) = &limits.on_rejected {
        observer.notify(address, cause);
    }
}
