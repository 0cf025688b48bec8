//! The produce path for individual records: builds batches, sends them to the partition leaders and
//! returns one result per record.
//!
//! The caller has already parsed and validated the records. This module assigns each one to a
//! partition and a batch, and reports its offset or error. All partitions are written concurrently.

mod assign;
mod base64_text;
mod compression;
mod draft;
mod error;
mod java_double;
mod json_key;
mod request_key;
mod send;
mod size_limits;
mod sticky;
mod timestamps;

pub use assign::{DeliveryMode, PartitionBatches, assign, validate_for_topic};
pub use base64_text::decode as decode_base64;
pub use compression::topic_compression;
pub use draft::{Draft, DraftHeader};
pub use error::RecordError;
pub use json_key::canonical as canonical_json_key;
pub use request_key::RequestKey;
pub use send::{ProduceTarget, RecordResult, are_all_duplicates, send};
pub use sticky::{LocalBroker, Sticky};

pub(crate) use compression::compress;
pub(crate) use size_limits::{cluster_batch_bytes_max, produce_body_bytes_max};
pub(crate) use timestamps::timestamp_bounds;
