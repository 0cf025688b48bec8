//! Describes the summary routes.

use axum::http::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::summary::{
    BrokerSummaryList, GroupSummaryList, PartitionSummaryList, TopicSummaryList,
};
use trimaran_api::rest::top::Top;

use super::{ApiGroup, JSON, Operation};

static SUMMARY: ApiGroup = ApiGroup {
    name: "summary",
    description: "The state of many resources in one response, for dashboards that poll. If a \
         broker does not respond within a second, the response omits that broker's figures.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[500, 503],
};

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    let get = |path, summary| Operation::new(&SUMMARY, Method::GET, path, summary);
    vec![
        get(
            paths::SUMMARY_TOPICS,
            "The topics, with their sizes and record counts",
        )
        .query(
            "search",
            json!({ "type": "string" }),
            "Words that a name must contain, in any letter case.",
        )
        .query(
            "max_partitions",
            json!({ "type": "integer", "minimum": 0 }),
            "Ends the list with the topic at which it reaches this many partitions.",
        )
        .query(
            "metadata_only",
            json!({ "type": "boolean", "default": false }),
            "Queries no other broker, and returns null for the sizes and record counts.",
        )
        .response::<TopicSummaryList>(200),
        get(
            paths::SUMMARY_TOPIC,
            "The partitions of a topic, with their replicas, offsets and sizes",
        )
        .response::<PartitionSummaryList>(200),
        get(paths::SUMMARY_GROUPS, "The consumer groups, with their lag")
            .response::<GroupSummaryList>(200),
        get(
            paths::SUMMARY_BROKERS,
            "The log directories of all brokers, and the throughput of the last 10 minutes",
        )
        .response::<BrokerSummaryList>(200),
        get(
            paths::TOP,
            "The busiest topics, partitions and clients, and recent slow or rejected requests",
        )
        .query(
            "limit",
            json!({ "type": "integer", "minimum": 0, "default": 10 }),
            "The most entries in each list.",
        )
        .response::<Top>(200)
        .errors(&[400]),
    ]
}
