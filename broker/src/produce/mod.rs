//! From a client's records to batches at their leaders, and back to one result a record.
//!
//! What a client wrote has been read and checked before it comes here; here it gets its partition,
//! its place in a batch, and its offset or its refusal. All partitions are served at once.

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

pub use assign::{Assigned, SentAs, assign, check_place};
pub use base64_text::decode as decode_base64;
pub use compression::topic_compression;
pub use draft::{Draft, DraftHeader};
pub use error::RecordError;
pub use json_key::canonical as canonical_json_key;
pub use request_key::RequestKey;
pub use send::{ProduceTo, RecordResult, are_repetitions, send};
pub use sticky::{Own, Sticky};

pub(crate) use compression::compress;
pub(crate) use size_limits::{cluster_batch_bytes_max, produce_body_bytes_max};
pub(crate) use timestamps::timestamp_bounds;
