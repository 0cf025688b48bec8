//! The parsers of the native API. They reject whatever they do not understand.
//!
//! - `query` decodes a query string, and `cursor` a reader's position.
//! - `post` turns a request into records, with `envelope` for those that are described in JSON.
//! - `gzip` decompresses a body.

mod cursor;
mod envelope;
mod gzip;
#[cfg(test)]
mod native_test;
mod post;
mod query;

pub use cursor::{Cursor, Position};
pub use envelope::{PostedRecord, PostedTransaction, parse_transaction};
pub use gzip::{gunzip, is_gzip};
pub use post::{CONDITION_HEADERS, PostOptions, PostedBody};
pub use query::{StrictQuery, split_assignment};

use trimaran_api::ApiError;

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(40002, message)
}
