//! The produce endpoints of Confluent's REST API v3.
//! `POST /v3/clusters/{cluster}/topics/{topic}/records` receives a stream of records and
//! concurrently returns a stream of receipts on the same connection. `records:batch` uses one
//! complete request and response instead.

mod batch;
mod chunk;
mod keyed;
mod open;
mod receipt;
mod schema_fields;
mod stream;

use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_transport::routing::post;

/// Returns the routes, without the prefix `/v3`.
pub(crate) fn routes() -> DocumentedRoutes {
    let subpath = |path: &str| format!("/clusters/{{cluster}}/topics/{{topic}}{path}");
    DocumentedRoutes::new()
        .route(&subpath("/records"), post(open::open))
        .route(&subpath("/records:batch"), post(batch::batch))
}
