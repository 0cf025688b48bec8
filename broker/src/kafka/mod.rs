//! The Kafka protocol front end, which lets Kafka clients work unchanged.
//!
//! `listener` accepts connections, `connection` processes the requests of one connection in order,
//! and `apis` maps each API key to its handler. The handlers are in one folder for each subject,
//! whose `mod.rs` lists the APIs that it serves. A handler receives a decoded `Request` and returns
//! the response message; the `trimaran-kafka-wire` crate declares the messages and their codecs.
//!
//! Kafka clients connect to a partition's leader themselves, so this module forwards no partition
//! requests: a broker that cannot serve a partition returns `NOT_LEADER_OR_FOLLOWER`. Any broker
//! forwards metadata changes to the controllers.

// Connections and dispatch.
mod apis;
mod connection;
mod context;
mod frame_reader;
mod listener;
mod request;
mod response;

// Handlers.
mod acls;
mod api_versions;
mod cluster;
mod describe_client_quotas;
mod groups;
mod records;
mod sasl_handshake;
mod settings;
mod topics;
mod transactions;

// Conversions that several folders of handlers share.
mod authorized_operations;
mod brokers;
mod error;
mod partition_offsets;
mod partitions;
mod setting_fields;

pub(crate) use listener::serve;

use context::Context;
use error::ResponseError;
use request::Request;
use response::{NoResponse, WithMemoryShare};

#[cfg(test)]
mod api_versions_test;
#[cfg(test)]
mod test_client;
#[cfg(test)]
mod unsupported_features_test;
