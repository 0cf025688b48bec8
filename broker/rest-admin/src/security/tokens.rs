//! `/v1/tokens`: issues, lists and revokes scoped tokens.

use axum::http::header::CACHE_CONTROL;
use axum::http::{StatusCode, Uri};
use axum::response::IntoResponse as _;
use trimaran_api::rest::tokens::{IssueTokenBody, TokenList};
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::PathParams;
use trimaran_broker_rest_common::strict_body::StrictBody;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_rest_body::native::StrictQuery;
use trimaran_security::Secret;
use trimaran_security::tokens::{TOKEN_PREFIX, TokenId};

pub(super) async fn issue(
    Caller { ops, context, .. }: Caller,
    uri: Uri,
    StrictBody(body): StrictBody<IssueTokenBody>,
) -> HttpResult {
    StrictQuery::parse(uri.query(), &[])?;
    let token = ops.security.issue_token(&context, body).await?;
    Ok((
        StatusCode::CREATED,
        [(CACHE_CONTROL, "no-store")],
        json_response(&token)?,
    )
        .into_response())
}

pub(super) async fn list(Caller { ops, context, .. }: Caller, uri: Uri) -> HttpResult {
    StrictQuery::parse(uri.query(), &[])?;
    json_response(&TokenList {
        tokens: ops.security.list_tokens(&context),
    })
}

/// Revokes a token by its id. A caller with a leaked token may pass that instead.
pub(super) async fn revoke(
    Caller { ops, context, .. }: Caller,
    uri: Uri,
    path: PathParams,
) -> HttpResult {
    StrictQuery::parse(uri.query(), &[])?;
    let id = match path.id.starts_with(TOKEN_PREFIX) {
        true => TokenId::of(&Secret::new(path.id)),
        false => TokenId(path.id.into()),
    };
    ops.security.revoke_token(&context, id).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
