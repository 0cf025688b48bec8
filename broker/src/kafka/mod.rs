//! The Kafka protocol front end, which lets Kafka clients work unchanged.
//!
//! `listener` accepts connections, `connection` processes the requests of one connection in order,
//! `request` parses the request header, and `apis` maps each API key to its handler. Each API has
//! its own file, and `wire` encodes and decodes the fields.
//!
//! Kafka clients connect to a partition's leader themselves, so this module forwards no partition
//! requests: a broker that cannot serve a partition returns `NOT_LEADER_OR_FOLLOWER`. Any broker
//! forwards metadata changes to the controllers.

mod admin;
mod api_versions;
mod apis;
mod await_leader;
mod connection;
mod context;
mod create_topics;
mod delete_topics;
mod error;
mod features;
mod fetch;
mod frame_reader;
mod groups;
mod init_producer_id;
mod leader_epoch;
mod leader_hint;
mod list_offsets;
mod listener;
mod metadata;
mod offset_for_leader_epoch;
mod produce;
mod request;
mod sasl_handshake;
mod topics;
mod transactions;
mod wire;

pub(crate) use groups::decode_classic_assignment;
pub use listener::serve;

use context::Context;
use error::{ResponseError, error_code, error_code_and_message, to_kafka_error};
use request::Request;
use wire::{DecodeError, Reader, Writer};

/// The result of a handler: either it wrote a complete response, or the client receives none.
type HandlerResult = Result<(), NoResponse>;

/// The reason why a request receives no response.
#[derive(Debug, thiserror::Error)]
enum NoResponse {
    /// The request cannot be parsed, so the broker closes the connection.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The broker does not support the request's API key or version.
    #[error(
        "unsupported request: API key {key}, version {version}; supported versions: {supported:?}"
    )]
    Unsupported {
        /// The request's API key.
        key: i16,
        /// The request's API version.
        version: i16,
        /// The versions that the broker supports, or `None` if the API key is unknown.
        supported: Option<std::ops::RangeInclusive<i16>>,
    },
    /// A produce request with `acks=0` succeeded.
    #[error("the client requested no response")]
    NotRequested,
    /// A produce request with `acks=0` failed. Closing the connection is the only way to notify the
    /// client.
    #[error("a produce request with acks=0 failed: {0}")]
    UnacknowledgedProduceFailed(trimaran_types::KafkaError),
}

#[cfg(test)]
mod fetch_session_test;
#[cfg(test)]
mod fetch_test;
#[cfg(test)]
mod kafka_test;
#[cfg(test)]
mod offline_replicas_test;
