//! [`SourceRegistry`]: reads another schema registry into a [`Snapshot`] for an import, and keeps that
//! current with few requests for a mirror.
//!
//! The API has no feed of changes, and Redpanda cannot list versions across subjects. A poll therefore
//! lists the subjects, asks for the next id, and rereads a few subjects in turn. It finds new schemas at
//! once, and deletions and configurations when it reaches their subject.
//!
//! Every method may be cancelled. The next call continues the work.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeInclusive};
use std::time::Duration;

use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use tokio::time::Instant;
use trimaran_api::rest::registry_snapshot::{Snapshot, SourceVersion, VersionKey};
use trimaran_api::rest::schemas::{SchemaBody, SubjectVersionData};
use trimaran_types::limits::SCHEMA_REGISTRY_BYTES_MAX;
use trimaran_types::schemas::ContextName;

use crate::{RegistryError, RegistryTransport};

/// The number of subjects that a poll rereads although nothing indicates a change.
const SCANNED_SUBJECTS: usize = 2;
const CONCURRENT_SUBJECTS: usize = 8;
/// The number of new ids that a poll looks up in one context.
const PROBED_IDS_MAX: usize = 16;
/// One read of a subject ends after this many versions, bytes or seconds, so that a cancellation loses little.
const READ_VERSIONS_MAX: usize = 20;
const READ_BYTES_MAX: usize = 4 * 1024 * 1024;
const READ_TIME_MAX: Duration = Duration::from_secs(2);
/// The maximum size of the names in a list of subjects or aliases.
const NAMES_BYTES_MAX: usize = 16 * 1024 * 1024;

const WITH_DELETED: (&str, &str) = ("deleted", "true");

type Result<T> = std::result::Result<T, RegistryError>;

/// Whether a later read can make up for what this one misses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// An import reads once, so every gap is an error.
    Once,
    /// A mirror polls, and continues without what the source does not serve at the moment.
    Repeatedly,
}

/// What is known of the source's registry. A name is a subject, an alias or the qualifier of a context,
/// which is empty for the default context.
pub struct SourceRegistry {
    client: Box<dyn RegistryTransport>,
    mode: ReadMode,
    /// What has been read.
    pub snapshot: Snapshot,
    /// The versions that are new or changed. The caller removes those that it has copied.
    pub changed_versions: BTreeSet<VersionKey>,
    /// The owners of new or changed configurations. The caller removes those that it has copied.
    pub changed_configs: BTreeSet<Option<String>>,
    /// Increases with every change of a version or a configuration.
    pub revision: u64,
    /// The names whose latest read failed.
    pub unreadable: BTreeMap<String, RegistryError>,
    /// The contexts with versions for which the source has not reported its highest id.
    pub without_highest_id: BTreeSet<ContextName>,
    /// The subjects in the latest list.
    pub subjects: BTreeSet<String>,
    aliases: BTreeSet<String>,
    /// The names that must be read.
    stale: BTreeSet<String>,
    /// The name that was last reread in turn.
    scanned: String,
    /// The size of the snapshot as JSON.
    bytes: usize,
}

/// The result of reading one name.
#[derive(Default)]
struct SubjectContent {
    config: Map<String, Value>,
    /// The versions by number, with `None` for one whose schema the snapshot has.
    versions: BTreeMap<i32, Option<SchemaBody>>,
    live: BTreeSet<i32>,
    is_partial: bool,
}

impl SourceRegistry {
    /// Returns a reader that has read nothing yet.
    pub fn new(client: Box<dyn RegistryTransport>, mode: ReadMode) -> Self {
        Self {
            client,
            mode,
            snapshot: Snapshot::default(),
            changed_versions: BTreeSet::new(),
            changed_configs: BTreeSet::new(),
            revision: 0,
            unreadable: BTreeMap::new(),
            without_highest_id: BTreeSet::new(),
            subjects: BTreeSet::new(),
            aliases: BTreeSet::new(),
            stale: BTreeSet::new(),
            scanned: String::new(),
            bytes: 0,
        }
    }

    async fn get<T: DeserializeOwned>(&self, path: &[&str], query: &[(&str, &str)]) -> Result<T> {
        parse(&self.client.get(path, query).await?)
    }

    /// Lists the subjects, and selects those that the next [`read`](Self::read) covers. Some registries
    /// limit the length of the list, and others ignore `offset`, so it ends when a page adds nothing.
    pub async fn list_subjects(&mut self) -> Result<()> {
        let mut subjects = BTreeSet::new();
        loop {
            let count = subjects.len();
            let query = [WITH_DELETED, ("offset", &count.to_string())];
            subjects.extend(self.get::<Vec<String>>(&["subjects"], &query).await?);
            check_size(&subjects)?;
            if subjects.len() == count {
                break;
            }
        }
        let contexts = subjects
            .iter()
            .map(|it| ContextName::split(it).0.qualify(""));
        self.stale.extend(contexts.chain([String::new()]));
        self.stale
            .extend(subjects.symmetric_difference(&self.subjects).cloned());
        let later = subjects.range::<String, _>((Bound::Excluded(&self.scanned), Bound::Unbounded));
        let turn: Vec<_> = later
            .chain(&subjects)
            .take(SCANNED_SUBJECTS)
            .cloned()
            .collect();
        self.scanned = turn.last().cloned().unwrap_or_default();
        self.stale.extend(turn);
        self.unreadable
            .retain(|name, _| subjects.contains(name) || self.aliases.contains(name));
        for (name, error) in &self.unreadable {
            if is_gateway_error(error) {
                self.stale.insert(name.clone());
            }
        }
        self.subjects = subjects;
        Ok(())
    }

    /// Selects all subjects.
    pub fn select_all(&mut self) {
        self.stale.extend(self.subjects.iter().cloned());
    }

    /// Selects the aliases, which are not among the subjects, and the names that were unreadable.
    pub async fn list_aliases(&mut self) -> Result<()> {
        #[derive(Deserialize)]
        struct Target {
            subject: String,
            aliases: Option<Vec<String>>,
        }
        let mut targets = BTreeSet::new();
        loop {
            let count = targets.len();
            let query = [
                ("aliases", "true"),
                ("latestOnly", "true"),
                ("subjectPrefix", ":*:"),
                ("offset", &count.to_string()),
                ("limit", "100"),
            ];
            let page: Vec<Target> = if_supported(self.mode, self.get(&["schemas"], &query).await)?;
            for target in page {
                targets.insert(target.subject);
                self.aliases.extend(target.aliases.into_iter().flatten());
            }
            check_size(&targets).and(check_size(&self.aliases))?;
            if targets.len() == count {
                break;
            }
        }
        self.stale
            .extend(self.aliases.iter().chain(self.unreadable.keys()).cloned());
        Ok(())
    }

    /// Returns the highest id of each context among the versions that have been read.
    pub fn used_ids(&self) -> BTreeMap<ContextName, i32> {
        let mut used = BTreeMap::from([(ContextName::DEFAULT, 0)]);
        for ((subject, _), version) in &self.snapshot.versions {
            let highest = used.entry(ContextName::split(subject).0).or_default();
            *highest = version.body.id.unwrap_or(0).max(*highest);
        }
        used
    }

    /// Selects the subjects that use new ids, or a whole context if its ids have a gap.
    pub async fn find_new_ids(&mut self) -> Result<()> {
        for (context, used) in self.used_ids() {
            let scope = context.qualify("");
            let (path, query) = (
                ["schemas", "ids", &used.to_string()],
                [("fetchMaxId", "true"), ("subject", &scope)],
            );
            let schema: Value = if_supported(self.mode, self.get(&path, &query).await)?;
            let reported = schema["maxId"].as_i64().and_then(|it| it.try_into().ok());
            if reported.is_none() && used > 0 {
                self.without_highest_id.insert(context.clone());
            }
            let highest = used.max(reported.unwrap_or(0));
            for _ in 0..PROBED_IDS_MAX {
                let known = self.snapshot.highest_ids.get(&context);
                let Some(next) = known.and_then(|it| it.checked_add(1)) else {
                    break;
                };
                let path = ["schemas", "ids", &next.to_string(), "versions"];
                let uses = self.get(&path, &[WITH_DELETED, ("subject", &scope)]).await;
                let mut uses: Vec<SubjectVersionData> = if_supported(self.mode, uses)?;
                uses.retain(|it| ContextName::split(&it.subject).0 == context);
                if uses.is_empty() {
                    break;
                }
                self.stale.extend(uses.into_iter().map(|it| it.subject));
                self.snapshot.highest_ids.insert(context.clone(), next);
            }
            if self.snapshot.highest_ids.get(&context) < Some(&highest) {
                let subjects = self
                    .subjects
                    .iter()
                    .filter(|it| ContextName::split(it).0 == context);
                self.stale.extend(subjects.cloned());
                self.snapshot.highest_ids.insert(context, highest);
            }
        }
        Ok(())
    }

    /// Reads the selected names. A name that the source fails to serve does not block the others.
    pub async fn read(&mut self) -> Result<()> {
        while !self.stale.is_empty() {
            self.read_next().await?;
        }
        Ok(())
    }

    /// Reads a few of the selected names concurrently.
    async fn read_next(&mut self) -> Result<()> {
        let names = self.stale.iter().take(CONCURRENT_SUBJECTS);
        let names: Vec<String> = names.cloned().collect();
        let contents = join_all(names.iter().map(|name| self.read_subject(name))).await;
        let is_reachable = contents.iter().any(Result::is_ok);
        for (name, content) in names.into_iter().zip(contents) {
            let is_partial = content.as_ref().is_ok_and(|content| content.is_partial);
            match content.and_then(|content| self.store(&name, content)) {
                Ok(()) => self.unreadable.remove(&name),
                Err(error) if is_outage(&error) && !(is_reachable && is_gateway_error(&error)) => {
                    return Err(error);
                }
                Err(error) => self.unreadable.insert(name.clone(), error),
            };
            if !is_partial || self.unreadable.contains_key(&name) {
                self.stale.remove(&name);
            }
        }
        Ok(())
    }

    /// Reads everything once, and reports how many of how many names it has read.
    pub async fn read_all(&mut self, mut on_progress: impl FnMut(usize, usize)) -> Result<()> {
        self.list_subjects().await?;
        self.list_aliases().await?;
        let total = self.stale.len();
        while !self.stale.is_empty() {
            on_progress(total - self.stale.len(), total);
            self.read_next().await?;
        }
        // Records may carry the id of a version that the source has removed or does not show to the caller.
        self.find_new_ids().await
    }

    async fn read_subject(&self, name: &str) -> Result<SubjectContent> {
        let started = Instant::now();
        let is_context = is_context(name);
        let (path, query) = (
            ["config", name],
            [("defaultToGlobal", if is_context { "true" } else { "false" })],
        );
        let path = &path[..2 - usize::from(name.is_empty())];
        let mut content = SubjectContent {
            config: if_present(self.get(path, &query).await)?,
            ..SubjectContent::default()
        };
        let alias = content.config.get("alias").and_then(Value::as_str);
        let is_alias = alias.is_some_and(|target| !target.is_empty());
        let is_listed = self.subjects.contains(name);
        if is_context || (is_alias && !is_listed) {
            return Ok(content);
        }
        // All versions are read before the live ones, so that one that is registered between the requests
        // does not appear deleted.
        if is_alias {
            content.versions = self.search_versions(name, true).await?;
            let live = self.search_versions(name, false).await?;
            content.live = live.into_keys().collect();
            return Ok(content);
        }
        let path = ["subjects", name, "versions"];
        let all: BTreeSet<i32> = match self.get(&path, &[WITH_DELETED]).await {
            result if is_listed => result?,
            result => if_present(result)?,
        };
        if !all.is_empty() {
            content.live = self.live_versions(name).await?;
        }
        // A subject can be removed and created again, so one unchanged version must confirm the older ones.
        let (mut is_confirmed, mut count, mut bytes) = (false, 0, 0);
        for number in all.into_iter().rev() {
            let known = self.snapshot.versions.get(&(name.to_owned(), number));
            let is_long = bytes >= READ_BYTES_MAX || started.elapsed() >= READ_TIME_MAX;
            if is_confirmed && known.is_some() {
                content.versions.insert(number, None);
            } else if count >= READ_VERSIONS_MAX || is_long && count > 1 {
                content.is_partial = true;
            } else {
                let path = ["subjects", name, "versions", &number.to_string()];
                let mut body: SchemaBody = self.get(&path, &[WITH_DELETED]).await?;
                (body.version, body.deleted) = (Some(number), None);
                is_confirmed |= known.is_some_and(|it| it.body.id == body.id);
                (count, bytes) = (count + 1, bytes + json_bytes(&body));
                content.versions.insert(number, Some(body));
            }
        }
        Ok(content)
    }

    /// Returns the numbers of the versions that are not soft-deleted. A registry responds with 404 if there are
    /// none. A second request confirms that, because a proxy's 404 would otherwise delete the subject.
    async fn live_versions(&self, subject: &str) -> Result<BTreeSet<i32>> {
        match self.get(&["subjects", subject, "versions"], &[]).await {
            Err(error) if error.status() == Some(404) => {
                let path = ["subjects", subject, "versions", "latest"];
                let latest: Value = if_present(self.get(&path, &[]).await)?;
                // The registry may respond with a subject of the same name in another context.
                match latest["subject"] == subject {
                    true => Err(error),
                    false => Ok(BTreeSet::new()),
                }
            }
            result => result,
        }
    }

    /// Returns the versions of a subject that is also an alias. The paths under `subjects` would lead to the
    /// alias's target.
    async fn search_versions(
        &self,
        subject: &str,
        with_deleted: bool,
    ) -> Result<BTreeMap<i32, Option<SchemaBody>>> {
        #[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
        struct Entry {
            subject: String,
            version: i32,
        }
        let mut seen = BTreeSet::new();
        let mut versions = BTreeMap::new();
        loop {
            let count = seen.len();
            let query = [
                ("subjectPrefix", subject),
                ("deleted", &with_deleted.to_string()),
                ("offset", &count.to_string()),
                ("limit", "100"),
            ];
            let page: Vec<Box<RawValue>> = self.get(&["schemas"], &query).await?;
            for json in page {
                let entry: Entry = parse(json.get().as_bytes())?;
                if entry.subject == subject {
                    let mut body: SchemaBody = parse(json.get().as_bytes())?;
                    body.deleted = None;
                    versions.insert(entry.version, Some(body));
                }
                seen.insert(entry);
            }
            if seen.len() == count {
                return Ok(versions);
            }
            if seen.len() * size_of::<Entry>() > NAMES_BYTES_MAX {
                return Err(RegistryError::TooLarge);
            }
        }
    }

    fn store(&mut self, name: &str, content: SubjectContent) -> Result<()> {
        let is_removed = content.versions.is_empty()
            && content.config.is_empty()
            && !self.aliases.contains(name)
            && !is_context(name);
        let versions = &mut self.snapshot.versions;
        let mut previous: BTreeMap<_, _> = versions
            .extract_if(version_range(name), |_, _| true)
            .collect();
        let mut is_full = false;
        for (number, body) in content.versions {
            let (key, is_deleted) = ((name.to_owned(), number), !content.live.contains(&number));
            let old = previous.remove(&key);
            let state = old.as_ref().map(|it| (it.body.id, it.is_deleted));
            let body = match (old, body) {
                (old, Some(body)) => {
                    self.bytes -= old.map_or(0, |it| json_bytes(&it.body));
                    is_full |= self.bytes > SCHEMA_REGISTRY_BYTES_MAX;
                    if is_full {
                        continue;
                    }
                    self.bytes += json_bytes(&body);
                    body
                }
                (Some(old), None) => old.body,
                (None, None) => continue,
            };
            if state != Some((body.id, is_deleted)) {
                self.changed_versions.insert(key.clone());
                self.revision += 1;
            }
            versions.insert(key, SourceVersion { body, is_deleted });
        }
        for (key, removed) in previous {
            self.bytes -= json_bytes(&removed.body);
            self.changed_versions.remove(&key);
            self.revision += 1;
        }
        if is_full || self.bytes > SCHEMA_REGISTRY_BYTES_MAX {
            return Err(RegistryError::TooLarge);
        }
        let owner = (!name.is_empty()).then(|| name.to_owned());
        self.bytes += json_bytes(&content.config);
        let old = self.snapshot.configs.insert(owner.clone(), content.config);
        self.bytes -= old.as_ref().map_or(0, json_bytes);
        // A subject that the source has removed or lost stays here, with its configuration.
        if !is_removed && old.as_ref() != self.snapshot.configs.get(&owner) {
            self.changed_configs.insert(owner);
            self.revision += 1;
        }
        Ok(())
    }
}

/// Returns the keys that the versions of a subject can have.
pub fn version_range(subject: &str) -> RangeInclusive<VersionKey> {
    (subject.to_owned(), i32::MIN)..=(subject.to_owned(), i32::MAX)
}

fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T> {
    serde_json::from_slice(json).map_err(|_| RegistryError::Malformed)
}

fn is_context(name: &str) -> bool {
    ContextName::split(name).1.is_empty()
}

fn json_bytes(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |it| it.len())
}

fn check_size(names: &BTreeSet<String>) -> Result<()> {
    let bytes: usize = names.iter().map(|it| it.len() + size_of::<String>()).sum();
    (bytes <= NAMES_BYTES_MAX)
        .then_some(())
        .ok_or(RegistryError::TooLarge)
}

/// Returns whether other requests would fail too.
const fn is_outage(error: &RegistryError) -> bool {
    matches!(error, RegistryError::Network(_))
        || matches!(error.status(), Some(401 | 408 | 429))
        || is_gateway_error(error)
}

/// Returns whether a proxy has got no response, which may concern one subject or the whole registry.
const fn is_gateway_error(error: &RegistryError) -> bool {
    matches!(error.status(), Some(502..=504))
}

fn if_present<T: Default>(result: Result<T>) -> Result<T> {
    match result {
        Err(error) if error.status() == Some(404) => Ok(T::default()),
        result => result,
    }
}

/// Tolerates the failure of a request that not every registry serves, or permits to every login.
fn if_supported<T: Default>(mode: ReadMode, result: Result<T>) -> Result<T> {
    let is_tolerated = |error: &RegistryError| match mode {
        ReadMode::Once => matches!(error.status(), Some(400..500)) && !is_outage(error),
        ReadMode::Repeatedly => !is_outage(error),
    };
    match result {
        Err(error) if is_tolerated(&error) => Ok(T::default()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use futures_util::future::BoxFuture;
    use serde_json::json;

    use super::*;

    /// A registry with one version of one subject, which fails the requests for one path.
    struct FailingRegistry {
        path: &'static str,
        status: u16,
    }

    impl RegistryTransport for FailingRegistry {
        fn get<'a>(
            &'a self,
            path: &'a [&'a str],
            query: &'a [(&'a str, &'a str)],
        ) -> BoxFuture<'a, Result<Vec<u8>>> {
            let mut path = path.join("/");
            if path == "subjects/a/versions" && query.contains(&WITH_DELETED) {
                path += "?deleted";
            }
            let response = match path.as_str() {
                path if path == self.path => Err(RegistryError::Status(self.status)),
                "subjects" => Ok(r#"["a"]"#),
                "subjects/a/versions" | "subjects/a/versions?deleted" => Ok("[1]"),
                "subjects/a/versions/1" | "subjects/a/versions/latest" => {
                    Ok(r#"{"subject": "a", "id": 3, "schema": "{}"}"#)
                }
                "schemas/ids/3" => Ok(r#"{"maxId": 500}"#),
                _ => Err(RegistryError::Status(404)),
            };
            std::future::ready(response.map(Vec::from)).boxed()
        }
    }

    fn read_all(mode: ReadMode, path: &'static str, status: u16) -> Result<SourceRegistry> {
        let mut source = SourceRegistry::new(Box::new(FailingRegistry { path, status }), mode);
        source.read_all(|_, _| {}).now_or_never().unwrap()?;
        Ok(source)
    }

    /// Returns the highest id, unless the read has reported an error.
    fn highest_id(mode: ReadMode, path: &'static str, status: u16) -> Option<i32> {
        let source = read_all(mode, path, status).ok()?;
        let highest = source.snapshot.highest_ids[&ContextName::DEFAULT];
        source.unreadable.is_empty().then_some(highest)
    }

    #[test]
    fn single_read_tolerates_only_requests_that_the_source_does_not_support() {
        assert_eq!(highest_id(ReadMode::Once, "schemas", 403), Some(500));
        assert_eq!(highest_id(ReadMode::Once, "schemas/ids/3", 400), Some(3));
        for (path, status) in [("schemas", 500), ("schemas/ids/3", 500)] {
            assert_eq!(highest_id(ReadMode::Once, path, status), None, "{path}");
            assert!(
                highest_id(ReadMode::Repeatedly, path, status).is_some(),
                "{path}"
            );
        }
    }

    #[test]
    fn every_read_reports_a_failure_that_would_leave_a_gap() {
        for (path, status) in [
            ("schemas/ids/3", 401),
            ("schemas/ids/3", 408),
            ("subjects/a/versions?deleted", 404),
            ("subjects/a/versions", 404),
        ] {
            for mode in [ReadMode::Once, ReadMode::Repeatedly] {
                assert_eq!(highest_id(mode, path, status), None, "{path}, {status}");
            }
        }
    }

    #[test]
    fn unreported_highest_id_is_recorded() {
        for (path, expected) in [("schemas/ids/3", 1), ("schemas", 0)] {
            let source = read_all(ReadMode::Once, path, 403).unwrap();
            assert_eq!(source.without_highest_id.len(), expected, "{path}");
        }
    }

    #[test]
    fn gateway_error_for_one_subject_does_not_end_the_read() {
        let source = read_all(ReadMode::Repeatedly, "subjects/a/versions/1", 504).unwrap();
        assert!(source.unreadable.contains_key("a"));
        assert!(source.snapshot.configs.contains_key(&None));
    }

    /// A registry with twenty versions of one subject, which takes half a second for each request.
    struct SlowRegistry;

    impl RegistryTransport for SlowRegistry {
        fn get<'a>(
            &'a self,
            path: &'a [&'a str],
            _query: &'a [(&'a str, &'a str)],
        ) -> BoxFuture<'a, Result<Vec<u8>>> {
            let response = match path {
                ["subjects"] => json!(["a"]),
                ["subjects", "a", "versions"] => (1..=20).collect(),
                ["subjects", "a", "versions", number] => {
                    json!({ "id": number.parse::<i32>().unwrap(), "schema": "{}" })
                }
                _ => json!({}),
            };
            let delay = tokio::time::sleep(Duration::from_millis(500));
            delay.map(move |()| Ok(response.to_string().into())).boxed()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn cancelled_reads_of_a_slow_registry_make_progress() {
        let mut source = SourceRegistry::new(Box::new(SlowRegistry), ReadMode::Repeatedly);
        source.list_subjects().await.unwrap();
        for _ in 0..10 {
            let result = tokio::time::timeout(Duration::from_secs(9), source.read()).await;
            result.ok().transpose().unwrap();
        }
        assert_eq!(source.snapshot.versions.len(), 20);
    }
}
