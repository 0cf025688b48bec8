//! Describes the consumer routes of the v2 API.

use axum::http::Method;
use serde_json::json;
use trimaran_api::headers::REST_COMPAT;
use trimaran_api::rest::{
    CommitBody, CommittedOffsets, ConsumerPartitions, CreateConsumerBody, CreatedConsumer,
    FetchedRecord, SeekBody, SubscriptionBody, SubscriptionV2,
};
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use super::v2_records::RECORDS;
use super::{COMPAT_DESCRIPTION, Operation, V2, compat_schema, integer_schema};
use crate::rest::content_type::V2 as V2_JSON;
use crate::rest::record_stream::StreamFormat;

/// The media types of record streams.
const STREAMS: &[&str] = &[
    StreamFormat::Lines.content_type(),
    StreamFormat::Events.content_type(),
];

/// The description of the `read` parameter.
const READ_DESCRIPTION: &str = "A number that the client assigns to this read. A client that lost the response can repeat \
     the request with the same number to get the same records.";

pub(super) fn operations() -> Vec<Operation> {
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
        .query("read", integer_schema(u64::MAX), READ_DESCRIPTION)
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
