//! TLS with rustls, for listeners and for connections between nodes.
//!
//! - `settings` parses Kafka's `ssl.*` keys, and `cipher_suites` the names of suites.
//! - `stores` reads the keystore and the truststore, and builds the rustls configurations.
//! - `node_verifier` verifies the certificate of the node that a connection has reached, and
//!   `server_verifier` that of any other server.
//! - `context` holds the current configurations, and replaces them when a file changes.
//! - `session` encrypts one connection.
//! - `inbound` and `outbound` run the two sides of a handshake, and `failure` explains a failed one.

mod cipher_suites;
mod context;
mod failure;
pub(crate) mod inbound;
mod node_verifier;
pub(crate) mod outbound;
mod server_verifier;
mod session;
mod settings;
mod stores;

pub use context::{Tls, TlsStatus};
pub(crate) use failure::to_io_error;
pub use inbound::RejectionObserver;
pub(crate) use server_verifier::ServerVerifier;
pub(crate) use session::TlsSession;
pub use settings::{ClientAuth, TlsSettings};
pub use stores::TlsError;

/// The first byte of a ClientHello or a ServerHello. No HTTP message starts with it, and as the
/// start of a Kafka frame it would announce more than 350 MiB.
pub(crate) const HANDSHAKE_RECORD: u8 = 0x16;

#[cfg(test)]
pub(crate) mod fixture;
#[cfg(test)]
mod inbound_test;
#[cfg(test)]
mod outbound_test;
#[cfg(test)]
mod stores_test;
