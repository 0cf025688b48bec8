//! The routes for mirrors.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{get, post};
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    CheckMirrorRequest, CreateMirrorRequest, FailOverMirrorRequest, PromoteMirrorRequest,
    ResumeMirrorRequest, ReverseMirrorRequest, UpdateMirrorRequest, VerifyMirrorRequest,
};

use crate::cluster_changes::json_response;
use crate::openapi::DocumentedRoutes;
use crate::params::PathParams;
use crate::v3::strict_body::{OptionalStrictBody, StrictBody};
use crate::{Caller, HttpResult};

pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::MIRROR_CHECK, post(check))
        .route(paths::MIRRORS, get(list).post(create))
        .route(paths::MIRROR, get(describe).patch(update).delete(delete))
        .route(paths::MIRROR_PAUSE, post(pause))
        .route(paths::MIRROR_RESUME, post(resume))
        .route(paths::MIRROR_VERIFY, post(verify))
        .route(paths::MIRROR_PROMOTE, post(promote))
        .route(paths::MIRROR_FAILOVER, post(fail_over))
        .route(paths::MIRROR_REVERSE, post(reverse))
}

async fn check(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<CheckMirrorRequest>,
) -> HttpResult {
    json_response(&ops.mirrors.check_mirror(&context, request).await?)
}

async fn list(Caller { ops, context, .. }: Caller) -> HttpResult {
    json_response(&ops.mirrors.list_mirrors(&context).await?)
}

async fn create(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<CreateMirrorRequest>,
) -> HttpResult {
    let status = ops.mirrors.create_mirror(&context, request).await?;
    Ok((StatusCode::CREATED, json_response(&status)?).into_response())
}

async fn describe(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    json_response(&ops.mirrors.describe_mirror(&context, &path.name).await?)
}

async fn update(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    StrictBody(request): StrictBody<UpdateMirrorRequest>,
) -> HttpResult {
    json_response(
        &ops.mirrors
            .update_mirror(&context, &path.name, request)
            .await?,
    )
}

async fn delete(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    ops.mirrors.delete_mirror(&context, &path.name).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn pause(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    json_response(&ops.mirrors.pause_mirror(&context, &path.name).await?)
}

async fn resume(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    OptionalStrictBody(request): OptionalStrictBody<ResumeMirrorRequest>,
) -> HttpResult {
    json_response(
        &ops.mirrors
            .resume_mirror(&context, &path.name, request)
            .await?,
    )
}

async fn verify(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    OptionalStrictBody(request): OptionalStrictBody<VerifyMirrorRequest>,
) -> HttpResult {
    json_response(
        &ops.mirrors
            .verify_mirror(&context, &path.name, request)
            .await?,
    )
}

async fn promote(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    OptionalStrictBody(request): OptionalStrictBody<PromoteMirrorRequest>,
) -> HttpResult {
    json_response(
        &ops.mirrors
            .promote_mirror(&context, &path.name, request)
            .await?,
    )
}

async fn fail_over(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    OptionalStrictBody(request): OptionalStrictBody<FailOverMirrorRequest>,
) -> HttpResult {
    json_response(
        &ops.mirrors
            .fail_over_mirror(&context, &path.name, request)
            .await?,
    )
}

async fn reverse(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    StrictBody(request): StrictBody<ReverseMirrorRequest>,
) -> HttpResult {
    json_response(
        &ops.mirrors
            .reverse_mirror(&context, &path.name, request)
            .await?,
    )
}
