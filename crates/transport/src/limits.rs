//! [`Limits`]: the size limits, timeouts and TLS of a listener.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::{AddressLimits, BrowserPolicy, Login, RejectionObserver, Reserve, Tls};

/// The size limits, timeouts and TLS of one listener.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Maximum concurrent connections. Additional connections are closed, after a 503 response if
    /// the listener serves HTTP without TLS.
    pub connections_max: usize,
    /// Replaces `connections_max` with a value that can change. A lower one closes no connection.
    pub dynamic_connection_limit: Option<watch::Receiver<usize>>,
    /// The most connections that are accepted per second. Further ones wait in the backlog.
    pub accept_rate: Option<NonZeroU32>,
    /// The further connections for other nodes or for health checks.
    pub reserve: Option<Reserve>,
    /// Timeout for receiving a request head, measured from its first byte or from the end of the
    /// previous response.
    pub header_timeout: Duration,
    /// Maximum size of a request head, in bytes.
    pub header_bytes_max: usize,
    /// Maximum number of headers in a request.
    pub headers_max: usize,
    /// Whether a client that has closed its write half still receives its response. Such a client
    /// is indistinguishable from a disconnected one, so requests run to completion unless the
    /// handler checks its [`Peer`](crate::Peer). Do not enable this for requests that last as long
    /// as their connection.
    pub half_close: bool,
    /// Maximum time that a write may be blocked because the client is not reading.
    pub write_timeout: Duration,
    /// How long a stopping listener continues to serve, marking each response as the last on its
    /// connection. Closing a connection while the client is writing would leave the outcome of its
    /// request unknown.
    pub linger: Duration,
    /// Time that open connections get to finish when the listener stops.
    pub drain_timeout: Duration,
    /// The HTTP requests that web pages may send.
    pub browser_policy: Arc<BrowserPolicy>,
    /// The connection limit of each client address.
    pub per_address: Option<Arc<AddressLimits>>,
    /// The certificates of a TLS listener.
    pub tls: Option<Tls>,
    /// Whether a TLS listener offers HTTP/2. Each open stream then counts as a connection.
    pub offers_http2: bool,
    /// Whether a TLS listener also serves plaintext, whatever `ssl.allow.plaintext` says. Its routes
    /// must then restrict such callers.
    pub accepts_plaintext: bool,
    /// The passwords with which other nodes log in to an HTTP listener.
    pub login: Option<Arc<Login>>,
    /// Timeout for the first byte of a TLS handshake, and again for the rest of it.
    pub handshake_timeout: Duration,
    /// Observes failed TLS handshakes, which the listener also logs.
    pub on_rejected: Option<RejectionObserver>,
    /// Observes failed logins of nodes, which the listener also logs.
    pub on_login_rejected: Option<RejectionObserver>,
}

impl Default for Limits {
    /// Allows 4,096 connections, and request heads of up to 64 KiB and 100 headers. The header
    /// timeout is 75 s, which also limits idle connections. The write timeout is 30 s and the drain
    /// timeout 2 s. Half-closed connections and lingering are disabled, and browsers may not use
    /// foreign origins or host names. There is no TLS, whose handshake timeout is 10 s.
    fn default() -> Self {
        Self {
            connections_max: 4_096,
            dynamic_connection_limit: None,
            accept_rate: None,
            reserve: None,
            header_timeout: Duration::from_secs(75),
            header_bytes_max: 64 * 1024,
            headers_max: 100,
            half_close: false,
            write_timeout: Duration::from_secs(30),
            linger: Duration::ZERO,
            drain_timeout: Duration::from_secs(2),
            browser_policy: Arc::default(),
            per_address: None,
            tls: None,
            offers_http2: false,
            accepts_plaintext: false,
            login: None,
            handshake_timeout: Duration::from_secs(10),
            on_rejected: None,
            on_login_rejected: None,
        }
    }
}
