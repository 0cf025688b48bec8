//! The broker's HTTP front end for clients.
//!
//! Each resource has its own file, and `v2` and `v3` are named after the REST API versions that they
//! implement. Start reading at `client_router`.

mod caller;
mod client_router;
mod cluster_changes;
pub(crate) mod common_routes;
mod compat;
mod content_type;
mod diagnosis;
mod error;
mod fast_path;
pub(crate) mod group_forwarding;
mod idempotency_key;
mod json_error;
mod openapi;
mod path_params;
mod query;
mod record_errors;
mod record_stream;
mod request_body;
mod text_body;
mod v2;
mod v3;
mod views;

use crate::ops::App;
use caller::Caller;
pub(crate) use client_router::client_router;
pub(crate) use compat::RestCompat;
pub(crate) use error::{HttpError, HttpResult};

#[cfg(test)]
mod client_test;
#[cfg(test)]
mod codec_test;
#[cfg(test)]
mod compat_test;
#[cfg(test)]
mod consumers_test;
#[cfg(test)]
mod conventions_test;
#[cfg(test)]
mod follow_test;
#[cfg(test)]
mod isolation_test;
#[cfg(test)]
mod links_test;
#[cfg(test)]
mod memory_test;
#[cfg(test)]
mod produce_test;
#[cfg(test)]
mod settings_test;
#[cfg(test)]
mod stream_test;
#[cfg(test)]
pub(crate) mod test_client;
#[cfg(test)]
mod time_test;
