//! Tests of the native API's parsers.

use std::io::Write as _;

use http::HeaderMap;
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, TopicName};

use super::*;

type Headers<'a> = &'a [(&'static str, &'a str)];

fn options(query: &str, headers: Headers<'_>) -> Result<PostOptions, ApiError> {
    let headers: HeaderMap = headers
        .iter()
        .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
        .collect();
    PostOptions::parse(Some(query), &headers, None)
}

/// Returns each record as its key, its value and its headers.
fn records(query: &str, headers: Headers<'_>, body: &str) -> Result<Vec<String>, ApiError> {
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or(b"-")).into_owned();
    let options = options(query, headers)?;
    let records = options.decode(body.as_bytes())?.records.into_iter().map(
        |PostedRecord { draft, .. }| {
            let mut parts = vec![text(draft.key.as_deref()), text(draft.value.as_deref())];
            parts.extend(
                draft
                    .headers
                    .iter()
                    .map(|header| format!("{}={}", header.name, text(header.value.as_deref()))),
            );
            parts.join("|")
        },
    );
    Ok(records.collect())
}

#[test]
fn bodies_become_records() {
    let lines = [("content-type", "application/x-ndjson")];
    let envelopes = r#"[{"key":7,"value":null},{"value":null,"format":"json","headers":{"b":"1","a":null}},{"value":"aGk","format":"binary"}]"#;
    let rows: [(&str, Headers<'_>, &str, &[&str]); 6] = [
        (
            "key=a+b%2B&header=x=1=2",
            &[("content-type", "text/html")],
            " <p>\n",
            &["a b+| <p>\n|content-type=text/html|x=1=2"],
        ),
        ("key=k&tombstone", &lines, "", &["k|-"]),
        ("", &lines, "1\r\n\r\n 2", &["-|1", "-| 2"]),
        ("batch=lines", &[], "1\r2\r", &["-|1", "-|2"]),
        ("batch=records", &lines, r#"{"value":"a"}"#, &[r#"-|"a""#]),
        (
            "batch=records",
            &[],
            envelopes,
            &["7|-", "-|null|b=1|a=-", "-|hi"],
        ),
    ];
    for (query, headers, body, expected) in rows {
        assert_eq!(records(query, headers, body).unwrap(), expected, "{query}");
    }
}

#[test]
fn ambiguous_requests_are_rejected_with_their_cause() {
    for (query, body, cause) in [
        ("kye=1", "", "unknown parameter 'kye'"),
        ("key=1&key=2", "", "more than once"),
        ("key=%ff", "", "UTF-8"),
        ("expected_offset=", "", "expected_offset"),
        ("keep_headers=a,Cookie", "", "credentials"),
        ("idempotency_header=webhook-id", "", "webhook-id"),
        ("timestamp=1798912968", "", "in seconds"),
        ("tombstone=true", "x", "tombstone"),
        ("batch=records", r#"[{"key":"k"}]"#, "value"),
        (
            "batch=records",
            r#"[{"value":1},{"value":1,"kye":2}]"#,
            "record 1: Unrecognized field: kye",
        ),
        (
            "batch=records&key=a",
            r#"[{"value":1,"key":"b"}]"#,
            "the query names another",
        ),
        ("batch=lines", &"1\n".repeat(10_001), "more than 10000"),
    ] {
        let error = records(query, &[], body).unwrap_err();
        assert!(
            error.status.is_client_error() && error.body.message.contains(cause),
            "{query}: {error}"
        );
    }
}

#[test]
fn cloud_events_are_identified_by_source_and_id() {
    let binary = [
        ("ce-specversion", "1.0"),
        ("ce-source", "/a%20b"),
        ("ce-id", "1"),
        ("ce-partitionkey", "k"),
    ];
    assert_eq!(
        records("", &binary, "x").unwrap(),
        ["k|x|ce_id=1|ce_partitionkey=k|ce_source=/a b|ce_specversion=1.0"]
    );
    let key = |headers: Headers<'_>, body: &str| {
        options("", headers)
            .unwrap()
            .decode(body.as_bytes())
            .unwrap()
            .idempotency_key
            .unwrap()
    };
    let structured = [(
        "content-type",
        "application/cloudevents+json; charset=utf-8",
    )];
    assert_eq!(
        key(&binary, "x"),
        key(&structured, r#"{"source":"/a b","id":"1"}"#)
    );
    assert_ne!(
        key(&binary, "x"),
        key(&structured, r#"{"source":"/a ","id":"b1"}"#)
    );
}

#[test]
fn gzip_is_bounded_and_must_be_complete() {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(&[7; 100]).unwrap();
    let body = encoder.finish().unwrap().repeat(2);
    assert_eq!(gunzip(&body, 200).unwrap(), [7; 200]);
    assert_eq!(gunzip(&body, 199).unwrap_err().status, 413);
    assert_eq!(
        gunzip(&body[..body.len() - 1], 200).unwrap_err().status,
        400
    );
    assert_eq!(gunzip(b"", 200).unwrap_err().status, 400);
}

#[test]
fn cursor_is_valid_only_unchanged_and_for_its_topic() {
    let topic = TopicName::new("orders").unwrap();
    let last = Position {
        record_epoch: Some(LeaderEpoch(0)),
        leader_epoch: Some(LeaderEpoch(300)),
        ..Position::unconfirmed(PartitionIndex(9), Some(Offset(i64::MAX)))
    };
    let cursor = Cursor {
        incarnation: u64::MAX,
        is_whole_topic: false,
        turn: 1,
        positions: vec![Position::unconfirmed(PartitionIndex(2), None), last],
    };
    let text = cursor.encode(&topic);
    assert_eq!(Cursor::decode(&text, &topic), Some(cursor));
    assert_eq!(
        Cursor::decode(&text, &TopicName::new("other").unwrap()),
        None
    );
    for index in 0..text.len() {
        let other = if &text[index..=index] == "A" {
            "B"
        } else {
            "A"
        };
        assert_eq!(
            Cursor::decode(
                &[&text[..index], other, &text[index + 1..]].concat(),
                &topic
            ),
            None
        );
        assert_eq!(Cursor::decode(&text[..index], &topic), None);
    }
}
