//! The produce operations.
//!
//! `batches` appends the finished batches of a client to local leaders. `records` builds batches
//! from single records and routes them to any leader. Both take their limits from `topic_rules` and
//! their codec from `compression`, and write to all partitions of a request concurrently.

mod assign;
mod batches;
mod compression;
mod draft;
mod error;
mod records;
mod request_key;
mod send;
mod sticky;
mod topic_rules;
mod transaction;

pub(crate) use batches::{BatchResult, PartitionBatch, ProduceBatches};
pub use draft::{Draft, DraftHeader};
pub use error::RecordError;
pub(crate) use records::{
    PreparedRecords, ProduceRecords, ProduceRecordsError, ProduceTopic, RecordChunk, RecordDecoder,
};
pub use request_key::RequestKey;
pub use send::{RecordResult, are_all_duplicates};
pub use sticky::{LocalBroker, Sticky};
// TRANSITION: remove with `rest::request_body::produce_limit`.
pub(crate) use topic_rules::produce_body_bytes_max;
pub(crate) use transaction::Transaction;
