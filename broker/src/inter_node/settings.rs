//! Serves this broker's static settings to another broker, which requests them on behalf of a
//! client.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::routing::get;
use axum::{Json, Router};
use trimaran_api::paths;

use super::StartedOps;
use crate::ops::App;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route(paths::FILE_SETTINGS, get(file_settings))
}

/// Returns the settings by name, as written in the configuration file.
async fn file_settings(StartedOps(ops): StartedOps) -> Json<BTreeMap<String, String>> {
    Json(ops.local_file_settings())
}
