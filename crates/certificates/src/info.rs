//! [`CertificateInfo`]: the subject, the names and the validity period of a certificate.

use std::net::IpAddr;
use std::time::SystemTime;

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::X509Version;

use crate::subject::format_name;
use crate::validity::from_timestamp;
use crate::{CertificateError, NodeName, NodeRole, format_utc, read_certificates};

/// What a certificate states. Parsing does not verify its signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The subject in the form of RFC 2253, as Java prints it: `CN=alice,OU=payments,O=Example`.
    pub subject: String,
    /// The nodes among the subject alternative names.
    pub nodes: Vec<NodeName>,
    /// The DNS names and IP addresses among the subject alternative names.
    pub hosts: Vec<String>,
    /// The start of the validity period.
    pub not_before: SystemTime,
    /// The end of the validity period.
    pub not_after: SystemTime,
}

impl CertificateInfo {
    /// Describes a DER-encoded certificate.
    ///
    /// # Errors
    /// Fails if the bytes are not an X.509 certificate.
    pub fn from_der(der: &[u8]) -> Result<Self, CertificateError> {
        Self::describe(&parse(der)?)
    }

    /// Describes all certificates in PEM text, in order. Other sections, such as keys, are skipped.
    ///
    /// # Errors
    /// Fails if the text has no certificate, or an invalid one.
    pub fn all_from_pem(pem: &str) -> Result<Vec<Self>, CertificateError> {
        let certificates = read_certificates(pem.as_bytes())?;
        certificates.iter().map(|der| Self::from_der(der)).collect()
    }

    /// Returns whether the certificate names a node of `role`.
    pub fn has_role(&self, role: NodeRole) -> bool {
        self.nodes.iter().any(|node| node.role == role)
    }

    /// Returns whether the certificate is valid for `host`. As in Java, the common name counts if there
    /// are no alternative names.
    pub fn names_host(&self, host: &str) -> bool {
        let host = host.trim_matches(['[', ']']);
        let common_name = self
            .subject
            .split(',')
            .find_map(|it| it.strip_prefix("CN="));
        let names = self.hosts.iter().map(String::as_str);
        let mut names = names.chain(common_name.filter(|_| self.hosts.is_empty()));
        let domain = host.split_once('.').map(|(_, domain)| domain);
        names.any(|name| match name.strip_prefix("*.") {
            Some(name) => domain.is_some_and(|it| it.eq_ignore_ascii_case(name)),
            None => name.eq_ignore_ascii_case(host),
        })
    }

    /// Describes the holder for a message: the nodes, or else the subject.
    pub fn holder(&self) -> String {
        if self.nodes.is_empty() {
            return format!("{:?}, which is not a node", self.subject);
        }
        let nodes: Vec<String> = self.nodes.iter().map(NodeName::to_string).collect();
        nodes.join(" and ")
    }

    fn describe(certificate: &X509Certificate<'_>) -> Result<Self, CertificateError> {
        let mut info = Self {
            subject: format_name(certificate.subject()),
            nodes: Vec::new(),
            hosts: Vec::new(),
            not_before: from_timestamp(certificate.validity().not_before.timestamp()),
            not_after: from_timestamp(certificate.validity().not_after.timestamp()),
        };
        let names = certificate.subject_alternative_name();
        let names = names.map_err(|error| CertificateError::Malformed(error.to_string()))?;
        for name in names.iter().flat_map(|names| &names.value.general_names) {
            match name {
                GeneralName::URI(uri) => info.nodes.extend(NodeName::from_uri(uri)),
                GeneralName::DNSName(host) => info.hosts.push((*host).to_owned()),
                GeneralName::IPAddress(octets) => info.hosts.extend(format_ip(octets)),
                _ => {}
            }
        }
        Ok(info)
    }
}

/// Checks that a certificate can identify a server or a client at the time `now`, and describes it.
///
/// # Errors
/// Fails if the certificate is X.509 v1, belongs to a CA, or is outside its validity period.
pub fn check_end_entity(der: &[u8], now: SystemTime) -> Result<CertificateInfo, CertificateError> {
    let certificate = parse(der)?;
    let info = CertificateInfo::describe(&certificate)?;
    let subject = info.subject.clone();
    if certificate.version() != X509Version::V3 {
        Err(CertificateError::Version1 { subject })
    } else if certificate.is_ca() {
        Err(CertificateError::AuthorityAsEndEntity { subject })
    } else {
        check_validity(info, now)
    }
}

/// Returns the description of a certificate if it is valid at the time `now`.
///
/// # Errors
/// Fails outside its validity period.
pub fn check_validity(
    info: CertificateInfo,
    now: SystemTime,
) -> Result<CertificateInfo, CertificateError> {
    let subject = info.subject.clone();
    if now > info.not_after {
        let not_after = format_utc(info.not_after);
        Err(CertificateError::Expired { subject, not_after })
    } else if now < info.not_before {
        let not_before = format_utc(info.not_before);
        Err(CertificateError::NotYetValid {
            subject,
            not_before,
        })
    } else {
        Ok(info)
    }
}

pub(crate) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    match x509_parser::parse_x509_certificate(der) {
        Ok((_, certificate)) => Ok(certificate),
        Err(error) => Err(CertificateError::Malformed(error.to_string())),
    }
}

fn format_ip(octets: &[u8]) -> Option<String> {
    let v4 = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    let ip = v4.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from));
    ip.ok().map(|ip| ip.to_string())
}
