//! Serves this broker's static settings to another broker, which requests them on behalf of a
//! client.

use std::collections::BTreeMap;

use axum::Json;

use crate::rest::app::InterNodeService;

/// Returns the settings by name, as written in the configuration file.
pub(super) async fn file_settings(
    InterNodeService(service): InterNodeService,
) -> Json<BTreeMap<String, String>> {
    Json(service.file_settings().clone())
}
