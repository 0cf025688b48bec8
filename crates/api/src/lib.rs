//! The HTTP paths, messages and errors that clients and nodes use.
//!
//! Each of the three listeners has a module. Users call [`rest`] on a broker, brokers call
//! [`replica`] on each other, and brokers and operators call [`controller`] on a controller. All of
//! them report failures as an [`ApiError`], which is the place to start reading. The messages
//! contain no logic, so their receiver validates them. The feature `rpc` adds the requests between
//! nodes, and the feature `client` an HTTP client for tools.

mod accept;
pub mod body;
#[cfg(feature = "client")]
pub mod client;
pub mod controller;
mod error;
mod error_response;
mod exposition;
pub mod forwarding;
pub mod headers;
mod outcome;
mod parse_errors;
pub mod paths;
mod probe;
pub mod problems;
pub mod replica;
pub mod rest;
#[cfg(feature = "rpc")]
pub mod rpc;
pub mod support;
pub mod time_text;
mod tree;

pub use accept::accepted_media_types;
pub use error::{ApiError, ErrorBody};
pub use exposition::exposition;
pub use outcome::{unknown_outcome, with_outcome, write_outcome};
pub use parse_errors::{describe_json_error, describe_query_error};
pub use probe::Probe;
pub use tree::subtree;
pub use trimaran_limits as limits;
