//! Describes each path parameter (`{name}`) once, for all routes that use it.

use serde_json::{Value, json};

/// The description of a path parameter.
#[derive(Debug)]
pub(super) struct PathParamSpec {
    /// The name between the braces.
    pub(super) name: &'static str,
    /// What the parameter identifies.
    pub(super) description: &'static str,
    /// The error statuses for a value that is invalid or names no existing resource.
    pub(super) error_statuses: &'static [u16],
    /// Returns the parameter's schema.
    pub(super) schema: fn() -> Value,
}

const PARAMS: &[PathParamSpec] = &[
    PathParamSpec {
        name: "cluster",
        description: "The cluster id, as returned by `GET /v3/clusters`.",
        error_statuses: &[404],
        schema: || json!({ "type": "string" }),
    },
    PathParamSpec {
        name: "topic",
        description: "The topic's name.",
        error_statuses: &[400, 404],
        schema: || json!({ "type": "string", "pattern": "^[a-zA-Z0-9._-]{1,249}$" }),
    },
    PathParamSpec {
        name: "mirror",
        description: "The mirror's name.",
        error_statuses: &[404],
        schema: || json!({ "type": "string", "pattern": "^[a-zA-Z0-9._-]{1,249}$" }),
    },
    PathParamSpec {
        name: "partition",
        description: "The partition index, starting at 0.",
        error_statuses: &[404],
        schema: || json!({ "type": "integer", "minimum": 0 }),
    },
    PathParamSpec {
        name: "broker",
        description: "The broker's `node.id`.",
        error_statuses: &[404],
        schema: || json!({ "type": "integer", "minimum": 0 }),
    },
    PathParamSpec {
        name: "group",
        description: "The id of the consumer group or queue. It may contain any characters, percent-encoded.",
        error_statuses: &[404],
        schema: || json!({ "type": "string", "minLength": 1 }),
    },
    PathParamSpec {
        name: "instance",
        description: "The consumer's name, as returned when it was created.",
        error_statuses: &[404],
        schema: || json!({ "type": "string", "minLength": 1 }),
    },
    PathParamSpec {
        name: "consumer",
        description: "The id of a member of the group.",
        error_statuses: &[404],
        schema: || json!({ "type": "string", "minLength": 1 }),
    },
    PathParamSpec {
        name: "name",
        description: "The setting's name, as in Kafka.",
        error_statuses: &[404],
        schema: || json!({ "type": "string", "examples": ["retention.ms"] }),
    },
    PathParamSpec {
        name: "user",
        description: "The user's name, percent-encoded. It may contain anything but control characters.",
        error_statuses: &[400, 404],
        schema: || json!({ "type": "string", "minLength": 1, "examples": ["alice"] }),
    },
    PathParamSpec {
        name: "subject",
        description: "The subject's name, percent-encoded.",
        error_statuses: &[400, 404, 422],
        schema: || json!({ "type": "string", "minLength": 1, "examples": ["orders-value"] }),
    },
    PathParamSpec {
        name: "version",
        description: "The version number, starting at 1, or `latest` or -1 for the latest version.",
        error_statuses: &[404, 422],
        schema: || json!({ "type": "string", "pattern": "^([1-9][0-9]*|-1|latest)$" }),
    },
    PathParamSpec {
        name: "id",
        description: "The schema's id.",
        error_statuses: &[404],
        schema: || json!({ "type": "integer", "minimum": 0 }),
    },
    PathParamSpec {
        name: "token_id",
        description: "The id of a scoped token.",
        error_statuses: &[404],
        schema: || json!({ "type": "string" }),
    },
    PathParamSpec {
        name: "context",
        description: "A context of the schema registry, such as `.staging`.",
        error_statuses: &[422],
        schema: || json!({ "type": "string" }),
    },
    PathParamSpec {
        name: "guid",
        description: "The schema's GUID.",
        error_statuses: &[404],
        schema: || json!({ "type": "string", "format": "uuid" }),
    },
    PathParamSpec {
        name: "path",
        description: "A slash-separated path in the metadata tree, or in the web console.",
        error_statuses: &[404],
        schema: || json!({ "type": "string", "examples": ["topics"] }),
    },
];

/// Returns the names of the parameters in `path`, in order.
pub(super) fn param_names(path: &str) -> impl Iterator<Item = &str> {
    let after = path.split('{').skip(1);
    after.filter_map(|rest| Some(rest.split_once('}')?.0))
}

/// Returns the description of the parameter `name`.
pub(super) fn find(name: &str) -> Option<&'static PathParamSpec> {
    PARAMS.iter().find(|param| param.name == name)
}
