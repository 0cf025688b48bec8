//! Connects to the source registry and reads it.
//!
//! The connection is built only from [`SourceOptions`]. It never uses a profile, the connection
//! options or their environment variables, so the source cannot receive the cluster's credentials.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures_util::future::BoxFuture;
use indicatif::ProgressBar;
use reqwest::Url;
use serde_json::Value;
use trimaran_api::rest::registry_snapshot::Snapshot;
use trimaran_api::rpc::CallError;
use trimaran_kafka_client::{ReadMode, RegistryError, RegistryTransport, SourceRegistry};

use super::start_phase;
use crate::connection::{Connection, Credentials, Login, Material, Overrides, ServerAddress};
use crate::failure::{Failure, Result};
use crate::output::{notice, printable};
use crate::schema::registry::subject_segment;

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
        let connection = self.connect(server);
        let transport = SourceConnection {
            connection: connection.map_err(|failure| source_failure(failure.message()))?,
            base_path,
        };
        let mut source = SourceRegistry::new(Box::new(transport), ReadMode::Once);
        start_phase(bar, "reading subjects", 0);
        let show_progress = |done: usize, total: usize| {
            bar.set_length(total as u64);
            bar.set_position(done as u64);
        };
        let result = source.read_all(show_progress).await;
        result.map_err(|error| source_failure(&error.to_string()))?;
        if let Some((name, error)) = source.unreadable.first_key_value() {
            return Err(source_failure(&format!("'{name}': {error}")));
        }
        for context in &source.without_highest_id {
            let warning = format!(
                "warning: the source does not report the highest id of context '{context}', so only the ids up to \
                 the highest copied one are reserved"
            );
            bar.suspend(|| notice(&printable(&warning)));
        }
        let mut snapshot = source.snapshot;
        for version in snapshot.versions.values_mut() {
            version.body.deleted = version.is_deleted.then_some(true);
        }
        Ok(snapshot)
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

fn source_failure(cause: &str) -> Failure {
    let cause = printable(cause);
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

/// Sends the reader's requests with the retries and the credentials of a [`Connection`].
struct SourceConnection {
    connection: Connection,
    /// The path below which the server has the API.
    base_path: String,
}

impl SourceConnection {
    async fn send(
        &self,
        segments: &[&str],
        query: &[(&str, &str)],
    ) -> Result<Vec<u8>, RegistryError> {
        let unsent = |failure: Failure| RegistryError::Network(failure.message().to_owned());
        let mut path = self.base_path.clone();
        for segment in segments {
            path.push('/');
            path.push_str(&subject_segment(segment).map_err(unsent)?);
        }
        let mut arguments = Vec::new();
        for (name, value) in query {
            arguments.push((*name, (*value).to_owned()));
        }
        let response = self
            .connection
            .read::<Value>(&path, &arguments, Duration::ZERO, None);
        match response.await {
            Ok(body) => Ok(body.to_string().into_bytes()),
            Err(error) => Err(match &error.cause {
                CallError::Refused(refusal) => RegistryError::Explained {
                    status: refusal.status.as_u16(),
                    message: refusal.body.message.clone(),
                },
                CallError::Unreadable { .. } => RegistryError::Malformed,
                _ => unsent(Failure::from_read_error(&error)),
            }),
        }
    }
}

impl RegistryTransport for SourceConnection {
    fn get<'a>(
        &'a self,
        path: &'a [&'a str],
        query: &'a [(&'a str, &'a str)],
    ) -> BoxFuture<'a, Result<Vec<u8>, RegistryError>> {
        Box::pin(self.send(path, query))
    }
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
