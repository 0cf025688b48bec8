//! Describes the routes under `/v1` for groups and for an application's topics.

use axum::http::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::groups::{
    GroupAcknowledgeBody, GroupExtendBody, GroupList, GroupMoves, GroupReceiveBody, GroupRecords,
    GroupReleaseBody, GroupSeekBody, GroupStatus,
};
use trimaran_api::rest::topics::{ApiIndex, TopicBody, TopicChangeBody, TopicOutline};

use super::{ApiGroup, JSON, Operation};

static GROUPS: ApiGroup = ApiGroup {
    name: "groups",
    description: "Consumer groups, which give each partition to one worker and keep its order. A worker repeats \
                  one request, `receive`, with the receipt of the previous response. After status 409 with the \
                  `cause` `lease_ended`, it continues without that receipt.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[400, 500, 503],
};

static TOPICS: ApiGroup = ApiGroup {
    name: "topics",
    description: "Creates, changes and deletes an application's topics.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[400, 500, 503],
};

/// A well-formed receipt of the group `g`, to which the tests send the examples.
const RECEIPT: &str = "mAGhZ6FhwAG2YzJGdGNHeGxMWFJ2Y0dsakxXbGtJUcKQOQuo9g";

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    [topic_operations(), group_operations()]
        .into_iter()
        .flatten()
        .collect()
}

fn topic_operations() -> Vec<Operation> {
    vec![
        Operation::new(&TOPICS, Method::GET, paths::INDEX, "The starting points of the API").response::<ApiIndex>(200),
        Operation::new(&TOPICS, Method::PUT, paths::TOPIC, "Create a topic, unless it exists")
            .text("A new topic needs Create. An existing one needs Describe, and its settings are compared only with \
                   DescribeConfigs. It is never changed: if it differs from the request, the status is 409.")
            .body::<TopicBody>(json!({ "partitions": 3, "settings": { "retention.ms": 86_400_000 } }))
            .optional_body()
            .response::<TopicOutline>(201)
            .response::<TopicOutline>(200)
            .errors(&[409]),
        Operation::new(&TOPICS, Method::PATCH, paths::TOPIC, "Change a topic")
            .text("Needs Describe, AlterConfigs for settings, and Alter for more partitions.")
            .body::<TopicChangeBody>(json!({ "settings": { "retention.ms": 86_400_000 } }))
            .response::<TopicOutline>(200)
            .errors(&[409]),
        Operation::new(&TOPICS, Method::DELETE, paths::TOPIC, "Delete a topic")
            .text("Needs Delete on the topic.")
            .empty_response(204)
            .errors(&[409]),
    ]
}

fn group_operations() -> Vec<Operation> {
    let on_group =
        |method, path, summary| Operation::new(&GROUPS, method, path, summary).errors(&[409]);
    vec![
        on_group(Method::POST, paths::GROUP_RECEIVE, "Acknowledge records, and lease the next ones")
            .text("Needs Read on the group and on the topic. The first request joins the group, which starts at the \
                   first record and reads only committed ones. If records were deleted or replaced, the status is \
                   410, and acknowledging `details.receipt` continues after them.")
            .body::<GroupReceiveBody>(json!({ "topic": "orders", "max_records": 10, "wait_ms": 1_000 }))
            .response::<GroupRecords>(200)
            .errors(&[410]),
        on_group(Method::POST, paths::GROUP_ACKNOWLEDGE, "Commit the records of a receipt")
            .body::<GroupAcknowledgeBody>(json!({ "receipt": RECEIPT }))
            .empty_response(204),
        on_group(Method::POST, paths::GROUP_EXTEND, "Start the lease of a receipt again")
            .body::<GroupExtendBody>(json!({ "receipt": RECEIPT, "lease_ms": 60_000 }))
            .empty_response(204),
        on_group(Method::POST, paths::GROUP_RELEASE, "Give the records of a receipt back")
            .body::<GroupReleaseBody>(json!({ "receipt": RECEIPT, "leave": true }))
            .empty_response(204),
        Operation::new(&GROUPS, Method::GET, paths::GROUPS, "The consumer groups").response::<GroupList>(200),
        on_group(Method::GET, paths::GROUP, "A consumer group, with its members and its lag").response::<GroupStatus>(200),
        on_group(Method::POST, paths::GROUP_SEEK, "Set the offsets of a group")
            .text("Needs Read on the group and on the topic. The group need not exist, but must have no members.")
            .body::<GroupSeekBody>(json!({ "topic": "orders", "to": "earliest" }))
            .response::<GroupMoves>(200),
        on_group(Method::DELETE, paths::GROUP, "Delete a consumer group that has no members").empty_response(204),
    ]
}
