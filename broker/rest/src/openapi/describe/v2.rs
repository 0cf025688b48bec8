//! Describes the routes of the v2 API, and the v1 reads that are served with it.

use axum::http::Method;
use schemars::JsonSchema;
use serde_json::{Value, json};
use trimaran_api::headers::{CONSUMER_TOKEN, IDEMPOTENCY_KEY, KAFKA_ACKS, REST_COMPAT};
use trimaran_api::rest::EmbeddedFormat::{self, Avro, Binary, Json, Protobuf, Text};
use trimaran_api::rest::{
    BrokersV2, CommitBody, CommittedOffsets, ConsumerPartitions, CreateConsumerBody,
    CreatedConsumer, FetchedRecord, MessageV1, OffsetsAtTimeV2, OffsetsOfEpochV2, OffsetsV2,
    PartitionV2, ProduceResponseV2, SeekBody, SubscriptionBody, SubscriptionV2, TopicV2,
};
use trimaran_types::TopicName;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX, REQUEST_RECORDS_MAX};

use super::{COMPAT_DESCRIPTION, Operation, V2, compat_schema, integer_schema};
use crate::content_type::V2 as V2_JSON;
use crate::openapi::produce_bodies::{
    AvroRecords, BinaryRecords, JsonRecords, JsonSchemaRecords, ProtobufRecords, TextRecords,
};
use crate::record_stream::StreamFormat;

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    let sections = [
        metadata_operations(),
        record_operations(),
        consumer_operations(),
        v1_operations(),
    ];
    sections.into_iter().flatten().collect()
}

/// Describes the routes for topics, partitions, brokers and offsets.
fn metadata_operations() -> Vec<Operation> {
    let get = |path, summary| Operation::new(&V2, Method::GET, path, summary);
    vec![
        get("/brokers", "The brokers in service").response::<BrokersV2>(200),
        get("/topics", "The names of all topics").response::<Vec<TopicName>>(200),
        get("/topics/{topic}", "A topic, with its effective settings").response::<TopicV2>(200),
        get("/topics/{topic}/partitions", "The partitions of a topic")
            .response::<Vec<PartitionV2>>(200),
        get("/topics/{topic}/partitions/{partition}", "A partition").response::<PartitionV2>(200),
        get(
            "/topics/{topic}/partitions/{partition}/offsets",
            "The start and end offsets of a partition, or the offset for a timestamp",
        )
        .query("timestamp", timestamp_schema(), TIMESTAMP_DESCRIPTION)
        .query(
            "leader_epoch",
            integer_schema(i32::MAX as u64),
            "Adds the offset at which this leader epoch ends. It excludes `timestamp`.",
        )
        .response::<Offsets>(200),
    ]
}

/// The description of the `timestamp` parameter.
const TIMESTAMP_DESCRIPTION: &str = "Selects the first record at or after this time: milliseconds since the Unix epoch, or a \
     date and time such as `2026-01-31T12:00:00Z`. `max` selects the record with the largest \
     timestamp.";

/// The last millisecond of the year 9999, which is the largest supported timestamp.
const TIMESTAMP_MS_MAX: u64 = 253_402_300_799_999;

/// Returns the schema of the `timestamp` parameter.
fn timestamp_schema() -> Value {
    json!({ "anyOf": [
        integer_schema(TIMESTAMP_MS_MAX),
        { "type": "string", "format": "date-time" },
        { "const": "max" },
    ] })
}

/// The response to a partition offsets request.
#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(dead_code, reason = "only used to generate a schema")]
enum Offsets {
    Bounds(OffsetsV2),
    AtTime(OffsetsAtTimeV2),
    OfEpoch(OffsetsOfEpochV2),
}

/// The media types of records.
const RECORDS: &[&str] = &[
    Binary.content_type(),
    Json.content_type(),
    Text.content_type(),
    Avro.content_type(),
    EmbeddedFormat::JsonSchema.content_type(),
    Protobuf.content_type(),
];

/// Describes the routes for producing records and for reading them from an offset.
fn record_operations() -> Vec<Operation> {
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
    let with_schema =
        |schema: &str| json!({ "value_schema": schema, "records": [{ "value": { "delay": 12 } }] });
    let avro = r#"{"type":"record","name":"Flight","fields":[{"name":"delay","type":"int"}]}"#;
    let json_schema = r#"{"type":"object","properties":{"delay":{"type":"integer"}}}"#;
    let protobuf = r#"syntax = "proto3"; message Flight { int32 delay = 1; }"#;
    Operation::new(&V2, Method::POST, path, summary)
        .text(
            "The media type of the body determines how keys and values are encoded: as JSON, as \
             base64, as text, or as JSON that a schema encodes. The response has one entry per \
             record, in request order.",
        )
        .header(KAFKA_ACKS, acks_schema(), ACKS_DESCRIPTION)
        .header(
            IDEMPOTENCY_KEY,
            idempotency_key_schema(),
            IDEMPOTENCY_KEY_DESCRIPTION,
        )
        .header(REST_COMPAT, compat_schema(), COMPAT_DESCRIPTION)
        .body_as::<JsonRecords>(Json.content_type(), body("LH400", json!({ "delay": 12 })))
        .body_as::<BinaryRecords>(Binary.content_type(), body("TEg0MDA=", "MTI=".into()))
        .body_as::<TextRecords>(Text.content_type(), body("LH400", "late".into()))
        .body_as::<AvroRecords>(Avro.content_type(), with_schema(avro))
        .body_as::<JsonSchemaRecords>(
            EmbeddedFormat::JsonSchema.content_type(),
            with_schema(json_schema),
        )
        .body_as::<ProtobufRecords>(Protobuf.content_type(), with_schema(protobuf))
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
const ISOLATION_DESCRIPTION: &str = "`read_committed` omits the records of aborted transactions and stops at the first open \
     transaction.";

/// Returns the schema of the `isolation_level` parameter.
fn isolation_level_schema() -> Value {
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

/// The media types of record streams.
const STREAMS: &[&str] = &[
    StreamFormat::Lines.content_type(),
    StreamFormat::Events.content_type(),
];

/// The description of the `read` parameter.
const READ_DESCRIPTION: &str = "A number that the client assigns to this read. A client that lost the response can repeat \
     the request with the same number to get the same records.";

/// Describes the routes for consumer instances.
fn consumer_operations() -> Vec<Operation> {
    let mut all = vec![create()];
    all.extend(membership_operations());
    all.push(records());
    all.extend(offsets());
    all
}

fn consumer_operation(method: Method, subpath: &str, summary: &'static str) -> Operation {
    let path = format!("/consumers/{{group}}/instances/{{instance}}{subpath}");
    Operation::new(&V2, method, path, summary).errors(&[404])
}

fn create() -> Operation {
    let example = json!({ "name": "a", "format": "json", "auto.offset.reset": "earliest" });
    Operation::new(
        &V2,
        Method::POST,
        "/consumers/{group}",
        "Create a consumer in a group",
    )
    .text(
        "The consumer can be used through any broker, even while brokers start and stop, until \
         it is deleted or has been idle for `consumer.instance.timeout.ms`.",
    )
    .header(REST_COMPAT, compat_schema(), COMPAT_DESCRIPTION)
    .body_as::<CreateConsumerBody>(V2_JSON, example)
    .optional_body()
    .response::<CreatedConsumer>(200)
    .errors(&[409, 422])
}

fn membership_operations() -> Vec<Operation> {
    let partitions = json!({ "partitions": [{ "topic": "flights", "partition": 0 }] });
    vec![
        consumer_operation(Method::DELETE, "", "Delete a consumer").empty_response(204),
        consumer_operation(
            Method::POST,
            "/subscription",
            "Subscribe a consumer to topics",
        )
        .text("Responds once the group has assigned the consumer its partitions.")
        .body_as::<SubscriptionBody>(V2_JSON, json!({ "topics": ["flights"] }))
        .empty_response(204)
        .errors(&[409, 422]),
        consumer_operation(
            Method::GET,
            "/subscription",
            "The subscription of a consumer",
        )
        .header(REST_COMPAT, compat_schema(), COMPAT_DESCRIPTION)
        .response::<SubscriptionV2>(200),
        consumer_operation(Method::DELETE, "/subscription", "Unsubscribe a consumer")
            .empty_response(204),
        consumer_operation(
            Method::POST,
            "/assignments",
            "Assign partitions to a consumer manually, bypassing group assignment",
        )
        .body_as::<ConsumerPartitions>(V2_JSON, partitions)
        .empty_response(204)
        .errors(&[409]),
        consumer_operation(
            Method::GET,
            "/assignments",
            "The partitions that are assigned to a consumer",
        )
        .response::<ConsumerPartitions>(200),
    ]
}

fn token_schema() -> Value {
    json!({ "type": "string", "pattern": "^(start|t[0-9a-f]{16})?$" })
}

fn records() -> Operation {
    let mut wait = integer_schema(LONG_POLL_MS_MAX);
    wait["default"] = 1_000.into();
    let bytes = integer_schema(READ_BYTES_MAX as u64);
    consumer_operation(Method::GET, "/records", "The next records of a consumer")
        .text(
            "Each request commits the records of the previous one, unless `auto.commit.enable` \
             is false. `Accept` may request a stream that continues until the consumer is \
             closed: one record per line (`application/x-ndjson`; an empty line is a \
             keep-alive), or the events `record`, `ping` and `error` (`text/event-stream`). The \
             last item of a stream is the reason why it ended. Streamed records are committed \
             only by `POST …/offsets`; uncommitted records are delivered again to the next \
             reader.",
        )
        .query(
            "timeout",
            wait,
            "How long to wait for the first record, in milliseconds.",
        )
        .query(
            "max_bytes",
            bytes,
            "The maximum size of the records in bytes. The first record is returned regardless \
             of its size.",
        )
        .query(
            "token",
            token_schema(),
            "The `Consumer-Token` of the last response that the client has, or `start`. With it, a \
             lost, delayed or repeated request or response skips no record.",
        )
        .header(CONSUMER_TOKEN, token_schema(), "An alternative to `token`.")
        .header(
            "Last-Event-ID",
            json!({ "type": "string", "pattern": "^t[0-9a-f]{16}:[a-zA-Z0-9._-]{1,249}:[0-9]{1,9}:[0-9]{1,18}$" }),
            "The `id` of the last event of the previous stream. It acknowledges the records up to that \
             event, and the new stream continues after it.",
        )
        .query(
            "max_records",
            json!({ "type": "integer", "minimum": 1, "maximum": i32::MAX }),
            "The maximum number of records. It overrides the consumer's `max.poll.records`.",
        )
        .query("read", integer_schema(u64::MAX), READ_DESCRIPTION)
        .response_header(CONSUMER_TOKEN, "The `token` for the next poll or commit.")
        .header(REST_COMPAT, compat_schema(), COMPAT_DESCRIPTION)
        .response_as::<Vec<FetchedRecord>>(200, RECORDS)
        .response_as::<FetchedRecord>(200, STREAMS)
        .errors(&[409, 422, 429])
}

fn offsets() -> Vec<Operation> {
    let offset = json!({ "topic": "flights", "partition": 0, "offset": 20 });
    let partitions = json!({ "partitions": [{ "topic": "flights", "partition": 0 }] });
    vec![
        consumer_operation(Method::POST, "/offsets", "Commit offsets")
            .text(
                "Without a body, commits all records that were delivered, and returns 409 if a \
                 rebalance or a failover prevents that. `offsets` names the last processed records, \
                 `partitions` the next ones to read.",
            )
            .header(REST_COMPAT, compat_schema(), COMPAT_DESCRIPTION)
            .query("token", token_schema(), "The `Consumer-Token` of the last response that a commit without a body covers.")
            .header(CONSUMER_TOKEN, token_schema(), "An alternative to `token`.")
            .body_as::<CommitBody>(V2_JSON, json!({ "offsets": [offset] }))
            .optional_body()
            .response::<Vec<ConsumerPartitions>>(200)
            .empty_response(204)
            .errors(&[409, 422]),
        consumer_operation(Method::GET, "/offsets", "The committed offsets")
            .text("Returns all offsets of the group, or those of the partitions in the body.")
            .query("topic", json!({ "type": "string" }), "With `partition`, selects a single partition: its topic.")
            .query("partition", integer_schema(i32::MAX as u64), "With `topic`, selects a single partition: its index.")
            .response::<CommittedOffsets>(200),
        consumer_operation(Method::POST, "/positions", "Seek to offsets")
            .body_as::<SeekBody>(V2_JSON, json!({ "offsets": [offset] }))
            .empty_response(204)
            .errors(&[409]),
        consumer_operation(
            Method::POST,
            "/positions/beginning",
            "Seek to the beginning",
        )
        .body_as::<ConsumerPartitions>(V2_JSON, partitions.clone())
        .empty_response(204)
        .errors(&[409]),
        consumer_operation(Method::POST, "/positions/end", "Seek to the end")
            .body_as::<ConsumerPartitions>(V2_JSON, partitions)
            .empty_response(204)
            .errors(&[409]),
    ]
}

const MESSAGES: &[&str] = &[
    Binary.content_type_v1(),
    Json.content_type_v1(),
    Text.content_type_v1(),
    Avro.content_type_v1(),
];

/// Describes the reads of the v1 API that clients still use.
fn v1_operations() -> Vec<Operation> {
    let path = "/topics/{topic}/partitions/{partition}/messages";
    let offset = json!({ "type": "integer", "minimum": 0 });
    let count = json!({
        "type": "integer", "minimum": 1, "maximum": REQUEST_RECORDS_MAX, "default": 1
    });
    let read = Operation::new(&V2, Method::GET, path, "Read messages (v1 API)");
    vec![
        read.text("For v1 clients. Returns the available messages without waiting for more.")
            .query("offset", offset, "The first offset to read. Required.")
            .query("count", count, "The maximum number of messages.")
            .response_as::<Vec<MessageV1>>(200, MESSAGES)
            .errors(&[422, 429]),
        consumer_read(),
    ]
}

fn consumer_read() -> Operation {
    let path = "/consumers/{group}/instances/{instance}/topics/{topic}";
    let summary = "Read the next messages of a consumer (v1 API)";
    Operation::new(&V2, Method::GET, path, summary)
        .text("For v1 clients. The first request subscribes the consumer to the topic.")
        .query(
            "max_bytes",
            integer_schema(READ_BYTES_MAX as u64),
            "The maximum size of the messages in bytes. The first message is returned regardless \
             of its size.",
        )
        .header(REST_COMPAT, compat_schema(), COMPAT_DESCRIPTION)
        .response_as::<Vec<MessageV1>>(200, MESSAGES)
        .errors(&[409, 422, 429])
}
