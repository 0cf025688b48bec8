//! The pooled HTTP client with which the CLI and the tests call the cluster. Servers use
//! [`rpc`](crate::rpc) instead.

mod call;
mod http_client;
mod tls_failure;

pub use call::{buffer_response, read_body};
pub use http_client::{
    ClientError, ClientSecurity, basic_authorization, http_client, secure_http_client,
};
pub use tls_failure::TlsFailure;

pub use crate::rpc::{BufferedResponse, CallError};
