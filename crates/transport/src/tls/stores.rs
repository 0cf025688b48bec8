//! Reads the keystore and the truststore, checks them, and builds the rustls configurations.
//!
//! Sessions are never resumed. Every connection therefore verifies its certificate against the
//! current truststore and the current time.

use std::fmt::Display;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use trimaran_certificates::{
    CertificateError, CertificateInfo, ClientVerifier, Keystore, NodeName, check_end_entity,
    check_validity, crypto_provider, read_truststore,
};

use super::failure::describe_certificate_error;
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
    /// Checks the stores and builds the configurations, for the node `own` or for a client listener.
    pub(super) fn build(
        settings: &TlsSettings,
        own: Option<NodeName>,
        contents: StoreContents,
    ) -> Result<Self, TlsError> {
        let provider = crypto_provider();
        let keystore_error = |cause: &dyn Display| TlsError::keystore(&settings.keystore, cause);
        let (key, certificate) =
            load_keystore(settings, own.is_some(), &contents.keystore, &provider)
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
        let mut clients = client_verifier(settings.client_auth, own, &roots, &provider)?;
        if own.is_none() {
            clients = Arc::new(ClientVerifier::new(clients, &trusted).map_err(truststore_error)?);
        }
        let algorithms = provider.signature_verification_algorithms;
        let servers = NodeVerifier { roots, algorithms };
        if let Some(own) = own {
            check_node_name(&certificate, own)
                .and_then(|()| check_node_chain(&key.cert, &servers, &*clients))
                .map_err(|cause| keystore_error(&cause))?;
        }
        let key = Arc::new(SingleCertAndKey::from(key));
        let versions_supported = "the provider supports TLS 1.2 and 1.3";
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&settings.versions)
            .expect(versions_supported)
            .with_client_cert_verifier(clients)
            .with_cert_resolver(Arc::<SingleCertAndKey>::clone(&key));
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&settings.versions)
            .expect(versions_supported)
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(servers))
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
    own: Option<NodeName>,
    roots: &Arc<RootCertStore>,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let builder =
        WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), Arc::clone(provider));
    let (builder, holders) = match (own, client_auth) {
        // Health checks have no certificate, so the routes of a node decide which callers need one.
        (Some(_), _) => (builder.allow_unauthenticated(), "other nodes"),
        (None, ClientAuth::None) => return Ok(WebPkiClientVerifier::no_client_auth()),
        (None, ClientAuth::Requested) => (builder.allow_unauthenticated(), "clients"),
        (None, ClientAuth::Required) => (builder, "clients"),
    };
    // Without revocation lists, the only possible error is an empty truststore.
    let verifier = builder.build();
    verifier.map_err(|_| TlsError::TruststoreMissing(holders))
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
    servers: &NodeVerifier,
    clients: &dyn ClientCertVerifier,
) -> Result<(), String> {
    let (first, intermediates) = chain.split_first().ok_or("the chain is empty")?;
    let now = UnixTime::now();
    let verified = servers.verify_chain(first, intermediates, now);
    match verified.and_then(|()| clients.verify_client_cert(first, intermediates, now)) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InvalidCertificate(error)) => Err(format!(
            "other nodes would reject the certificate, because it {}",
            describe_certificate_error(&error)
        )),
        Err(error) => Err(error.to_string()),
    }
}

/// Verifies the chain of another node, but not its host name. The dialer checks the node's name
/// after the handshake instead, before it sends any data.
#[derive(Debug)]
struct NodeVerifier {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl NodeVerifier {
    fn verify_chain(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        rustls::client::verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(end_entity)?,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        )
    }
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.verify_chain(end_entity, intermediates, now)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
