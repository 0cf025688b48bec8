//! A TCP listener for HTTP/1.1 or a custom protocol, with bind restrictions, connection limits,
//! graceful shutdown and dead-peer detection.
//!
//! Start with `bind`, which opens a `Listener`, and then `serve` (HTTP) or `serve_streams` (other
//! protocols). [`Limits`] holds the configurable limits. The caller's router handles the requests.

mod accept;
mod bind;
mod browser;
mod host;
mod keepalive;
mod limits;
mod listener;
mod peer;
mod serve;
mod streams;
mod write_timeout;

pub use bind::{BindError, bind};
pub use browser::{AllowedHost, AllowedOrigin, BrowserPolicy};
pub use limits::Limits;
pub use listener::Listener;
pub use peer::Peer;
pub use serve::{Routes, serve};
pub use streams::{ClientStream, serve_streams};
