//! Parses arbitrary requests of the native HTTP API. A rejected one must get a client error, a single body must
//! stay unchanged, and a cursor must survive its own encoding.
//!
//! The first input byte selects the parser.

#![no_main]

use http::{HeaderMap, HeaderName, HeaderValue};
use libfuzzer_sys::fuzz_target;
use trimaran_api::ApiError;
use trimaran_fuzz::memory::with_peak_memory;
use trimaran_rest_body::native::{Cursor, PostOptions, StrictQuery, gunzip, parse_transaction};
use trimaran_types::TopicName;
use trimaran_types::limits::{REQUEST_BODY_BYTES_MAX, REQUEST_RECORDS_MAX};

const GZIP_BYTES_MAX: usize = 4 * 1024;
/// The memory for gzip's window, or for the largest list of partitions.
const FIXED_BYTES: usize = 512 * 1024;
/// The memory for the headers that a query gives to every record.
const REPEATED_BYTES: usize = 3 * REQUEST_BODY_BYTES_MAX;
const BYTES_PER_BYTE: usize = 256;

fuzz_target!(|data: &[u8]| {
    let Some((kind, input)) = data.split_first() else {
        return;
    };
    let bounded = |fixed_bytes, check: fn(&[u8]) -> Result<(), ApiError>| {
        with_peak_memory(
            input.len(),
            fixed_bytes + input.len() * BYTES_PER_BYTE,
            || check(input),
        )
    };
    // The seed inputs start with a digit.
    let result = match kind.wrapping_sub(b'0') % 5 {
        0 => bounded(REPEATED_BYTES, check_post),
        1 => bounded(FIXED_BYTES, |body| parse_transaction(body).map(drop)),
        2 => bounded(FIXED_BYTES, check_gzip),
        3 => bounded(FIXED_BYTES, check_query),
        _ => bounded(FIXED_BYTES, check_cursor),
    };
    if let Err(error) = result {
        assert!(error.status.is_client_error(), "{error}");
    }
});

/// The first line is the query, the second has `name:value` headers between bars, and the rest is the body.
fn check_post(input: &[u8]) -> Result<(), ApiError> {
    let mut lines = input.splitn(3, |byte| *byte == b'\n');
    let query = String::from_utf8_lossy(lines.next().unwrap_or_default());
    let headers = lines.next().unwrap_or_default().split(|byte| *byte == b'|');
    let headers: HeaderMap = headers.filter_map(parse_header).take(100).collect();
    let body = lines.next().unwrap_or_default();
    let options = PostOptions::parse(Some(&query), &headers, None)?;
    let records = options.decode(body)?.records;
    assert!(records.len() <= REQUEST_RECORDS_MAX);
    if !options.is_batch() {
        assert_eq!(records.len(), 1);
        assert_eq!(records[0].draft.value.as_deref().unwrap_or_default(), body);
    }
    Ok(())
}

fn parse_header(line: &[u8]) -> Option<(HeaderName, HeaderValue)> {
    let mut parts = line.splitn(2, |byte| *byte == b':');
    Some((
        parts.next()?.try_into().ok()?,
        parts.next()?.try_into().ok()?,
    ))
}

fn check_gzip(input: &[u8]) -> Result<(), ApiError> {
    assert!(gunzip(input, GZIP_BYTES_MAX)?.len() <= GZIP_BYTES_MAX);
    Ok(())
}

fn check_query(input: &[u8]) -> Result<(), ApiError> {
    let text = String::from_utf8_lossy(input);
    let query = StrictQuery::parse(Some(&text), &["partition", "offset", "from"])?;
    assert!(
        query
            .partitions("partition")?
            .is_none_or(|partitions| !partitions.is_empty())
    );
    assert!(query.offset("offset")?.is_none_or(|offset| offset.0 >= 0));
    query.time("from").map(drop)
}

/// The input is also tried as the content of a cursor, because the fuzzer would rarely find a checksum.
fn check_cursor(input: &[u8]) -> Result<(), ApiError> {
    let topic = TopicName::new("orders").unwrap();
    let decoded = Cursor::decode(&String::from_utf8_lossy(input), &topic);
    if let Some(cursor) = decoded.or_else(|| Cursor::from_content(input)) {
        assert!(cursor.turn < cursor.positions.len());
        assert!(
            cursor
                .positions
                .is_sorted_by(|left, right| left.partition < right.partition)
        );
        assert_eq!(Cursor::decode(&cursor.encode(&topic), &topic), Some(cursor));
    }
    Ok(())
}
