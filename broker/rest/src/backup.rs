//! The routes for the backup in the cluster's bucket.

use axum::routing::{get, post};
use trimaran_api::rest::backup::{
    BackupQuery, PurgeBackupRequest, RepairBackupRequest, RestoreRequest, VerifyBackupRequest,
};
use trimaran_api::{paths, time_text};

use crate::cluster_changes::json_response;
use crate::openapi::DocumentedRoutes;
use crate::params::{QueryArgs, bad_request};
use crate::v3::strict_body::StrictBody;
use crate::{Caller, HttpResult};

pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::BACKUP, get(status))
        .route(paths::BACKUP_VERIFY, post(verify))
        .route(paths::BACKUP_PURGE, post(purge))
        .route(paths::BACKUP_REPAIR, post(repair))
        .route(
            paths::BACKUP_CHECKPOINTS,
            get(list_checkpoints).post(request_checkpoint),
        )
        .route(paths::RESTORE, post(restore))
}

async fn status(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    let at = query.text("at").map(time_text::parse).transpose();
    let query = BackupQuery {
        at: at.map_err(|error| bad_request(format!("invalid parameter 'at': {error}")))?,
        latest: query.flag("latest")?,
        topic: query.text("topic").map(str::to_owned),
        cluster: query.text("cluster").map(str::to_owned),
    };
    json_response(&ops.backup.backup_status(&context, query).await?)
}

async fn list_checkpoints(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    json_response(
        &ops.backup
            .list_checkpoints(&context, query.text("from"), query.text("cluster"))
            .await?,
    )
}

async fn request_checkpoint(Caller { ops, context, .. }: Caller) -> HttpResult {
    json_response(&ops.backup.request_checkpoint(&context).await?)
}

async fn repair(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<RepairBackupRequest>,
) -> HttpResult {
    json_response(&ops.backup.repair_backup(&context, request).await?)
}

async fn purge(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<PurgeBackupRequest>,
) -> HttpResult {
    json_response(&ops.backup.purge_backup(&context, &request.topic).await?)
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
