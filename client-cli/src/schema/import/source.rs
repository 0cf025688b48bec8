//! Connects to the source registry and reads it.
//!
//! The connection is built only from [`SourceOptions`]. It never uses a profile, the connection
//! options or their environment variables, so the source cannot receive the cluster's credentials.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use futures_util::{StreamExt as _, stream};
use indicatif::ProgressBar;
use reqwest::Url;
use serde_json::Value;
use trimaran_api::rest::registry_snapshot::{Snapshot, SourceVersion};
use trimaran_api::rest::schemas::SchemaBody;
use trimaran_types::schemas::ContextName;

use super::start_phase;
use crate::connection::{Connection, Credentials, Login, Material, Overrides, ServerAddress};
use crate::failure::{Failure, Result};
use crate::output::{notice, printable};
use crate::schema::registry::flag;
use crate::schema::settings::Setting;
use crate::schema::{Registry, VersionSelector, optional};

/// The number of subjects that are read concurrently.
const CONCURRENT_SUBJECTS: usize = 8;

/// The source registry, and the credentials for it.
#[derive(Debug, Args)]
pub(super) struct SourceOptions {
    /// The registry to copy, such as http://localhost:8081. It must serve Confluent's API.
    url: String,
    /// Log in to the source as this user, or with this API key. The password comes from
    /// --source-password-file, TRIMARAN_SOURCE_PASSWORD or a prompt.
    #[arg(long, value_name = "NAME")]
    source_user: Option<String>,
    /// A file with the password or the API secret for the source.
    #[arg(long, value_name = "FILE", requires = "source_user")]
    source_password_file: Option<PathBuf>,
    /// Log in to the source with the bearer token in this file.
    #[arg(long, value_name = "FILE", conflicts_with = "source_user")]
    source_token_file: Option<PathBuf>,
    /// The CA certificates to trust for the source, in PEM format. Default: the system's.
    #[arg(long, value_name = "FILE")]
    source_ca_file: Option<PathBuf>,
    /// Present this client certificate to the source: a PEM file with the key and the chain.
    #[arg(long, value_name = "FILE")]
    source_cert_file: Option<PathBuf>,
}

impl SourceOptions {
    /// Reads all versions and the configuration of the source.
    pub(super) async fn read(&self, bar: &ProgressBar) -> Result<Snapshot> {
        let (server, base_path) = parse_url(&self.url)?;
        let connection = self.connect(server).map_err(|it| source_failure(&it))?;
        let registry = Registry::with_base_path(&connection, &base_path);
        let snapshot = read_registry(registry, bar).await;
        snapshot.map_err(|failure| source_failure(&failure))
    }

    fn connect(&self, server: ServerAddress) -> Result<Connection> {
        let file = |path: &Option<PathBuf>| path.clone().map(Material::File);
        let password = file(&self.source_password_file).or_else(|| {
            let password = std::env::var("TRIMARAN_SOURCE_PASSWORD").ok()?;
            (!password.is_empty()).then(|| Material::inline(&password))
        });
        let login = match self.source_user.clone() {
            Some(user) => Some(Login::Password { user, password }),
            None => file(&self.source_token_file).map(Login::Token),
        };
        let certificate = file(&self.source_cert_file);
        let overrides = Overrides {
            servers: vec![server],
            authorities: file(&self.source_ca_file),
            credentials: Credentials { login, certificate },
            ..Overrides::default()
        };
        let (target, warnings) = overrides.apply_to(None);
        for warning in warnings {
            notice(&format!("warning: {warning}"));
        }
        let connection = Connection::to_target(&target)?;
        // Without this header, Confluent's registry may omit newer fields, such as `guid`.
        Ok(connection.with_read_header("Confluent-Accept-Unknown-Properties", "true"))
    }
}

/// Replaces the hint of a failure, which would name the options for the cluster.
fn source_failure(failure: &Failure) -> Failure {
    let cause = printable(failure.message());
    Failure::failed(format!("cannot read the source registry: {cause}")).try_next(
        "check the URL; for a login use --source-user with --source-password-file, or \
         --source-token-file; for a private CA use --source-ca-file",
    )
}

/// Returns the server and the base path. An error does not repeat the URL, which may have a password.
fn parse_url(text: &str) -> Result<(ServerAddress, String)> {
    if text.contains('@') {
        return Err(Failure::usage("the URL cannot contain a login")
            .try_next("--source-user NAME --source-password-file FILE"));
    }
    let parsed = Url::parse(text).ok().and_then(|url| {
        let (host, port) = (url.host_str()?, url.port_or_known_default()?);
        let server = format!("{}://{host}:{port}", url.scheme());
        Some((server.parse::<ServerAddress>().ok()?, url.path().to_owned()))
    });
    parsed.ok_or_else(|| {
        Failure::usage("the source is not a valid http:// or https:// URL")
            .try_next("trimaran schema import http://HOST:8081")
    })
}

async fn read_registry(registry: Registry<'_>, bar: &ProgressBar) -> Result<Snapshot> {
    let subjects = list_subjects(registry).await?;
    start_phase(bar, "reading subjects", subjects.len());
    let mut snapshot = Snapshot::default();

    let reads = subjects.iter().map(|it| read_subject(registry, it));
    let mut parts = stream::iter(reads).buffer_unordered(CONCURRENT_SUBJECTS);
    while let Some(part) = parts.next().await {
        let part = part?;
        snapshot.versions.extend(part.versions);
        snapshot.configs.extend(part.configs);
        bar.inc(1);
    }
    read_highest_ids(registry, &mut snapshot).await?;
    for context in snapshot.highest_ids.keys().cloned().collect::<Vec<_>>() {
        read_config(registry, context.scope().map(String::from), &mut snapshot).await?;
    }
    for alias in list_aliases(registry).await? {
        read_config(registry, Some(alias), &mut snapshot).await?;
    }
    Ok(snapshot)
}

/// Records may carry the id of a version that the source has removed or does not show to the caller.
async fn read_highest_ids(registry: Registry<'_>, snapshot: &mut Snapshot) -> Result {
    snapshot.highest_ids.insert(ContextName::DEFAULT, 0);
    for ((subject, _), version) in &snapshot.versions {
        let highest = snapshot
            .highest_ids
            .entry(ContextName::split(subject).0)
            .or_default();
        *highest = version.body.id.unwrap_or(0).max(*highest);
    }
    for (context, highest) in &mut snapshot.highest_ids {
        let query = [flag("fetchMaxId", true), ("subject", context.qualify(""))];
        let schema: Option<Value> = registry
            .get_if_supported(&format!("schemas/ids/{highest}"), &query)
            .await?;
        let reported = schema.and_then(|it| i32::try_from(it["maxId"].as_i64()?).ok());
        *highest = reported.unwrap_or(0).max(*highest);
    }
    Ok(())
}

/// Lists the aliases, which have no versions and so are not among the subjects.
async fn list_aliases(registry: Registry<'_>) -> Result<BTreeSet<String>> {
    let (mut subjects, mut aliases) = (BTreeSet::new(), BTreeSet::new());
    loop {
        let count = subjects.len();
        let query = [
            flag("aliases", true),
            flag("latestOnly", true),
            ("subjectPrefix", ":*:".to_owned()),
            ("offset", count.to_string()),
            ("limit", "100".to_owned()),
        ];
        let page: Option<Vec<Value>> = registry.get_if_supported("schemas", &query).await?;
        for version in page.into_iter().flatten() {
            subjects.insert(version["subject"].to_string());
            aliases.extend(
                version["aliases"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_str)
                    .map(str::to_owned),
            );
        }
        if subjects.len() == count {
            return Ok(aliases);
        }
    }
}

/// Reads a subject's own configuration, or the one that applies to a context.
async fn read_config(
    registry: Registry<'_>,
    subject: Option<String>,
    snapshot: &mut Snapshot,
) -> Result {
    let is_context = subject
        .as_deref()
        .is_none_or(|it| ContextName::split(it).1.is_empty());
    let (path, query) = (
        Setting::LEVEL.path(subject.as_deref())?,
        [flag("defaultToGlobal", is_context)],
    );
    let config = optional(registry.get(&path, &query).await)?;
    snapshot.configs.extend(config.map(|it| (subject, it)));
    Ok(())
}

/// Lists the subjects, including soft-deleted ones. Some registries limit the length of the list, and
/// others ignore `offset`, so the list is complete when a page adds nothing.
async fn list_subjects(registry: Registry<'_>) -> Result<BTreeSet<String>> {
    let mut subjects = BTreeSet::new();
    loop {
        let count = subjects.len();
        let query = [flag("deleted", true), ("offset", count.to_string())];
        let page: Vec<String> = registry.get("subjects", &query).await?;
        subjects.extend(page);
        if subjects.len() == count {
            return Ok(subjects);
        }
    }
}

async fn read_subject(registry: Registry<'_>, subject: &str) -> Result<Snapshot> {
    // In this order, a version that is registered between the requests does not appear deleted.
    let all = registry.versions(subject, true).await?;
    let live = optional(registry.versions(subject, false).await)?;
    let live: BTreeSet<i32> = live.into_iter().flatten().collect();
    let mut part = Snapshot::default();
    for number in all {
        let selector = VersionSelector::Number(number);
        let mut body: SchemaBody = registry.version(subject, selector, true).await?;
        body.version = Some(number);
        let is_deleted = !live.contains(&number);
        body.deleted = is_deleted.then_some(true);
        let version = SourceVersion { body, is_deleted };
        part.versions.insert((subject.to_owned(), number), version);
    }
    read_config(registry, Some(subject.to_owned()), &mut part).await?;
    Ok(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_has_the_default_port_of_its_scheme_and_may_have_a_path() {
        for (text, expected_server, expected_path) in [
            ("https://a", "https://a:443", "/"),
            ("http://[::1]:8081/", "http://[::1]:8081", "/"),
            ("http://a/apis/v7", "http://a:80", "/apis/v7"),
        ] {
            let (server, path) = parse_url(text).unwrap();
            assert_eq!(server.url(), expected_server);
            assert_eq!(path, expected_path);
        }
        for text in ["a:8081", "ftp://a", "", "https://key:hunter2@a"] {
            assert!(!parse_url(text).unwrap_err().text().contains("hunter2"));
        }
    }
}
