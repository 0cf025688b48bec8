//! [`Authority`]: a certificate authority that issues node and client certificates.
//!
//! All new keys are ECDSA P-256. The certificates have key identifiers and key usages, which
//! OpenSSL's strict mode requires.

use std::fmt;
use std::net::IpAddr;
use std::ops::Range;
use std::time::SystemTime;

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use rustls::pki_types::{CertificateDer, DnsName};

use crate::foreign_issuer::{verify_issued, with_issuer_name};
use crate::signing_key::read_signing_key;
use crate::subject::format_name;
use crate::validity::to_date_time;
use crate::{CertificateError, NodeName, info, read_certificates};

/// A new certificate and its private key.
#[derive(Clone)]
pub struct Issued {
    /// The certificate, followed by the issuer's chain if the issuer is not a root.
    pub certificate_pem: String,
    /// The unencrypted PKCS#8 key.
    pub key_pem: String,
}

impl Issued {
    /// Returns the content of a keystore: the key and the chain.
    pub fn keystore_pem(&self) -> String {
        format!("{}{}", self.key_pem, self.certificate_pem)
    }
}

/// Omits the key.
impl fmt::Debug for Issued {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Issued").finish_non_exhaustive()
    }
}

/// A CA certificate with its private key.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate_pem: String,
    is_root: bool,
    /// The certificate of a CA that another tool may have created.
    loaded: Option<CertificateDer<'static>>,
}

/// Omits the key.
impl fmt::Debug for Authority {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Authority").finish_non_exhaustive()
    }
}

impl Authority {
    /// Creates a root CA with the common name `name`.
    ///
    /// # Errors
    /// Fails if the name is empty, or the validity period is not within the years 1970 to 9999.
    pub fn create(name: &str, validity: Range<SystemTime>) -> Result<Self, CertificateError> {
        let mut params = new_params(name, validity)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = generate_key()?;
        Ok(Self {
            certificate_pem: params.self_signed(&key).map_err(issue_error)?.pem(),
            issuer: Issuer::new(params, key),
            is_root: true,
            loaded: None,
        })
    }

    /// Loads an existing CA, whose key is unencrypted PKCS#1, SEC1 or PKCS#8.
    ///
    /// # Errors
    /// Fails if either text is invalid, the certificate is not a CA's, or the key does not match it.
    pub fn load(certificate_pem: &str, key_pem: &str) -> Result<Self, CertificateError> {
        let chain = read_certificates(certificate_pem.as_bytes())?;
        let der = chain.first().ok_or(CertificateError::NoCertificate)?;
        let certificate = info::parse(der)?;
        let subject = format_name(certificate.subject());
        if !certificate.is_ca() {
            return Err(CertificateError::NotAuthority { subject });
        }
        let key = read_signing_key(key_pem)?;
        if key.public_key_raw() != &*certificate.public_key().subject_public_key.data {
            return Err(CertificateError::KeyMismatch { subject });
        }
        Ok(Self {
            issuer: Issuer::from_ca_cert_der(der, key).map_err(issue_error)?,
            // The text is encoded anew, because it may also hold the key.
            certificate_pem: chain.iter().map(|der| encode_certificate(der)).collect(),
            is_root: certificate.subject() == certificate.issuer(),
            loaded: Some(der.clone()),
        })
    }

    /// Returns the CA's certificate, which is the content of a truststore.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Returns the CA's private key, unencrypted.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// Issues a certificate that proves the identity of `nodes` to other nodes, and that of `hosts`
    /// (DNS names or IP addresses) to clients. It is valid for both ends of a connection.
    ///
    /// # Errors
    /// Fails if a host or the validity period is invalid, or both lists are empty.
    pub fn issue_node(
        &self,
        nodes: &[NodeName],
        hosts: &[String],
        validity: Range<SystemTime>,
    ) -> Result<Issued, CertificateError> {
        let name = nodes.first().map(NodeName::to_string);
        let name = name.or_else(|| hosts.first().cloned()).unwrap_or_default();
        let mut params = new_params(&name, validity)?;
        params.extended_key_usages = vec![ServerAuth, ClientAuth];
        for host in hosts {
            params.subject_alt_names.push(host_name(host)?);
        }
        for node in nodes {
            let uri = node.uri().try_into().map_err(issue_error)?;
            params.subject_alt_names.push(SanType::URI(uri));
        }
        self.issue(params)
    }

    /// Issues a certificate with the subject `CN=common_name`, which only a client can use.
    ///
    /// # Errors
    /// Fails if the name is empty or the validity period is invalid.
    pub fn issue_client(
        &self,
        common_name: &str,
        validity: Range<SystemTime>,
    ) -> Result<Issued, CertificateError> {
        let mut params = new_params(common_name, validity)?;
        params.extended_key_usages = vec![ClientAuth];
        self.issue(params)
    }

    fn issue(&self, mut params: CertificateParams) -> Result<Issued, CertificateError> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let key = generate_key()?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(issue_error)?;
        let mut certificate_pem = certificate.pem();
        if let Some(authority) = &self.loaded {
            let name = info::parse(authority)?.subject().as_raw().to_vec();
            let der = with_issuer_name(certificate.der(), &name, self.issuer.key())?;
            verify_issued(&der, authority)?;
            certificate_pem = encode_certificate(&der);
        }
        if !self.is_root {
            certificate_pem.push_str(&self.certificate_pem);
        }
        Ok(Issued {
            certificate_pem,
            key_pem: key.serialize_pem(),
        })
    }
}

/// The default of rcgen is P-384, which makes every handshake several times slower.
fn generate_key() -> Result<KeyPair, CertificateError> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(issue_error)
}

fn new_params(
    common_name: &str,
    validity: Range<SystemTime>,
) -> Result<CertificateParams, CertificateError> {
    if common_name.is_empty() {
        return Err(issue_error("the name is empty"));
    }
    let out_of_range = || issue_error("the validity period must lie within the years 1970 to 9999");
    let mut params = CertificateParams::default();
    params.not_before = to_date_time(validity.start).ok_or_else(out_of_range)?;
    params.not_after = to_date_time(validity.end).ok_or_else(out_of_range)?;
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    Ok(params)
}

fn host_name(host: &str) -> Result<SanType, CertificateError> {
    if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(SanType::IpAddress(ip));
    }
    let invalid = || CertificateError::InvalidHost(host.to_owned());
    DnsName::try_from(host.strip_prefix("*.").unwrap_or(host)).map_err(|_| invalid())?;
    Ok(SanType::DnsName(host.try_into().map_err(|_| invalid())?))
}

fn encode_certificate(der: &[u8]) -> String {
    let pem = pkcs8::der::pem::encode_string("CERTIFICATE", pkcs8::LineEnding::LF, der);
    pem.expect("the label is valid, and the certificate was decoded from PEM")
}

pub(crate) fn issue_error(cause: impl fmt::Display) -> CertificateError {
    CertificateError::Issue(cause.to_string())
}
