//! [`Query`]: the validated parameters of a search request.

use std::time::Duration;

use trimaran_api::replica::Isolation;
use trimaran_api::rest::search::{SearchDirection, SearchRequest};
use trimaran_types::TopicName;
use trimaran_types::limits::{READ_BYTES_MAX, REQUEST_RECORDS_MAX};

use super::filter::Filter;

const LIMIT_DEFAULT: usize = 100;
const SCAN_BYTES_DEFAULT: u64 = 256 * 1024 * 1024;
const SCAN_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;
const SCAN_TIME_DEFAULT: Duration = Duration::from_secs(1);
/// The time after which a request resolves no more ranges and starts no further round of reads.
pub(super) const SCAN_TIME_MAX: Duration = Duration::from_secs(10);

/// What a request searches for, and its limits.
#[derive(Debug)]
pub(super) struct Query {
    pub(super) filters: Vec<Filter>,
    pub(super) direction: SearchDirection,
    pub(super) isolation: Isolation,
    /// The topic, if its records are decoded. Its subjects select the context of their ids.
    pub(super) decoded_topic: Option<TopicName>,
    pub(super) is_readable: bool,
    /// Maximum number of records in the response.
    pub(super) limit: usize,
    /// Maximum size of the records in the response. The first record may exceed it.
    pub(super) response_bytes_max: usize,
    pub(super) field_bytes_max: Option<usize>,
    pub(super) scan_bytes_max: u64,
    pub(super) scan_time_max: Duration,
}

impl Query {
    /// Validates a request, except for its ranges, and applies the defaults.
    ///
    /// # Errors
    /// Returns the cause if a value is out of bounds.
    pub(super) fn new(request: &SearchRequest) -> Result<Self, String> {
        let limit = request.limit.map_or(LIMIT_DEFAULT, |limit| limit as usize);
        if limit > REQUEST_RECORDS_MAX {
            return Err(format!(
                "`limit` is {limit}; request at most {REQUEST_RECORDS_MAX} records at a time"
            ));
        }
        if let Some(time) = request.from_time.filter(|time| time.0 < 0) {
            return Err(format!(
                "`from_time` is {}; give the milliseconds since 1970, which cannot be negative",
                time.0
            ));
        }
        let scan_bytes = request.max_scan_bytes.unwrap_or(SCAN_BYTES_DEFAULT);
        let scan_time = request.max_scan_ms.map(Duration::from_millis);
        let to_usize = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        Ok(Self {
            filters: Filter::all(&request.filters)?,
            direction: request.direction,
            isolation: request.isolation_level,
            decoded_topic: None,
            is_readable: request.readable,
            limit,
            response_bytes_max: READ_BYTES_MAX,
            field_bytes_max: request.max_field_bytes.map(to_usize),
            scan_bytes_max: scan_bytes.min(SCAN_BYTES_MAX),
            scan_time_max: scan_time.unwrap_or(SCAN_TIME_DEFAULT).min(SCAN_TIME_MAX),
        })
    }

    /// Returns whether the search begins at the highest offsets.
    pub(super) fn is_backward(&self) -> bool {
        self.direction == SearchDirection::Backward
    }
}
