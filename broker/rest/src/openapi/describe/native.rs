//! Describes the native API.

use std::borrow::Cow;

use axum::http::Method;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_api::rest::native::{
    CommittedTransaction, FollowedRecords, StoredRecords, TransactionBody,
};
use trimaran_api::rest::tokens::{IssueTokenBody, TokenData, TokenList};
use trimaran_types::limits::{LONG_POLL_MS_MAX, REQUEST_RECORDS_MAX};

use super::{ApiGroup, JSON, Operation, integer_schema};

static RECORDS: ApiGroup = ApiGroup {
    name: "records",
    description: "Trimaran's own API for records: post any body, follow a topic by cursor, and write \
                  exactly once. Unknown parameters are rejected.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[400, 500, 503],
};

const REPLAYED: &str = "`true` if an earlier request has already stored the records.";
const IDEMPOTENCY_KEY: &str = "Makes the request safe to retry.";
const ACCESS_TOKEN: &str = "A scoped token, for a client that cannot send it as a bearer token.";

/// A body of any bytes.
struct AnyBytes;

impl JsonSchema for AnyBytes {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "AnyBytes".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "format": "binary" })
    }
}

/// A JSON body. The route stores any value, but openapi-python-client needs a class to choose the media type, so
/// generated clients send other values as bytes.
struct JsonBody;

impl JsonSchema for JsonBody {
    fn schema_name() -> Cow<'static, str> {
        "JsonBody".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "object", "additionalProperties": true })
    }
}

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        post(),
        follow(),
        Operation::new(&RECORDS, Method::OPTIONS, paths::RECORDS, "Validate a webhook")
            .text("The handshake of the CloudEvents webhook specification. It consents if the caller has Write on the topic.")
            .query("access_token", text(), ACCESS_TOKEN)
            .header("WebHook-Request-Origin", text(), "The name of the sender.")
            .empty_response(200)
            .empty_response(204)
            .response_header("WebHook-Allowed-Origin", "The name of the sender, if it may deliver events."),
        Operation::new(&RECORDS, Method::POST, paths::TRANSACTIONS, "Write records and acknowledge a receipt atomically")
            .text("Needs Write on each topic, and Read on the receipt's group and topic. After \
                 409, nothing was written: discard the outputs, and receive without the receipt. With a \
                 receipt, a consumer or an idempotency key, the same request returns the \
                 first outcome for at least 15 minutes.")
            .header("Idempotency-Key", text(), IDEMPOTENCY_KEY)
            .body::<TransactionBody>(json!({ "records": [{ "topic": "orders", "key": "7", "value": { "boat": "trimaran" } }] }))
            .response::<CommittedTransaction>(200)
            .response_header("Idempotent-Replayed", REPLAYED)
            .errors(&[404, 409, 410, 507]),
        Operation::new(&RECORDS, Method::POST, paths::TOKENS, "Issue a scoped token")
            .text("Needs the delegated permission. The token works only on \
                 `/v1/topics/{topic}/records`, and never exceeds the caller's current ACLs.")
            .body::<IssueTokenBody>(json!({ "topic": "orders", "permission": "read" }))
            .response::<TokenData>(201),
        Operation::new(&RECORDS, Method::GET, paths::TOKENS, "The scoped tokens")
            .text("Without Describe on the cluster, it lists only the caller's own.")
            .response::<TokenList>(200),
        Operation::new(&RECORDS, Method::DELETE, paths::TOKEN, "Revoke a scoped token")
            .text("The token of another issuer needs Alter on the cluster.")
            .empty_response(204),
    ]
}

fn post() -> Operation {
    Operation::new(
        &RECORDS,
        Method::POST,
        paths::RECORDS,
        "Store a body as a record",
    )
    .text(
        "Needs Write on the topic. A body of any media type is stored unchanged, after the removal \
             of `Content-Encoding: gzip`. NDJSON and a batch of CloudEvents become one record for \
             each item. Success means that every in-sync replica has all records.",
    )
    .query("key", text(), "The key, as text.")
    .query(
        "partition",
        natural(),
        "The partition, unless the key selects it.",
    )
    .query("timestamp", text(), "Milliseconds since 1970, or RFC 3339.")
    .query(
        "header",
        texts(),
        "A header of the record, as `name=value`.",
    )
    .query(
        "keep_headers",
        text(),
        "The request's headers to store, separated by commas.",
    )
    .query(
        "idempotency_header",
        text(),
        "The header that holds the idempotency key.",
    )
    .query(
        "tombstone",
        json!({ "type": "boolean" }),
        "Stores the key without a value.",
    )
    .query(
        "format",
        json!({ "enum": ["schema"] }),
        "Encodes JSON with the topic's latest schema.",
    )
    .query(
        "expected_offset",
        natural(),
        "Stores the records only if the partition ends at this offset, whichever log it has.",
    )
    .query("expected_cursor", text(), "Stores the records only if their partition ends at this cursor of a read or of a conditional write.")
    .query("return", json!({ "enum": ["minimal", "representation"] }), "With `minimal`, success is status 204 without a body.")
    .query(
        "batch",
        json!({ "enum": ["none", "lines", "records"] }),
        "Whether the body is one value, one for each line, or a list of records like those of a \
             transaction, without their topics.",
    )
    .query("access_token", text(), ACCESS_TOKEN)
    .header("Idempotency-Key", text(), IDEMPOTENCY_KEY)
    .body::<JsonBody>(json!({ "boat": "trimaran" }))
    .body_as::<AnyBytes>("application/octet-stream", json!("trimaran"))
    .optional_body()
    .response::<StoredRecords>(200)
    .empty_response(204)
    .response_header("Idempotent-Replayed", REPLAYED)
    .errors(&[412, 507])
}

fn follow() -> Operation {
    let formats = || json!({ "enum": ["json", "text", "binary", "schema"] });
    Operation::new(&RECORDS, Method::GET, paths::RECORDS, "Follow a topic")
        .text("Needs Read on the topic, and returns committed records. `Accept: application/x-ndjson` \
             opens a stream of records and cursors, one on each line. With \
             `Accept: text/event-stream`, each event is an array of records, and its id is the cursor.")
        .query("from", text(), "`earliest` (the default), `latest`, or a time.")
        .query("last", json!({ "type": "integer", "minimum": 1, "maximum": REQUEST_RECORDS_MAX }), "Starts at the last so many records that match the filters.")
        .query("max_bytes", json!({ "type": "integer", "minimum": 1, "maximum": i32::MAX }), "A soft limit on the size of the response, or of each event.")
        .query("cursor", text(), "The cursor of an earlier response. It overrides `from`.")
        .query("partition", text(), "The partitions, as in `0,3,10-19`; all by default.")
        .query("offset", natural(), "The first offset, for one partition.")
        .query("max_records", json!({ "type": "integer", "minimum": 1, "maximum": REQUEST_RECORDS_MAX }), "The most records; 1,000 by default, except in a stream.")
        .query("wait_ms", integer_schema(LONG_POLL_MS_MAX), "How long to wait for a record.")
        .query("key", text(), "Selects the records with this key.")
        .query("text", texts(), "Selects the records that contain this text.")
        .query("header", texts(), "Selects by a header, as `name` or `name=value`.")
        .query("json", texts(), "Selects by a JSON field, as `path` or `path=value`.")
        .query("format", formats(), "The preferred format of values.")
        .query("key_format", formats(), "The preferred format of keys.")
        .query("access_token", text(), ACCESS_TOKEN)
        .header("Last-Event-ID", text(), "A cursor that overrides the query's.")
        .response::<FollowedRecords>(200)
        .response_as::<String>(200, &["application/x-ndjson", "text/event-stream"])
        .errors(&[406, 410])
}

fn text() -> Value {
    json!({ "type": "string" })
}

fn texts() -> Value {
    json!({ "type": "array", "items": text() })
}

fn natural() -> Value {
    json!({ "type": "integer", "format": "int64", "minimum": 0 })
}
