//! [`Limits`].

use std::sync::Arc;
use std::time::Duration;

use crate::BrowserPolicy;

/// The bounds of one listener.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Connections at one time; a further one is answered 503 and closed.
    pub connections_max: usize,
    /// Time to send the head of a request, from its first byte or from the end of the last answer.
    pub header_timeout: Duration,
    /// Bytes of a request's head.
    pub header_bytes_max: usize,
    /// Headers of a request.
    pub headers_max: usize,
    /// Whether a client that has closed its writing half still gets its answer. It looks like one that
    /// is gone, whose request then runs to its end, unless the handler asks its [`Peer`](crate::Peer): not
    /// for requests that last as long as their connection.
    pub half_close: bool,
    /// Time in which a client that is sent something must take some of it.
    pub write_timeout: Duration,
    /// Time that a listener which ends goes on answering, with the word that each answer is the last on
    /// its connection: a connection that is closed while its client writes leaves the client in doubt.
    pub linger: Duration,
    /// Time that open connections get to finish when the listener stops.
    pub drain_timeout: Duration,
    /// The HTTP requests that web pages may send.
    pub browser_policy: Arc<BrowserPolicy>,
}

impl Default for Limits {
    /// 4,096 connections, 75 s for a head (which is also how long an idle connection is kept),
    /// 64 KiB and 100 headers, no half-closed connections, 30 s to take a byte, no linger, 2 s to
    /// drain, and no foreign origins or host names for browsers.
    fn default() -> Self {
        Self {
            connections_max: 4_096,
            header_timeout: Duration::from_secs(75),
            header_bytes_max: 64 * 1024,
            headers_max: 100,
            half_close: false,
            write_timeout: Duration::from_secs(30),
            linger: Duration::ZERO,
            drain_timeout: Duration::from_secs(2),
            browser_policy: Arc::default(),
        }
    }
}
