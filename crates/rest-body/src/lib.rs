//! The parsers of HTTP request bodies: character sets, and the JSON of produced records.
//!
//! [`TextDecoder`] converts a body to UTF-8. The modules [`v2`] and [`v3`] parse the records of the
//! REST API versions into [`Draft`]s, which borrow from the body where possible. [`native`] does
//! the same for Trimaran's own API, and also parses its query strings and cursors.
//!
//! The crate is pure: it uses no clock, disk or socket. It is separate from the broker so that the
//! fuzzer can build it quickly.

mod bounded_list;
mod charset;
mod draft;
mod header_list;
pub mod json_error;
mod json_scalar;
mod json_scan;
pub mod native;
mod record_error;
mod schema_selector;
pub mod v2;
pub mod v3;

pub use charset::TextDecoder;
pub use draft::{DataKind, Draft, DraftHeader};
pub use json_scalar::canonical_json_key;
pub use json_scan::split_json_value;
pub use record_error::RecordError;
pub use schema_selector::{SchemaSelector, SchemaSource, SubjectSource};
