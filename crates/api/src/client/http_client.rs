//! Builds the HTTP client of the CLI and the tests.

use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{Certificate, Client, ClientBuilder, Identity};
use trimaran_transport::{http_client_builder, root_cause};

/// The certificate authorities that a client trusts, and the credentials that it presents.
#[derive(Clone, Default)]
pub struct ClientSecurity {
    /// The trusted CA certificates, in PEM format.
    pub ca_pem: Option<String>,
    /// Whether to trust the system's CAs if `ca_pem` is not set. Loading them takes time.
    pub system_roots: bool,
    /// The client's unencrypted private key and certificate chain, in PEM format.
    pub identity_pem: Option<String>,
    /// The `Authorization` header of every request, whatever its destination.
    pub authorization: Option<String>,
}

impl fmt::Debug for ClientSecurity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("ClientSecurity")
            .field("has_ca", &self.ca_pem.is_some())
            .field("system_roots", &self.system_roots)
            .field("has_identity", &self.identity_pem.is_some())
            .field("has_authorization", &self.authorization.is_some())
            .finish()
    }
}

/// The reason why [`secure_http_client`] failed. It never contains a credential.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// `ca_pem` is not usable.
    #[error("it contains no certificate in PEM format")]
    Authority,
    /// `identity_pem` is not usable.
    #[error("it must contain an unencrypted private key and its certificate, in PEM format")]
    Identity,
    /// `authorization` is not a valid header value.
    #[error("it contains a line break or another control character")]
    Authorization,
    /// A certificate or key is invalid, or the system lacks the resources for the client.
    #[error("{0}")]
    Build(String),
}

/// Returns the `Authorization` value for HTTP Basic authentication.
pub fn basic_authorization(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

/// Creates a client for plaintext requests to nodes. It uses no proxy, follows no redirects, closes
/// idle connections soon, and trusts no certificate.
///
/// A peer that was killed and restarted leaves dead connections in the pool. The short idle timeout
/// and the caller's retries keep them from hiding the new process.
///
/// # Errors
/// Fails if the system lacks the resources for the client.
pub fn http_client(connect_timeout: Duration) -> Result<Client, reqwest::Error> {
    builder(connect_timeout).tls_certs_only([]).build()
}

/// Creates a client like [`http_client`] that also uses TLS and credentials.
///
/// # Errors
/// Fails if a part of `security` is invalid.
pub fn secure_http_client(
    connect_timeout: Duration,
    security: &ClientSecurity,
) -> Result<Client, ClientError> {
    let with_credentials = || add_credentials(builder(connect_timeout), security);
    let mut authorities = Vec::new();
    if let Some(pem) = &security.ca_pem {
        authorities = Certificate::from_pem_bundle(pem.as_bytes()).unwrap_or_default();
        if authorities.is_empty() {
            return Err(ClientError::Authority);
        }
    } else if security.system_roots
        // On a system without certificates, the client below reports each server as untrusted.
        && let Ok(client) = with_credentials()?.build()
    {
        return Ok(client);
    }
    let client = with_credentials()?.tls_certs_only(authorities).build();
    client.map_err(|error| ClientError::Build(root_cause(&error)))
}

fn add_credentials(
    mut builder: ClientBuilder,
    security: &ClientSecurity,
) -> Result<ClientBuilder, ClientError> {
    if let Some(pem) = &security.identity_pem {
        let identity = Identity::from_pem(pem.as_bytes()).map_err(|_| ClientError::Identity)?;
        builder = builder.identity(identity);
    }
    if let Some(text) = &security.authorization {
        let mut value = HeaderValue::from_str(text).map_err(|_| ClientError::Authorization)?;
        value.set_sensitive(true);
        builder = builder.default_headers(HeaderMap::from_iter([(AUTHORIZATION, value)]));
    }
    Ok(builder)
}

fn builder(connect_timeout: Duration) -> ClientBuilder {
    http_client_builder()
        .connect_timeout(connect_timeout)
        .tcp_nodelay(true)
        .tcp_keepalive(Duration::from_secs(10))
        .pool_idle_timeout(Duration::from_secs(20))
        .pool_max_idle_per_host(64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(1);

    #[test]
    fn basic_authorization_matches_rfc_7617() {
        let value = basic_authorization("Aladdin", "open sesame");
        assert_eq!(value, "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
    }

    #[test]
    fn error_identifies_the_invalid_part() {
        let error = |change: fn(&mut ClientSecurity)| {
            let mut security = ClientSecurity::default();
            change(&mut security);
            secure_http_client(TIMEOUT, &security).unwrap_err()
        };
        assert_eq!(
            error(|it| it.ca_pem = Some("text".to_owned())),
            ClientError::Authority
        );
        assert_eq!(
            error(|it| it.identity_pem = Some("text".to_owned())),
            ClientError::Identity
        );
        assert_eq!(
            error(|it| it.authorization = Some("Bearer a\nb".to_owned())),
            ClientError::Authorization
        );
    }

    #[test]
    fn debug_output_contains_no_credential() {
        let security = ClientSecurity {
            authorization: Some("Bearer hunter2".to_owned()),
            ..ClientSecurity::default()
        };
        let client = secure_http_client(TIMEOUT, &security).unwrap();
        assert!(!format!("{security:?} {client:?}").contains("hunter2"));
    }
}
