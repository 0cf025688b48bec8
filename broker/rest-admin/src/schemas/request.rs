//! Reads the bodies and parameters of registry requests.

use std::sync::Arc;

use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::Next;
use serde::de::DeserializeOwned;
use trimaran_api::ApiError;
use trimaran_api::rest::schemas::{MEDIA_TYPE, SchemaBody, error_codes};
use trimaran_broker_ops::schemas::{DeletedVersions, TextFormat, messages};
use trimaran_broker_ops::{App, Ops};
use trimaran_broker_rest_common::Caller;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs, bad_request};
use trimaran_broker_rest_common::{HttpError, HttpResult, request_body};
use trimaran_rest_body::json_error;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::schemas::SubjectName;

/// The media types of request bodies. Those of HTML forms are absent, because any web page can make a
/// browser send them.
const BODY_MEDIA_TYPES: [&str; 4] = [
    MEDIA_TYPE,
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/octet-stream",
];

/// The boolean query parameters.
const FLAGS: [&str; 12] = [
    "aliases",
    "defaultToGlobal",
    "deleted",
    "deletedAsNegative",
    "deletedOnly",
    "fetchMaxId",
    "force",
    "latestOnly",
    "normalize",
    "permanent",
    "recursive",
    "verbose",
];

/// Extracts a JSON body. Fails with 400 if it is not JSON, and with 42201 if it is not a `T`.
#[derive(Debug)]
pub(super) struct RegistryBody<T>(pub(super) T);

impl<T: DeserializeOwned + Send> FromRequest<Arc<App>> for RegistryBody<T> {
    type Rejection = HttpError;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, HttpError> {
        let (parts, body) = request.into_parts();
        if let Err(error) = check_content_type(&parts.headers) {
            request_body::discard(body);
            return Err(error.into());
        }
        let body = request_body::read(app, &parts.headers, body).await?;
        let parsed = serde_json::from_slice(&body.bytes).map_err(|error| {
            let response = json_error::invalid_json(&error);
            match error.is_data() {
                true => response.with_code(error_codes::INVALID_SCHEMA),
                false => response,
            }
        });
        Ok(Self(parsed?))
    }
}

/// Extracts the subject in the path and a schema. It reads the body only if the caller has Write on
/// that subject, or Read unless `IS_WRITE`.
pub(super) struct Submitted<const IS_WRITE: bool>(pub(super) SubjectName, pub(super) SchemaBody);

impl<const IS_WRITE: bool> FromRequest<Arc<App>> for Submitted<IS_WRITE> {
    type Rejection = HttpError;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, HttpError> {
        let (mut parts, body) = request.into_parts();
        let path = PathParams::from_request_parts(&mut parts, app).await?;
        let Caller { ops, context, .. } = Caller::without_links(&parts, app)?;
        let operation = if IS_WRITE {
            Operation::Write
        } else {
            Operation::Read
        };
        let admitted = path_subject(&ops, &path).await.and_then(|subject| {
            ops.authorizer.reject_if_denied(
                &context,
                operation,
                Resource::subject(subject.as_str()),
            )?;
            Ok(subject)
        });
        let subject = match admitted {
            Ok(subject) => subject,
            Err(error) => {
                request_body::discard(body);
                return Err(error.into());
            }
        };
        Ok(Self(
            subject,
            RegistryBody::from_request(Request::from_parts(parts, body), app)
                .await?
                .0,
        ))
    }
}

fn check_content_type(headers: &HeaderMap) -> Result<(), ApiError> {
    let value = headers.get(CONTENT_TYPE);
    let text = value.map_or("", |value| value.to_str().unwrap_or("unreadable"));
    let essence = text.split(';').next().unwrap_or_default().trim();
    let is_match = |known: &&str| known.eq_ignore_ascii_case(essence);
    if essence.is_empty() || BODY_MEDIA_TYPES.iter().any(is_match) {
        return Ok(());
    }
    let message = format!(
        "content type '{text:.100}' is not supported; send {MEDIA_TYPE} or application/json"
    );
    Err(ApiError::new(415, message))
}

/// Middleware that rejects the parameters of Confluent's API that a handler would otherwise ignore.
pub(super) async fn check_query(query: QueryArgs, request: Request, next: Next) -> HttpResult {
    if let Err(error) = check_parameters(&query) {
        request_body::discard(request.into_body());
        return Err(error.into());
    }
    Ok(next.run(request).await)
}

fn check_parameters(query: &QueryArgs) -> Result<(), ApiError> {
    for name in ["findTags", "resourceType", "associationType", "lifecycle"] {
        if query.text(name).is_some() {
            return Err(bad_request(format!(
                "the query parameter '{name}' is not supported"
            )));
        }
    }
    let require = |name: &str, values: &[&str]| match query.text(name) {
        Some(text) if !values.iter().any(|value| value.eq_ignore_ascii_case(text)) => {
            Err(bad_request(format!(
                "invalid value '{text:.64}' for '{name}': expected {}",
                values.join(" or ")
            )))
        }
        _ => Ok(()),
    };

    require("referenceFormat", &["default", "qualified"])?;
    FLAGS
        .iter()
        .try_for_each(|name| require(name, &["true", "false"]))
}

/// As in Confluent's registry, an unknown format selects the stored text, so that newer clients work.
pub(super) fn text_format(query: &QueryArgs) -> Option<TextFormat> {
    match query.text("format")?.to_ascii_lowercase().as_str() {
        "resolved" => Some(TextFormat::Resolved),
        "serialized" => Some(TextFormat::Serialized),
        "ignore_extensions" => Some(TextFormat::IgnoreExtensions),
        _ => None,
    }
}

/// Returns the subject in the path, or the one for which it is an alias.
pub(super) async fn path_subject(ops: &Ops, path: &PathParams) -> Result<SubjectName, ApiError> {
    Ok(Box::pin(ops.schemas.resolve_alias(messages::subject(&path.subject)?)).await)
}

/// Parses a subject or a context. The default context is `None`.
pub(super) fn scope(text: &str) -> Result<Option<SubjectName>, ApiError> {
    match text {
        "" | ":." | ":.:" => Ok(None),
        _ => SubjectName::new_scope(text)
            .map(Some)
            .map_err(|error| ApiError::new(error_codes::INVALID_SUBJECT, error.to_string())),
    }
}

/// Returns whether a query parameter is `true`, in any case. Python clients send `True`.
pub(super) fn flag(query: &QueryArgs, name: &str) -> bool {
    query
        .text(name)
        .is_some_and(|text| text.eq_ignore_ascii_case("true"))
}

pub(super) fn deleted_versions(query: &QueryArgs) -> DeletedVersions {
    // Confluent's Python client sends the second spelling.
    let only = flag(query, "deletedOnly") || flag(query, "deleted_only");
    match (only, flag(query, "deleted")) {
        (true, _) => DeletedVersions::Only,
        (false, true) => DeletedVersions::Include,
        (false, false) => DeletedVersions::Exclude,
    }
}

/// The part of a list that the query parameters `offset` and `limit` select.
#[derive(Debug, Clone, Copy)]
pub(super) struct Page {
    pub(super) offset: usize,
    pub(super) limit: usize,
}

impl Page {
    /// Reads the parameters. A negative value, and the limit 0, count as absent.
    pub(super) fn from_query(query: &QueryArgs) -> Result<Self, ApiError> {
        let count = |name: &str| {
            let text = query.text(name).unwrap_or("-1");
            match text.parse::<i64>() {
                Ok(number) => Ok(usize::try_from(number).ok()),
                Err(_) => Err(bad_request(format!(
                    "invalid value '{text:.64}' for '{name}': expected an integer"
                ))),
            }
        };
        Ok(Self {
            offset: count("offset")?.unwrap_or(0),
            limit: count("limit")?
                .filter(|limit| *limit > 0)
                .unwrap_or(usize::MAX),
        })
    }

    pub(super) fn select<T>(self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let items = items.into_iter();
        items.skip(self.offset).take(self.limit).collect()
    }
}
