//! Builds the lists of the v3 API.

use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use trimaran_api::ApiError;
use trimaran_api::rest::ResourceList;
use trimaran_broker_rest_common::Caller;
use trimaran_broker_rest_common::json::json_with_status;

use super::links::Links;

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
    json_with_status(StatusCode::OK, &list)
}
