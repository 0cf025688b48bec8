//! [`Registry`]: a client of Confluent's Schema Registry API.

use std::collections::HashSet;
use std::time::Duration;

use reqwest::Method;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use trimaran_api::rest::schemas::{SchemaData, error_codes};
use trimaran_schemas::limits::DEPENDENCIES_MAX;
use trimaran_schemas::{Dependency, Schema};
use trimaran_types::schemas::ContextName;

use super::selector::{VersionSelector, referenced_version};
use crate::connection::{Connection, escape_segment};
use crate::failure::{Failure, Result};

/// The error codes for deleting a subject or a version that is already soft-deleted.
const ALREADY_SOFT_DELETED: [u32; 2] = [40404, 40406];
/// The error codes for permanently deleting a subject or a version that is still live.
const NOT_SOFT_DELETED: [u32; 2] = [40405, 40407];

/// The schema registry behind a connection. Its failures suggest the next step.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Registry<'a> {
    connection: &'a Connection,
}

impl<'a> Registry<'a> {
    /// Returns the registry of a Trimaran cluster.
    pub(crate) const fn new(connection: &'a Connection) -> Self {
        Self { connection }
    }

    /// Sends a `GET`.
    pub(crate) async fn get<T: DeserializeOwned>(
        self,
        path: &str,
        query: &[(&str, String)],
    ) -> Result<T> {
        let response = Box::pin(self.connection.read(path, query, Duration::ZERO, None)).await;
        response.map_err(|error| with_hint(Failure::from_read_error(&error)))
    }

    /// Sends a request that is safe to repeat.
    pub(super) async fn send<B: Serialize + Sync, T: DeserializeOwned>(
        self,
        method: Method,
        path: &str,
        query: &[(&str, String)],
        body: Option<&B>,
    ) -> Result<T> {
        let request = (self.connection).send_idempotent_with_query(method, path, query, body);
        Box::pin(request).await.map_err(with_hint)
    }

    /// Removes a compatibility level or a mode. It is not an error if there is none.
    pub(super) async fn remove_setting(self, path: &str) -> Result {
        let removal = self.send::<(), IgnoredAny>(Method::DELETE, path, &[], None);
        optional(removal.await).map(drop)
    }

    /// Returns the version numbers of a subject in ascending order.
    pub(super) async fn versions(self, subject: &str, include_deleted: bool) -> Result<Vec<i32>> {
        let query = [flag("deleted", include_deleted)];
        self.get(&versions_path(subject)?, &query).await
    }

    /// Returns a version of a subject. `latest` is always a live version.
    pub(crate) async fn version<T: DeserializeOwned>(
        self,
        subject: &str,
        selector: VersionSelector,
        include_deleted: bool,
    ) -> Result<T> {
        let path = format!("{}/{selector}", versions_path(subject)?);
        let include_deleted = include_deleted && selector != VersionSelector::Latest;
        self.get(&path, &[flag("deleted", include_deleted)]).await
    }

    /// Returns all versions that `query` selects from the subjects that the caller may read.
    pub(super) async fn search(self, query: &[(&str, String)]) -> Result<Vec<SchemaData>> {
        let mut versions = Vec::new();
        loop {
            let mut query = query.to_vec();
            // An earlier prefix takes precedence.
            query.push(("subjectPrefix", ":*:".to_owned()));
            query.push(("offset", versions.len().to_string()));
            let page: Vec<SchemaData> = self.get("schemas", &query).await?;
            if page.is_empty() {
                return Ok(versions);
            }
            versions.extend(page);
        }
    }

    /// Deletes one version, or all versions without a selector, and returns their numbers.
    pub(super) async fn delete(
        self,
        subject: &str,
        selector: Option<VersionSelector>,
        permanent: bool,
    ) -> Result<Vec<i32>> {
        let (connection, query) = (self.connection, [flag("permanent", permanent)]);
        let path = format!("/subjects/{}", subject_segment(subject)?);
        // A repeated deletion of `latest` would delete a second version, so it is sent only once.
        let deleted = match selector {
            None => Box::pin(connection.delete_matching::<Vec<i32>>(&path, &query)).await,
            Some(selector) => {
                let path = format!("{path}/versions/{selector}");
                let deleted = Box::pin(connection.delete_matching::<i32>(&path, &query)).await;
                deleted.map(|version| vec![version])
            }
        };
        deleted.map_err(with_hint)
    }

    /// Parses a schema, after fetching the schemas that it references directly or indirectly.
    pub(crate) async fn parse(self, data: &SchemaData) -> Result<Schema> {
        let (schema_type, text, mut texts) = (data.schema_type, &data.schema, Vec::new());
        self.add_dependencies(data, &mut HashSet::new(), &mut texts)
            .await?;
        let dependencies = texts.iter().map(|(name, text)| Dependency { name, text });
        let dependencies: Vec<Dependency<'_>> = dependencies.collect();
        Schema::parse(schema_type, text, &dependencies).map_err(|error| {
            Failure::failed(format!("cannot parse the {schema_type} schema: {error}"))
        })
    }

    /// Appends names and texts, each before its users. As in the broker, the first use of a name
    /// defines it. Each level of the recursion adds a name, so `DEPENDENCIES_MAX` bounds its depth.
    async fn add_dependencies(
        self,
        user: &SchemaData,
        names: &mut HashSet<String>,
        texts: &mut Vec<(String, String)>,
    ) -> Result {
        let (context, _) = ContextName::split(user.subject.as_deref().unwrap_or_default());
        for reference in &user.references {
            if !names.insert(reference.name.clone()) {
                continue;
            }
            if names.len() > DEPENDENCIES_MAX {
                return Err(Failure::failed(format!(
                    "the schema has more than {DEPENDENCIES_MAX} direct and indirect references"
                )));
            }
            let selector = referenced_version(reference);
            let data: SchemaData = self
                .version(&context.qualify(&reference.subject), selector, true)
                .await?;
            Box::pin(self.add_dependencies(&data, names, texts)).await?;
            texts.push((reference.name.clone(), data.schema));
        }
        Ok(())
    }
}

/// Returns a query parameter that is `true` or `false`.
pub(super) fn flag(name: &'static str, is_set: bool) -> (&'static str, String) {
    (name, is_set.to_string())
}

/// Escapes a subject as one path segment.
pub(super) fn subject_segment(subject: &str) -> Result<String> {
    // URL parsers remove these segments, so the request would address the whole registry.
    if matches!(subject, "" | "." | "..") {
        let message = format!("the subject '{subject}' cannot be part of a URL");
        return Err(Failure::usage(message).try_next("another subject name"));
    }
    Ok(escape_segment(subject))
}

pub(super) fn versions_path(subject: &str) -> Result<String> {
    Ok(format!("subjects/{}/versions", subject_segment(subject)?))
}

/// Converts the failure for an absent subject, version, schema or setting to `None`.
pub(crate) fn optional<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(failure) if matches!(failure.error_code(), Some(40400..=40499)) => Ok(None),
        Err(failure) => Err(failure),
    }
}

fn with_hint(failure: Failure) -> Failure {
    let hint = match failure.error_code() {
        Some(404) => {
            return Failure::failed("the server does not have the Schema Registry API")
                .try_next("upgrade the broker, or check that --server names a broker");
        }
        Some(error_codes::SUBJECT_NOT_FOUND | error_codes::SCHEMA_NOT_FOUND) => {
            "trimaran schema list --deleted"
        }
        Some(error_codes::VERSION_NOT_FOUND) => "trimaran schema list SUBJECT --deleted",
        Some(error_codes::INCOMPATIBLE_SCHEMA) => {
            "trimaran schema diff SUBJECT --file FILE, or relax the level: trimaran schema \
             compatibility SUBJECT --set LEVEL"
        }
        Some(error_codes::INVALID_SCHEMA) => "correct the schema, or check --type and --reference",
        Some(code) if ALREADY_SOFT_DELETED.contains(&code) => "the same command with --permanent",
        Some(code) if NOT_SOFT_DELETED.contains(&code) => {
            "the same command without --permanent first"
        }
        _ => return failure,
    };
    failure.try_next(hint)
}

#[cfg(test)]
mod tests {
    use trimaran_api::ApiError;

    use super::*;

    #[test]
    fn subject_is_one_path_segment() {
        let path = versions_path("google/type/date.proto").unwrap();
        assert_eq!(path, "subjects/google%2Ftype%2Fdate.proto/versions");
        assert!(subject_segment("..").is_err() && subject_segment(".").is_err());
    }

    #[test]
    fn missing_route_is_not_an_absent_subject() {
        let result = |code| {
            let failure = Failure::from_api_error(&ApiError::new(code, "x"));
            optional::<()>(Err(with_hint(failure)))
        };
        assert_eq!(result(error_codes::SUBJECT_NOT_FOUND), Ok(None));
        assert!(result(404).unwrap_err().text().contains("upgrade"));
        assert!(result(50302).is_err());
    }
}
