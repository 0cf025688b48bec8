//! The produce operations.
//!
//! `batches` appends the finished batches of a client to local leaders. `records` builds batches
//! from single records and routes them to any leader. Both take their limits from `topic_rules` and
//! their codec from `compression`, and write to all partitions of a request concurrently.
//! `pipeline` relates each of a client's batches to the result of the previous one. `schemas` encodes
//! and validates records with the schema registry. `posted` prepares the records of the native API.

mod assign;
mod batches;
mod compression;
mod condition;
mod earlier_attempts;
mod pipeline;
mod posted;
mod records;
mod request_key;
mod schemas;
mod send;
mod sticky;
mod topic_rules;
mod transaction;

pub use batches::{BatchResult, PartitionBatch, ProduceBatches};
pub use pipeline::BatchPipeline;
pub(crate) use posted::PartitionWrite;
pub use posted::PostOutcome;
pub use records::{
    PreparedRecords, ProduceRecords, ProduceRecordsError, ProduceTopic, RecordChunk, RecordDecoder,
};
pub use request_key::RequestKey;
pub use schemas::{EncodeError, EncodedField, JsonField, SchemaIds};
pub use send::{RecordResult, are_all_duplicates};
pub use sticky::{LocalLogs, Sticky};
pub use transaction::ProduceTransaction;
pub use trimaran_rest_body::{Draft, RecordError};
