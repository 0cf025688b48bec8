//! Reads the keystore and the truststore, checks them, and builds the rustls configurations.
//!
//! Sessions are never resumed. Every connection therefore verifies its certificate against the
//! current truststore and the current time.

use std::fmt::Display;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use trimaran_certificates::{
    CertificateError, CertificateInfo, ClientVerifier, Keystore, NodeName, check_end_entity,
    check_validity, crypto_provider, read_truststore,
};
use trimaran_security::NodeTrust;

use super::failure::describe_certificate_error;
use super::node_verifier::{AnyNodeVerifier, NodeVerifier};
use super::settings::{Hidden, Source};
use super::{ClientAuth, TlsSettings};

/// Why the keystore or the truststore of a listener cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// The key or the certificate chain is unusable.
    #[error("cannot use the keystore {location}: {cause}")]
    Keystore {
        /// The file, or the settings that hold the text.
        location: String,
        /// The cause and the remedy.
        cause: String,
    },
    /// The trusted certificates are unusable.
    #[error("cannot use the truststore {location}: {cause}")]
    Truststore {
        /// The file, or the setting that holds the text.
        location: String,
        /// The cause and the remedy.
        cause: String,
    },
    /// Certificates must be verified, but no truststore is configured.
    #[error(
        "a truststore is required to verify the certificates of {0}; set ssl.truststore.location \
         to the certificate of the CA"
    )]
    TruststoreMissing(&'static str),
}

impl TlsError {
    fn keystore(source: &Source, cause: impl Display) -> Self {
        let (location, cause) = (source.to_string(), cause.to_string());
        Self::Keystore { location, cause }
    }

    fn truststore(source: &Source, cause: impl Display) -> Self {
        let (location, cause) = (source.to_string(), cause.to_string());
        Self::Truststore { location, cause }
    }
}

/// The owner of a keystore, which determines the checks of its own and of other certificates.
pub(super) enum Holder {
    ClientListener,
    /// A node whose certificate must name it.
    NamedNode(NodeName),
    /// A node with an ordinary certificate.
    AnyNode(NodeTrust),
}

/// The bytes of both stores at one time.
#[derive(PartialEq, Eq)]
pub(super) struct StoreContents {
    keystore: Vec<u8>,
    /// Empty if no truststore is configured.
    truststore: Vec<u8>,
}

impl StoreContents {
    /// Reads the files. This function blocks.
    pub(super) fn read(settings: &TlsSettings) -> Result<Self, TlsError> {
        let read = |source: &Source| match source {
            Source::File(path) => std::fs::read(path),
            Source::Inline { pem, .. } => Ok(pem.0.clone().into_bytes()),
        };
        let source = &settings.keystore;
        let mut keystore = read(source).map_err(|error| TlsError::keystore(source, error))?;
        if let Some(source) = &settings.key_file {
            keystore.push(b'\n');
            keystore.extend(read(source).map_err(|error| TlsError::keystore(source, error))?);
        }
        let truststore = match &settings.truststore {
            Some(source) => read(source).map_err(|error| TlsError::truststore(source, error))?,
            None => Vec::new(),
        };
        Ok(Self {
            keystore,
            truststore,
        })
    }

    /// Describes the first certificate of the keystore.
    pub(super) fn certificate(&self, settings: &TlsSettings) -> Result<CertificateInfo, TlsError> {
        match load_keystore(settings, false, &self.keystore, &crypto_provider()) {
            Ok((_, certificate)) => Ok(certificate),
            Err(error) => Err(TlsError::keystore(&settings.keystore, error)),
        }
    }
}

/// The configurations that were built from one version of the stores.
pub(super) struct LoadedStores {
    pub(super) contents: StoreContents,
    pub(super) certificate: CertificateInfo,
    pub(super) authorities: Vec<CertificateInfo>,
    pub(super) server: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
}

impl LoadedStores {
    /// Checks the stores and builds the configurations.
    pub(super) fn build(
        settings: &TlsSettings,
        holder: &Holder,
        contents: StoreContents,
    ) -> Result<Self, TlsError> {
        let provider = provider_for(settings);
        let keystore_error = |cause: &dyn Display| TlsError::keystore(&settings.keystore, cause);
        let is_named = matches!(holder, Holder::NamedNode(_));
        let (key, certificate) = load_keystore(settings, is_named, &contents.keystore, &provider)
            .map_err(|error| keystore_error(&error))?;
        let truststore_error = |error| {
            TlsError::truststore(
                settings.truststore.as_ref().unwrap_or(&settings.keystore),
                error,
            )
        };
        let trusted = settings.truststore.as_ref().map(|_| {
            read_truststore(
                &contents.truststore,
                exposed(settings.truststore_password.as_ref()),
            )
        });
        let trusted = trusted
            .transpose()
            .map_err(truststore_error)?
            .unwrap_or_default();
        let (roots, mut authorities) = load_truststore(&trusted).map_err(truststore_error)?;
        // Clients reject the chain as soon as one of its issuers has expired.
        authorities.extend(
            key.cert[1..]
                .iter()
                .flat_map(|it| CertificateInfo::from_der(it)),
        );
        let strict = client_verifier(settings.client_auth, holder, &roots, &provider)?;
        let (clients, servers) =
            verifiers(holder, strict, roots, &trusted).map_err(truststore_error)?;
        if let Holder::NamedNode(own) = holder {
            check_node_name(&certificate, *own).map_err(|cause| keystore_error(&cause))?;
        }
        if !matches!(holder, Holder::ClientListener) {
            check_node_chain(&key.cert, &*servers, &*clients).map_err(|it| keystore_error(&it))?;
        }
        let key = Arc::new(SingleCertAndKey::from(key));
        let versions_supported = "the settings have a suite for each version";
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&settings.versions)
            .expect(versions_supported)
            .with_client_cert_verifier(clients)
            .with_cert_resolver(Arc::<SingleCertAndKey>::clone(&key));
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        server.ignore_client_order = settings.cipher_suites.is_some();
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&settings.versions)
            .expect(versions_supported)
            .dangerous()
            .with_custom_certificate_verifier(servers)
            .with_client_cert_resolver(key);
        client.resumption = Resumption::disabled();
        Ok(Self {
            contents,
            certificate,
            authorities,
            server: Arc::new(server),
            client: Arc::new(client),
        })
    }
}

fn provider_for(settings: &TlsSettings) -> Arc<CryptoProvider> {
    let mut provider = crypto_provider();
    if let Some(suites) = &settings.cipher_suites {
        Arc::make_mut(&mut provider)
            .cipher_suites
            .clone_from(suites);
    }
    provider
}

fn exposed(password: Option<&Hidden>) -> Option<&str> {
    password.map(|it| it.0.as_str())
}

fn load_keystore(
    settings: &TlsSettings,
    is_node: bool,
    content: &[u8],
    provider: &CryptoProvider,
) -> Result<(CertifiedKey, CertificateInfo), CertificateError> {
    let Keystore { chain, key } = Keystore::read(
        content,
        exposed(settings.keystore_password.as_ref()),
        exposed(settings.key_password.as_ref()),
    )?;
    // Clients apply their own rules to the form of a certificate.
    let certificate = match is_node {
        true => check_end_entity(&chain[0], SystemTime::now())?,
        false => check_validity(CertificateInfo::from_der(&chain[0])?, SystemTime::now())?,
    };
    let key = provider
        .key_provider
        .load_private_key(key)
        .map_err(|_| CertificateError::UnsupportedKey)?;
    Ok((CertifiedKey::new(chain, key), certificate))
}

fn load_truststore(
    trusted: &[CertificateDer<'_>],
) -> Result<(Arc<RootCertStore>, Vec<CertificateInfo>), CertificateError> {
    let (mut roots, mut authorities) = (RootCertStore::empty(), Vec::new());
    for der in trusted {
        authorities.push(CertificateInfo::from_der(der)?);
        let added = roots.add(der.clone());
        added.map_err(|error| CertificateError::Malformed(error.to_string()))?;
    }
    Ok((Arc::new(roots), authorities))
}

fn client_verifier(
    client_auth: ClientAuth,
    holder: &Holder,
    roots: &Arc<RootCertStore>,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let builder =
        WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), Arc::clone(provider));
    let (builder, holders) = match (holder, client_auth) {
        (Holder::ClientListener, ClientAuth::None) => {
            return Ok(WebPkiClientVerifier::no_client_auth());
        }
        (Holder::ClientListener, ClientAuth::Requested) => {
            (builder.allow_unauthenticated(), "clients")
        }
        (Holder::ClientListener, ClientAuth::Required) => (builder, "clients"),
        // Health checks have no certificate, so the routes of a node decide which callers need one.
        _ => (builder.allow_unauthenticated(), "other nodes"),
    };
    // Without revocation lists, the only possible error is an empty truststore.
    let verifier = builder.build();
    verifier.map_err(|_| TlsError::TruststoreMissing(holders))
}

type Verifiers = (Arc<dyn ClientCertVerifier>, Arc<dyn ServerCertVerifier>);

/// Returns the verifiers of clients and of servers. Only the certificates that name nodes must satisfy
/// `strict`; all others may be in any form that Java accepts.
fn verifiers(
    holder: &Holder,
    strict: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
    trusted: &[CertificateDer<'_>],
) -> Result<Verifiers, CertificateError> {
    let algorithms = crypto_provider().signature_verification_algorithms;
    let servers = Arc::new(NodeVerifier { roots, algorithms });
    Ok(match holder {
        Holder::NamedNode(_) => (strict, servers),
        Holder::ClientListener => (Arc::new(ClientVerifier::new(strict, trusted)?), servers),
        Holder::AnyNode(_) => {
            let nodes = Arc::new(ClientVerifier::for_nodes(strict, trusted)?);
            (Arc::clone(&nodes) as _, Arc::new(AnyNodeVerifier(nodes)))
        }
    })
}

fn check_node_name(certificate: &CertificateInfo, own: NodeName) -> Result<(), String> {
    if certificate.nodes.contains(&own) {
        return Ok(());
    }
    Err(format!(
        "this node is {own}, but the certificate belongs to {}; it needs the URI subject \
         alternative name {}, which 'trimaran certs create-node {own}' adds",
        certificate.holder(),
        own.uri()
    ))
}

/// Checks that a node with the same truststore accepts `chain` at both ends of a connection.
fn check_node_chain(
    chain: &[CertificateDer<'static>],
    servers: &dyn ServerCertVerifier,
    clients: &dyn ClientCertVerifier,
) -> Result<(), String> {
    let (first, intermediates) = chain.split_first().ok_or("the chain is empty")?;
    let now = UnixTime::now();
    let any_host = ServerName::from(Ipv4Addr::LOCALHOST);
    let verified = servers.verify_server_cert(first, intermediates, &any_host, &[], now);
    match verified.and_then(|_| clients.verify_client_cert(first, intermediates, now)) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InvalidCertificate(error)) => Err(format!(
            "other nodes would reject the certificate, because it {}",
            describe_certificate_error(&error)
        )),
        Err(error) => Err(error.to_string()),
    }
}
