//! The conversions of the Kafka APIs that both brokers and controllers serve.
//!
//! Each module turns requests into the messages of the controllers' API, and results into
//! responses. The caller authorises the request and runs the change. The crate is pure.

pub mod acls;
pub mod api_versions;
pub mod cluster;
mod error;
pub mod features;
pub mod quorum;

pub use error::{ResponseError, error_fields};

/// Converts a size, an offset or an index to its wire type.
pub fn saturating_i64(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
