//! Describes the produce routes of the v3 API: streaming and batch.

use axum::http::Method;
use schemars::JsonSchema;
use serde_json::json;
use trimaran_api::ErrorBody;
use trimaran_api::headers::{IDEMPOTENCY_KEY, KAFKA_ACKS};
use trimaran_api::rest::{BatchResults, ProducedRecord};

use super::v2_records::{
    ACKS_DESCRIPTION, IDEMPOTENCY_KEY_DESCRIPTION, acks_schema, idempotency_key_schema,
};
use super::{Operation, V3};
use crate::rest::openapi::produce_bodies::{Batch, StreamedRecord};

pub(super) fn operations() -> Vec<Operation> {
    let post = |subpath, summary| {
        let path = format!("/v3/clusters/{{cluster}}/topics/{{topic}}/{subpath}");
        Operation::new(&V3, Method::POST, path, summary)
            .header(KAFKA_ACKS, acks_schema(), ACKS_DESCRIPTION)
            .header(
                IDEMPOTENCY_KEY,
                idempotency_key_schema(),
                IDEMPOTENCY_KEY_DESCRIPTION,
            )
    };
    vec![
        post("records", "Write a stream of records")
            .text(
                "The body is a sequence of JSON objects of any length, one per record. Each \
                 record gets its own response object while the stream continues; its \
                 `error_code` is 200 or identifies what is wrong with the record. With an \
                 `Idempotency-Key`, the response is sent only after the body has ended.",
            )
            .body::<StreamedRecord>(json!({
                "key": { "type": "STRING", "data": "LH400" },
                "value": { "type": "JSON", "data": { "delay": 12 } },
            }))
            .response::<Receipt>(200),
        post("records:batch", "Write several records")
            .text(
                "Each entry is written or rejected independently, and its result is reported \
                 under its id.",
            )
            .body::<Batch>(json!({
                "entries": [{ "id": "1", "value": { "type": "STRING", "data": "late" } }],
            }))
            .response::<BatchResults>(207),
    ]
}

/// The response to one record of a stream.
#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(dead_code, reason = "only used to generate a schema")]
enum Receipt {
    Written(ProducedRecord),
    Rejected(ErrorBody),
}
