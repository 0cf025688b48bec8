//! Consumers of the v2 API.

use axum::http::Method;
use serde_json::json;
use trimaran_api::headers::REST_COMPAT;
use trimaran_api::rest::{
    CommitBody, CommittedOffsets, ConsumerPartitions, CreateConsumerBody, CreatedConsumer,
    FetchedRecord, SeekBody, SubscriptionBody, SubscriptionV2,
};
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use super::v2_records::RECORDS;
use super::{COMPAT, Operation, V2, compat, number};
use crate::http::content_type::V2 as V2_JSON;
use crate::http::record_stream::StreamFormat;

/// The media types of streams.
const STREAMS: &[&str] = &[
    StreamFormat::Lines.content_type(),
    StreamFormat::Events.content_type(),
];

/// What `read` is for.
const READ: &str = "The client's number of this read. Whoever lost an answer asks again under the same \
                    number, and gets the same records again.";

pub(super) fn operations() -> Vec<Operation> {
    let mut all = vec![create()];
    all.extend(ends_and_topics());
    all.push(records());
    all.extend(offsets());
    all
}

fn of_consumer(method: Method, below: &str, summary: &'static str) -> Operation {
    let path = format!("/consumers/{{group}}/instances/{{instance}}{below}");
    Operation::new(&V2, method, path, summary).refuses(&[404])
}

fn create() -> Operation {
    let example = json!({ "name": "a", "format": "json", "auto.offset.reset": "earliest" });
    Operation::new(
        &V2,
        Method::POST,
        "/consumers/{group}",
        "Create a consumer in a group",
    )
    .about(
        "It can be used at every broker, also when brokers come and go, until it is deleted or nobody \
         uses it for `consumer.instance.timeout.ms`.",
    )
    .header(REST_COMPAT, compat(), COMPAT)
    .takes_as::<CreateConsumerBody>(V2_JSON, example)
    .takes_nothing()
    .answers::<CreatedConsumer>(200)
    .refuses(&[409, 422])
}

fn ends_and_topics() -> Vec<Operation> {
    let partitions = json!({ "partitions": [{ "topic": "flights", "partition": 0 }] });
    vec![
        of_consumer(Method::DELETE, "", "Delete a consumer").answers_nothing(204),
        of_consumer(
            Method::POST,
            "/subscription",
            "Subscribe a consumer to topics",
        )
        .about("Answered when the group has given it its partitions.")
        .takes_as::<SubscriptionBody>(V2_JSON, json!({ "topics": ["flights"] }))
        .answers_nothing(204)
        .refuses(&[409, 422]),
        of_consumer(
            Method::GET,
            "/subscription",
            "What a consumer is subscribed to",
        )
        .header(REST_COMPAT, compat(), COMPAT)
        .answers::<SubscriptionV2>(200),
        of_consumer(Method::DELETE, "/subscription", "Unsubscribe a consumer").answers_nothing(204),
        of_consumer(
            Method::POST,
            "/assignments",
            "Assign partitions to a consumer, whatever its group does",
        )
        .takes_as::<ConsumerPartitions>(V2_JSON, partitions)
        .answers_nothing(204)
        .refuses(&[409]),
        of_consumer(
            Method::GET,
            "/assignments",
            "The partitions that are assigned to a consumer",
        )
        .answers::<ConsumerPartitions>(200),
    ]
}

fn records() -> Operation {
    let mut wait = number(LONG_POLL_MS_MAX);
    wait["default"] = 1_000.into();
    let bytes = number(READ_BYTES_MAX as u64);
    of_consumer(Method::GET, "/records", "The next records of a consumer")
        .about(
            "Asking for more commits what came before, unless `auto.commit.enable` is false. `Accept` may \
             ask for a stream that goes on until the consumer ends: one record a line \
             (`application/x-ndjson`; an empty line is a sign of life), or the events `record`, `ping` and `error` (`text/event-stream`). \
             The last item of a stream says why it ends. What a stream has sent is committed by \
             `POST …/offsets` alone; the next reader gets the rest again.",
        )
        .query("timeout", wait, "Milliseconds to wait for a first record.")
        .query(
            "max_bytes",
            bytes,
            "Bytes of records; the first always comes.",
        )
        .query("read", number(u64::MAX), READ)
        .header(REST_COMPAT, compat(), COMPAT)
        .answers_as::<Vec<FetchedRecord>>(200, RECORDS)
        .answers_as::<FetchedRecord>(200, STREAMS)
        .refuses(&[409, 422, 429])
}

fn offsets() -> Vec<Operation> {
    let offset = json!({ "topic": "flights", "partition": 0, "offset": 20 });
    let partitions = json!({ "partitions": [{ "topic": "flights", "partition": 0 }] });
    vec![
        of_consumer(Method::POST, "/offsets", "Commit offsets")
            .about(
                "Without a body, commits all records that were delivered, and returns 409 if a \
                 rebalance or a failover prevents that. `offsets` names the last processed records, \
                 `partitions` the next ones to read.",
            )
            .header(REST_COMPAT, compat(), COMPAT)
            .takes_as::<CommitBody>(V2_JSON, json!({ "offsets": [offset] }))
            .takes_nothing()
            .answers::<Vec<ConsumerPartitions>>(200)
            .answers_nothing(204)
            .refuses(&[409, 422]),
        of_consumer(Method::GET, "/offsets", "The offsets that are committed")
            .about("All of the group, or those of the partitions in the body.")
            .query("topic", json!({ "type": "string" }), "Only this topic's …")
            .query("partition", number(i32::MAX as u64), "… partition.")
            .answers::<CommittedOffsets>(200),
        of_consumer(Method::POST, "/positions", "Seek to offsets")
            .takes_as::<SeekBody>(V2_JSON, json!({ "offsets": [offset] }))
            .answers_nothing(204)
            .refuses(&[409]),
        of_consumer(
            Method::POST,
            "/positions/beginning",
            "Seek to the first records",
        )
        .takes_as::<ConsumerPartitions>(V2_JSON, partitions.clone())
        .answers_nothing(204)
        .refuses(&[409]),
        of_consumer(Method::POST, "/positions/end", "Seek to the end")
            .takes_as::<ConsumerPartitions>(V2_JSON, partitions)
            .answers_nothing(204)
            .refuses(&[409]),
    ]
}
