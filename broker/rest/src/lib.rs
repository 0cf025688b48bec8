//! The broker's HTTP front end. It serves clients, and in [`inter_node`] other nodes.
//!
//! Start reading at `client_router.rs`, which lists the routes. `fast_path` bypasses the router for
//! plain produce requests, and `openapi` describes every route.
//!
//! The handlers:
//!
//! - `native` posts and follows records, and commits transactions.
//! - `v2` and `v3` implement those versions of the Kafka REST API.
//! - `schemas` implements Confluent's Schema Registry API.
//! - `queues` and `group_settings` serve the routes under `/v1/queues`.
//! - `views`, `cluster_changes`, `diagnosis`, `summary`, `search` and `security` serve Trimaran's own
//!   routes for operators.
//! - `console` serves the files of the web console, which calls the other routes.
//! - `common_routes` has the health checks and the metrics page, which the inter-node listener
//!   serves too.
//! - `group_forwarding` relays group requests to and from brokers of earlier releases.
//!
//! What the handlers share:
//!
//! - `authentication` identifies the client before any handler runs, and `scoped_tokens` the holder of a token.
//! - `caller` extracts the request's context, and gives access to the operations.
//! - `params` and `request_body` read the request, and `content_type` negotiates its media types.
//! - `record_stream` frames streamed records, and `error` converts errors into responses.
//! - `compat` holds the differences between the REST proxies that the v2 API can emulate.

mod authentication;
mod backup;
mod caller;
mod client_router;
mod cluster_changes;
mod common_routes;
mod compat;
mod console;
mod content_type;
mod diagnosis;
mod error;
mod fast_path;
mod group_forwarding;
mod group_settings;
pub mod inter_node;
mod maintenance;
mod memory;
mod metrics;
mod mirrors;
mod native;
mod openapi;
mod params;
mod queues;
mod record_stream;
mod release;
mod request_body;
mod schemas;
mod scoped_tokens;
mod search;
mod security;
mod summary;
mod support;
mod usage;
mod v2;
mod v3;
mod views;

use caller::Caller;
pub use client_router::client_router;
pub use compat::RestCompat;
pub(crate) use error::{HttpError, HttpResult};
use trimaran_broker_ops::App;

#[cfg(test)]
mod authentication_test;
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
mod hand_over_test;
#[cfg(test)]
mod isolation_test;
#[cfg(test)]
mod links_test;
#[cfg(test)]
mod memory_test;
#[cfg(test)]
mod poll_test;
#[cfg(test)]
mod produce_test;
#[cfg(test)]
mod queues_test;
#[cfg(test)]
mod schema_records_test;
#[cfg(test)]
mod settings_test;
#[cfg(test)]
mod stream_test;
#[cfg(test)]
mod test_client;
#[cfg(test)]
mod time_test;
