//! Describes the routes for deleted topics, hanging transactions, log levels and log directories.

use axum::http::Method;
use serde_json::json;
use trimaran_api::controller::{DeletedTopics, RestoredTopic, UndeleteTopicRequest};
use trimaran_api::paths;
use trimaran_api::rest::nodes::{LogDirList, LogLevelChanges, LogLevels, MoveReplicaRequest};
use trimaran_api::rest::transactions::{EndHangingTransaction, EndedTransaction};

use super::{ApiGroup, JSON, Operation};

static MAINTENANCE: ApiGroup = ApiGroup {
    name: "maintenance",
    description: "Deleted topics, hanging transactions, and the log levels and log directories of single nodes.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[400, 404, 409, 500, 503],
};

pub(super) fn operations() -> Vec<Operation> {
    let operation = |method, path, summary| Operation::new(&MAINTENANCE, method, path, summary);
    let log_levels = |method, summary| {
        operation(method, paths::LOG_LEVELS, summary)
            .query(
                "node",
                json!({ "type": "string", "pattern": "^(broker|controller)-[0-9]+$" }),
                "The node. The default is the broker that receives the request.",
            )
            .response::<LogLevels>(200)
    };
    vec![
        operation(
            Method::GET,
            paths::DELETED_TOPICS,
            "The deleted topics that can be restored",
        )
        .response::<DeletedTopics>(200),
        operation(
            Method::DELETE,
            paths::DELETED_TOPIC,
            "Purge the deleted topics of a name",
        )
        .response::<DeletedTopics>(200),
        operation(
            Method::POST,
            paths::UNDELETE_TOPIC,
            "Restore a deleted topic",
        )
        .body::<UndeleteTopicRequest>(json!({ "replace": false }))
        .optional_body()
        .response::<RestoredTopic>(200),
        operation(
            Method::POST,
            paths::END_HANGING_TRANSACTION,
            "Commit or abort a hanging transaction in one partition",
        )
        .body::<EndHangingTransaction>(
            json!({ "topic": "orders", "partition": 0, "first_offset": 17, "outcome": "abort" }),
        )
        .response::<EndedTransaction>(200),
        log_levels(Method::GET, "The log levels of a node"),
        log_levels(
            Method::POST,
            "Change the log levels of a node until it restarts",
        )
        .body::<LogLevelChanges>(json!({ "levels": { "root": "INFO" } })),
        operation(
            Method::GET,
            paths::LOG_DIRS,
            "The log directories of a broker, with their replicas",
        )
        .response::<LogDirList>(200),
        operation(
            Method::POST,
            paths::LOG_DIRS,
            "Start to move a replica to another log directory",
        )
        .body::<MoveReplicaRequest>(json!({ "topic": "orders", "partition": 0, "path": "/data/2" }))
        .empty_response(204),
    ]
}
