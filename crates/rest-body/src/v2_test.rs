//! Tests of parsing valid and invalid v2 produce bodies.

use proptest::prelude::*;
use trimaran_types::PartitionIndex;
use trimaran_types::limits::RECORD_HEADERS_MAX;

use super::*;

const JSON: DataKind = DataKind::Json;
const BINARY: DataKind = DataKind::Binary;
const TEXT: DataKind = DataKind::String;

fn values(body: &str, format: DataKind) -> Vec<Option<String>> {
    let drafts = parse_records(body.as_bytes(), format).unwrap();
    let text = |bytes: Cow<'_, [u8]>| String::from_utf8(bytes.into_owned()).unwrap();
    drafts
        .into_iter()
        .map(|draft| draft.value.map(text))
        .collect()
}

#[test]
fn json_values_are_stored_byte_for_byte() {
    let body = r#" { "key_schema" : null, "records":[ {"value": {"b": 1.0,  "a":"\u00e9"} } ,{"value":12345678901234567890.10}]} "#;
    assert_eq!(
        values(body, JSON),
        [
            Some(r#"{"b": 1.0,  "a":"\u00e9"}"#.to_owned()),
            Some("12345678901234567890.10".to_owned())
        ]
    );
}

#[test]
fn null_and_absent_are_tombstones_in_every_format_and_falsy_values_are_not() {
    for format in [JSON, BINARY, TEXT] {
        assert_eq!(
            values(r#"{"records":[{"value":null},{}]}"#, format),
            [None, None]
        );
        assert_eq!(
            values(r#"{"records":[{"value":""}]}"#, TEXT),
            [Some(String::new())]
        );
    }
    let falsy = r#"{"records":[{"value":0},{"value":false},{"value":""},{"value":{}}]}"#;
    let stored: Vec<String> = values(falsy, JSON).into_iter().flatten().collect();
    assert_eq!(stored, ["0", "false", "\"\"", "{}"]);
}

#[test]
fn text_and_base64_are_decoded_and_numbers_may_be_text() {
    assert_eq!(
        values(r#"{"records":[{"value":"a\n\"b\""},{"value":"c"}]}"#, TEXT),
        [Some("a\n\"b\"".to_owned()), Some("c".to_owned())]
    );
    assert_eq!(
        values(
            r#"{"records":[{"value":"aGk="},{"value":"aGk"},{"value":"aG\u006b="}]}"#,
            BINARY
        ),
        [
            Some("hi".to_owned()),
            Some("hi".to_owned()),
            Some("hi".to_owned())
        ]
    );
    let body = br#"{"records":[{"partition":"3","timestamp":"5","value":1},
        {"partition":4,"timestamp":"1970-01-01T00:00:01Z","value":1}]}"#;
    let drafts = parse_records(body, JSON).unwrap();
    let parsed: Vec<_> = drafts
        .iter()
        .map(|draft| (draft.partition, draft.timestamp))
        .collect();
    let expected_at = |partition, ms| {
        (
            Some(PartitionIndex(partition)),
            Some(trimaran_types::Timestamp(ms)),
        )
    };
    assert_eq!(parsed, [expected_at(3, 5), expected_at(4, 1_000)]);
}

#[test]
fn headers_accept_key_or_name_and_keep_order_and_duplicates() {
    let body = br#"{"records":[{"value":1,"headers":[{"key":"a","value":"aGk="},
        {"name":"a","value":null},{"name":"b"}]}]}"#;
    let drafts = parse_records(body, JSON).unwrap();
    let headers: Vec<_> = drafts[0]
        .headers
        .iter()
        .map(|header| (&*header.name, header.value.as_deref()))
        .collect();
    assert_eq!(headers, [("a", Some(&b"hi"[..])), ("a", None), ("b", None)]);
}

#[test]
fn unknown_field_is_rejected_by_name_and_never_makes_a_tombstone() {
    for (body, fragment) in [
        (
            r#"{"records":[{"key":"k","value":1},{"key":"k","Value":1}]}"#,
            "record 1: Unrecognized field: Value; expected one of `key`, `value`",
        ),
        // A bare value, without the enclosing record object.
        (
            r#"{"records":[{"id":7}]}"#,
            "record 0: Unrecognized field: id",
        ),
        (
            r#"{"records":[{"value":1,"headers":[{"key":"h","val":"aGk="}]}]}"#,
            "record 0: Unrecognized field: val;",
        ),
        (
            r#"{"records":[{"value":1}],"a`b":[{"value":2}]}"#,
            "Unrecognized field: a`b; expected one of `records`",
        ),
        (r#"{"value":1}"#, "Unrecognized field: value"),
        (r#"{"records":[{"\u0056alue":1}]}"#, "field: Value"),
    ] {
        let error = parse_records(body.as_bytes(), JSON).expect_err(body);
        assert_eq!(error.body.error_code, 422, "{body}: {error}");
        assert!(error.body.message.contains(fragment), "{body}: {error}");
    }
    for format in [BINARY, TEXT] {
        let error = parse_records(br#"{"records":[{"Value":"aGk="}]}"#, format).unwrap_err();
        assert_eq!(error.body.error_code, 422, "{error}");
    }
    let long = format!(r#"{{"records":[{{"{}":1}}]}}"#, "x".repeat(100_000));
    let error = parse_records(long.as_bytes(), JSON).unwrap_err();
    assert!(error.body.message.len() < 300, "{error}");
}

#[test]
fn schema_fields_are_ignored_for_schemaless_formats() {
    let body = r#"{"key_schema":null,"key_schema_id":null,"value_schema":"\"int\"","value_schema_id":7,
        "records":[{"value":1}]}"#;
    assert_eq!(values(body, JSON), [Some("1".to_owned())]);
}

#[test]
fn json_keys_are_canonicalised_and_values_are_not() {
    let key = |text: &str, format| {
        let body = format!(r#"{{"records":[{{"key":{text},"value":{text}}}]}}"#);
        let drafts = parse_records(body.as_bytes(), format).unwrap();
        let stored = |part: &Option<Cow<'_, [u8]>>| {
            String::from_utf8(part.as_deref().unwrap().to_vec()).unwrap()
        };
        (stored(&drafts[0].key), stored(&drafts[0].value))
    };
    for (text, stored) in [
        (r#"{"id": 1}"#, r#"{"id":1}"#),
        (r#""M\u00fcller""#, r#""Müller""#),
    ] {
        assert_eq!(key(text, JSON), (stored.to_owned(), text.to_owned()));
    }
    let (text, _) = key(r#""{\"id\": 1}""#, TEXT);
    assert_eq!(text, r#"{"id": 1}"#);
}

#[test]
fn each_invalid_body_has_its_error_code_and_message() {
    let too_many_records = format!(
        r#"{{"records":[{}]}}"#,
        vec!["{}"; REQUEST_RECORDS_MAX + 1].join(",")
    );
    let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
    let deep_object = r#"{"records":"#.repeat(100_000);
    let header = vec![r#"{"key":"h"}"#; RECORD_HEADERS_MAX + 1].join(",");
    let headers = format!(r#"{{"records":[{{"headers":[{header}]}}]}}"#);
    for (body, format, code, fragment) in [
        ("", JSON, 422, "empty"),
        ("{", JSON, 400, "ends early"),
        ("[]", JSON, 400, "'records'"),
        ("null", JSON, 422, "'records'"),
        (r#"{"records":[{"value":1}]} x"#, JSON, 400, "trailing"),
        (r#"{"records":[5]}"#, JSON, 400, "a record"),
        (r#"{"records":[[1,2]]}"#, JSON, 400, "a record"),
        (r#"{"records":{}}"#, JSON, 400, "an array"),
        (r#"{"records":[],"records":[]}"#, JSON, 400, "duplicate"),
        (
            r#"{"records":[{"value":1,"value":2}]}"#,
            JSON,
            400,
            "duplicate field `value`",
        ),
        (r#"{"records":[]}"#, JSON, 422, "empty"),
        ("{}", JSON, 422, "empty"),
        (&too_many_records, JSON, 422, "10000"),
        (&deep, JSON, 400, ""),
        (&deep_object, JSON, 400, ""),
        (&headers, JSON, 422, "1000"),
        (
            r#"{"records":[{"value":{"a":1}}]}"#,
            BINARY,
            400,
            "application/vnd.kafka.json.v2+json",
        ),
        (r#"{"records":[{"value":"AAAA="}]}"#, BINARY, 400, "base64"),
        (r#"{"records":[{"value":1}]}"#, TEXT, 400, "JSON string"),
        (
            r#"{"records":[{"partition":-1}]}"#,
            JSON,
            40402,
            "partition -1",
        ),
        (r#"{"records":[{"partition":0.5}]}"#, JSON, 400, "partition"),
        (r#"{"records":[{"timestamp":[]}]}"#, JSON, 400, "timestamp"),
        (
            r#"{"records":[{"headers":[{"key":"h","value":"%%"}]}]}"#,
            JSON,
            400,
            "base64",
        ),
        (r#"{"records":[{"headers":3}]}"#, JSON, 400, "headers"),
    ] {
        let truncated: String = body.chars().take(80).collect();
        let error = parse_records(body.as_bytes(), format).expect_err(&truncated);
        assert_eq!(error.body.error_code, code, "{truncated}: {error}");
        assert!(
            error.body.message.contains(fragment),
            "{truncated}: {error}"
        );
    }
}

#[test]
fn compact_parser_accepts_only_what_the_general_parser_reads_identically() {
    let valid = concat!(
        r#"{"records":[{"value":{"a": [1.0,"\n"]}},{"key":{"id": 1.50},"value":null},"#,
        r#"{"key":null,"value":"null"},{"key":"k","value":-1}]}"#
    );
    let valid = valid.as_bytes();
    assert_eq!(
        parse_compact_json(valid),
        Some(parse_general(valid, JSON).unwrap())
    );
    let check = |parts: &[&[u8]]| {
        let body = parts.concat();
        if let Some(drafts) = parse_compact_json(&body) {
            let text = String::from_utf8_lossy(&body);
            assert_eq!(Some(drafts), parse_general(&body, JSON).ok(), "{text}");
        }
    };
    for index in 0..=valid.len() {
        let (before, after) = valid.split_at(index);
        let after_next = after.get(1..).unwrap_or_default();
        check(&[before]);
        check(&[before, after_next]);
        for byte in 0..=u8::MAX {
            check(&[before, &[byte], after]);
            check(&[before, &[byte], after_next]);
        }
    }
}

#[test]
fn compact_body_has_the_same_record_limit() {
    let body = |count| {
        format!(
            r#"{{"records":[{}]}}"#,
            vec![r#"{"value":1}"#; count].join(",")
        )
    };
    let (largest, too_large) = (body(REQUEST_RECORDS_MAX), body(REQUEST_RECORDS_MAX + 1));
    let drafts = parse_compact_json(largest.as_bytes()).unwrap();
    assert_eq!(drafts.len(), REQUEST_RECORDS_MAX);
    let error = parse_records(too_large.as_bytes(), JSON).unwrap_err();
    assert_eq!(error.status.as_u16(), 422);
}

#[test]
fn deeply_nested_value_is_accepted_without_recursion() {
    let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
    let body = format!(r#"{{"records":[{{"value":{deep}}}]}}"#);
    assert_eq!(values(&body, JSON), [Some(deep)]);
}

proptest! {
    #[test]
    fn parse_never_panics_on_arbitrary_bytes(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        for format in [JSON, BINARY, TEXT] {
            let _ = parse_records(&bytes, format);
        }
    }

    #[test]
    fn parse_never_panics_on_a_corrupted_body(index in 0_usize..80, byte: u8) {
        let mut body = br#"{"records":[{"key":"a","value":"aGk=","partition":0,"headers":[{"key":"h"}]}]}"#.to_vec();
        if let Some(slot) = body.get_mut(index) {
            *slot = byte;
        }
        for format in [JSON, BINARY, TEXT] {
            let _ = parse_records(&body, format);
        }
    }
}

#[test]
fn schema_format_keeps_the_json_and_prefers_the_schema_id() {
    let body = br#"{"key_schema":"\"double\"","value_schema":"x","value_schema_id":7,
        "records":[{"key":1.50,"value":{"a": 1}},{"value":null}]}"#;
    let parsed = parse_schema_records(body, SchemaType::Avro).unwrap();
    assert_eq!(parsed.drafts[0].key.as_deref(), Some(&b"1.50"[..]));
    assert_eq!(parsed.drafts[0].value.as_deref(), Some(&br#"{"a": 1}"#[..]));
    assert_eq!(parsed.drafts[1], Draft::default());
    let text = SchemaSource::Text(SchemaType::Avro, "\"double\"".into());
    assert_eq!(parsed.key_schema.unwrap().source, text);
    let id = SchemaSource::Id(SchemaId(7), Some(SchemaType::Avro));
    assert_eq!(parsed.value_schema.unwrap().source, id);
}

#[test]
fn schema_format_rejects_missing_and_malformed_schemas() {
    for (body, code) in [
        (r#"{"value_schema_id":1,"records":[{"key":1}]}"#, 42201),
        (r#"{"value_schema_id":null,"records":[{"value":1}]}"#, 42202),
        (r#"{"value_schema":{},"records":[{"value":1}]}"#, 400),
        (r#"{"value_schema_id":1.5,"records":[{"value":1}]}"#, 400),
    ] {
        let error = parse_schema_records(body.as_bytes(), SchemaType::Json).unwrap_err();
        assert_eq!(error.body.error_code, code, "{body}");
    }
}
