//! Describes the routes for the backup.

use axum::http::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::backup::{
    BackupStatus, BackupVerification, Restoration, RestoreRequest, VerifyBackupRequest,
};

use super::{ApiGroup, JSON, Operation};

static BACKUP: ApiGroup = ApiGroup {
    name: "backup",
    description: "The backup in the bucket that remote.log.storage.url names. Status 409 means that the broker has no bucket, or that the backup does not allow the request.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[400, 409, 500, 503],
};

pub(super) fn operations() -> Vec<Operation> {
    let operation = |method, path, summary| Operation::new(&BACKUP, method, path, summary);
    vec![
        operation(Method::GET, paths::BACKUP, "What a restore would get")
            .query(
                "topic",
                json!({ "type": "string" }),
                "Describes only the topics of this name.",
            )
            .query(
                "cluster",
                json!({ "type": "string" }),
                "The cluster whose backup is meant. Defaults to the prefix's owner.",
            )
            .response::<BackupStatus>(200),
        operation(
            Method::POST,
            paths::BACKUP_VERIFY,
            "Read some segments and check their checksums",
        )
        .body::<VerifyBackupRequest>(
            json!({ "topic_id": "AAAAAAAAAAAAAAAAAAAAAg", "partition": 0 }),
        )
        .response::<BackupVerification>(200),
        operation(
            Method::POST,
            paths::RESTORE,
            "Perform the next step of a restore",
        )
        .body::<RestoreRequest>(json!({ "from": "s3://bucket/prefix" }))
        .response::<Restoration>(200),
    ]
}
