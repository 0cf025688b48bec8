//! Builds the successful responses of the v3 API, which are plain JSON.

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use trimaran_api::ApiError;
use trimaran_api::rest::ResourceList;

use super::links::Links;
use crate::Caller;
use crate::error::json_bytes;

/// Returns `value` as a JSON response with `status`.
pub(super) fn json<T: Serialize>(status: StatusCode, value: &T) -> Result<Response, ApiError> {
    let bytes = json_bytes(value)?;
    Ok((status, [(CONTENT_TYPE, "application/json")], bytes).into_response())
}

/// Returns a resource list of this `kind`, located at `subpath` under the cluster's URL.
pub(super) fn list<T: Serialize>(
    caller: &Caller,
    kind: &str,
    subpath: &str,
    data: impl IntoIterator<Item = T>,
) -> Result<Response, ApiError> {
    let list = ResourceList {
        kind: kind.to_owned(),
        metadata: Links(caller).list(subpath),
        data: data.into_iter().collect(),
    };
    json(StatusCode::OK, &list)
}
