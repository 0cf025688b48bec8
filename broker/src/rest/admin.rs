//! TRANSITION: sends changes to the controllers for callers that have no [`RequestContext`] yet.

use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::ApiError;
use trimaran_api::rpc::Request;
use trimaran_transport::Peer;

use crate::ops::{ClientListener, Ops, RequestContext};

pub(super) fn anonymous_context(ops: &Ops) -> RequestContext {
    RequestContext::new(ClientListener::Http, Peer::default(), ops.request_timeout())
}

pub(super) async fn send_change<T: DeserializeOwned>(
    ops: &Ops,
    request: Request,
) -> Result<T, ApiError> {
    Ok(ops.send_change(&anonymous_context(ops), request).await?)
}

pub(super) async fn post<T: DeserializeOwned>(
    ops: &Ops,
    path: &str,
    change: &impl Serialize,
) -> Result<T, ApiError> {
    Ok(ops
        .post_change(&anonymous_context(ops), path, change)
        .await?)
}
