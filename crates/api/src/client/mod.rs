//! The pooled HTTP client with which nodes and tools call the cluster.

mod call;
mod call_error;
mod controllers;
mod http_client;

pub use call::{call, call_bytes, call_with_headers, read_body};
pub use call_error::CallError;
pub use controllers::Controllers;
pub use http_client::http_client;
