//! Parses the `timestamp` query parameter, which selects a record by its time.

use trimaran_api::replica::TimestampQuery;
use trimaran_api::{ApiError, time_text};
use trimaran_broker_rest_common::params::{QueryArgs, bad_request};

/// Returns the lookup that the query requests: the first record at or after a time, or the record
/// with the largest timestamp. Returns `None` if the parameter is absent.
///
/// # Errors
/// Returns 400 if the value is not a valid record timestamp.
pub(super) fn parse_timestamp_query(query: &QueryArgs) -> Result<Option<TimestampQuery>, ApiError> {
    match query.text("timestamp") {
        None => Ok(None),
        Some("max") => Ok(Some(TimestampQuery::Max)),
        Some(text) => match time_text::parse(text) {
            Ok(timestamp) => Ok(Some(TimestampQuery::AtLeast(timestamp))),
            Err(error) => {
                let truncated: String = text.chars().take(64).collect();
                Err(bad_request(format!(
                    "invalid value '{truncated}' for 'timestamp': {error}; use 'max' for the \
                     latest record"
                )))
            }
        },
    }
}
