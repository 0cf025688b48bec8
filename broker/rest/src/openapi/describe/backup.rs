//! Describes the routes for the backup.

use axum::http::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::backup::{
    BackupRepair, BackupStatus, BackupVerification, CheckpointList, CompareRestoreRequest,
    EndedRestores, PurgeBackupRequest, PurgeRemains, PurgedBackups, RepairBackupRequest,
    RequestedCheckpoint, Restoration, RestoreRequest, VerifyBackupRequest,
};
use trimaran_api::rest::mirrors::Verification;

use super::{ApiGroup, JSON, Operation};

static BACKUP: ApiGroup = ApiGroup {
    name: "backup",
    description: "The backup in the bucket that remote.log.storage.url names. Status 409 means that the broker has no bucket, or that the backup does not allow the request.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[400, 409, 500, 503],
};

const CLUSTER: &str = "The cluster whose backup is meant. Defaults to the prefix's owner.";

pub(super) fn operations() -> Vec<Operation> {
    let operation = |method, path, summary| Operation::new(&BACKUP, method, path, summary);
    let text = || json!({ "type": "string" });
    let partition = json!({ "topic_id": "AAAAAAAAAAAAAAAAAAAAAg", "partition": 0 });
    vec![
        operation(Method::GET, paths::BACKUP, "What a restore would get")
            .query(
                "topic",
                text(),
                "Describes only the topics of this name.",
            )
            .query(
                "cluster",
                text(),
                CLUSTER,
            )
            .query("at", text(), "Describes the last checkpoint that was complete at this time, in ISO 8601 or milliseconds.")
            .query("latest", json!({ "type": "boolean" }), "Describes everything that is uploaded, instead of a checkpoint.")
            .response::<BackupStatus>(200),
        operation(Method::GET, paths::BACKUP_CHECKPOINTS, "List checkpoints")
            .query("from", text(), "The URL of another prefix.")
            .query("cluster", text(), CLUSTER)
            .response::<CheckpointList>(200),
        operation(Method::POST, paths::BACKUP_CHECKPOINTS, "Request a checkpoint").response::<RequestedCheckpoint>(200),
        operation(Method::POST, paths::BACKUP_REPAIR, "Repair a partition's objects")
            .body::<RepairBackupRequest>(partition.clone())
            .response::<BackupRepair>(200),
        operation(Method::POST, paths::BACKUP_PURGE, "Purge a deleted topic")
            .body::<PurgeBackupRequest>(json!({ "topic": "orders" }))
            .response::<PurgedBackups>(200),
        operation(Method::GET, paths::BACKUP_PURGE, "Wait for a purge, and name what it leaves")
            .query("topic", json!({ "type": "string", "examples": ["orders"] }), "The name of the purged topic.")
            .required(&["topic"])
            .response::<PurgeRemains>(200),
        operation(
            Method::POST,
            paths::BACKUP_VERIFY,
            "Read some segments and check their checksums",
        )
        .body::<VerifyBackupRequest>(
            partition,
        )
        .response::<BackupVerification>(200),
        operation(
            Method::POST,
            paths::RESTORE,
            "Perform the next step of a restore",
        )
        .body::<RestoreRequest>(json!({ "from": "s3://bucket/prefix" }))
        .response::<Restoration>(200),
        operation(Method::DELETE, paths::RESTORE, "Give the unfinished restores up").response::<EndedRestores>(200),
        operation(Method::POST, paths::RESTORE_COMPARE, "Compare restored topics with their originals")
            .body::<CompareRestoreRequest>(json!({ "source": "production:9092" }))
            .response::<Verification>(200),
    ]
}
