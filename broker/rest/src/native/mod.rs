//! The native API. `write` posts records and commits transactions, `read` follows a topic, and `stream` frames
//! the responses that stay open.

mod read;
mod stream;
mod write;

use axum::routing::{get, post};
use trimaran_api::paths;

pub(super) use stream::{error_as_event, is_event_source};
pub(super) use write::post_records;

use crate::openapi::DocumentedRoutes;

pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::RECORDS, get(read::follow).post(write::post))
        .route(paths::TRANSACTIONS, post(write::commit_transaction))
}

/// Returns the undecoded topic, if the path is that of a topic's records.
pub(super) fn records_topic(path: &str) -> Option<&str> {
    let topic = path
        .strip_prefix("/v1/topics/")?
        .trim_end_matches('/')
        .strip_suffix("/records")?;
    (!topic.is_empty() && !topic.contains('/')).then_some(topic)
}
