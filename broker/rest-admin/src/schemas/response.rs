//! Builds the responses of the registry API.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use serde::Serialize;
use serde_json::value::RawValue;
use trimaran_api::accepted_media_types;
use trimaran_api::rest::schemas::{MEDIA_TYPE, ReferenceData, SchemaData};
use trimaran_broker_ops::schemas::SubjectSchema;
use trimaran_broker_ops::{OpResult, Ops};
use trimaran_broker_rest_common::params::QueryArgs;
use trimaran_metadata::StoredSchema;

use super::request::text_format;

/// Middleware that gives every response the registry's media type, or plain JSON's if the client
/// prefers that.
pub(super) async fn set_media_type(request: Request, next: Next) -> Response {
    const JSON: &str = "application/json";
    let accepted = accepted_media_types(request.headers()).unwrap_or_default();
    let prefers_json = accepted.first().is_some_and(|media| media == JSON);
    let media_type = HeaderValue::from_static(if prefers_json { JSON } else { MEDIA_TYPE });
    let mut response = next.run(request).await;
    if response.status() != StatusCode::NO_CONTENT {
        response.headers_mut().insert(CONTENT_TYPE, media_type);
    }
    response
}

/// A [`SchemaData`] whose metadata and rules stay text, because their trees can be a hundred times larger.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaResponse {
    #[serde(flatten)]
    pub(super) fields: SchemaData,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<Box<RawValue>>,
}

/// Describes a schema with its canonical text, and without a subject.
pub(super) fn schema_data(stored: &StoredSchema) -> SchemaResponse {
    let definition = &stored.definition;
    let json = |text: Option<&str>| RawValue::from_string(text?.to_owned()).ok();
    let references = definition.references.iter().map(|reference| ReferenceData {
        name: reference.name.clone(),
        subject: reference.subject.to_string(),
        version: reference.version.0,
    });
    let fields = SchemaData {
        subject: None,
        version: None,
        id: stored.id.0,
        guid: Some(stored.guid.to_string()),
        schema_type: definition.schema_type,
        references: references.collect(),
        metadata: None,
        rule_set: None,
        schema: definition.text.to_string(),
        deleted: false,
        max_id: None,
        aliases: Vec::new(),
    };
    SchemaResponse {
        fields,
        metadata: json(definition.metadata.as_deref()),
        rule_set: json(definition.rule_set.as_deref()),
    }
}

/// Describes a version with its canonical text.
pub(super) fn version_data(version: &SubjectSchema) -> SchemaResponse {
    let mut data = schema_data(&version.schema);
    data.fields.subject = Some(version.subject.to_string());
    data.fields.version = Some(version.entry.version.0);
    data.fields.deleted = version.entry.deleted;
    data
}

/// Gives `data`, which describes `stored`, the notation that `format` and `referenceFormat` select.
pub(super) async fn with_format(
    mut data: SchemaResponse,
    stored: &Arc<StoredSchema>,
    ops: &Ops,
    query: &QueryArgs,
) -> OpResult<SchemaResponse> {
    if let Some(format) = text_format(query)
        && let Some(text) = ops.schemas.formatted_schema(stored, format).await?
    {
        data.fields.schema = text;
    }
    if query
        .text("referenceFormat")
        .is_some_and(|format| format.eq_ignore_ascii_case("qualified"))
    {
        for reference in &mut data.fields.references {
            reference.subject = stored.context.qualify(&reference.subject);
        }
    }
    Ok(data)
}

/// Describes a version with the text that the query parameter `format` selects.
pub(super) async fn formatted_version(
    version: &SubjectSchema,
    ops: &Ops,
    query: &QueryArgs,
) -> OpResult<SchemaResponse> {
    with_format(version_data(version), &version.schema, ops, query).await
}
