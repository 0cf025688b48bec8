//! [`TlsFailure`]: the TLS problem behind a failed request.

use std::error::Error;

use rustls::{AlertDescription, CertificateError};

/// A TLS problem, which a retry does not resolve.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TlsFailure {
    /// No trusted CA has signed the server's certificate.
    #[error("its certificate is not signed by a trusted CA")]
    Untrusted,
    /// The server's certificate does not list the host that the client connected to.
    #[error("its {0}")]
    WrongHost(String),
    /// The server's certificate has expired or is not valid yet.
    #[error("its certificate has expired or is not valid yet")]
    Expired,
    /// The server responded to the handshake with something other than TLS.
    #[error("it does not use TLS")]
    NotTls,
    /// The server requires a client certificate, and the client has none.
    #[error("it requires a client certificate")]
    CertificateRequired,
    /// The server rejected the client's certificate with this alert.
    #[error("it rejected the client certificate ({0})")]
    CertificateRejected(String),
    /// Any other TLS error.
    #[error("TLS failed: {0}")]
    Other(String),
}

impl TlsFailure {
    /// Returns the TLS problem among the causes of `error`, if there is one.
    pub fn of(error: &(dyn Error + 'static)) -> Option<Self> {
        trimaran_transport::tls_cause(error).map(Self::classify)
    }

    fn classify(error: &rustls::Error) -> Self {
        use AlertDescription as Alert;
        use CertificateError as Invalid;
        match error {
            rustls::Error::InvalidCertificate(cause) => match cause {
                // A different CA with the same name causes a bad signature.
                Invalid::UnknownIssuer | Invalid::BadSignature => Self::Untrusted,
                Invalid::NotValidForName | Invalid::NotValidForNameContext { .. } => {
                    Self::WrongHost(cause.to_string())
                }
                Invalid::Expired
                | Invalid::ExpiredContext { .. }
                | Invalid::NotValidYet
                | Invalid::NotValidYetContext { .. } => Self::Expired,
                _ => Self::Other(error.to_string()),
            },
            rustls::Error::InvalidMessage(_) => Self::NotTls,
            rustls::Error::AlertReceived(Alert::CertificateRequired) => Self::CertificateRequired,
            rustls::Error::AlertReceived(
                alert @ (Alert::BadCertificate
                | Alert::CertificateExpired
                | Alert::CertificateRevoked
                | Alert::CertificateUnknown
                | Alert::DecryptError
                | Alert::UnknownCA
                | Alert::UnsupportedCertificate),
            ) => Self::CertificateRejected(format!("{alert:?}")),
            _ => Self::Other(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn tls_error_is_found_inside_nested_io_errors() {
        for (error, expected) in [
            (
                CertificateError::UnknownIssuer.into(),
                TlsFailure::Untrusted,
            ),
            (CertificateError::Expired.into(), TlsFailure::Expired),
            (
                rustls::Error::AlertReceived(AlertDescription::CertificateRequired),
                TlsFailure::CertificateRequired,
            ),
            (
                rustls::Error::AlertReceived(AlertDescription::UnknownCA),
                TlsFailure::CertificateRejected("UnknownCA".to_owned()),
            ),
        ] {
            let nested = io::Error::other(io::Error::new(io::ErrorKind::InvalidData, error));
            assert_eq!(TlsFailure::of(&nested), Some(expected));
        }
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        assert_eq!(TlsFailure::of(&refused), None);
    }
}
