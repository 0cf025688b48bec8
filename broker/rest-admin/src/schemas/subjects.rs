//! `/subjects` and `/compatibility`: subjects, their versions, and checks against them.

use axum::response::IntoResponse as _;
use trimaran_api::rest::schemas::{CompatibilityData, error_codes};
use trimaran_broker_ops::Reason;
use trimaran_broker_ops::schemas::{DeletedVersions, messages};
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::{PathParams, QueryArgs, bad_request};
use trimaran_broker_rest_common::{Caller, HttpError, HttpResult};

use super::request::{self, Page, Submitted, deleted_versions, flag};
use super::response::{SchemaResponse, formatted_version};

/// Lists the subjects.
pub(super) async fn list(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    let page = Page::from_query(&query)?;
    // An empty prefix selects the default context.
    let prefixes = query.all("subjectPrefix");
    let subjects = ops.schemas.list_subjects(
        &context,
        prefixes.first().map_or(":*:", String::as_str),
        deleted_versions(&query),
    );
    json_response(&page.select(subjects.await?))
}

/// Lists the version numbers of a subject.
pub(super) async fn versions(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let subject = request::path_subject(&ops, &path).await?;
    let page = Page::from_query(&query)?;
    let is_signed = flag(&query, "deletedAsNegative");
    let deleted = if is_signed {
        DeletedVersions::Include
    } else {
        deleted_versions(&query)
    };
    let entries = ops
        .schemas
        .list_subject_versions(&context, &subject, deleted)
        .await?;
    json_response(&page.select(entries.iter().map(|entry| {
        if is_signed && entry.deleted {
            -entry.version.0
        } else {
            entry.version.0
        }
    })))
}

/// Registers a schema, or returns the version that already has it.
pub(super) async fn register(
    Caller { ops, context, .. }: Caller,
    query: QueryArgs,
    Submitted(subject, body): Submitted<true>,
) -> HttpResult {
    let identity = messages::imported_identity(&body)?;
    let submission = messages::submission(body, flag(&query, "normalize"))?;
    let version = ops
        .schemas
        .register_schema(&context, &subject, submission, identity);
    let version = version.await?;
    json_response(&formatted_version(&version, &ops, &query).await?)
}

/// Returns the version that has a schema.
pub(super) async fn look_up(
    Caller { ops, context, .. }: Caller,
    query: QueryArgs,
    Submitted(subject, body): Submitted<false>,
) -> HttpResult {
    let submission = messages::submission(body, flag(&query, "normalize"))?;
    let version =
        ops.schemas
            .look_up_schema(&context, &subject, submission, flag(&query, "deleted"));
    let version = version.await?;
    json_response(&formatted_version(&version, &ops, &query).await?)
}

/// Returns the latest version whose metadata has the properties in the query.
pub(super) async fn latest_with_metadata(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let subject = request::path_subject(&ops, &path).await?;
    let keys = query.all("key");
    let values = query.all("value");
    if keys.len() != values.len() {
        let message = "the query must have one 'value' for each 'key'";
        return Err(bad_request(message.to_owned()).into());
    }
    let properties = keys.into_iter().zip(values).collect();
    let version =
        ops.schemas
            .latest_with_metadata(&context, &subject, properties, flag(&query, "deleted"));
    let version = version.await?;
    json_response(&formatted_version(&version, &ops, &query).await?)
}

/// Returns a version.
pub(super) async fn version(caller: Caller, path: PathParams, query: QueryArgs) -> HttpResult {
    json_response(&describe_version(&caller, &path, &query).await?)
}

/// Returns only the text of a version.
pub(super) async fn version_text(caller: Caller, path: PathParams, query: QueryArgs) -> HttpResult {
    let data = describe_version(&caller, &path, &query).await?;
    Ok(data.fields.schema.into_response())
}

async fn describe_version(
    Caller { ops, context, .. }: &Caller,
    path: &PathParams,
    query: &QueryArgs,
) -> Result<SchemaResponse, HttpError> {
    let subject = request::path_subject(ops, path).await?;
    let selector = messages::version(&path.version)?;
    let version =
        ops.schemas
            .describe_subject_version(context, &subject, selector, flag(query, "deleted"));
    let version = version.await?;
    Ok(formatted_version(&version, ops, query).await?)
}

/// Lists the ids of the schemas that refer to a version.
pub(super) async fn referrers(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let subject = request::path_subject(&ops, &path).await?;
    let selector = messages::version(&path.version)?;
    let page = Page::from_query(&query)?;
    let ids = ops
        .schemas
        .list_referrers(&context, &subject, selector, deleted_versions(&query))
        .await?;
    json_response(&page.select(ids))
}

/// Deletes all versions of a subject, and returns their numbers.
pub(super) async fn delete(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let subject = request::path_subject(&ops, &path).await?;
    let permanent = flag(&query, "permanent");
    let deleted = ops
        .schemas
        .delete_schema_versions(&context, &subject, None, permanent);
    json_response(&deleted.await?)
}

/// Deletes a version, and returns its number.
pub(super) async fn delete_version(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
) -> HttpResult {
    let subject = request::path_subject(&ops, &path).await?;
    let selector = messages::version(&path.version)?;
    let permanent = flag(&query, "permanent");
    let deleted = ops
        .schemas
        .delete_schema_versions(&context, &subject, Some(selector), permanent);
    json_response(&deleted.await?.first())
}

/// Checks a schema against the version in the path, or against those that the level requires. As in
/// Confluent's registry, a verbose check reports an invalid schema as incompatible.
pub(super) async fn check(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
    Submitted(subject, body): Submitted<false>,
) -> HttpResult {
    let selector = match path.version.as_str() {
        "" => None,
        text => Some(messages::version(text)?),
    };
    let submission = messages::submission(body, flag(&query, "normalize"))?;
    let is_verbose = flag(&query, "verbose");
    let result = ops
        .schemas
        .check_schema_compatibility(&context, &subject, selector, submission);
    let invalid_schema = Some(Reason::Registry {
        error_code: error_codes::INVALID_SCHEMA,
    });
    let messages = match result.await {
        Err(error) if is_verbose && error.reason == invalid_schema => {
            vec![format!("Invalid schema: {}", error.message)]
        }
        result => result?,
    };
    json_response(&CompatibilityData {
        is_compatible: messages.is_empty(),
        messages: is_verbose.then_some(messages),
    })
}
