//! The native API. `write` posts records and commits transactions, `read` follows a topic, and `stream` frames
//! the responses that stay open.

mod read;
mod stream;
mod write;

use trimaran_api::paths;
use trimaran_transport::routing::{FurtherMethods as _, get, post};

pub(super) use stream::{error_as_event, is_event_source};
pub(super) use write::post_records;

use trimaran_broker_rest_common::DocumentedRoutes;

pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::RECORDS, get(read::follow).or_post(write::post))
        .route(paths::TRANSACTIONS, post(write::commit_transaction))
}
