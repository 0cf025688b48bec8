//! Describes the v1 API reads that clients still use.

use axum::http::Method;
use serde_json::json;
use trimaran_api::headers::REST_COMPAT;
use trimaran_api::rest::MessageV1;
use trimaran_types::limits::{READ_BYTES_MAX, REQUEST_RECORDS_MAX};

use super::{COMPAT_DESCRIPTION, Operation, V2, compat_schema, integer_schema};
use crate::rest::content_type::EmbeddedFormat::{Binary, Json, Text};

const MESSAGES: &[&str] = &[
    Binary.content_type_v1(),
    Json.content_type_v1(),
    Text.content_type_v1(),
];

pub(super) fn operations() -> Vec<Operation> {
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
