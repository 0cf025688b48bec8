//! Returns and deletes a single consumer group.

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};

use super::describe::{GroupPath, overview, to_group_data};
use crate::rest::group_forwarding::GroupHttpError;
use crate::rest::v3::response::json;

/// Returns one group.
pub(in crate::rest) async fn group(request: GroupPath) -> Result<Response, GroupHttpError> {
    let (service, state) = (&request.service, request.describe_group().await?);
    let data = to_group_data(service, overview(&state.description), service.broker_id());
    Ok(json(StatusCode::OK, &data)?)
}

/// Deletes a group that has no members, together with its offsets.
pub(in crate::rest) async fn delete(request: GroupPath) -> Result<Response, GroupHttpError> {
    let GroupPath {
        coordinator, group, ..
    } = request;
    coordinator
        .call(move |shard| shard.delete_group(&group))
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
