//! `/v1/users`: lists, creates and deletes users, and changes their passwords.

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use trimaran_api::rest::security::{SetUserBody, UserList};
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::PathParams;
use trimaran_broker_rest_common::strict_body::StrictBody;
use trimaran_broker_rest_common::{Caller, HttpError, HttpResult};

/// Lists all users.
pub(super) async fn list(Caller { ops, context, .. }: Caller) -> HttpResult {
    let users = ops.security.list_users(&context)?;
    json_response(&UserList { users })
}

/// Returns one user.
pub(super) async fn describe(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    json_response(&ops.security.describe_user(&context, &path.user)?)
}

/// Creates a user, or replaces their password.
pub(super) async fn set_password(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    body: Result<StrictBody<SetUserBody>, HttpError>,
) -> HttpResult {
    let StrictBody(body) = body.map_err(redact_parse_error)?;
    let updated = ops
        .security
        .set_password(&context, &path.user, body)
        .await?;
    let mut response = json_response(&updated.user)?;
    if updated.is_new {
        *response.status_mut() = StatusCode::CREATED;
    }
    Ok(response)
}

/// Replaces the message of a parse error, which may quote a misplaced password.
fn redact_parse_error(HttpError(mut error): HttpError) -> HttpError {
    if matches!(error.status.as_u16(), 400 | 422) {
        let message = "invalid request body: expected a JSON object with the string `password`, and \
                       optionally the list `mechanisms` (SCRAM-SHA-256, SCRAM-SHA-512) and the \
                       number `iterations`";
        message.clone_into(&mut error.body.message);
    }
    HttpError(error)
}

/// Deletes a user.
pub(super) async fn delete(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    ops.security.delete_user(&context, &path.user).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
