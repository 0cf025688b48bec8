//! The routes for the backup in the cluster's bucket.

use axum::routing::{get, post};
use trimaran_api::paths;
use trimaran_api::rest::backup::{BackupQuery, RestoreRequest, VerifyBackupRequest};

use crate::cluster_changes::json_response;
use crate::openapi::DocumentedRoutes;
use crate::params::QueryArgs;
use crate::v3::strict_body::StrictBody;
use crate::{Caller, HttpResult};

pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::BACKUP, get(status))
        .route(paths::BACKUP_VERIFY, post(verify))
        .route(paths::RESTORE, post(restore))
}

async fn status(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    let query = BackupQuery {
        topic: query.text("topic").map(str::to_owned),
        cluster: query.text("cluster").map(str::to_owned),
    };
    json_response(&ops.backup.backup_status(&context, query).await?)
}

async fn verify(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<VerifyBackupRequest>,
) -> HttpResult {
    json_response(&ops.backup.verify_backup(&context, request).await?)
}

async fn restore(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<RestoreRequest>,
) -> HttpResult {
    json_response(&ops.backup.restore(&context, request).await?)
}
