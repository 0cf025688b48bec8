//! TLS with Kafka's `ssl.*` settings.
//!
//! OpenSSL verifies brokers, because it accepts what Java does and rustls does not: version 1
//! certificates, certificates that are trusted themselves, and a host name in the common name.

use std::io;
use std::pin::Pin;

use openssl::error::ErrorStack;
use openssl::pkey::PKey;
use openssl::ssl::{
    Ssl, SslContext, SslContextBuilder, SslMethod, SslMode, SslVerifyMode, SslVersion,
};
use openssl::x509::verify::X509VerifyFlags;
use openssl::x509::{X509, X509VerifyResult};
use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;
use tokio_openssl::SslStream;
use trimaran_certificates::{Keystore, read_truststore};

use crate::{ClientError, ConfigError, Endpoint, Properties};

const IDENTIFICATION: &str = "ssl.endpoint.identification.algorithm";

/// The trusted certificates, and the client's own.
pub(crate) struct Tls {
    context: SslContext,
    verifies_host: bool,
}

impl Tls {
    pub(crate) fn new(properties: &Properties) -> Result<Self, ConfigError> {
        let verifies_host = match properties.get(IDENTIFICATION) {
            Some(value) if value.eq_ignore_ascii_case("https") => true,
            Some(_) => return Err(ConfigError::new(IDENTIFICATION, "use https, or no value")),
            None => !properties.0.contains_key(IDENTIFICATION),
        };
        let context = build_context(&trusted(properties)?, keystore(properties)?);
        Ok(Self {
            context: context.map_err(|error| ConfigError::new("the TLS stores", error))?,
            verifies_host,
        })
    }

    /// Runs the handshake, and verifies the broker's certificate.
    pub(crate) async fn connect(
        &self,
        socket: TcpStream,
        endpoint: &Endpoint,
    ) -> Result<SslStream<TcpStream>, ClientError> {
        let failed = |cause: String| ClientError::Tls(endpoint.clone(), cause);
        let stream = self.session(&endpoint.host);
        let stream = stream.and_then(|session| SslStream::new(session, socket));
        let mut stream = stream.map_err(|error| failed(error.to_string()))?;
        let Err(error) = Pin::new(&mut stream).connect().await else {
            return Ok(stream);
        };
        Err(match stream.ssl().verify_result() {
            X509VerifyResult::OK => classify(endpoint, &io::Error::other(error)),
            cause => failed(format!(
                "{cause}; check ssl.truststore.location and {IDENTIFICATION}"
            )),
        })
    }

    fn session(&self, host: &str) -> Result<Ssl, ErrorStack> {
        let mut session = Ssl::new(&self.context)?;
        let ip = host.parse().ok();
        if ip.is_none() {
            session.set_hostname(host)?;
        }
        match (self.verifies_host, ip) {
            (false, _) => {}
            (true, Some(ip)) => session.param_mut().set_ip(ip)?,
            (true, None) => session.param_mut().set_host(host)?,
        }
        Ok(session)
    }
}

/// Separates the broker's alerts from faults of the network. In TLS 1.3, the rejection of a client
/// certificate arrives only with the first read.
pub(crate) fn classify(endpoint: &Endpoint, error: &io::Error) -> ClientError {
    let tls = (error.get_ref()).and_then(|it| it.downcast_ref::<openssl::ssl::Error>());
    let causes = tls.and_then(|it| it.ssl_error()).map(ErrorStack::errors);
    let mut reasons = causes.into_iter().flatten().filter_map(|it| it.reason());
    match reasons.find(|it| it.contains("alert")) {
        Some(alert) => ClientError::Tls(
            endpoint.clone(),
            format!("the broker sent '{alert}'; check ssl.keystore.location"),
        ),
        None if error.kind() == io::ErrorKind::UnexpectedEof => ClientError::Network(
            endpoint.clone(),
            "the connection was closed; the broker is not ready, or needs another security.protocol"
                .to_owned(),
        ),
        None => ClientError::Network(endpoint.clone(), error.to_string()),
    }
}

fn build_context(
    trusted: &[CertificateDer<'_>],
    keystore: Option<Keystore>,
) -> Result<SslContext, ErrorStack> {
    let mut context = SslContextBuilder::new(SslMethod::tls_client())?;
    context.set_min_proto_version(Some(SslVersion::TLS1_2))?;
    // An asynchronous write may be repeated with another buffer.
    context.set_mode(SslMode::ACCEPT_MOVING_WRITE_BUFFER | SslMode::ENABLE_PARTIAL_WRITE);
    context.set_verify(SslVerifyMode::PEER);
    let rules = context.verify_param_mut();
    rules.set_flags(X509VerifyFlags::PARTIAL_CHAIN)?;
    for certificate in trusted {
        let certificate = X509::from_der(certificate)?;
        context.cert_store_mut().add_cert(certificate)?;
    }
    if let Some(Keystore { chain, key }) = keystore {
        let (own, key) = (
            X509::from_der(&chain[0])?,
            PKey::private_key_from_der(key.secret_der())?,
        );
        context.set_certificate(&own)?;
        context.set_private_key(&key)?;
        for issuer in &chain[1..] {
            context.add_extra_chain_cert(X509::from_der(issuer)?)?;
        }
    }
    Ok(context.build())
}

/// Returns the certificates of the truststore, or else those of the system.
pub(crate) fn trusted(
    properties: &Properties,
) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    Ok(truststore(properties)?.unwrap_or_else(|| rustls_native_certs::load_native_certs().certs))
}

fn truststore(
    properties: &Properties,
) -> Result<Option<Vec<CertificateDer<'static>>>, ConfigError> {
    let inline = ["ssl.truststore.certificates"];
    let Some((source, content)) = store(properties, "ssl.truststore.location", &inline)? else {
        return Ok(None);
    };
    read_truststore(&content, properties.get("ssl.truststore.password"))
        .map(Some)
        .map_err(|error| ConfigError::new(source, error))
}

pub(crate) fn keystore(properties: &Properties) -> Result<Option<Keystore>, ConfigError> {
    let inline = ["ssl.keystore.key", "ssl.keystore.certificate.chain"];
    let Some((source, content)) = store(properties, "ssl.keystore.location", &inline)? else {
        return Ok(None);
    };
    let [store, key] = ["ssl.keystore.password", "ssl.key.password"].map(|it| properties.get(it));
    let keystore = Keystore::read(&content, store, key);
    (keystore.map(Some)).map_err(|error| ConfigError::new(source, error))
}

/// Replaces the stores whose settings start with `prefix` with unencrypted PEM text.
pub(crate) fn inline_stores(properties: &mut Properties, prefix: &str) -> Result<(), ConfigError> {
    let mut stores = Properties::default();
    properties.0.retain(|key, value| {
        let is_store = |key: &&str| {
            ["ssl.truststore.", "ssl.keystore.", "ssl.key.password"]
                .iter()
                .any(|it| key.starts_with(it))
        };
        let key = key.strip_prefix(prefix).filter(is_store);
        key.map(|key| stores.set(key, value)).is_none()
    });
    let mut set = |key: &str, pem: Result<Vec<u8>, ErrorStack>| {
        let key = format!("{prefix}{key}");
        let pem = pem.map_err(|error| ConfigError::new(&key, error))?;
        properties.set(&key, &String::from_utf8_lossy(&pem));
        Ok(())
    };
    if let Some(certificates) = truststore(&stores)? {
        set("ssl.truststore.certificates", to_pem(&certificates))?;
    }
    if let Some(Keystore { chain, key }) = keystore(&stores)? {
        let key = PKey::private_key_from_der(key.secret_der());
        set(
            "ssl.keystore.key",
            key.and_then(|it| it.private_key_to_pem_pkcs8()),
        )?;
        set("ssl.keystore.certificate.chain", to_pem(&chain))?;
    }
    Ok(())
}

fn to_pem(certificates: &[CertificateDer<'_>]) -> Result<Vec<u8>, ErrorStack> {
    let sections = certificates.iter().map(|it| X509::from_der(it)?.to_pem());
    Ok(sections.collect::<Result<Vec<_>, _>>()?.concat())
}

/// Returns the file or the setting that holds a store, and its content.
fn store<'a>(
    properties: &'a Properties,
    location: &str,
    inline: &[&'a str],
) -> Result<Option<(&'a str, Vec<u8>)>, ConfigError> {
    if let Some(path) = properties.get(location) {
        let content = std::fs::read(path).map_err(|error| ConfigError::new(path, error))?;
        return Ok(Some((path, content)));
    }
    let parts: Vec<_> = inline.iter().filter_map(|it| properties.get(it)).collect();
    Ok((!parts.is_empty()).then(|| (inline[0], parts.join("\n").into_bytes())))
}
