//! Describes the search for records.

use axum::http::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::search::{SearchRequest, SearchResponse};

use super::{ApiGroup, JSON, Operation};

static SEARCH: ApiGroup = ApiGroup {
    name: "search",
    description: "Scans of a topic for the records that match filters.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[500, 503],
};

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    let summary = "Search a topic by key, text, header or JSON field";
    let example = json!({
        "direction": "backward",
        "filters": [{ "type": "json", "path": "user.id", "equals": "42" }],
        "limit": 50,
    });
    vec![
        Operation::new(&SEARCH, Method::POST, paths::SEARCH, summary)
            .text(
                "Needs Read on the topic, and changes nothing. The request scans until it has \
                 `limit` matches, has used a budget, or has reached the end of all ranges. To \
                 continue, repeat it with the response's `remaining` as `ranges`. A partition that \
                 cannot be read is listed in `errors`, and the others are still searched.",
            )
            .body::<SearchRequest>(example)
            .response::<SearchResponse>(200)
            .errors(&[404]),
    ]
}
