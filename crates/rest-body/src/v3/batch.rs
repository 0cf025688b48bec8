//! Parses the body of `records:batch`, a list of records with ids.

use std::collections::HashSet;

use serde::Deserialize;
use serde_json::value::RawValue;
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;

use super::record::{Entry, ParsedRecord, parse_entry};
use crate::RecordError;
use crate::bounded_list::BoundedList;
use crate::json_error;

/// Maximum number of entries in a batch. Confluent's REST Proxy allows 10.
const ENTRIES_MAX: usize = 1_000;
/// Maximum length of an entry id, in bytes.
const ID_BYTES_MAX: usize = 80;
/// Confluent's error code for an invalid batch.
const BAD_BATCH: u32 = 42208;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BatchJson<'a> {
    #[serde(borrow, default)]
    entries: Option<BoundedList<&'a RawValue, ENTRIES_MAX>>,
}

/// The ids of a batch's entries, and each entry's record or validation error.
#[derive(Debug)]
pub struct Entries<'a> {
    /// The ids, which are distinct.
    pub ids: Vec<String>,
    /// The record or the validation error for each id.
    pub records: Vec<Result<ParsedRecord<'a>, RecordError>>,
}

/// Parses a batch.
///
/// # Errors
/// Returns 400 for malformed JSON or a malformed entry. Returns 422 for an unknown field, no
/// entries, too many entries, or invalid or duplicate ids. In all of these cases, no record of the
/// batch is sent.
pub fn parse_batch(body: &[u8]) -> Result<Entries<'_>, ApiError> {
    let batch: BatchJson<'_> = serde_json::from_slice(body).map_err(|error| {
        RecordError::from_unknown_field(&error).map_or_else(
            || json_error::invalid_json(&error),
            |record_error| record_error.to_api_error(None),
        )
    })?;
    let BoundedList {
        items: raw_entries,
        count,
    } = batch.entries.unwrap_or_default();
    if count == 0 {
        return Err(bad_batch("Empty batch: 'entries' has no records"));
    }
    if count > ENTRIES_MAX {
        let message =
            format!("Too many entries in batch: it has {count}, the limit is {ENTRIES_MAX}");
        return Err(bad_batch(message).with_limit(Limit::RequestItems));
    }
    let mut seen_ids = HashSet::with_capacity(count);
    let mut entries = Entries {
        ids: Vec::with_capacity(count),
        records: Vec::with_capacity(count),
    };
    for (index, entry) in raw_entries.into_iter().enumerate() {
        let Entry { id, record } =
            parse_entry(entry).map_err(|error| error.to_api_error(Some(index)))?;
        let Some(id) = id.filter(|id| is_valid_id(id)) else {
            return Err(bad_batch(format!(
                "record {index}: Batch entry identifier is not a valid string: expected 1 to \
                 {ID_BYTES_MAX} letters, digits, '-' and '_'"
            )));
        };
        let id = id.into_owned();
        if !seen_ids.insert(id.clone()) {
            let message = format!("Batch entry IDs are not distinct: '{id}' appears twice");
            return Err(bad_batch(message));
        }
        entries.ids.push(id);
        entries.records.push(record);
    }
    Ok(entries)
}

fn is_valid_id(id: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    (1..=ID_BYTES_MAX).contains(&id.len()) && id.bytes().all(is_allowed)
}

fn bad_batch(message: impl Into<String>) -> ApiError {
    ApiError::new(BAD_BATCH, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_entry_is_validated_independently() {
        let body = br#"{"entries":[
            {"id":"a-1","value":{"type":"STRING","data":"x"}},
            {"id":"b_2","value":{"type":"BINARY","data":"!!"}},
            {"id":"3"}]}"#;
        let Entries { ids, records } = parse_batch(body).unwrap();
        assert_eq!(ids, ["a-1", "b_2", "3"]);
        assert_eq!(
            records[0].as_ref().unwrap().draft.value.as_deref(),
            Some(&b"x"[..])
        );
        assert_eq!(records[1].as_ref().unwrap_err().error_code(), 400);
        assert!(records[2].is_ok());
    }

    #[test]
    fn malformed_batch_or_invalid_ids_fail_the_whole_request() {
        let long_id = format!(r#"{{"entries":[{{"id":"{}"}}]}}"#, "x".repeat(81));
        let too_many_entries = format!(
            r#"{{"entries":[{}]}}"#,
            vec!["{}"; ENTRIES_MAX + 1].join(",")
        );
        for (body, code, fragment) in [
            ("", 400, "JSON"),
            (r#"{"entries":7}"#, 400, "an array"),
            (r#"{"entries":[7]}"#, 400, "record 0"),
            ("{}", 42208, "Empty batch"),
            (r#"{"entries":null}"#, 42208, "Empty batch"),
            (&too_many_entries, 42208, "1001"),
            (r#"{"records":[]}"#, 422, "Unrecognized field: records"),
            (
                r#"{"entries":[{"id":"a"},{"id":"b","Value":1}]}"#,
                422,
                "record 1: Unrecognized field: Value",
            ),
            (r#"{"entries":[{}]}"#, 42208, "not a valid string"),
            (r#"{"entries":[{"id":7}]}"#, 42208, "not a valid string"),
            (r#"{"entries":[{"id":""}]}"#, 42208, "not a valid string"),
            (r#"{"entries":[{"id":"a b"}]}"#, 42208, "not a valid string"),
            (&long_id, 42208, "not a valid string"),
            (
                r#"{"entries":[{"id":"a"},{"id":"a"}]}"#,
                42208,
                "'a' appears twice",
            ),
        ] {
            let truncated: String = body.chars().take(80).collect();
            let error = parse_batch(body.as_bytes()).expect_err(&truncated);
            assert_eq!(error.body.error_code, code, "{truncated}: {error}");
            assert!(
                error.body.message.contains(fragment),
                "{truncated}: {error}"
            );
        }
    }
}
