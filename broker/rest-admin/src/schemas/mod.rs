//! Confluent's Schema Registry API.
//!
//! `subjects`, `ids`, `config` and `settings` have the handlers. `request` and `response` convert
//! between the API's messages and the operations' types.
//!
//! `/associations` has no route on purpose: its 404 makes serialisers derive the subject from the topic.

mod config;
mod context_paths;
mod ids;
mod request;
mod response;
mod settings;
mod subjects;

use axum::middleware::from_fn;
use trimaran_transport::routing::{FurtherMethods as _, delete, get, post};

pub use context_paths::resolve_context_path;

use trimaran_broker_rest_common::DocumentedRoutes;

/// Returns the routes.
pub(super) fn routes() -> DocumentedRoutes {
    let version = |path: &str| format!("/subjects/{{subject}}/versions/{{version}}{path}");
    let check = |path: &str| format!("/compatibility/subjects/{{subject}}/versions{path}");
    let level = get(config::describe)
        .or_put(config::update)
        .or_delete(config::remove);
    let mode = get(settings::mode)
        .or_put(settings::set_mode)
        .or_delete(settings::remove_mode);
    DocumentedRoutes::new()
        .route("/subjects", get(subjects::list))
        .route(
            "/subjects/{subject}",
            post(subjects::look_up).or_delete(subjects::delete),
        )
        .route(
            "/subjects/{subject}/versions",
            get(subjects::versions).or_post(subjects::register),
        )
        .route(
            "/subjects/{subject}/metadata",
            get(subjects::latest_with_metadata),
        )
        .route(
            &version(""),
            get(subjects::version).or_delete(subjects::delete_version),
        )
        .route(&version("/schema"), get(subjects::version_text))
        .route(&version("/referencedby"), get(subjects::referrers))
        .route(&check(""), post(subjects::check))
        .route(&check("/{version}"), post(subjects::check))
        .route("/schemas", get(ids::search))
        .route("/schemas/types", get(ids::types))
        .route("/schemas/ids/{id}", get(ids::by_id))
        .route("/schemas/ids/{id}/schema", get(ids::text))
        .route("/schemas/ids/{id}/subjects", get(ids::subjects))
        .route("/schemas/ids/{id}/versions", get(ids::versions))
        .route("/schemas/guids/{guid}", get(ids::by_guid))
        .route("/schemas/guids/{guid}/ids", get(ids::ids_of_guid))
        .route("/config", level.clone())
        .route("/config/{subject}", level)
        .route("/mode", mode.clone())
        .route("/mode/{subject}", mode)
        .route("/contexts", get(settings::contexts))
        .route("/contexts/{context}", delete(settings::delete_context))
        .route("/v1/metadata/id", get(settings::cluster_identity))
        .map_router(|router| {
            router
                .route_layer(from_fn(request::check_query))
                .route_layer(from_fn(response::set_media_type))
        })
}
