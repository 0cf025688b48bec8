//! The routes for mirrors.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    CheckMirrorRequest, CreateMirrorRequest, FailOverMirrorRequest, PromoteMirrorRequest,
    ResumeMirrorRequest, ReverseMirrorRequest, UpdateMirrorRequest, VerifyMirrorRequest,
};
use trimaran_broker_mirrors::MirrorOps;
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::PathParams;
use trimaran_broker_rest_common::strict_body::{OptionalStrictBody, StrictBody};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_transport::routing::{FurtherMethods as _, get, post};

pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::MIRROR_CHECK, post(check))
        .route(paths::MIRRORS, get(list).or_post(create))
        .route(
            paths::MIRROR,
            get(describe).or_patch(update).or_delete(delete),
        )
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
    let mirrors = ops.subject::<MirrorOps>();
    json_response(&mirrors.check_mirror(&context, request).await?)
}

async fn list(Caller { ops, context, .. }: Caller) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(&mirrors.list_mirrors(&context).await?)
}

async fn create(
    Caller { ops, context, .. }: Caller,
    StrictBody(request): StrictBody<CreateMirrorRequest>,
) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    let status = mirrors.create_mirror(&context, request).await?;
    Ok((StatusCode::CREATED, json_response(&status)?).into_response())
}

async fn describe(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(&mirrors.describe_mirror(&context, &path.name).await?)
}

async fn update(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    StrictBody(request): StrictBody<UpdateMirrorRequest>,
) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(&mirrors.update_mirror(&context, &path.name, request).await?)
}

async fn delete(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    mirrors.delete_mirror(&context, &path.name).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn pause(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(&mirrors.pause_mirror(&context, &path.name).await?)
}

async fn resume(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    OptionalStrictBody(request): OptionalStrictBody<ResumeMirrorRequest>,
) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(&mirrors.resume_mirror(&context, &path.name, request).await?)
}

async fn verify(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    OptionalStrictBody(request): OptionalStrictBody<VerifyMirrorRequest>,
) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(&mirrors.verify_mirror(&context, &path.name, request).await?)
}

async fn promote(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    OptionalStrictBody(request): OptionalStrictBody<PromoteMirrorRequest>,
) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(
        &mirrors
            .promote_mirror(&context, &path.name, request)
            .await?,
    )
}

async fn fail_over(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    OptionalStrictBody(request): OptionalStrictBody<FailOverMirrorRequest>,
) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(
        &mirrors
            .fail_over_mirror(&context, &path.name, request)
            .await?,
    )
}

async fn reverse(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    StrictBody(request): StrictBody<ReverseMirrorRequest>,
) -> HttpResult {
    let mirrors = ops.subject::<MirrorOps>();
    json_response(
        &mirrors
            .reverse_mirror(&context, &path.name, request)
            .await?,
    )
}
