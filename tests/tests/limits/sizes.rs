//! Cases that just exceed the size and count limits.

use trimaran_types::limits::{BATCH_BYTES_DEFAULT, REQUEST_RECORDS_MAX};

use super::case::Case;
use super::request::{BINARY_V2, JSON_V2, Request};
use super::table::TOPIC;

const TOO_LARGE: (u16, u64) = (413, 413);
/// The body limit of a produce request to a topic with the default `max.message.bytes`.
const BODY_BYTES_MAX: usize = 14 * 1024 * 1024;

pub(crate) fn cases() -> Vec<Case> {
    let mut cases = bodies();
    cases.extend(records());
    cases
}

fn bodies() -> Vec<Case> {
    let path = format!("/topics/{TOPIC}/partitions/0");
    // The body is declared but never sent, so it must be rejected before it is read.
    let declared = format!(
        "POST {path} HTTP/1.1\r\nhost: x\r\ncontent-type: {JSON_V2}\r\ncontent-length: {}\r\n\r\n",
        BODY_BYTES_MAX + 1
    );
    let absurd = format!(
        "POST {path} HTTP/1.1\r\nhost: x\r\ncontent-type: {JSON_V2}\r\ncontent-length: {}\r\n\r\n",
        u64::MAX / 2
    );
    let mut chunks = vec![br#"{"records":[{"value":""#.to_vec()];
    chunks.extend((0..BODY_BYTES_MAX / (64 * 1024) + 1).map(|_| vec![b'x'; 64 * 1024]));
    chunks.push(br#""}]}"#.to_vec());
    vec![
        Case::rejected(
            "a declared length of 14 MiB plus one byte",
            Request::raw(declared),
            TOO_LARGE,
            "14680064",
        ),
        Case::rejected(
            "a declared length of u64::MAX / 2",
            Request::raw(absurd),
            TOO_LARGE,
            "14680064",
        ),
        Case::rejected(
            "a body over 14 MiB in chunks",
            Request::post_chunked(&path, JSON_V2, &chunks),
            TOO_LARGE,
            "14680064",
        ),
    ]
}

fn records() -> Vec<Case> {
    let too_many = format!(
        "{{\"records\":[{}]}}",
        vec![r#"{"value":1}"#; REQUEST_RECORDS_MAX + 1].join(",")
    );
    // The quotes count towards the size of a JSON value.
    let too_large = format!(
        r#"{{"records":[{{"value":1}},{{"value":"{}"}}]}}"#,
        "x".repeat(BATCH_BYTES_DEFAULT)
    );
    let large_key = format!(
        r#"{{"records":[{{"key":"{}","value":1}}]}}"#,
        "x".repeat(BATCH_BYTES_DEFAULT)
    );
    let large_binary = format!(
        r#"{{"records":[{{"value":"{}"}}]}}"#,
        "AAAA".repeat(BATCH_BYTES_DEFAULT / 3 + 1)
    );
    let headers = vec![r#"{"key":"h","value":null}"#; 1_001].join(",");
    let many_headers = format!(r#"{{"records":[{{"value":1,"headers":[{headers}]}}]}}"#);
    vec![
        Case::rejected(
            "10,001 records",
            Request::produce(JSON_V2, too_many),
            (422, 422),
            "10000",
        ),
        Case::rejected(
            "a record over 9 MiB after a valid record",
            Request::produce(JSON_V2, too_large),
            TOO_LARGE,
            "max.message.bytes",
        ),
        Case::rejected(
            "a key over 9 MiB",
            Request::produce(JSON_V2, large_key),
            TOO_LARGE,
            "max.message.bytes",
        ),
        Case::rejected(
            "a binary record over 9 MiB",
            Request::produce(BINARY_V2, large_binary),
            TOO_LARGE,
            "max.message.bytes",
        ),
        Case::rejected(
            "1,001 headers on a record",
            Request::produce(JSON_V2, many_headers),
            (422, 422),
            "1000",
        ),
    ]
}
