//! Traffic between brokers: routing of partition requests to their leaders, and the client and the
//! server that carry forwarded requests and replication.
//!
//! [`PeerClient`] sends every request to another broker. `routing` uses it for clients' requests,
//! and `network` for replication. `server` is the receiving side of both, and `stream` holds the
//! framing that they share.

mod client;
mod leader_stream;
mod message_stream;
pub mod network;
pub mod routing;
pub mod server;
mod stream;

pub use client::PeerClient;
