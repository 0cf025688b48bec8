//! The OpenAPI descriptions of all routes. Describe a new route in the file of its API: `native`, `groups`, `v2`, `v3`,
//! `queues`, `schemas`, `security`, `admin`, `summary` or `search`.

mod admin;
mod backup;
mod groups;
mod maintenance;
mod mirrors;
mod native;
mod queues;
mod schemas;
mod search;
mod security;
mod summary;
mod v2;
mod v3;

use serde_json::{Value, json};

use super::operation::{ApiGroup, Operation};
use crate::content_type::V2 as V2_JSON;

/// Returns all operations of the client listener, in document order.
pub(super) fn operations() -> Vec<Operation> {
    [
        native::operations(),
        groups::operations(),
        v2::operations(),
        v3::operations(),
        queues::operations(),
        schemas::operations(),
        security::operations(),
        admin::operations(),
        summary::operations(),
        maintenance::operations(),
        mirrors::operations(),
        backup::operations(),
        search::operations(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

pub(super) const JSON: &str = "application/json";

/// The v2 API.
static V2: ApiGroup = ApiGroup {
    name: "v2",
    description: "The Kafka REST Proxy API v2, extended with reads that need no consumer.",
    media: &[V2_JSON],
    error_media: &[V2_JSON],
    error_statuses: &[406, 500, 503],
};

/// The v3 API.
static V3: ApiGroup = ApiGroup {
    name: "v3",
    description: "The Kafka REST API v3. Every path is also served under `/kafka/v3`.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[406, 500, 503],
};

/// Returns the schema of the `kafka-rest-compat` header.
fn compat_schema() -> Value {
    json!({ "enum": ["confluent", "redpanda", "karapace", "strimzi"] })
}

/// The description of the `kafka-rest-compat` header.
const COMPAT_DESCRIPTION: &str = "The REST proxy whose behaviour the client expects. The proxies differ in the meaning of \
     `offsets` in a commit, in consumer defaults, and in a few status codes.";

/// Returns the schema of an integer parameter from 0 to `maximum`.
fn integer_schema(maximum: u64) -> Value {
    json!({ "type": "integer", "minimum": 0, "maximum": maximum })
}
