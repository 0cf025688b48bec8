//! The broker's HTTP front end. It serves clients, and in [`inter_node`] other nodes.
//!
//! Start reading at `client_router.rs`, which lists the routes. `fast_path` bypasses the router for
//! plain produce requests, and `openapi` describes every route.
//!
//! This crate has the handlers through which records pass. Those for administration are in `rest-admin`,
//! and what both share is in `rest-common`. Tests that need a whole listener are here.
//!
//! - `native` posts and follows records, and commits transactions.
//! - `v2` implements that version of the Kafka REST API, and `v3` the produce routes of the next one.
//! - `queues` and `group_settings` serve the routes under `/v1/queues`, and `search` finds records.
//! - `common_routes` has the health checks and the metrics page, which the inter-node listener
//!   serves too.
//! - `group_forwarding` relays group requests to and from brokers of earlier releases.
//! - `content_type` negotiates media types, and `record_stream` frames streamed records.
//! - `compat` holds the differences between the REST proxies that the v2 API can emulate.

mod client_router;
mod common_routes;
mod compat;
mod content_type;
mod fast_path;
mod group_forwarding;
mod group_settings;
pub mod inter_node;
mod metrics;
mod native;
mod openapi;
mod queues;
mod record_stream;
mod release;
mod search;
mod usage;
mod v2;
mod v3;

pub use client_router::client_router;
pub use compat::RestCompat;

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
mod diagnosis_test;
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
mod security_test;
#[cfg(test)]
mod settings_test;
#[cfg(test)]
mod stream_test;
#[cfg(test)]
mod test_client;
#[cfg(test)]
mod time_test;
#[cfg(test)]
mod views_test;
