//! `/config` and `/mode`, globally and for a subject, and the routes that describe the registry.

use serde_json::json;
use trimaran_api::ApiError;
use trimaran_api::rest::schemas::{LevelData, ModeData, SetLevelBody, error_codes};
use trimaran_types::schemas::{CompatibilityLevel, RegistryMode, SubjectName};

use super::request::{self, RegistryBody, flag};
use crate::cluster_changes::json_response;
use crate::params::{PathParams, QueryArgs};
use crate::{Caller, HttpResult};

/// Returns a compatibility level.
pub(super) async fn level(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let (subject, inherit) = (optional_subject(&path)?, flag(&query, "defaultToGlobal"));
    let level = ops
        .schemas
        .describe_compatibility_level(&context, subject.as_ref(), inherit);
    level_response(level.await?)
}

/// Sets a compatibility level.
pub(super) async fn set_level(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    RegistryBody(body): RegistryBody<SetLevelBody>,
) -> HttpResult {
    let subject = optional_subject(&path)?;
    let level = (body.compatibility.parse::<CompatibilityLevel>())
        .map_err(|error| ApiError::new(error_codes::INVALID_LEVEL, error.to_string()))?;
    let level = ops
        .schemas
        .alter_compatibility_level(&context, subject.as_ref(), Some(level));
    let compatibility = level.await?.to_string();
    json_response(&SetLevelBody { compatibility })
}

/// Removes a compatibility level, and returns it.
pub(super) async fn remove_level(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
) -> HttpResult {
    let subject = optional_subject(&path)?;
    let level = ops
        .schemas
        .alter_compatibility_level(&context, subject.as_ref(), None);
    level_response(level.await?)
}

/// Returns a mode.
pub(super) async fn mode(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let (subject, inherit) = (optional_subject(&path)?, flag(&query, "defaultToGlobal"));
    let mode = ops
        .schemas
        .describe_registry_mode(&context, subject.as_ref(), inherit);
    mode_response(mode.await?)
}

/// Sets a mode.
pub(super) async fn set_mode(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
    RegistryBody(body): RegistryBody<ModeData>,
) -> HttpResult {
    let (subject, force) = (optional_subject(&path)?, flag(&query, "force"));
    let mode = (body.mode.parse::<RegistryMode>())
        .map_err(|error| ApiError::new(error_codes::INVALID_MODE, error.to_string()))?;
    let mode = ops
        .schemas
        .alter_registry_mode(&context, subject.as_ref(), Some(mode), force);
    mode_response(mode.await?)
}

/// Removes a mode, and returns it.
pub(super) async fn remove_mode(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
) -> HttpResult {
    let subject = optional_subject(&path)?;
    let mode = ops
        .schemas
        .alter_registry_mode(&context, subject.as_ref(), None, false);
    mode_response(mode.await?)
}

/// Lists the contexts. Only the default one exists.
pub(super) async fn contexts(_: Caller) -> HttpResult {
    json_response(&["."])
}

/// Returns the id of the cluster that stores the registry.
pub(super) async fn cluster_identity(caller: Caller) -> HttpResult {
    let id = caller.ops.metadata.cluster_id().to_string();
    let clusters = json!({ "kafka-cluster": id, "schema-registry-cluster": "schema-registry" });
    json_response(&json!({ "id": id, "scope": { "path": [], "clusters": clusters } }))
}

/// Returns the subject in the path, or `None` for a global setting.
fn optional_subject(path: &PathParams) -> Result<Option<SubjectName>, ApiError> {
    match path.subject.as_str() {
        "" | ":.:" => Ok(None),
        text => request::subject(text).map(Some),
    }
}

fn level_response(level: CompatibilityLevel) -> HttpResult {
    let compatibility_level = level.to_string();
    json_response(&LevelData {
        compatibility_level,
    })
}

fn mode_response(mode: RegistryMode) -> HttpResult {
    let mode = mode.to_string();
    json_response(&ModeData { mode })
}
