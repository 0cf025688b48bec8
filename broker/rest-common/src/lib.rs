//! What the handlers of the broker's HTTP front end share.
//!
//! - `authentication` identifies the client before any handler runs, and `scoped_tokens` the holder of a token.
//! - `caller` extracts the request's context, and gives access to the operations. `cluster_request` does so for the v3 API.
//! - `params`, `request_body`, `produce_body` and `strict_body` read the request, and `memory` charges it to the broker's budgets.
//! - `json` and `error` build responses.
//! - `routes` collects the routes of the client listener.
//! - `node_request` and `forwarded` read the requests of other nodes.

#![expect(
    missing_docs,
    reason = "only the other crates of the broker use this one"
)]

pub mod authentication;
pub mod caller;
pub mod cluster_request;
pub mod error;
pub mod forwarded;
pub mod json;
pub mod memory;
pub mod node_request;
pub mod params;
mod produce_body;
pub mod request_body;
mod routes;
pub mod scoped_tokens;
pub mod strict_body;

pub use caller::Caller;
pub use error::{HttpError, HttpResult};
pub use routes::DocumentedRoutes;
