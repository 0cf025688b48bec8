//! Describes the topic routes of the v3 API.

use axum::http::Method;
use serde_json::json;
use trimaran_api::rest::{CreateTopicBody, PartitionsCountBody, ResourceList, TopicData};

use super::{Operation, V3};

const TOPICS: &str = "/v3/clusters/{cluster}/topics";
const TOPIC: &str = "/v3/clusters/{cluster}/topics/{topic}";

pub(super) fn operations() -> Vec<Operation> {
    vec![
        Operation::new(&V3, Method::GET, TOPICS, "The topics")
            .response::<ResourceList<TopicData>>(200),
        Operation::new(&V3, Method::POST, TOPICS, "Create a topic")
            .text(
                "Returns 201 once the topic is usable. With `validate_only`, returns 200 and \
                 creates nothing.",
            )
            .body::<CreateTopicBody>(json!({
                "topic_name": "flights",
                "partitions_count": 3,
                "configs": [{ "name": "retention.ms", "value": "86400000" }],
            }))
            .response::<TopicData>(201)
            .response::<TopicData>(200),
        Operation::new(&V3, Method::GET, TOPIC, "A topic").response::<TopicData>(200),
        Operation::new(&V3, Method::PATCH, TOPIC, "Add partitions to a topic")
            .text(
                "Partitions can be added but not removed. Afterwards, most keys map to a \
                 different partition.",
            )
            .body::<PartitionsCountBody>(json!({ "partitions_count": 6 }))
            .response::<TopicData>(200),
        Operation::new(&V3, Method::DELETE, TOPIC, "Delete a topic with its data")
            .empty_response(204),
    ]
}
