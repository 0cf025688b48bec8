//! Requests from one node to another.
//!
//! A [`Request`] describes what to send, without an address, so that it can be retried at another
//! node. It is sent through a [`Connector`], and yields a [`Response`] or a [`CallError`].

mod buffered;
mod error;
mod request;
pub(crate) mod response;
pub mod support;

pub use buffered::BufferedResponse;
pub use error::CallError;
pub use request::Request;
pub use response::Response;
pub use trimaran_transport::Connector;
