//! The routes for the backup in the cluster's bucket.

use trimaran_api::rest::backup::{
    BackupQuery, CompareRestoreRequest, PurgeBackupRequest, RepairBackupRequest, RestoreRequest,
    VerifyBackupRequest,
};
use trimaran_api::{paths, time_text};
use trimaran_broker_backup::BackupOps;
use trimaran_broker_mirrors::MirrorOps;
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::{QueryArgs, bad_request, topic_name};
use trimaran_broker_rest_common::strict_body::StrictBody;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_transport::routing::{FurtherMethods as _, get, post};

pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::BACKUP, get(status))
        .route(paths::BACKUP_VERIFY, post(verify))
        .route(paths::BACKUP_PURGE, get(purge_remains).or_post(purge))
        .route(paths::BACKUP_REPAIR, post(repair))
        .route(
            paths::BACKUP_CHECKPOINTS,
            get(list_checkpoints).or_post(request_checkpoint),
        )
        .route(paths::RESTORE, post(restore).or_delete(give_up))
        .route(paths::RESTORE_COMPARE, post(compare))
}

async fn status(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    let backup = ops.subject::<BackupOps>();
    let at = query.text("at").map(time_text::parse).transpose();
    let query = BackupQuery {
        at: at.map_err(|error| bad_request(format!("invalid parameter 'at': {error}")))?,
        latest: query.flag("latest")?,
        topic: query.text("topic").map(str::to_owned),
        cluster: query.text("cluster").map(str::to_owned),
    };
    json_response(&backup.backup_status(&context, query).await?)
}

async fn list_checkpoints(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    let backup = ops.subject::<BackupOps>();
    json_response(
        &backup
            .list_checkpoints(&context, query.text("from"), query.text("cluster"))
            .await?,
    )
}

async fn request_checkpoint(Caller { ops, context, .. }: Caller) -> HttpResult {
    let backup = ops.subject::<BackupOps>();
    json_response(&backup.request_checkpoint(&context).await?)
}

async fn repair(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<RepairBackupRequest>,
) -> HttpResult {
    let backup = ops.subject::<BackupOps>();
    json_response(&backup.repair_backup(&context, request).await?)
}

async fn purge(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<PurgeBackupRequest>,
) -> HttpResult {
    let backup = ops.subject::<BackupOps>();
    json_response(&backup.purge_backup(&context, &request.topic).await?)
}

async fn purge_remains(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    let missing = || bad_request("the parameter 'topic' is missing".to_owned());
    let name = topic_name(query.text("topic").ok_or_else(missing)?)?;
    let backup = ops.subject::<BackupOps>();
    json_response(&backup.purge_remains(&context, &name).await?)
}

async fn verify(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<VerifyBackupRequest>,
) -> HttpResult {
    let backup = ops.subject::<BackupOps>();
    json_response(&backup.verify_backup(&context, request).await?)
}

async fn restore(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<RestoreRequest>,
) -> HttpResult {
    let backup = ops.subject::<BackupOps>();
    json_response(&backup.restore(&context, request).await?)
}

async fn give_up(Caller { ops, context, .. }: Caller) -> HttpResult {
    let backup = ops.subject::<BackupOps>();
    json_response(&backup.give_up_restores(&context).await?)
}

async fn compare(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<CompareRestoreRequest>,
) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(&mirrors.compare_restore(&context, request).await?)
}
