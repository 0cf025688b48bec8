//! The pooled HTTP client with which the CLI and the tests call the cluster. Servers use
//! [`rpc`](crate::rpc) instead.

mod call;
mod http_client;

pub use call::{call, call_bytes, call_with_headers, read_body};
pub use http_client::http_client;

pub use crate::rpc::CallError;
