//! The listener and the connector, through which all of a server's network traffic passes.
//!
//! The listener serves HTTP/1.1 or a custom protocol, with bind restrictions, connection limits,
//! graceful shutdown and dead-peer detection. Start with `bind`, which opens a `Listener`, and then
//! `serve` (HTTP) or `serve_streams` (other protocols). [`Limits`] holds the configurable limits. The
//! caller's router handles the requests.
//!
//! The [`Connector`] sends requests to other nodes. Both use TLS if they are given a [`Tls`].
//! [`NodeSecurity`] holds the credentials with which nodes recognise each other.
//!
//! A cluster's sockets are created in two places only: `Listener::accept` and `Dialer::connect_tcp`. A
//! simulation replaces them, and all name lookups, with a [`SimulatedNetwork`]. Requests to other servers
//! start at [`http_client_builder`].

mod accept;
mod address_limits;
mod attachments;
mod bind;
mod browser;
mod connection;
mod connector;
mod dial;
mod document;
mod host;
mod http2;
#[cfg(test)]
mod http2_test;
mod http_client;
mod keepalive;
mod kerberos;
mod limits;
mod listener;
mod login;
mod node_security;
mod reserve;
mod resolver;
pub mod routing;
mod serve;
mod simulated;
mod socket_buffers;
mod stream;
mod streams;
mod tls;
mod write_timeout;

pub use address_limits::AddressLimits;
pub use axum::body::Body;
pub use bind::{BindError, bind};
pub use browser::{AllowedHost, AllowedOrigin, BrowserPolicy};
pub use connection::{Peer, WeakPeer};
pub use connector::{Connector, ResponseBody, TransportError, Upgraded, upgrade};
pub use dial::root_cause;
pub use document::{DocumentAccess, DocumentError, get_document};
pub use http_client::{http_client_builder, tls_cause};
pub use kerberos::keytab;
pub use limits::Limits;
pub use listener::Listener;
pub use login::{Login, LoginStep};
pub use node_security::{Caller, NodeSecurity};
pub use reserve::Reserve;
pub use resolver::lookup_ips;
pub use serve::{FrameHandler, Routes, serve, serve_with_frames};
pub use simulated::{
    SimulatedListener, SimulatedNetwork, SimulatedStream, connect_simulated, install_network,
};
pub use socket_buffers::SocketBuffers;
pub use stream::Stream;
pub use streams::{ClientStream, serve_streams};
pub use tls::{ClientAuth, RejectionObserver, Tls, TlsError, TlsSettings, TlsStatus};
pub use trimaran_certificates::{CertificateInfo, NodeName, NodeRole};
