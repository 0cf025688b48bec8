//! Describes the metadata routes of the v2 API: topics, partitions, brokers and offsets.

use axum::http::Method;
use schemars::JsonSchema;
use serde_json::{Value, json};
use trimaran_api::rest::{BrokersV2, OffsetsAtTimeV2, OffsetsV2, PartitionV2, TopicV2};
use trimaran_types::TopicName;

use super::{Operation, V2, integer_schema};

pub(super) fn operations() -> Vec<Operation> {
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
        .response::<Offsets>(200),
    ]
}

/// The description of the `timestamp` parameter.
pub(super) const TIMESTAMP_DESCRIPTION: &str = "Selects the first record at or after this time: milliseconds since the Unix epoch, or a \
     date and time such as `2026-01-31T12:00:00Z`. `max` selects the record with the largest \
     timestamp.";

/// The last millisecond of the year 9999, which is the largest supported timestamp.
const TIMESTAMP_MS_MAX: u64 = 253_402_300_799_999;

/// Returns the schema of the `timestamp` parameter.
pub(super) fn timestamp_schema() -> Value {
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
}
