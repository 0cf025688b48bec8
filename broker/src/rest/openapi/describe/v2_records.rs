//! Describes the v2 routes for producing records and for reading them from an offset.

use axum::http::Method;
use serde_json::{Value, json};
use trimaran_api::headers::{IDEMPOTENCY_KEY, KAFKA_ACKS, REST_COMPAT};
use trimaran_api::rest::{FetchedRecord, ProduceResponseV2};
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use super::v2::{TIMESTAMP_DESCRIPTION, timestamp_schema};
use super::{COMPAT_DESCRIPTION, Operation, V2, compat_schema, integer_schema};
use crate::rest::content_type::EmbeddedFormat::{Binary, Json, Text};
use crate::rest::openapi::produce_bodies::{Base64, ProduceBody};

/// The media types of records.
pub(super) const RECORDS: &[&str] = &[
    Binary.content_type(),
    Json.content_type(),
    Text.content_type(),
];

pub(super) fn operations() -> Vec<Operation> {
    vec![
        produce("/topics/{topic}", "Write records to a topic"),
        produce(
            "/topics/{topic}/partitions/{partition}",
            "Write records to a partition",
        ),
        read(),
    ]
}

fn produce(path: &str, summary: &'static str) -> Operation {
    let body = |key: &str, value: Value| json!({ "records": [{ "key": key, "value": value }] });
    Operation::new(&V2, Method::POST, path, summary)
        .text(
            "The media type of the body determines how keys and values are encoded: as JSON, as \
             base64, or as text. The response has one entry per record, in request order.",
        )
        .header(KAFKA_ACKS, acks_schema(), ACKS_DESCRIPTION)
        .header(
            IDEMPOTENCY_KEY,
            idempotency_key_schema(),
            IDEMPOTENCY_KEY_DESCRIPTION,
        )
        .header(REST_COMPAT, compat_schema(), COMPAT_DESCRIPTION)
        .body_as::<ProduceBody<Value>>(Json.content_type(), body("LH400", json!({ "delay": 12 })))
        .body_as::<ProduceBody<Base64>>(Binary.content_type(), body("TEg0MDA=", "MTI=".into()))
        .body_as::<ProduceBody<String>>(Text.content_type(), body("LH400", "late".into()))
        .response::<ProduceResponseV2>(200)
}

fn read() -> Operation {
    let path = "/topics/{topic}/partitions/{partition}/records";
    let offset = json!({ "anyOf": [
        integer_schema(i64::MAX as u64),
        { "enum": ["earliest", "latest"] },
    ] });
    let mut wait = integer_schema(LONG_POLL_MS_MAX);
    wait["default"] = 1_000.into();
    let mut bytes = integer_schema(READ_BYTES_MAX as u64);
    bytes["default"] = (1024 * 1024).into();
    Operation::new(
        &V2,
        Method::GET,
        path,
        "Read records starting at an offset or a timestamp",
    )
    .text(
        "`Accept` determines how keys and values are encoded: as JSON, as base64 (the default), \
         or as text. Continue at the last record's offset plus 1, or at the offset in the \
         `Kafka-Next-Offset` header, which follows all records that were scanned.",
    )
    .query(
        "offset",
        offset,
        "The offset to start at. Use either this or `timestamp`.",
    )
    .query("timestamp", timestamp_schema(), TIMESTAMP_DESCRIPTION)
    .query(
        "timeout",
        wait,
        "How long to wait for the first record, in milliseconds.",
    )
    .query(
        "max_bytes",
        bytes,
        "The maximum size of the records in bytes. The first record is returned regardless of \
         its size.",
    )
    .query(
        "isolation_level",
        isolation_level_schema(),
        ISOLATION_DESCRIPTION,
    )
    .response_as::<Vec<FetchedRecord>>(200, RECORDS)
    .errors(&[422, 429])
}

/// The description of the `isolation_level` parameter.
pub(super) const ISOLATION_DESCRIPTION: &str = "`read_committed` omits the records of aborted transactions and stops at the first open \
     transaction.";

/// Returns the schema of the `isolation_level` parameter.
pub(super) fn isolation_level_schema() -> Value {
    json!({ "enum": ["read_uncommitted", "read_committed"], "default": "read_uncommitted" })
}

/// The description of the `kafka-acks` header.
pub(super) const ACKS_DESCRIPTION: &str = "Which replicas must have the records before the broker responds: all in-sync replicas, only \
     the leader, or none.";

/// The description of the `idempotency-key` header.
pub(super) const IDEMPOTENCY_KEY_DESCRIPTION: &str = "A unique id for this request, such as a UUID. Repeating the same request with the same key \
     stores the records only once and returns the original offsets.";

/// Returns the schema of the `idempotency-key` header.
pub(super) fn idempotency_key_schema() -> Value {
    json!({ "type": "string", "minLength": 1, "maxLength": 255 })
}

/// Returns the schema of the `kafka-acks` header.
pub(super) fn acks_schema() -> Value {
    json!({ "enum": ["all", "leader", "none", "-1", "1", "0"], "default": "all" })
}
