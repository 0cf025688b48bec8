//! The native API. `write` posts records and commits transactions, `read` follows a topic, `groups` serves the workers of a group, and `stream` frames
//! the responses that stay open.

mod groups;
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
        .route(
            paths::RECORDS,
            get(read::follow)
                .or_post(write::post)
                .or_options(write::validate_webhook),
        )
        .route(paths::GROUP_RECEIVE, post(groups::receive))
        .route(paths::GROUP_ACKNOWLEDGE, post(groups::acknowledge))
        .route(paths::GROUP_EXTEND, post(groups::extend))
        .route(paths::GROUP_RELEASE, post(groups::release))
        .route(paths::TRANSACTIONS, post(write::commit_transaction))
}
