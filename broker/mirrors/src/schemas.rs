//! [`SchemaMirror`]: copies the source's schema registry with its ids.
//!
//! This cluster's registry stays in its mode, so a promotion, a failover or a deleted mirror has nothing
//! to restore. Instead the mirror reserves a range of ids above the source's. Local registrations get
//! ids after that range, so they collide neither with the source's later schemas nor with those that a
//! failover has missed.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, Value};
use tokio::time::{Instant, timeout};
use trimaran_api::controller::RegistryConfig;
use trimaran_api::rest::mirrors::MirrorOptions;
use trimaran_api::rest::registry_snapshot::{SourceVersion, VersionKey};
use trimaran_broker_ops::schemas::messages::{self, ConfigField};
use trimaran_broker_ops::schemas::{
    ImportedIdentity, SchemaOps, SchemaSubmission, VersionSelector,
};
use trimaran_broker_ops::{OpError, OpResult, RequestContext};
use trimaran_kafka_client::{
    Properties, ReadMode, RegistryClient, RegistryError, SourceRegistry, version_range,
};
use trimaran_metadata::SchemasImage;
use trimaran_metadata::record::{Mirror, MirrorScope, SourceCredentials};
use trimaran_types::KafkaError;
use trimaran_types::limits::IMPORTED_SCHEMA_ID_MAX;
use trimaran_types::schemas::{ContextName, SchemaId, SchemaVersion, SubjectName};

use super::equality::Findings;
use super::{conflict, invalid};

/// The number of ids above the source's highest one that this cluster does not assign.
const RESERVED_IDS: i32 = 200_000;
/// The time after which a periodic sync leaves the remaining work to the next one, and a check ends.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which aliases are listed, and failed items are retried although nothing has changed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
const REPORTED_PROBLEMS_MAX: usize = 10;

/// The progress of copying one registry. A new instance reads and compares everything.
pub(super) struct SchemaMirror {
    ops: SchemaOps,
    source: SourceRegistry,
    /// The causes of the failures in the latest copy.
    rejected_versions: BTreeMap<VersionKey, String>,
    rejected_configs: Vec<String>,
    /// This cluster's registry and the source's revision at the start of the latest complete copy.
    copied: Option<(SchemasImage, u64)>,
    refresh_at: Instant,
}

impl SchemaMirror {
    /// Validates the URL and the source's settings, without connecting. Returns `None` without a URL.
    pub(super) async fn new(
        ops: &SchemaOps,
        scope: &MirrorScope,
        credentials: Option<&SourceCredentials>,
    ) -> OpResult<Option<Self>> {
        let Some(url) = scope.schema_registry.clone() else {
            return Ok(None);
        };
        let settings = Properties(credentials.cloned().unwrap_or_default().0);
        let client = trimaran_runtime::spawn_blocking(move || RegistryClient::new(&url, &settings));
        let client = client
            .await
            .map_err(|error| OpError::new(KafkaError::UnknownServerError, error.to_string()))?;
        let client = client.map_err(|error| invalid(error.to_string()))?;
        Ok(Some(Self {
            ops: ops.clone(),
            source: SourceRegistry::new(Box::new(client), ReadMode::Repeatedly),
            rejected_versions: BTreeMap::new(),
            rejected_configs: Vec::new(),
            copied: None,
            refresh_at: Instant::now(),
        }))
    }

    /// Copies what has changed, and returns the problems.
    pub(super) async fn sync(&mut self) -> Vec<String> {
        let result = self.copy_within(SYNC_TIMEOUT, false).await;
        self.problems(result, "copied")
    }

    /// Does as much of [`complete`](Self::complete) as it can before the source is fenced.
    pub(super) async fn prepare(ops: &SchemaOps, mirror: &Mirror) -> OpResult<Option<Self>> {
        let mut prepared = Self::new(ops, &mirror.scope, mirror.credentials.as_ref()).await?;
        if let Some(schemas) = &mut prepared
            && let result @ Some(_) = schemas.copy_within(SYNC_TIMEOUT, true).await
        {
            schemas.require_complete(result)?;
        }
        Ok(prepared)
    }

    /// Copies everything that the source has now, or fails with the reason to refuse a promotion.
    pub(super) async fn complete(&mut self, deadline: Instant) -> OpResult<()> {
        let limit = SYNC_TIMEOUT.max(deadline.saturating_duration_since(Instant::now()));
        self.refresh_at = Instant::now();
        let result = self.copy_within(limit, true).await;
        self.require_complete(result)
    }

    fn require_complete(&self, result: Option<OpResult<()>>) -> OpResult<()> {
        let problems = self.problems(result, "copied");
        if problems.is_empty() {
            return Ok(());
        }
        Err(conflict(format!(
            "nothing was promoted: {}. To promote without these schemas, remove the schema registry from the mirror's options",
            problems.join(". ")
        )))
    }

    /// Returns the number of subjects if the source is reachable, and the problems. It changes nothing.
    pub(super) async fn check(mut self) -> (Option<usize>, Vec<String>) {
        let mut subjects = None;
        let checking = async {
            self.source.list_subjects().await.map_err(source_error)?;
            subjects = Some(self.source.subjects.len());
            self.source.read().await.map_err(source_error)?;
            self.ops.catch_up_with_registry().await?;
            for (key, version) in &self.source.snapshot.versions {
                if let Err(error) = is_imported(&self.ops, key, version).await {
                    self.rejected_versions
                        .insert(key.clone(), rejection(error)?);
                }
            }
            Ok(())
        };
        let result = timeout(SYNC_TIMEOUT, Box::pin(checking)).await.ok();
        (subjects, self.problems(result, "compared"))
    }

    /// Adds the source's versions that differ here to `findings`. A source that fails to serve its schemas
    /// counts as different too. It changes nothing.
    pub(super) async fn compare(&mut self, findings: &mut Findings) {
        let comparing = async {
            self.source.list_subjects().await.map_err(source_error)?;
            self.source.read().await.map_err(source_error)?;
            for (key, version) in &self.source.snapshot.versions {
                let own = self
                    .ops
                    .metadata
                    .image()
                    .schemas
                    .version(&key.0, SchemaVersion(key.1));
                let is_equal = own.is_some_and(|own| own.deleted == version.is_deleted)
                    && is_imported(&self.ops, key, version)
                        .await
                        .or_else(|error| rejection(error).map(|_| false))?;
                if !is_equal {
                    let version = format!("version {} of {}", key.1, owner_text(&key.0));
                    findings.add(version, "it is missing here, or differs from the source's");
                }
            }
            Ok(())
        };
        let result = timeout(SYNC_TIMEOUT, Box::pin(comparing)).await.ok();
        let has_failed = matches!(result, Some(Err(_))) || !self.source.unreadable.is_empty();
        let problems = self.problems(result, "compared");
        if has_failed {
            findings.add("the schemas".to_owned(), problems.join(". "));
        } else {
            findings.not_compared.extend(problems);
        }
    }

    /// Returns `None` after a timeout.
    async fn copy_within(&mut self, limit: Duration, is_full: bool) -> Option<OpResult<()>> {
        let copying = async {
            self.ops.catch_up_with_registry().await?;
            // The ids are needed even if the source is never reached again.
            self.reserve_ids().await?;
            self.poll(is_full).await.map_err(source_error)?;
            self.reserve_ids().await?;
            self.copy().await
        };
        timeout(limit, Box::pin(copying)).await.ok()
    }

    async fn poll(&mut self, is_full: bool) -> Result<(), RegistryError> {
        self.source.list_subjects().await?;
        if is_full {
            self.source.select_all();
        }
        if self.refresh_at <= Instant::now() {
            (self.refresh_at, self.copied) = (Instant::now() + REFRESH_INTERVAL, None);
            self.source.list_aliases().await?;
        }
        self.source.read().await?;
        self.source.find_new_ids().await?;
        if !is_full {
            self.source.read().await?;
        }
        Ok(())
    }

    /// Describes what has failed. `result` is `None` after a timeout.
    fn problems(&self, result: Option<OpResult<()>>, action: &str) -> Vec<String> {
        let mut problems = match result {
            None => vec![format!("not all schemas are {action} yet")],
            Some(Err(error)) => vec![error.message],
            Some(Ok(())) => Vec::new(),
        };
        problems.extend(self.source.unreadable.iter().map(|(name, error)| {
            format!(
                "cannot read {} in the source's schema registry: {error}",
                owner_text(name)
            )
        }));
        problems.extend(
            self.rejected_versions
                .iter()
                .map(|((subject, version), cause)| {
                    format!(
                        "cannot copy version {version} of {}: {cause:.500}",
                        owner_text(subject)
                    )
                }),
        );
        problems.extend(self.rejected_configs.iter().cloned());
        if problems.len() > REPORTED_PROBLEMS_MAX {
            let omitted = problems.drain(REPORTED_PROBLEMS_MAX..).len();
            problems.push(format!("more problems with schemas: {omitted}"));
        }
        problems
    }

    async fn reserve_ids(&self) -> OpResult<()> {
        for (name, used) in self.source.used_ids() {
            let assigned = self.source.snapshot.highest_ids.get(&name).copied();
            reserve_ids(&self.ops, name, used, assigned.unwrap_or(0)).await?;
        }
        Ok(())
    }

    fn context(&self) -> RequestContext {
        RequestContext::internal(self.ops.request_timeout)
    }

    /// Copies the changes. Those that fail are retried when either side has changed.
    async fn copy(&mut self) -> OpResult<()> {
        let own = self.ops.metadata.image();
        let revision = self.source.revision;
        if self
            .copied
            .as_ref()
            .is_some_and(|(schemas, copied)| *copied == revision && *schemas == own.schemas)
        {
            return Ok(());
        }
        let keys = self.source.snapshot.versions.keys();
        let missing = keys.filter(|(subject, number)| {
            own.schemas
                .version(subject, SchemaVersion(*number))
                .is_none()
        });
        self.source.changed_versions.extend(missing.cloned());
        self.copied = None;
        self.copy_versions().await?;
        self.copy_configs().await?;
        self.copied = Some((own.schemas.clone(), revision));
        Ok(())
    }

    async fn copy_versions(&mut self) -> OpResult<()> {
        let snapshot = &self.source.snapshot;
        let mut ordered = snapshot.in_dependency_order();
        ordered.retain(|(key, _)| self.source.changed_versions.contains(key));
        self.rejected_versions.clear();
        for &(key, version) in &ordered {
            // This registry may have another schema under a version that was not copied.
            let missing = version.references(&key.0).find(|reference| {
                self.rejected_versions.contains_key(reference)
                    || !snapshot.versions.contains_key(reference)
            });
            if let Some((subject, number)) = missing {
                let cause = format!(
                    "it refers to version {number} of {}, which is not copied",
                    owner_text(&subject)
                );
                self.rejected_versions.insert(key.clone(), cause);
            } else if let Err(error) = Box::pin(self.import(key, version)).await {
                self.rejected_versions
                    .insert(key.clone(), rejection(error)?);
            } else if !version.is_deleted {
                self.source.changed_versions.remove(key);
            }
        }
        // A version cannot be deleted while a live version refers to it.
        for &(key, version) in ordered.iter().rev() {
            if version.is_deleted && !self.rejected_versions.contains_key(key) {
                match self.soft_delete(key).await {
                    Ok(()) => drop(self.source.changed_versions.remove(key)),
                    Err(error) => drop(
                        self.rejected_versions
                            .insert(key.clone(), rejection(error)?),
                    ),
                }
            }
        }
        Ok(())
    }

    async fn import(&self, key: &VersionKey, version: &SourceVersion) -> OpResult<()> {
        if !is_imported(&self.ops, key, version).await? {
            let (subject, submission, identity) = registration(key, version)?;
            (self
                .ops
                .register_schema(&self.context(), &subject, submission, identity))
            .await?;
        }
        Ok(())
    }

    async fn soft_delete(&self, (subject, number): &VersionKey) -> OpResult<()> {
        let subject = messages::subject(subject).map_err(OpError::relayed)?;
        let number = SchemaVersion(*number);
        let own = self
            .ops
            .metadata
            .image()
            .schemas
            .version(subject.as_str(), number);
        if own.is_some_and(|entry| !entry.deleted) {
            let selector = Some(VersionSelector::Number(number));
            let is_permanent = false;
            (self
                .ops
                .delete_schema_versions(&self.context(), &subject, selector, is_permanent))
            .await?;
        }
        Ok(())
    }

    async fn copy_configs(&mut self) -> OpResult<()> {
        self.rejected_configs.clear();
        for owner in self.source.changed_configs.clone() {
            let name = owner.as_deref().unwrap_or_default();
            // After a conflict, the subject of this name may be unrelated to the source's.
            if self
                .rejected_versions
                .range(version_range(name))
                .next()
                .is_some()
            {
                continue;
            }
            let fields = &self.source.snapshot.configs[&owner];
            match Box::pin(self.copy_config(owner.as_deref(), fields)).await {
                Ok(()) => drop(self.source.changed_configs.remove(&owner)),
                Err(error) => self.rejected_configs.push(format!(
                    "cannot copy the configuration of {}: {:.500}",
                    owner_text(name),
                    rejection(error)?
                )),
            }
        }
        Ok(())
    }

    /// Copies the supported fields, and then fails if there is another one.
    async fn copy_config(&self, owner: Option<&str>, fields: &Map<String, Value>) -> OpResult<()> {
        let owner = owner.map(SubjectName::new_scope).transpose();
        let owner = owner.map_err(|error| invalid(error.to_string()))?;
        let mut config = RegistryConfig::default();
        let mut result = Ok(());
        for (name, value) in fields {
            let name = if name == "compatibilityLevel" {
                "compatibility"
            } else {
                name
            };
            match (ConfigField {
                name,
                json: &value.to_string(),
            })
            .change()
            {
                Ok(change) => change(&mut config),
                Err(error) => result = Err(OpError::relayed(error)),
            }
        }
        if config != RegistryConfig::of(&self.ops.metadata.image().schemas, owner.as_ref()) {
            let change = move |target: &mut RegistryConfig| target.clone_from(&config);
            (self
                .ops
                .alter_registry_config(&self.context(), owner.as_ref(), Some(&change)))
            .await?;
        }
        result
    }
}

/// Returns a request's options for the audit log, which also records a URL that is rejected for its login.
pub(super) fn audited(options: &MirrorOptions) -> MirrorOptions {
    let mut options = options.clone();
    options
        .schema_registry
        .take_if(|url| RegistryClient::parse_url(url).is_err());
    options
}

/// Reserves a range of ids above those that the source has `used` or `assigned` in a context.
pub(super) async fn reserve_ids(
    ops: &SchemaOps,
    context: ContextName,
    used: i32,
    assigned: i32,
) -> OpResult<()> {
    let own = ops.metadata.image().schemas.highest_id(&context);
    if let Some(highest) = ids_to_reserve(own.0, used, assigned) {
        let result = ops
            .reserve_ids(
                &RequestContext::internal(ops.request_timeout),
                context,
                SchemaId(highest),
            )
            .await;
        result.map_err(|error| {
            OpError::new(error.code, format!("cannot reserve schema ids: {error}"))
        })?;
    }
    Ok(())
}

/// Returns the id up to which to reserve, if this cluster's `own` highest id is too close to the ids that
/// the source has `used` or will assign after `assigned`.
///
/// A Trimaran source counts its own reservation as assigned. Following that unconditionally would exhaust
/// the ids of two clusters that mirror each other.
fn ids_to_reserve(own: i32, used: i32, assigned: i32) -> Option<i32> {
    let margin = RESERVED_IDS / 2;
    let is_close =
        own < used.saturating_add(margin) || own.abs_diff(assigned) < margin.unsigned_abs();
    let highest = used.max(assigned).saturating_add(RESERVED_IDS);
    Some(highest.min(IMPORTED_SCHEMA_ID_MAX)).filter(|id| is_close && *id > own)
}

fn registration(
    (subject, _): &VersionKey,
    version: &SourceVersion,
) -> OpResult<(SubjectName, SchemaSubmission, ImportedIdentity)> {
    let identity = ImportedIdentity {
        is_deleted: version.is_deleted,
        is_mirrored: true,
        ..messages::imported_identity(&version.body).map_err(OpError::relayed)?
    };
    let submission = messages::submission(version.body.clone(), false).map_err(OpError::relayed)?;
    Ok((
        messages::subject(subject).map_err(OpError::relayed)?,
        submission,
        identity,
    ))
}

async fn is_imported(ops: &SchemaOps, key: &VersionKey, version: &SourceVersion) -> OpResult<bool> {
    let (subject, submission, identity) = registration(key, version)?;
    ops.is_imported(subject, submission, identity).await
}

/// Returns the message of an error that concerns one item. A temporary error ends the copy instead.
fn rejection(error: OpError) -> OpResult<String> {
    match error.is_retriable {
        true => Err(OpError::new(
            error.code,
            format!("cannot copy schemas: {error}"),
        )),
        false => Ok(error.message),
    }
}

fn source_error(error: RegistryError) -> OpError {
    let message = format!("cannot read the source's schema registry: {error}");
    OpError::new(KafkaError::BrokerNotAvailable, message)
}

fn owner_text(name: &str) -> String {
    let text = match ContextName::split(name) {
        (context, "") => format!("context '{context}"),
        _ => format!("subject '{name}"),
    };
    format!("{:.200}'", text.replace(char::is_control, "?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_reserved_only_when_the_source_comes_close() {
        for (own, used, assigned, expected) in [
            (0, 0, 0, Some(200_000)),
            (200_000, 5, 7, None),
            (200_000, 100_050, 100_060, Some(300_060)),
            // The source is the former standby, which has reserved the same range.
            (200_000, 5, 200_000, Some(400_000)),
            // Two clusters that mirror each other keep their ranges.
            (200_000, 5, 400_000, None),
            (400_000, 200_001, 200_001, None),
            (200_001, 400_001, 400_001, Some(600_001)),
            (0, i32::MAX, i32::MAX, Some(IMPORTED_SCHEMA_ID_MAX)),
            (IMPORTED_SCHEMA_ID_MAX, i32::MAX, i32::MAX, None),
        ] {
            assert_eq!(
                ids_to_reserve(own, used, assigned),
                expected,
                "{own}, {used}, {assigned}"
            );
        }
    }
}
