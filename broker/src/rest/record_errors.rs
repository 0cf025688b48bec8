//! Converts the errors of produce requests into REST errors.

use trimaran_api::ApiError;

use crate::ops::{OpError, Reason};

/// Confluent's error code for an unknown topic in a produce request.
const UNKNOWN_TOPIC_ON_PRODUCE: u32 = 40401;

/// Converts the error with which a produce request fails before any record is sent.
pub(super) fn produce_error(error: OpError) -> ApiError {
    match error.reason {
        Some(Reason::UnknownTopic) => ApiError::from(error).with_code(UNKNOWN_TOPIC_ON_PRODUCE),
        _ => error.into(),
    }
}
