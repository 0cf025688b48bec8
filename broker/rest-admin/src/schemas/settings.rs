//! `/mode`, `/contexts`, and the routes that describe the registry.

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use serde_json::json;
use trimaran_api::ApiError;
use trimaran_api::rest::schemas::{ModeData, error_codes};
use trimaran_broker_ops::schemas::messages::unprocessable;
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_types::schemas::{RegistryMode, SchemaId, SubjectName};

use super::request::{self, Page, RegistryBody, flag};

/// Returns a mode.
pub(super) async fn mode(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let subject = request::scope(&path.subject)?;
    let inherit = flag(&query, "defaultToGlobal");
    let mode = ops
        .schemas
        .describe_registry_mode(&context, subject.as_ref(), inherit);
    mode_response(Some(mode.await?))
}

/// Sets a mode, or removes it if the body has none.
pub(super) async fn set_mode(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
    RegistryBody(body): RegistryBody<ModeData>,
) -> HttpResult {
    let subject = request::scope(&path.subject)?;
    let force = flag(&query, "force");
    if body.mode.is_empty() {
        ops.schemas
            .clear_registry_modes(&context, subject.as_ref(), false)
            .await?;
        return mode_response(None);
    }
    let mode = (body.mode.parse::<RegistryMode>())
        .map_err(|error| ApiError::new(error_codes::INVALID_MODE, error.to_string()))?;
    let mut reserved_id = body.reserved_id;
    if reserved_id.is_some()
        && (mode != RegistryMode::Import || subject.iter().any(|subject| !subject.is_context()))
    {
        return Err(unprocessable(
            "`reservedId` applies only to the mode IMPORT of a context".to_owned(),
        )
        .into());
    }
    ops.schemas
        .alter_registry_mode(&context, subject.as_ref(), Some(mode), force)
        .await?;
    let name = subject
        .as_ref()
        .map(SubjectName::context)
        .unwrap_or_default();
    if let Some(highest) = reserved_id
        && !ops
            .schemas
            .reserve_ids(&context, name, SchemaId(highest))
            .await?
    {
        reserved_id = None;
    }
    json_response(&ModeData {
        mode: mode.to_string(),
        reserved_id,
    })
}

/// Removes a mode, and returns it.
pub(super) async fn remove_mode(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let subject = request::scope(&path.subject)?;
    if flag(&query, "recursive") {
        return mode_response(
            ops.schemas
                .clear_registry_modes(&context, subject.as_ref(), true)
                .await?,
        );
    }
    let mode = ops
        .schemas
        .alter_registry_mode(&context, subject.as_ref(), None, false);
    mode_response(Some(mode.await?))
}

/// Lists the contexts.
pub(super) async fn contexts(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    let page = Page::from_query(&query)?;
    let prefix = query.text("contextPrefix").unwrap_or_default();
    let names = ops
        .schemas
        .list_contexts(&context)
        .await?
        .into_iter()
        .map(|name| name.to_string());
    json_response(&page.select(names.filter(|name| name.starts_with(prefix))))
}

/// Succeeds if a context is empty.
pub(super) async fn delete_context(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
) -> HttpResult {
    let name = path.subject.trim_matches(':');
    let scope = request::scope(&format!(":.{}:", name.strip_prefix('.').unwrap_or(name)))?;
    let scope =
        scope.ok_or_else(|| unprocessable("the default context cannot be deleted".to_owned()))?;
    ops.schemas.require_empty_context(&context, &scope).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns the id of the cluster that stores the registry.
pub(super) async fn cluster_identity(caller: Caller) -> HttpResult {
    let id = caller.ops.metadata.cluster_id().to_string();
    let clusters = json!({ "kafka-cluster": id, "schema-registry-cluster": "schema-registry" });
    json_response(&json!({ "id": id, "scope": { "path": [], "clusters": clusters } }))
}

fn mode_response(mode: Option<RegistryMode>) -> HttpResult {
    json_response(&ModeData {
        mode: mode.map(|mode| mode.to_string()).unwrap_or_default(),
        reserved_id: None,
    })
}
