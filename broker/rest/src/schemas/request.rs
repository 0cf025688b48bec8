//! Reads the bodies and parameters of registry requests.

use std::sync::Arc;

use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use serde::de::DeserializeOwned;
use serde_json::Value;
use trimaran_api::ApiError;
use trimaran_api::rest::schemas::{MEDIA_TYPE, ReferenceData, SchemaBody, error_codes};
use trimaran_broker_ops::App;
use trimaran_broker_ops::schemas::{
    DeletedVersions, SchemaSubmission, SubmittedReference, VersionSelector,
};
use trimaran_rest_body::json_error;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::schemas::{SchemaVersion, SubjectName};

use crate::caller::Caller;
use crate::params::{PathParams, QueryArgs, bad_request};
use crate::{HttpError, request_body};

/// The media types of request bodies. Those of HTML forms are absent, because any web page can make a
/// browser send them.
const BODY_MEDIA_TYPES: [&str; 4] = [
    MEDIA_TYPE,
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/octet-stream",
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

/// Extracts a schema for the subject in the path. It reads the body only if the caller has Write on
/// that subject, or Read unless `IS_WRITE`.
pub(super) struct Submitted<const IS_WRITE: bool>(pub(super) SchemaBody);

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
        let admitted = subject(&path.subject).and_then(|it| {
            Ok(ops.authorizer.reject_if_denied(
                &context,
                operation,
                Resource::subject(it.as_str()),
            )?)
        });
        if let Err(error) = admitted {
            request_body::discard(body);
            return Err(error.into());
        }
        Ok(Self(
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

/// Converts a body, together with the query parameter `normalize`.
pub(super) fn submission(
    body: SchemaBody,
    query: &QueryArgs,
) -> Result<SchemaSubmission, ApiError> {
    let references = body.references.into_iter().flatten().map(reference);
    Ok(SchemaSubmission {
        schema_type: body.schema_type.unwrap_or_default(),
        text: body.schema.into(),
        references: references.collect::<Result<_, _>>()?,
        metadata: object_text("metadata", body.metadata)?,
        rule_set: object_text("ruleSet", body.rule_set)?,
        normalize: flag(query, "normalize"),
    })
}

/// Returns the JSON text of an object. Clients could not read a schema that has any other value.
fn object_text(field: &str, value: Option<Value>) -> Result<Option<Arc<str>>, ApiError> {
    match value {
        None => Ok(None),
        Some(object @ Value::Object(_)) => Ok(Some(object.to_string().into())),
        Some(_) => Err(ApiError::new(
            error_codes::INVALID_SCHEMA,
            format!("invalid request body: `{field}` must be an object or null"),
        )),
    }
}

fn reference(data: ReferenceData) -> Result<SubmittedReference, ApiError> {
    let invalid = |error: ApiError| {
        let message = format!(
            "invalid reference '{:.200}': {}",
            data.name, error.body.message
        );
        ApiError::new(error_codes::INVALID_SCHEMA, message)
    };
    Ok(SubmittedReference {
        subject: subject(&data.subject).map_err(invalid)?,
        version: version(&data.version.to_string()).map_err(invalid)?,
        name: data.name,
    })
}

pub(super) fn subject(text: &str) -> Result<SubjectName, ApiError> {
    SubjectName::new(text)
        .map_err(|error| ApiError::new(error_codes::INVALID_SUBJECT, error.to_string()))
}

pub(super) fn version(text: &str) -> Result<VersionSelector, ApiError> {
    match text.parse::<i32>() {
        Ok(-1) => Ok(VersionSelector::Latest),
        Ok(number @ 1..) => Ok(VersionSelector::Number(SchemaVersion(number))),
        _ if text.eq_ignore_ascii_case("latest") => Ok(VersionSelector::Latest),
        _ => Err(ApiError::new(
            error_codes::INVALID_VERSION,
            format!("invalid version '{text:.64}'; expected a positive 32-bit integer or 'latest'"),
        )),
    }
}

/// Returns whether a query parameter is `true`, in any case. Python clients send `True`.
pub(super) fn flag(query: &QueryArgs, name: &str) -> bool {
    (query.text(name)).is_some_and(|text| text.eq_ignore_ascii_case("true"))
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

/// Returns `subjectPrefix` without a qualifier that selects the default context or all contexts.
pub(super) fn subject_prefix(query: &QueryArgs) -> &str {
    let prefix = query.text("subjectPrefix").unwrap_or_default();
    let unqualified = prefix.strip_prefix(":*:").or(prefix.strip_prefix(":.:"));
    unqualified.unwrap_or(prefix)
}

/// The part of a list that the query parameters `offset` and `limit` select.
#[derive(Debug, Clone, Copy)]
pub(super) struct Page {
    pub(super) offset: usize,
    pub(super) limit: usize,
}

impl Page {
    /// Reads the parameters. A negative value counts as absent.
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
            limit: count("limit")?.unwrap_or(usize::MAX),
        })
    }

    pub(super) fn select<T>(self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let items = items.into_iter();
        items.skip(self.offset).take(self.limit).collect()
    }
}
