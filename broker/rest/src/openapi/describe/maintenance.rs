//! Describes the routes for deleted topics, hanging transactions, log levels, log directories and
//! support bundles.

use axum::http::Method;
use serde_json::json;
use trimaran_api::controller::{DeletedTopics, RestoredTopic, UndeleteTopicRequest};
use trimaran_api::paths;
use trimaran_api::rest::nodes::{LogDirList, LogLevelChanges, LogLevels, MoveReplicaRequest};
use trimaran_api::rest::transactions::{EndHangingTransaction, EndedTransaction};
use trimaran_api::support::{KnownNodes, ReportKind};

use super::{ApiGroup, JSON, Operation};

static MAINTENANCE: ApiGroup = ApiGroup {
    name: "maintenance",
    description: "Deleted topics, hanging transactions, and the log levels, log directories and support reports of single nodes.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[400, 404, 409, 500, 503],
};

pub(super) fn operations() -> Vec<Operation> {
    let operation = |method, path, summary| Operation::new(&MAINTENANCE, method, path, summary);
    let log_levels = |method, summary| {
        with_node(operation(method, paths::LOG_LEVELS, summary)).response::<LogLevels>(200)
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
        operation(
            Method::GET,
            paths::SUPPORT_NODES,
            "The nodes of a support bundle",
        )
        .response::<KnownNodes>(200),
        support_report(),
    ]
}

fn support_report() -> Operation {
    let summary = "One file of a node for a support bundle";
    let operation = Operation::new(&MAINTENANCE, Method::GET, paths::SUPPORT_REPORT, summary);
    let names = ReportKind::ALL.map(ReportKind::file_name);
    with_node(operation)
        .text("To share the files, use `trimaran support-bundle`, which redacts them further.")
        .query(
            "file",
            json!({ "type": "string", "enum": names }),
            "The file.",
        )
        .required(&["file"])
        .response_as::<String>(200, &["text/plain"])
}

fn with_node(operation: Operation) -> Operation {
    operation.query(
        "node",
        json!({ "type": "string", "pattern": "^(broker|controller)-[0-9]+$" }),
        "The node. The default is the broker that receives the request.",
    )
}
