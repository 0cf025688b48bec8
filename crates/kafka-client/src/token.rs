//! [`TokenSource`]: gets the bearer token for OAUTHBEARER from a file, or with OAuth's client
//! credentials grant.

use std::time::Duration;

use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{StatusCode, Url};
use trimaran_certificates::{Keystore, crypto_provider};
use trimaran_transport::http_client_builder;

use crate::{ClientError, ConfigError, Properties, tls};

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// Where tokens come from. Every login gets a new one, so none expires in a cache.
pub(crate) enum TokenSource {
    File(String),
    Endpoint(Box<Grant>),
}

/// A token request.
pub(crate) struct Grant {
    http: reqwest::Client,
    url: Url,
    client_id: String,
    secret: String,
    form: String,
}

impl TokenSource {
    /// As in Kafka, settings take precedence over the `options` of the login module, and only the
    /// options name the endpoint's truststore.
    pub(crate) fn new(properties: &Properties, options: &Properties) -> Result<Self, ConfigError> {
        let url = properties.get(URL).and_then(|it| Url::parse(it).ok());
        let url = url.filter(|it| matches!(it.scheme(), "http" | "https" | "file"));
        let url = url.ok_or_else(|| ConfigError::new(URL, "expected an http(s) or file URL"))?;
        if url.scheme() == "file" {
            let path = (url.to_file_path()).map_err(|()| ConfigError::new(URL, "invalid path"))?;
            return Ok(Self::File(path.to_string_lossy().into_owned()));
        }
        let setting = |key: &str, option: &str| {
            let key = format!("sasl.oauthbearer.{key}");
            let missing = || ConfigError::new(&key, format!("set it, or the JAAS option {option}"));
            let value = properties.get(&key).or_else(|| options.get(option));
            value.ok_or_else(missing)
        };
        let encode_header = properties.get("sasl.oauthbearer.header.urlencode");
        let credential = |text: &str| match encode_header {
            Some(it) if it.eq_ignore_ascii_case("true") => form(&[("", text)]).split_off(1),
            _ => text.to_owned(),
        };
        let mut fields = vec![("grant_type", "client_credentials")];
        fields.extend(setting("scope", "scope").ok().map(|it| ("scope", it)));
        Ok(Self::Endpoint(Box::new(Grant {
            client_id: credential(setting("client.credentials.client.id", "clientId")?),
            secret: credential(setting("client.credentials.client.secret", "clientSecret")?),
            form: form(&fields),
            http: http_client(options, None)?,
            url,
        })))
    }

    pub(crate) async fn token(&self) -> Result<String, ClientError> {
        match self {
            Self::Endpoint(grant) => grant.request().await,
            Self::File(path) => match tokio::fs::read_to_string(path).await {
                Ok(token) => Ok(token.trim().to_owned()),
                Err(error) => Err(ClientError::Login(format!("cannot read {path}: {error}"))),
            },
        }
    }
}

impl Grant {
    async fn request(&self) -> Result<String, ClientError> {
        let request = (self.http.post(self.url.clone()))
            .basic_auth(&self.client_id, Some(&self.secret))
            .header(ACCEPT, "application/json")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(self.form.clone());
        let mut response = request.send().await.map_err(unavailable)?;
        let (status, mut body) = (response.status(), Vec::new());
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(ClientError::TokenEndpoint(format!("status {status}")));
        }
        while body.len() <= RESPONSE_BYTES_MAX
            && let Some(chunk) = response.chunk().await.map_err(unavailable)?
        {
            body.extend_from_slice(&chunk);
        }
        let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        match body["access_token"].as_str() {
            Some(token) if status.is_success() => Ok(token.trim().to_owned()),
            _ => Err(ClientError::Login(format!(
                "the token endpoint responded with status {status}: {:.100}",
                body["error"].as_str().unwrap_or("no access_token")
            ))),
        }
    }
}

pub(crate) fn form(fields: &[(&str, &str)]) -> String {
    serde_urlencoded::to_string(fields).expect("pairs of strings can be encoded")
}

/// Returns a client that, like Java's, ignores the proxy variables. It follows no redirect.
pub(crate) fn http_client(
    options: &Properties,
    keystore: Option<Keystore>,
) -> Result<reqwest::Client, ConfigError> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(tls::trusted(options)?);
    let tls = rustls::ClientConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| ConfigError::new("TLS", error))?
        .with_root_certificates(roots);
    let tls = match keystore {
        Some(Keystore { chain, key }) => (tls.with_client_auth_cert(chain, key))
            .map_err(|error| ConfigError::new("ssl.keystore.key", error))?,
        None => tls.with_no_client_auth(),
    };
    let builder = http_client_builder()
        .tls_backend_preconfigured(tls)
        .timeout(TIMEOUT);
    (builder.build()).map_err(|error| ConfigError::new("TLS", error))
}

fn unavailable(error: reqwest::Error) -> ClientError {
    ClientError::TokenEndpoint(root_cause(error))
}

/// Omits the URL, which may hold a secret.
pub(crate) fn root_cause(error: reqwest::Error) -> String {
    trimaran_transport::root_cause(&error.without_url())
}
