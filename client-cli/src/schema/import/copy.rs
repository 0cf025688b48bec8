//! Writes a [`Snapshot`] to a registry that is in the mode `IMPORT`.

use std::collections::{BTreeMap, BTreeSet};

use indicatif::ProgressBar;
use reqwest::Method;
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};
use trimaran_api::rest::registry_snapshot::{Snapshot, SourceVersion, VersionKey};
use trimaran_kafka_client::version_range;
use trimaran_types::schemas::RegistryMode;

use super::start_phase;
use crate::failure::{Failure, Result};
use crate::output::{grouped, printable};
use crate::schema::registry::{flag, versions_path};
use crate::schema::settings::Setting;
use crate::schema::{Registry, VersionSelector, optional};

/// The result of an import that has processed the whole source.
#[derive(Debug, Default, Serialize)]
pub(super) struct ImportSummary {
    /// The number of versions that this import has added.
    imported: usize,
    /// The number of versions that the registry had already, with the same id and schema.
    existing: usize,
    /// The number of versions that this import has soft-deleted.
    soft_deleted: usize,
    /// The number of compatibility levels that this import has changed.
    levels: usize,
    /// The number of other configuration fields that this import has changed.
    options: usize,
    rejected: Vec<Rejection>,
    /// The registry's mode after the import.
    mode: RegistryMode,
}

/// A version, deletion or setting that could not be copied.
#[derive(Debug, Serialize)]
struct Rejection {
    /// `None` for the registry's own setting.
    subject: Option<String>,
    /// `None` for a setting.
    version: Option<i32>,
    message: String,
}

impl ImportSummary {
    pub(super) fn with_mode(self, mode: RegistryMode) -> Self {
        Self { mode, ..self }
    }

    pub(super) fn text(&self) -> String {
        let mut lines = vec![
            format!("versions imported:  {}", grouped(self.imported)),
            format!("already present:    {}", grouped(self.existing)),
            format!("soft-deleted:       {}", grouped(self.soft_deleted)),
            format!("levels changed:     {}", grouped(self.levels)),
            format!("options changed:    {}", grouped(self.options)),
            format!("registry mode:      {}", self.mode),
        ];
        for rejection in &self.rejected {
            let subject = rejection.subject.as_deref().unwrap_or("the registry");
            let item = match rejection.version {
                Some(version) => format!("{subject}:{version}"),
                None => format!("the configuration of {subject}"),
            };
            let line = format!("NOT COPIED {item}: {}", rejection.message);
            lines.push(printable(&line));
        }
        lines.join("\n")
    }

    /// Fails if anything was rejected.
    pub(super) fn to_result(&self) -> Result {
        if self.rejected.is_empty() {
            return Ok(());
        }
        let count = grouped(self.rejected.len());
        let message = format!("the import is incomplete; items not copied: {count}");
        Err(Failure::failed(message).try_next("resolve the causes above, and repeat the command"))
    }

    /// Returns whether a step has succeeded. A rejection is recorded, so that one unacceptable
    /// schema does not block the others. Any other failure ends the import.
    fn check(
        &mut self,
        subject: Option<&str>,
        version: Option<i32>,
        result: Result,
    ) -> Result<bool> {
        match result {
            Ok(()) => Ok(true),
            Err(failure) if is_rejection(&failure) => {
                self.reject(subject, version, failure.message());
                Ok(false)
            }
            Err(failure) => Err(failure),
        }
    }

    fn reject(&mut self, subject: Option<&str>, version: Option<i32>, message: &str) {
        self.rejected.push(Rejection {
            subject: subject.map(str::to_owned),
            version,
            message: message.to_owned(),
        });
    }
}

/// Returns whether the registry has rejected the content of a request, and so has changed nothing.
pub(super) fn is_rejection(failure: &Failure) -> bool {
    let code = failure.error_code();
    matches!(
        code,
        Some(409 | 413 | 422 | 40400..=40499 | 40901 | 42200..=42299)
    )
}

/// Registers the versions, then soft-deletes those that the source has deleted, and configures them.
pub(super) async fn copy(
    snapshot: &Snapshot,
    registry: Registry<'_>,
    bar: &ProgressBar,
) -> Result<ImportSummary> {
    let mut ordered = snapshot.in_dependency_order();
    let existing = existing_versions(registry).await?;
    let mut summary = ImportSummary::default();
    let mut copied: BTreeSet<VersionKey> = BTreeSet::new();
    let subjects: BTreeSet<&str> = ordered.iter().map(|(key, _)| key.0.as_str()).collect();
    start_phase(bar, "checking aliases", subjects.len());
    // An alias would redirect the registrations and deletions to another subject.
    let mut redirected = BTreeSet::new();
    for &subject in &subjects {
        bar.inc(1);
        if !summary.check(Some(subject), None, remove_alias(registry, subject).await)? {
            redirected.insert(subject);
        }
    }
    ordered.retain(|(key, _)| !redirected.contains(key.0.as_str()));
    start_phase(bar, "importing versions", ordered.len());
    for &(key, version) in &ordered {
        bar.inc(1);
        let (subject, number) = (Some(key.0.as_str()), Some(key.1));
        // The registry may have another schema under the version that was not copied.
        if let Some((name, missing)) = version.references(&key.0).find(|it| !copied.contains(it)) {
            let message = format!("it refers to {name}:{missing}, which was not copied");
            summary.reject(subject, number, &message);
        } else if summary.check(subject, number, register(registry, &key.0, version).await)? {
            copied.insert(key.clone());
            match existing.contains_key(key) {
                true => summary.existing += 1,
                false => summary.imported += 1,
            }
        }
    }
    start_phase(bar, "copying deletions", ordered.len());
    // A version cannot be deleted while a live version refers to it.
    for &(key, version) in ordered.iter().rev() {
        bar.inc(1);
        if version.is_deleted && copied.contains(key) && existing.get(key) != Some(&true) {
            let selector = Some(VersionSelector::Number(key.1));
            let result = registry.delete(&key.0, selector, false).await.map(drop);
            let is_deleted = summary.check(Some(&key.0), Some(key.1), result)?;
            summary.soft_deleted += usize::from(is_deleted);
        }
    }
    start_phase(bar, "copying the configuration", snapshot.configs.len());
    for (subject, config) in &snapshot.configs {
        bar.inc(1);
        // After a conflict, the subject of this name may be unrelated to the source's.
        let replaces = subject.as_deref().is_some_and(|subject| {
            let mut versions = snapshot.versions.range(version_range(subject));
            subjects.contains(subject) && versions.all(|(key, _)| copied.contains(key))
        });
        if replaces || !config.is_empty() {
            copy_config(registry, subject.as_deref(), config, replaces, &mut summary).await?;
        }
    }
    Ok(summary)
}

/// Removes the subject's alias, if it has one. The copy of the configuration restores that of the source.
async fn remove_alias(registry: Registry<'_>, subject: &str) -> Result {
    let path = Setting::LEVEL.path(Some(subject))?;
    let current: Value = match optional(registry.get(&path, &[]).await) {
        Ok(current) => current.unwrap_or_default(),
        // The registration reports a name that the registry does not accept.
        Err(failure) if is_rejection(&failure) => return Ok(()),
        Err(failure) => return Err(failure),
    };
    if current["alias"].is_null() {
        return Ok(());
    }
    let body = json!({ "alias": null });
    let request = registry.send::<_, IgnoredAny>(Method::PUT, &path, &[], Some(&body));
    request.await.map(drop)
}

/// Returns the registry's versions, and whether each is soft-deleted.
async fn existing_versions(registry: Registry<'_>) -> Result<BTreeMap<VersionKey, bool>> {
    let versions = registry.search(&[flag("deleted", true)]).await?.into_iter();
    let entries = versions.filter_map(|it| Some(((it.subject?, it.version?), it.deleted)));
    Ok(entries.collect())
}

/// Registers a version. If it exists, the registry verifies that it has the same id and schema.
async fn register(registry: Registry<'_>, subject: &str, version: &SourceVersion) -> Result {
    let path = versions_path(subject)?;
    let request = registry.send::<_, IgnoredAny>(Method::POST, &path, &[], Some(&version.body));
    request.await.map(drop)
}

/// Sets each field separately, so that an unsupported one does not block the others. If `replaces`, it also
/// removes the fields that `config` lacks.
async fn copy_config(
    registry: Registry<'_>,
    subject: Option<&str>,
    config: &Map<String, Value>,
    replaces: bool,
    summary: &mut ImportSummary,
) -> Result {
    let path = Setting::LEVEL.path(subject)?;
    let current: Value = match optional(registry.get(&path, &[]).await) {
        Ok(current) => current.unwrap_or_default(),
        Err(failure) => return summary.check(subject, None, Err(failure)).map(drop),
    };
    let mut changes = config.clone();
    if let Some(fields) = current.as_object().filter(|_| replaces) {
        for name in fields.keys() {
            changes.entry(name).or_insert(Value::Null);
        }
    }
    changes.retain(|name, value| current[name] != *value);
    for (name, value) in &changes {
        let is_level = name == "compatibilityLevel";
        let body = json!({ (if is_level { "compatibility" } else { name }): value });
        let result = registry
            .send::<_, IgnoredAny>(Method::PUT, &path, &[], Some(&body))
            .await;
        let is_changed = summary.check(subject, None, result.map(drop))?;
        // The registry shows a level for every subject with options, even if the subject has none of its own.
        if is_level && value.is_null() && !config.is_empty() {
            continue;
        }
        *if is_level {
            &mut summary.levels
        } else {
            &mut summary.options
        } += usize::from(is_changed);
    }
    Ok(())
}
