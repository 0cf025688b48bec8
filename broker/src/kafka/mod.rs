//! Kafka's own protocol, so that every Kafka client works unchanged.
//!
//! `listener` accepts connections, `connection` takes one request after the other, `request` reads its header,
//! `apis` knows who answers which key; each key has a file. `wire` has the bytes.
//!
//! A client goes to the broker that leads, so nothing is forwarded here: another broker answers
//! `NOT_LEADER_OR_FOLLOWER`. What only controllers decide is theirs, whichever broker is asked.

mod admin;
mod api_versions;
mod apis;
mod connection;
mod context;
mod create_topics;
mod delete_topics;
mod early;
mod features;
mod fetch;
mod groups;
mod inbox;
mod init_producer_id;
mod leader_epoch;
mod leader_hint;
mod list_offsets;
mod listener;
mod metadata;
mod offset_for_leader_epoch;
mod produce;
mod refusal;
mod request;
mod sasl_handshake;
mod topics;
mod transactions;
mod wire;

pub(crate) use groups::from_classic_words;
pub use listener::serve;

use context::Context;
use refusal::{Refused, code, for_kafka_clients, told};
use request::Request;
use wire::{Malformed, Reader, Writer};

/// A request was answered in full; or the client gets none.
type Answer = Result<(), Unanswered>;

/// Why a request gets no answer.
#[derive(Debug, thiserror::Error)]
enum Unanswered {
    /// It makes no sense, so its sender would not understand an answer either: the connection ends.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// It is one of another release.
    #[error(
        "it sent a request that this broker does not support: key {key} in version {version}, supported are \
         {offered:?}"
    )]
    Unsupported {
        /// Its key.
        key: i16,
        /// Its version.
        version: i16,
        /// The versions of that key that are answered, if any is.
        offered: Option<std::ops::RangeInclusive<i16>>,
    },
    /// Its sender wants none, and did nothing wrong.
    #[error("no answer is wanted")]
    NotWanted,
    /// Its sender wants none, and can learn only by the end of the connection that it failed.
    #[error("an append that is not acknowledged has failed: {0}")]
    Failed(trimaran_types::KafkaError),
}

#[cfg(test)]
mod fetch_session_test;
#[cfg(test)]
mod fetch_test;
#[cfg(test)]
mod kafka_test;
#[cfg(test)]
mod offline_replicas_test;
