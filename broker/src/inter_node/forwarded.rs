//! Runs the operations that another broker forwards together with its client's context.

use std::sync::Arc;

use axum::Router;

use crate::ops::App;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
}
