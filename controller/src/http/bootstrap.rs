//! Handlers for `/v1/bootstrap`, which the voters use to form a new quorum.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use trimaran_api::controller::BootstrapRequest;

use super::codec::{decode_body, encode_response, read_body};
use super::{App, HandlerResult};

/// Returns this controller's identity and bootstrap record.
pub(super) async fn status(State(app): State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    encode_response(&headers, &app.bootstrap().status())
}

/// Adopts the bootstrap record sent by the voter with the lowest id, and responds once it is
/// durable.
pub(super) async fn adopt(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    request: Body,
) -> HandlerResult {
    let request: BootstrapRequest = decode_body(&headers, &read_body(request).await?)?;
    app.bootstrap().adopt(request).await?;
    encode_response(&headers, &app.bootstrap().status())
}
