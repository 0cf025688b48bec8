//! A bounded listener, for HTTP/1.1 or a protocol of its own: where it may bind, how many connections it
//! keeps, how it ends, and how it learns that a silent peer is gone.
//!
//! Every bound has a number in [`Limits`]. What the connections ask for is the router's business.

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
