//! [`ServerVerifier`]: verifies the certificate of a server outside the cluster.

use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use trimaran_certificates::{CertificateInfo, check_validity, crypto_provider};

/// Applies the web's rules. As in Java, a certificate that is itself trusted needs only to be valid and
/// to name the host, although `openssl req -x509` marks it as an authority.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    strict: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl ServerVerifier {
    /// Creates a verifier that trusts these certificates.
    ///
    /// # Errors
    /// Fails if none of them is usable.
    pub(crate) fn new(trusted: Vec<CertificateDer<'static>>) -> io::Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        if roots.is_empty() {
            return Err(io::Error::other(
                "the system trusts no CA; install the package ca-certificates, or set SSL_CERT_FILE",
            ));
        }
        let builder =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), crypto_provider());
        let strict = builder.build().map_err(io::Error::other)?;
        Ok(Self { strict, trusted })
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_trusted = |trusted: &CertificateDer<'_>| trusted.as_ref() == end_entity.as_ref();
        if !self.trusted.iter().any(is_trusted) {
            let strict = &self.strict;
            return strict.verify_server_cert(end_entity, intermediates, host, ocsp_response, now);
        }
        let certificate = CertificateInfo::from_der(end_entity);
        let certificate = certificate.map_err(|_| CertificateError::BadEncoding)?;
        if !certificate.names_host(&host.to_str()) {
            return Err(CertificateError::NotValidForName.into());
        }
        let now = UNIX_EPOCH + Duration::from_secs(now.as_secs());
        match check_validity(certificate, now) {
            Ok(_) => Ok(ServerCertVerified::assertion()),
            Err(error) => Err(Error::General(error.to_string())),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.strict
            .verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.strict
            .verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.strict.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use trimaran_certificates::{read_certificates, valid_for_days};

    use super::*;
    use crate::tls::fixture::Pki;

    #[test]
    fn trusted_certificate_needs_no_issuer_but_must_be_valid_for_the_host() {
        let certificate = |pki: &Pki| {
            let pem = pki.node_keystore("broker-1", valid_for_days(1));
            read_certificates(pem.as_bytes()).unwrap().swap_remove(0)
        };
        let pki = Pki::new();
        let (trusted, sibling) = (certificate(&pki), certificate(&pki));
        let verifier = ServerVerifier::new(vec![trusted.clone()]).unwrap();
        let accepts = |certificate, host: &'static str, days: u64| {
            let now = Duration::from_secs(UnixTime::now().as_secs() + days * 86_400);
            let (host, now) = (host.try_into().unwrap(), UnixTime::since_unix_epoch(now));
            let verified = verifier.verify_server_cert(certificate, &[], &host, &[], now);
            verified.is_ok()
        };
        assert!(accepts(&trusted, "127.0.0.1", 0));
        assert!(!accepts(&trusted, "other.example", 0));
        assert!(!accepts(&trusted, "127.0.0.1", 3));
        assert!(!accepts(&sibling, "127.0.0.1", 0));
    }
}
