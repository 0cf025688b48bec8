//! The Kafka protocol on the controller's port, for tools with `bootstrap.controllers` (KIP-919).
//!
//! The handlers call the HTTP routes in this process, as the connection's client (`context`). A Kafka
//! request is therefore authorised, audited and forwarded exactly as an HTTP request is.
//! `connection` reads the requests and lists the APIs, and `login` handles SASL.

mod acls;
mod cluster;
mod connection;
mod context;
mod login;
mod quorum;

pub(crate) use connection::handler;
