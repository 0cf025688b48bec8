//! `/schemas`: schemas by id and GUID, and the search across subjects.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::rest::schemas::{SubjectVersionData, error_codes};
use trimaran_broker_ops::App;
use trimaran_broker_ops::schemas::{SchemaKey, SchemaSearch};
use trimaran_types::schemas::{SchemaGuid, SchemaId, SchemaType, SubjectName};

use super::request::{Page, deleted_versions, flag, subject_prefix};
use super::response::{SchemaResponse, schema_data, version_data, with_format};
use crate::cluster_changes::json_response;
use crate::params::{PathParams, QueryArgs};
use crate::{Caller, HttpError, HttpResult, memory};

/// The maximum number of schemas in the response to a search.
const SEARCH_RESULTS_MAX: usize = 1_000;

/// The maximum size of their texts, in bytes.
const SEARCH_BYTES_MAX: usize = 48 * 1024 * 1024;

/// Lists the formats.
pub(super) async fn types(_: Caller) -> HttpResult {
    json_response(&SchemaType::ALL)
}

/// Lists versions with their schemas.
pub(super) async fn search(
    State(app): State<Arc<App>>,
    Caller { ops, context, .. }: Caller,
    query: QueryArgs,
) -> HttpResult {
    let page = Page::from_query(&query)?;
    let search = SchemaSearch {
        subject_prefix: subject_prefix(&query),
        deleted: deleted_versions(&query),
        latest_only: flag(&query, "latestOnly"),
        offset: page.offset,
        limit: page.limit.min(SEARCH_RESULTS_MAX),
    };
    let versions = ops.schemas.search_schemas(&context, search).await?;
    let definitions = versions.iter().map(|it| &it.schema.definition);
    let texts = definitions.flat_map(|it| it.metadata.iter().chain(&it.rule_set).chain([&it.text]));
    let bytes: usize = texts.map(|it| it.len()).sum();
    if bytes > SEARCH_BYTES_MAX {
        let message = format!(
            "the schemas have {bytes} bytes, and a response may have {SEARCH_BYTES_MAX}; request fewer with 'offset' and 'limit'"
        );
        return Err(ApiError::new(error_codes::SCHEMA_TOO_LARGE, message).into());
    }
    // The texts are copied, and then escaped.
    memory::reserve(&app, 3 * bytes)?;
    let response = trimaran_runtime::spawn_blocking(move || {
        json_response(&versions.iter().map(version_data).collect::<Vec<_>>())
    });
    (response.await).map_err(|error| ApiError::new(500, error.to_string()))?
}

/// Returns a schema by its id.
pub(super) async fn by_id(caller: Caller, path: PathParams, query: QueryArgs) -> HttpResult {
    let id = schema_id(&path)?;
    let mut data = describe(&caller, SchemaKey::Id(id), &query).await?;
    // Deserialisers send the subject that they derive from the topic, which need not have the schema.
    if let Some(Ok(subject)) = query.text("subject").map(SubjectName::new)
        && let Some(entry) =
            (caller
                .ops
                .schemas
                .find_visible_version(&caller.context, &subject, id))
            .await
    {
        data.fields.subject = Some(subject.to_string());
        data.fields.version = Some(entry.version.0);
        data.fields.deleted = entry.deleted;
    }
    json_response(&data)
}

/// Returns a schema by its GUID.
pub(super) async fn by_guid(caller: Caller, path: PathParams, query: QueryArgs) -> HttpResult {
    let guid = (path.guid.parse::<SchemaGuid>())
        .map_err(|error| ApiError::new(error_codes::SCHEMA_NOT_FOUND, error.to_string()))?;
    json_response(&describe(&caller, SchemaKey::Guid(guid), &query).await?)
}

/// Returns only the text of a schema.
pub(super) async fn text(caller: Caller, path: PathParams, query: QueryArgs) -> HttpResult {
    let key = SchemaKey::Id(schema_id(&path)?);
    let data = describe(&caller, key, &query).await?;
    Ok(data.fields.schema.into_response())
}

async fn describe(
    Caller { ops, context, .. }: &Caller,
    key: SchemaKey,
    query: &QueryArgs,
) -> Result<SchemaResponse, HttpError> {
    let stored = ops.schemas.describe_schema(context, key).await?;
    Ok(with_format(schema_data(&stored), &stored, ops, query).await?)
}

/// Lists the subjects that have a schema.
pub(super) async fn subjects(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let (id, page) = (schema_id(&path)?, Page::from_query(&query)?);
    let uses = ops
        .schemas
        .list_schema_uses(&context, id, deleted_versions(&query));
    let subjects: BTreeSet<SubjectName> = uses.await?.into_iter().map(|it| it.0).collect();
    json_response(&page.select(subjects))
}

/// Lists the versions that have a schema.
pub(super) async fn versions(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let (id, page) = (schema_id(&path)?, Page::from_query(&query)?);
    let uses = ops
        .schemas
        .list_schema_uses(&context, id, deleted_versions(&query));
    let uses = uses.await?.into_iter();
    let versions = uses.map(|(subject, entry)| SubjectVersionData {
        subject: subject.into(),
        version: entry.version.0,
    });
    json_response(&page.select(versions))
}

fn schema_id(path: &PathParams) -> Result<SchemaId, ApiError> {
    let text = &path.id;
    text.parse().map(SchemaId).map_err(|_| {
        let message = format!("invalid schema id '{text:.64}'; expected a 32-bit integer");
        ApiError::new(error_codes::SCHEMA_NOT_FOUND, message)
    })
}
