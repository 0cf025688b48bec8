//! Parses arbitrary bodies of HTTP produce requests. A rejected body must get a client error, and
//! the result must not depend on how the connection splits the body.
//!
//! The first input byte selects the parser, and the second the chunk boundaries. Three bytes of
//! JSON can become a record, so the memory bound has an allowance for each byte.

#![no_main]

use std::collections::BTreeSet;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use libfuzzer_sys::fuzz_target;
use serde_json::value::RawValue;
use trimaran_api::ApiError;
use trimaran_fuzz::memory::with_peak_memory;
use trimaran_fuzz::split_into_chunks;
use trimaran_rest_body::v3::{BadRecord, SplitError, Splitter};
use trimaran_rest_body::{DataKind, TextDecoder, canonical_json_key, v2, v3};
use trimaran_types::limits::REQUEST_RECORDS_MAX;

const FIXED_BYTES: usize = 16 * 1024;
/// Maximum memory per byte of JSON: of records, headers, nested keys, and the text that an error
/// message quotes.
const JSON_BYTES: usize = 256;
/// An object size limit that short inputs can exceed.
const SMALL_OBJECT_BYTES: usize = 64;

fuzz_target!(|data: &[u8]| {
    let Some((&[kind, seed], body)) = data.split_first_chunk() else {
        return;
    };
    // The seed inputs start with a digit.
    match kind.wrapping_sub(b'0') % 7 {
        0 => check_charset(body, seed),
        1 => check_v2(body, DataKind::Json),
        2 => check_v2(body, DataKind::Binary),
        3 => check_v2(body, DataKind::String),
        4 => check_v3_stream(body, seed),
        5 => check_v3_batch(body),
        _ => check_json_key(body),
    }
});

fn parse_bounded<T>(json: &[u8], parse: impl FnOnce() -> T) -> T {
    with_peak_memory(json.len(), FIXED_BYTES + json.len() * JSON_BYTES, parse)
}

fn assert_client_error(error: &ApiError) {
    assert!(error.status.is_client_error(), "{error}");
}

/// The first line of `data` is the value of the `charset` parameter, and the rest is the body.
fn check_charset(data: &[u8], seed: u8) {
    let mut lines = data.splitn(2, |byte| *byte == b'\n');
    let content_type = [b"text/plain; charset=", lines.next().unwrap_or_default()].concat();
    let Ok(content_type) = HeaderValue::from_bytes(&content_type) else {
        return;
    };
    let headers = HeaderMap::from_iter([(CONTENT_TYPE, content_type)]);
    let body = lines.next().unwrap_or_default();
    let whole = with_peak_memory(data.len(), FIXED_BYTES, || decode_text(&headers, &[body]));
    let chunked = decode_text(&headers, &split_into_chunks(body, seed));
    let whole = whole.inspect_err(assert_client_error);
    assert_eq!(chunked.map(|it| it.concat()), whole.map(|it| it.concat()));
}

fn decode_text(headers: &HeaderMap, chunks: &[&[u8]]) -> Result<Vec<Bytes>, ApiError> {
    let mut decoder = TextDecoder::from_headers(headers)?;
    let mut parts = Vec::new();
    for chunk in chunks {
        parts.push(decoder.push(Bytes::copy_from_slice(chunk))?);
    }
    parts.push(decoder.finish()?);
    Ok(parts)
}

fn check_v2(body: &[u8], format: DataKind) {
    match parse_bounded(body, || v2::parse_records(body, format)) {
        Ok(drafts) => {
            assert!((1..=REQUEST_RECORDS_MAX).contains(&drafts.len()));
            for draft in drafts {
                assert_eq!(draft.check(), Ok(()));
                if format == DataKind::Json {
                    draft.key.iter().for_each(|key| assert_canonical(key));
                    assert!(draft.value.is_none_or(|value| as_json(&value).is_some()));
                }
            }
        }
        Err(error) => assert_client_error(&error),
    }
}

fn as_json(text: &[u8]) -> Option<&RawValue> {
    serde_json::from_slice(text).ok()
}

/// Returns the objects of a stream up to its first error.
fn split(chunks: &[&[u8]], bytes_max: usize) -> (Vec<Bytes>, Result<(), SplitError>) {
    let (mut splitter, mut objects) = (Splitter::new(bytes_max), Vec::new());
    for chunk in chunks {
        splitter.push(chunk);
        loop {
            match splitter.next_object() {
                Ok(Some(object)) => objects.push(object),
                Ok(None) => break,
                Err(error) => return (objects, Err(error)),
            }
        }
    }
    (objects, splitter.finish())
}

fn check_v3_stream(body: &[u8], seed: u8) {
    let bytes_max = match seed % 4 {
        0 => SMALL_OBJECT_BYTES,
        _ => usize::MAX,
    };
    let whole = parse_bounded(body, || split(&[body], bytes_max));
    assert_eq!(split(&split_into_chunks(body, seed), bytes_max), whole);
    let (objects, _) = whole;
    // While the stream is valid, the splitter must agree with a complete JSON parser.
    let values = serde_json::Deserializer::from_slice(body).into_iter::<&RawValue>();
    let values = values.map_while(Result::ok).map(RawValue::get);
    let expected = values.take_while(|text| text.starts_with('{') && text.len() <= bytes_max);
    for (index, text) in expected.enumerate() {
        assert_eq!(objects.get(index).map(|it| &it[..]), Some(text.as_bytes()));
    }
    for object in &objects {
        match parse_bounded(object, || v3::parse_record(object)) {
            Ok(parsed) => assert_eq!(parsed.draft.check(), Ok(())),
            Err(BadRecord::Record(error)) => assert_client_error(&error.to_api_error(None)),
            Err(BadRecord::Stream(_)) => {
                assert!(as_json(object).is_none(), "valid JSON ended the stream");
            }
        }
    }
}

fn check_v3_batch(body: &[u8]) {
    match parse_bounded(body, || v3::parse_batch(body)) {
        Ok(entries) => {
            let distinct: BTreeSet<_> = entries.ids.iter().collect();
            assert_eq!(distinct.len(), entries.ids.len());
            assert_eq!(entries.records.len(), entries.ids.len());
        }
        Err(error) => assert_client_error(&error),
    }
}

fn check_json_key(text: &[u8]) {
    let Some(key) = as_json(text) else {
        return;
    };
    if let Ok(canonical) = parse_bounded(text, || canonical_json_key(key)) {
        assert_canonical(&canonical);
    }
}

/// Checks that `key` is valid JSON, and is its own canonical form.
fn assert_canonical(key: &[u8]) {
    let json = as_json(key).expect("a canonical key is valid JSON");
    assert_eq!(canonical_json_key(json).as_deref(), Ok(key));
}
