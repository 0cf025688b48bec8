//! [`Dialer`]: the only place where a node opens a connection to another node.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::Uri;
use http::uri::{PathAndQuery, Scheme};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustix::io::Errno;
use tokio::net::TcpStream;
use tower::Service;
use trimaran_certificates::NodeName;

use crate::SocketBuffers;
use crate::login::Login;
use crate::reserve::has_reserved_descriptor;
use crate::resolver::Resolver;
use crate::simulated;
use crate::stream::Stream;
use crate::tls::outbound::NodeTls;

/// Idle time before the first keepalive probe.
const KEEPALIVE_IDLE_TIME: Duration = Duration::from_secs(4);
/// Interval between keepalive probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// Number of unacknowledged keepalive probes after which the connection fails.
const KEEPALIVE_PROBE_COUNT: u32 = 4;
/// How long sent data may stay unacknowledged before the connection fails. A node that returns with
/// another address never resets its old connections. The timeout also ends a connection to a live
/// node that reads nothing, so it is only slightly shorter than the default session timeout.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(8);
/// Least time that a TLS handshake or a login may take. The peer's kernel accepts a connection at
/// once, but these steps need its process, which can be busy.
const MIN_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens outgoing connections.
#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    /// Resolves host names, and tries each address of a host.
    tcp: HttpConnector<Resolver>,
    timeout: Duration,
    handshake_timeout: Duration,
    pub(crate) tls: Option<NodeTls>,
    pub(crate) login: Option<Arc<Login>>,
    /// Whether its connections may not take the last file descriptors of the process.
    pub(crate) spares_reserve: bool,
}

impl Dialer {
    pub(crate) fn new(timeout: Duration) -> Self {
        let mut tcp = HttpConnector::new_with_resolver(Resolver::system());
        // The addresses of a host share this time, so that a silent one cannot use all of it.
        tcp.set_connect_timeout(Some(timeout));
        tcp.set_nodelay(true);
        tcp.set_keepalive(Some(KEEPALIVE_IDLE_TIME));
        tcp.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
        tcp.set_keepalive_retries(Some(KEEPALIVE_PROBE_COUNT));
        #[cfg(target_os = "linux")]
        tcp.set_tcp_user_timeout(Some(UNACKNOWLEDGED_TIMEOUT));
        Self {
            tcp,
            timeout,
            handshake_timeout: timeout.max(MIN_HANDSHAKE_TIMEOUT),
            tls: None,
            login: None,
            spares_reserve: false,
        }
    }

    pub(crate) fn set_buffers(&mut self, buffers: SocketBuffers) {
        self.tcp.set_send_buffer_size(buffers.send);
        self.tcp.set_recv_buffer_size(buffers.receive);
    }

    /// Connects to the node at `uri`, which [`node_uri`] built. The TLS handshake and the login each
    /// have a timeout of their own.
    async fn dial(&self, uri: &Uri) -> io::Result<Stream> {
        let mut stream = self.open(uri).await?;
        let Some(login) = &self.login else {
            return Ok(stream);
        };
        let address = uri.authority().map_or("", |authority| authority.as_str());
        let exchange = Box::pin(login.log_in(&mut stream, address));
        let result = tokio::time::timeout(self.handshake_timeout, exchange).await;
        if let Err(cause) = result.unwrap_or_else(|_| Err(timeout_error())) {
            tracing::warn!(address, %cause, "cannot log in to another node");
            return Err(cause);
        }
        Ok(stream)
    }

    async fn open(&self, uri: &Uri) -> io::Result<Stream> {
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        let Some(tls) = &self.tls else {
            return self.connect_plaintext(authority).await;
        };
        let (target, address) = match authority.split_once('@') {
            Some((node, address)) => (Some(node.parse().map_err(io::Error::other)?), address),
            None => (None, authority),
        };
        let mut socket = self.connect_tcp(address).await?;
        let handshake = tls.connect(&mut socket, uri.host().unwrap_or_default(), target);
        let result = tokio::time::timeout(self.handshake_timeout, Box::pin(handshake)).await;
        let timed_out = || io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out");
        match result.unwrap_or_else(|_| Err(timed_out())) {
            Ok(Some(session)) => Ok(Stream::new(socket, Some(session))),
            Ok(None) => {
                tracing::info!(
                    address,
                    "the node does not speak TLS; connecting in plaintext"
                );
                self.connect_plaintext(address).await
            }
            Err(cause) => {
                tracing::warn!(address, %cause, "TLS handshake with another node failed");
                Err(cause)
            }
        }
    }

    /// Connects to `address` (`host:port`) without TLS, on the simulated network if there is one.
    pub(crate) async fn connect_plaintext(&self, address: &str) -> io::Result<Stream> {
        let Some(network) = simulated::network() else {
            return Ok(Stream::new(self.connect_tcp(address).await?, None));
        };
        let uri = node_uri(address, None, PathAndQuery::from_static("/"))?;
        let ip = simulated::resolve(network, uri.host().unwrap_or_default())?;
        let connecting = network.connect(SocketAddr::new(ip, uri.port_u16().unwrap_or_default()));
        let connected = tokio::time::timeout(self.timeout, connecting).await;
        connected
            .map_err(|_| timeout_error())?
            .map(Stream::simulated)
    }

    /// Connects to `address` (`host:port`). The timeout includes the name lookup.
    ///
    /// # Errors
    /// Returns an error with the kind and the message that the operating system reported. Always
    /// fails in a simulation, which must open no real socket.
    pub(crate) async fn connect_tcp(&self, address: &str) -> io::Result<TcpStream> {
        if simulated::network().is_some() {
            return Err(simulated::unsupported_error());
        }
        let uri = node_uri(address, None, PathAndQuery::from_static("/"))?;
        let connecting = self.tcp.clone().call(uri);
        match tokio::time::timeout(self.timeout, connecting).await {
            Ok(Ok(stream)) if self.spares_reserve && has_reserved_descriptor(stream.inner()) => {
                Err(Errno::MFILE.into())
            }
            Ok(Ok(stream)) => Ok(stream.into_inner()),
            Ok(Err(error)) => {
                let kind = io_error_kind(&error).unwrap_or(io::ErrorKind::Other);
                Err(io::Error::new(kind, root_cause(&error)))
            }
            Err(_) => Err(timeout_error()),
        }
    }
}

fn timeout_error() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "operation timed out")
}

/// The form in which the connection pool calls [`Dialer::dial`].
impl Service<Uri> for Dialer {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<TokioIo<Stream>>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let dialer = self.clone();
        Box::pin(async move { dialer.dial(&uri).await.map(TokioIo::new) })
    }
}

/// Returns the absolute URI by which hyper identifies `target` on the node at `address`. `node`
/// becomes the URI's user name, so that the pool never hands out a connection that was verified for
/// another node.
pub(crate) fn node_uri(
    address: &str,
    node: Option<NodeName>,
    target: PathAndQuery,
) -> io::Result<Uri> {
    let uri = Uri::builder().scheme(Scheme::HTTP);
    let uri = match node {
        Some(node) => uri.authority(format!("{node}@{address}")),
        None => uri.authority(address),
    };
    uri.path_and_query(target).build().map_err(|error| {
        let message = format!("invalid address: {error}");
        io::Error::new(io::ErrorKind::InvalidInput, message)
    })
}

/// Returns `error` and its sources, outermost first.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&cause| cause.source())
}

/// Returns the kind of the I/O error that caused `error`, if one did.
pub(crate) fn io_error_kind(error: &(dyn Error + 'static)) -> Option<io::ErrorKind> {
    causes(error).find_map(|cause| Some(cause.downcast_ref::<io::Error>()?.kind()))
}

/// Returns the message of the innermost source of `error`.
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    causes(error).last().unwrap_or(error).to_string()
}

#[cfg(test)]
mod tests {
    use socket2::SockRef;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn dial_sets_socket_options_and_reports_a_refusal() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let dialer = Dialer::new(Duration::from_secs(10));
        let stream = dialer.connect_tcp(&address).await.unwrap();
        assert!(stream.nodelay().unwrap());
        let idle_time = SockRef::from(&stream).tcp_keepalive_time().unwrap();
        assert_eq!(idle_time, KEEPALIVE_IDLE_TIME);
        let user_timeout = SockRef::from(&stream).tcp_user_timeout().unwrap();
        assert_eq!(user_timeout, Some(UNACKNOWLEDGED_TIMEOUT));
        drop(listener);
        let error = dialer.connect_tcp(&address).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        let error = dialer.connect_tcp("not an address").await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
    }
}
