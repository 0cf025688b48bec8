//! Describes the routes for queues.

use axum::http::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::queue_settings::{QueueSettings, QueueSettingsUpdate};
use trimaran_api::rest::queues::{
    AppliedReceipts, ExtendBody, QueueDescription, QueueList, QueueMoves, QueuePurgeBody,
    QueueSeekBody, ReceiptsBody, ReceiveBody, ReceivedRecords, RedriveBody, RedriveOutcome,
    ReleaseBody,
};

use super::{ApiGroup, JSON, Operation};

static QUEUES: ApiGroup = ApiGroup {
    name: "queues",
    description: "Queues, which Kafka calls share groups. Workers lease records at any broker, and \
         acknowledge each by its receipt. A request with a damaged receipt, or one of another \
         queue, fails with 400 and has no effect. If some leases have ended, the other receipts are \
         applied, and the status is 409. The error's `details` then have the number `applied`, and \
         `failures` with the `receipt`, `cause` and `message` of each.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[400, 500, 503],
};

/// A well-formed receipt of the group `g`, to which the tests send the examples.
const RECEIPT: &str = "AZ88WnHS6LYEax8MnlKnTTiw4cR_k6LV5gAAAAAAAAAAAAAAKudxpNiqLjCe";

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    let sections = [worker_operations(), admin_operations()];
    sections.into_iter().flatten().collect()
}

/// Starts the description of a route that fails with 409 if its group is a consumer group.
fn on_queue(method: Method, path: &str, summary: &'static str) -> Operation {
    Operation::new(&QUEUES, method, path, summary).errors(&[409])
}

fn worker_operations() -> Vec<Operation> {
    let with_receipts =
        |path, summary| on_queue(Method::POST, path, summary).response::<AppliedReceipts>(200);
    vec![
        on_queue(Method::POST, paths::QUEUE_RECEIVE, "Lease records")
            .text(
                "Needs Read on the group and on the topic. The first request creates the queue. It \
                 returns as soon as a record is available, or without records after `wait_ms`. A \
                 record is delivered again unless it is acknowledged or rejected before its lease \
                 ends.",
            )
            .body::<ReceiveBody>(json!({ "topic": "jobs", "max_records": 10, "wait_ms": 1_000 }))
            .response::<ReceivedRecords>(200)
            .errors(&[404]),
        with_receipts(paths::QUEUE_ACKNOWLEDGE, "Acknowledge processed records")
            .text(
                "Needs Read on the group and on the records' topics. After a successful response, \
                 the group does not deliver the records again.",
            )
            .body::<ReceiptsBody>(json!({ "receipts": [RECEIPT] })),
        with_receipts(paths::QUEUE_EXTEND, "Extend leases")
            .text("Needs Read on the group and on the records' topics. The receipts stay valid.")
            .body::<ExtendBody>(json!({ "receipts": [RECEIPT], "lease_ms": 60_000 })),
        with_receipts(paths::QUEUE_RELEASE, "Release records for another delivery")
            .text(
                "Needs Read on the group and on the records' topics. A record that has reached \
                 `share.delivery.count.limit` is treated as rejected.",
            )
            .body::<ReleaseBody>(json!({ "receipts": [RECEIPT], "delay_ms": 5_000 })),
        with_receipts(
            paths::QUEUE_REJECT,
            "Reject records that cannot be processed",
        )
        .text(
            "Needs Read on the group and on the records' topics. The records become dead \
                 letters, or are discarded if the group has no dead-letter topic.",
        )
        .body::<ReceiptsBody>(json!({ "receipts": [RECEIPT] })),
    ]
}

fn admin_operations() -> Vec<Operation> {
    let settings = |method, summary| {
        Operation::new(&QUEUES, method, paths::QUEUE_SETTINGS, summary)
            .response::<QueueSettings>(200)
    };
    vec![
        Operation::new(&QUEUES, Method::GET, paths::QUEUES, "The queues")
            .text("Without Describe on the cluster, it lists those that the caller may describe.")
            .response::<QueueList>(200),
        on_queue(Method::GET, paths::QUEUE, "A queue, with its backlog")
            .text("Needs Describe on the group. It omits topics that the caller may not describe.")
            .response::<QueueDescription>(200),
        on_queue(Method::DELETE, paths::QUEUE, "Delete a queue")
            .text(
                "Needs Delete on the group. It fails with 409 while the queue has members or \
                 waiting workers. The topics and the group's settings remain.",
            )
            .empty_response(204),
        on_queue(Method::POST, paths::QUEUE_REDRIVE, "Send dead letters back")
            .text(
                "Needs Read on the group, on its dead-letter topic and on the records' topics. If \
                 a topic no longer has a record, a copy is appended, which needs Write on it. \
                 Repeat the request until `remaining` is 0. After an error, some dead letters may \
                 have been sent back.",
            )
            .body::<RedriveBody>(json!({ "max_records": 100 }))
            .optional_body()
            .response::<RedriveOutcome>(200),
        on_queue(Method::POST, paths::QUEUE_SEEK, "Move a queue")
            .text("Needs Read on the group and on the topics. It ends the partitions' leases.")
            .body::<QueueSeekBody>(json!({ "to": "discarded" }))
            .response::<QueueMoves>(200),
        on_queue(
            Method::POST,
            paths::QUEUE_PURGE,
            "Give up a queue's backlog",
        )
        .text("It equals a seek to `latest`. The records stay in their topics.")
        .body::<QueuePurgeBody>(json!({ "topic": "jobs" }))
        .optional_body()
        .response::<QueueMoves>(200),
        settings(Method::GET, "The settings of a queue")
            .text("Needs DescribeConfigs on the group, which need not exist."),
        settings(Method::PUT, "Change settings of a queue")
            .text(
                "Needs AlterConfigs on the group, which need not exist, and Write on a dead-letter \
                 topic that the request sets. Null restores a default.",
            )
            .body::<QueueSettingsUpdate>(json!({
                "share.delivery.count.limit": 10,
                "errors.deadletterqueue.topic.name": "jobs.dead",
            })),
    ]
}
