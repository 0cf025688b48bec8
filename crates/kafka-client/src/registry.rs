//! [`RegistryClient`]: reads a server that has Confluent's Schema Registry API.

use std::time::Duration;

use futures_util::future::BoxFuture;
use reqwest::Url;
use reqwest::header::ACCEPT;

use crate::token::{form, http_client, root_cause};
use crate::{ConfigError, Properties, tls};

/// The prefix that separates the registry's settings from those for Kafka.
const PREFIX: &str = "schema.registry.";
const USER_INFO: &str = "basic.auth.user.info";
const TOKEN: &str = "bearer.auth.token";
/// The TLS settings. None of them names a file.
const TLS_SETTINGS: [&str; 4] = [
    "ssl.truststore.certificates",
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
    "ssl.key.password",
];
const TIMEOUT: Duration = Duration::from_secs(8);
const RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Why a request failed. [`RegistryClient`] quotes no response, which could repeat the login.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RegistryError {
    /// The connection failed or timed out.
    #[error("no response: {0}")]
    Network(String),
    /// The status is not 200.
    #[error("the server responded with status {0}{remedy}", remedy = remedy(*.0))]
    Status(u16),
    /// The status is not 200, and the transport may show the server's explanation to the login's owner.
    #[error("{message} (status {status})")]
    Explained {
        /// The HTTP status.
        status: u16,
        /// The message in the response.
        message: String,
    },
    /// The response exceeds a limit.
    #[error("the response is too large")]
    TooLarge,
    /// The response is not what the API specifies.
    #[error("the response does not follow the Schema Registry API")]
    Malformed,
}

impl RegistryError {
    pub(crate) const fn status(&self) -> Option<u16> {
        match self {
            Self::Status(status) | Self::Explained { status, .. } => Some(*status),
            Self::Network(_) | Self::TooLarge | Self::Malformed => None,
        }
    }
}

const fn remedy(status: u16) -> &'static str {
    match status {
        300..=399 => "; redirects are not followed, so give the final URL",
        401 => "; check basic.auth.user.info or bearer.auth.token",
        403 => "; the login must be allowed to read all subjects and their configuration",
        _ => "",
    }
}

/// Sends requests to a schema registry.
pub trait RegistryTransport: Send + Sync {
    /// Sends a `GET` for the path with these segments, and returns the body of a successful response.
    fn get<'a>(
        &'a self,
        path: &'a [&'a str],
        query: &'a [(&'a str, &'a str)],
    ) -> BoxFuture<'a, Result<Vec<u8>, RegistryError>>;
}

enum Login {
    None,
    Basic { user: String, password: String },
    Bearer(String),
}

/// A client for one registry. It has no `Debug` output, because it holds the login.
pub struct RegistryClient {
    http: reqwest::Client,
    /// The URL without a final slash.
    url: String,
    login: Login,
}

impl RegistryClient {
    /// Returns the URL without a final slash.
    ///
    /// # Errors
    /// Fails if the URL is invalid, or has a part that could hold a secret. The error does not repeat it.
    pub fn parse_url(text: &str) -> Result<String, ConfigError> {
        match Url::parse(text) {
            Ok(url)
                if matches!(url.scheme(), "http" | "https")
                    && !text.contains(['@', '?', '#', ',']) =>
            {
                Ok(url.as_str().trim_end_matches('/').to_owned())
            }
            _ => Err(ConfigError::new(
                "the URL of the schema registry",
                format!(
                    "expected http(s)://host[:port][/path]; put a login into the setting {USER_INFO} or {TOKEN}"
                ),
            )),
        }
    }

    /// Validates the URL and the settings. This function blocks to load the system's trust store.
    ///
    /// # Errors
    /// Fails if the URL could hold a secret, or if a setting is invalid.
    pub fn new(url: &str, properties: &Properties) -> Result<Self, ConfigError> {
        let url = Self::parse_url(url)?;
        let prefixed = |key: &str| properties.get(&format!("{PREFIX}{key}"));
        let mut stores = Properties::default();
        for key in TLS_SETTINGS {
            stores.set(key, prefixed(key).unwrap_or_default());
        }
        let http = tls::keystore(&stores).and_then(|keystore| http_client(&stores, keystore));
        let http =
            http.map_err(|it| ConfigError::new(&format!("{PREFIX}{}", it.subject), it.cause))?;
        let setting = |key| prefixed(key).or_else(|| properties.get(key));
        let login = match (
            setting(USER_INFO).map(|it| it.split_once(':')),
            setting(TOKEN),
        ) {
            (None, None) => Login::None,
            (None, Some(token)) => Login::Bearer(token.to_owned()),
            (Some(Some((user, password))), None) => Login::Basic {
                user: user.to_owned(),
                password: password.to_owned(),
            },
            (Some(None), None) => {
                return Err(ConfigError::new(USER_INFO, "expected USER:PASSWORD"));
            }
            (Some(_), Some(_)) => {
                return Err(ConfigError::new(
                    TOKEN,
                    format!("set either it or {USER_INFO}"),
                ));
            }
        };
        Ok(Self { http, url, login })
    }

    /// Fails unless a response with status 200 and at most 16 MiB arrives within 8 seconds.
    async fn send(&self, path: &[&str], query: &[(&str, &str)]) -> Result<Vec<u8>, RegistryError> {
        let mut url = self.url.clone();
        for segment in path {
            // A URL cannot have these segments, so they get the qualifier of the default context.
            url += if matches!(*segment, "." | "..") {
                "/:.:"
            } else {
                "/"
            };
            url += &form(&[("", segment)])[1..].replace('+', "%20");
        }
        let request = (self.http.get(format!("{url}?{}", form(query))))
            .timeout(TIMEOUT)
            .header(ACCEPT, "application/vnd.schemaregistry.v1+json")
            // Without this header, Confluent's registry may omit newer fields, such as `guid`.
            .header("Confluent-Accept-Unknown-Properties", "true");
        let request = match &self.login {
            Login::None => request,
            Login::Basic { user, password } => request.basic_auth(user, Some(password)),
            Login::Bearer(token) => request.bearer_auth(token),
        };
        let network = |error| RegistryError::Network(root_cause(error));
        let mut response = request.send().await.map_err(network)?;
        let mut body = Vec::new();
        // Reading the body of an error too keeps the connection usable.
        while let Some(chunk) = response.chunk().await.map_err(network)? {
            if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(RegistryError::TooLarge);
            }
            body.extend_from_slice(&chunk);
        }
        match response.status().as_u16() {
            200 => Ok(body),
            status => Err(RegistryError::Status(status)),
        }
    }
}

impl RegistryTransport for RegistryClient {
    fn get<'a>(
        &'a self,
        path: &'a [&'a str],
        query: &'a [(&'a str, &'a str)],
    ) -> BoxFuture<'a, Result<Vec<u8>, RegistryError>> {
        Box::pin(self.send(path, query))
    }
}
