//! The Kafka protocol front end, which lets Kafka clients work unchanged.
//!
//! `connection` accepts connections and processes the requests of each in order, as `frame_reader`
//! delivers them. `apis` maps each API key to its handler, which receives what `request` defines
//! and returns what `response` encodes. The `trimaran-kafka-wire` crate declares the messages and
//! their codecs. `login` identifies the client before its first request.
//!
//! The handlers are in one folder for each subject, whose `mod.rs` lists the APIs that it serves.
//! `apis` itself lists those of `api_versions` and `sasl`.
//!
//! Kafka clients connect to a partition's leader themselves, so this module forwards no partition
//! requests: a broker that cannot serve a partition returns `NOT_LEADER_OR_FOLLOWER`. Any broker
//! forwards metadata changes to the controllers.

// Connections and dispatch.
mod apis;
mod connection;
mod frame_reader;
mod login;
mod memory;
mod metrics;
mod request;
mod response;
mod usage;

// Handlers.
mod api_versions;
mod cluster;
mod groups;
mod records;
mod sasl;
mod security;
mod settings;
mod telemetry;
mod topics;
mod transactions;

// Conversions that several folders of handlers share.
mod error;
mod fields;
mod partition_offsets;

pub use connection::serve;

use error::ResponseError;
use request::{Context, Request};
use response::{NoResponse, WithRecords};

#[cfg(test)]
mod api_versions_test;
#[cfg(test)]
mod login_test;
#[cfg(test)]
mod telemetry_test;
#[cfg(test)]
mod test_client;
