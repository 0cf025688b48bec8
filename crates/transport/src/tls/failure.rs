//! Explains TLS errors in an operator's terms. The texts call the other end "the peer".

use std::io;
use std::time::{Duration, UNIX_EPOCH};

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error};
use trimaran_certificates::format_utc;

/// Converts `error` into an I/O error whose message names the cause and the remedy.
pub(crate) fn to_io_error(error: Error) -> io::Error {
    let message = match error {
        Error::InvalidCertificate(error) => {
            let cause = describe_certificate_error(&error);
            format!("the peer's certificate {cause}")
        }
        Error::NoCertificatesPresented => {
            "the peer presented no certificate, but ssl.client.auth requires one".to_owned()
        }
        Error::AlertReceived(alert) => format!("{} (TLS alert {alert:?})", describe_alert(alert)),
        Error::PeerIncompatible(cause) => format!(
            "the peer supports none of the enabled TLS versions, cipher suites or signature \
             algorithms ({cause:?}); check ssl.enabled.protocols and ssl.cipher.suites on both \
             sides"
        ),
        error => format!("TLS protocol error: {error}"),
    };
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Returns the predicate of a sentence whose subject is the rejected certificate.
pub(super) fn describe_certificate_error(error: &CertificateError) -> String {
    let format = |time: &UnixTime| format_utc(UNIX_EPOCH + Duration::from_secs(time.as_secs()));
    match error {
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("expired at {}; renew it", format(not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            let not_before = format(not_before);
            format!("is not valid before {not_before}; check the clocks")
        }
        // A foreign CA with the name of a trusted one causes a bad signature.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "was not issued by a CA in the truststore; add its CA to the truststore, or use a \
             certificate from a trusted CA"
                .to_owned()
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "lacks an extended key usage; a client needs clientAuth, and a node needs serverAuth \
             and clientAuth"
                .to_owned()
        }
        // rustls has no variants for these errors of its verifier.
        CertificateError::Other(cause) => match format!("{cause:?}") {
            cause if cause.contains("UnsupportedCertVersion") => {
                "is X.509 v1, but v3 is required; issue it again with extensions \
                 ('openssl x509 -req -extfile FILE') or with 'trimaran certs'"
                    .to_owned()
            }
            cause if cause.contains("CaUsedAsEndEntity") => {
                "is a CA certificate; use a certificate that the CA issued".to_owned()
            }
            _ => format!("is invalid: {cause}"),
        },
        error => format!("is invalid: {error}"),
    }
}

fn describe_alert(alert: AlertDescription) -> &'static str {
    match alert {
        AlertDescription::UnknownCA
        | AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::DecryptError => {
            "the peer does not trust this node's certificate; check that the peer has the CA's \
             certificate, and that a client connects to a host that the certificate names"
        }
        AlertDescription::CertificateExpired => {
            "the peer considers this node's certificate expired or not yet valid; renew it, or \
             check the clocks"
        }
        AlertDescription::CertificateRequired => "the peer requires a client certificate",
        AlertDescription::ProtocolVersion => {
            "the peer supports none of the enabled TLS versions; check ssl.enabled.protocols on \
             both sides"
        }
        _ => "the peer aborted the connection",
    }
}
