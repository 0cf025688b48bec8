//! [`Login`]: how a test client identifies itself to a secured cluster, over HTTP or the Kafka protocol.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use trimaran_api::client::{ClientSecurity, basic_authorization, secure_http_client};

/// The credentials of a client.
#[derive(Debug, Clone)]
pub enum Login {
    /// No credentials.
    None,
    /// A user name and a password, for SASL PLAIN and HTTP Basic.
    Password(String, String),
    /// A token, for SASL OAUTHBEARER and HTTP Bearer.
    Token(String),
    /// A client certificate with its key, in PEM.
    Certificate(String),
}

impl Login {
    /// Returns the login of a user with a password.
    pub fn password(user: &str, password: &str) -> Self {
        Self::Password(user.to_owned(), password.to_owned())
    }

    /// Creates an HTTP client that trusts the authority `ca_pem` and sends these credentials.
    pub fn http_client(&self, ca_pem: &str) -> Result<reqwest::Client> {
        let mut security = ClientSecurity {
            ca_pem: Some(ca_pem.to_owned()),
            ..ClientSecurity::default()
        };
        match self {
            Self::None => {}
            Self::Password(user, password) => {
                security.authorization = Some(basic_authorization(user, password));
            }
            Self::Token(token) => security.authorization = Some(format!("Bearer {token}")),
            Self::Certificate(pem) => security.identity_pem = Some(pem.clone()),
        }
        Ok(secure_http_client(Duration::from_secs(5), &security)?)
    }

    /// Opens a TLS connection to `address`, with the client certificate if this login is one.
    pub async fn connect_tls(&self, address: &str, ca_pem: &str) -> Result<TlsStream<TcpStream>> {
        let certificates = |pem: &str| -> Result<Vec<_>, _> {
            CertificateDer::pem_slice_iter(pem.as_bytes()).collect()
        };
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(certificates(ca_pem)?);
        let builder =
            rustls::ClientConfig::builder_with_provider(trimaran_certificates::crypto_provider())
                .with_safe_default_protocol_versions()?
                .with_root_certificates(roots);
        let config = match self {
            Self::Certificate(pem) => {
                let key = PrivateKeyDer::from_pem_slice(pem.as_bytes())?;
                let key = builder
                    .crypto_provider()
                    .key_provider
                    .load_private_key(key)?;
                // `with_client_auth_cert` would reject an invalid certificate before the node sees it.
                let identity = SingleCertAndKey::from(CertifiedKey::new(certificates(pem)?, key));
                builder.with_client_cert_resolver(Arc::new(identity))
            }
            _ => builder.with_no_client_auth(),
        };
        let (host, _) = address.rsplit_once(':').context("no port")?;
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let name = ServerName::try_from(host.to_owned())?;
        Ok(TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .await?)
    }

    /// Returns the SASL mechanism and the client's only message, if this login uses SASL.
    pub fn sasl_message(&self) -> Option<(&'static str, String)> {
        match self {
            Self::Password(user, password) => Some(("PLAIN", format!("\0{user}\0{password}"))),
            Self::Token(token) => {
                Some(("OAUTHBEARER", format!("n,,\x01auth=Bearer {token}\x01\x01")))
            }
            Self::None | Self::Certificate(_) => None,
        }
    }
}
