//! `/schemas`: schemas by id and GUID, and the search across subjects.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_api::rest::schemas::{ContextIdData, SubjectVersionData, error_codes};
use trimaran_broker_ops::App;
use trimaran_broker_ops::schemas::{SchemaKey, SchemaSearch};
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs};
use trimaran_broker_rest_common::{Caller, HttpError, HttpResult, memory};
use trimaran_types::schemas::{ContextName, SchemaGuid, SchemaId, SchemaType, SubjectName};

use super::request::{Page, deleted_versions, flag, scope};
use super::response::{SchemaResponse, schema_data, version_data, with_format};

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
        subject_prefix: query.text("subjectPrefix").unwrap_or_default(),
        aliases: flag(&query, "aliases"),
        rule_type: query.text("ruleType"),
        deleted: deleted_versions(&query),
        latest_only: flag(&query, "latestOnly"),
        offset: page.offset,
        limit: page.limit.min(SEARCH_RESULTS_MAX),
    };
    let versions = ops.schemas.search_schemas(&context, search).await?;
    let definitions = versions
        .iter()
        .map(|(version, _)| &version.schema.definition);
    let texts = definitions.flat_map(|definition| {
        definition
            .metadata
            .iter()
            .chain(&definition.rule_set)
            .chain([&definition.text])
    });
    let bytes: usize = texts.map(|text| text.len()).sum();
    if bytes > SEARCH_BYTES_MAX {
        let message = format!(
            "the schemas have {bytes} bytes, and a response may have {SEARCH_BYTES_MAX}; request fewer with 'offset' and 'limit'"
        );
        Limit::RequestItems.report(&message);
        return Err(ApiError::new(error_codes::SCHEMA_TOO_LARGE, message).into());
    }
    // The texts are copied, and then escaped.
    memory::reserve(&app, 3 * bytes)?;
    let response = trimaran_runtime::spawn_blocking(move || {
        let describe = |(version, aliases)| {
            let mut data = version_data(&version);
            data.fields.aliases = aliases;
            data
        };
        json_response(&versions.into_iter().map(describe).collect::<Vec<_>>())
    });
    response
        .await
        .map_err(|error| ApiError::new(500, error.to_string()))?
}

/// Returns a schema by its id.
pub(super) async fn by_id(caller: Caller, path: PathParams, query: QueryArgs) -> HttpResult {
    json_response(&describe(&caller, SchemaKey::Id(schema_id(&path)?), &query).await?)
}

/// Returns a schema by its GUID.
pub(super) async fn by_guid(caller: Caller, path: PathParams, query: QueryArgs) -> HttpResult {
    json_response(&describe(&caller, SchemaKey::Guid(guid(&path)?), &query).await?)
}

/// Lists the ids that a schema has in the contexts.
pub(super) async fn ids_of_guid(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
) -> HttpResult {
    let ids = ops
        .schemas
        .list_ids(&context, guid(&path)?)
        .await?
        .into_iter();
    json_response(
        &ids.map(|(name, id)| ContextIdData {
            context: name.to_string(),
            id: id.0,
        })
        .collect::<Vec<_>>(),
    )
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
    let (stored, version) = ops
        .schemas
        .describe_schema(context, key, id_scope(query).as_ref())
        .await?;
    let mut data = version
        .as_ref()
        .map_or_else(|| schema_data(&stored), version_data);
    if flag(query, "fetchMaxId") {
        data.fields.max_id = Some(ops.schemas.highest_id(&stored.context).await?.0);
    }
    Ok(with_format(data, &stored, ops, query).await?)
}

/// Lists the subjects that have a schema.
pub(super) async fn subjects(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let id = schema_id(&path)?;
    let page = Page::from_query(&query)?;
    let scope = id_scope(&query);
    let uses = ops
        .schemas
        .list_schema_uses(&context, id, scope.as_ref(), deleted_versions(&query));
    let subjects: BTreeSet<SubjectName> = uses
        .await?
        .into_iter()
        .map(|(subject, _)| subject)
        .collect();
    json_response(&page.select(subjects))
}

/// Lists the versions that have a schema.
pub(super) async fn versions(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let id = schema_id(&path)?;
    let page = Page::from_query(&query)?;
    let scope = id_scope(&query);
    let uses = ops
        .schemas
        .list_schema_uses(&context, id, scope.as_ref(), deleted_versions(&query));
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

fn guid(path: &PathParams) -> Result<SchemaGuid, ApiError> {
    path.guid
        .parse::<SchemaGuid>()
        .map_err(|error| ApiError::new(error_codes::SCHEMA_NOT_FOUND, error.to_string()))
}

/// Deserialisers send the subject that they derive from the topic, which need not be valid.
fn id_scope(query: &QueryArgs) -> Option<SubjectName> {
    let text = query.text("subject")?;
    scope(text).unwrap_or_else(|_| ContextName::split(text).0.scope())
}
