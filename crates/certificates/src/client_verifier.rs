//! [`ClientVerifier`]: accepts the client certificates that Java does, but that the web's rules forbid.

use std::fmt;
use std::sync::Arc;

use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::pkey::Id;
use openssl::rsa::Padding;
use openssl::sign::{RsaPssSaltlen, Verifier};
use openssl::stack::Stack;
use openssl::x509::store::{X509Store, X509StoreBuilder};
use openssl::x509::verify::{X509VerifyFlags, X509VerifyParam};
use openssl::x509::{X509, X509PurposeId, X509StoreContext, X509VerifyResult};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme};

use crate::CertificateError;

/// OpenSSL's level for 112 bits of security, which excludes SHA-1 and RSA below 2,048 bits.
const SECURITY_LEVEL: i32 = 2;
/// The longest chain. Each certificate costs a signature check before the client is known.
const CHAIN_LENGTH_MAX: usize = 10;

/// Lets OpenSSL verify what the verifier of rustls rejects: version 1 certificates, certificates that
/// are marked as authorities or are trusted themselves, and the curve P-521.
pub struct ClientVerifier {
    strict: Arc<dyn ClientCertVerifier>,
    store: X509Store,
}

impl ClientVerifier {
    /// Extends `strict`, which trusts the same certificates.
    ///
    /// # Errors
    /// Fails if OpenSSL cannot read one of them.
    pub fn new(
        strict: Arc<dyn ClientCertVerifier>,
        trusted: &[CertificateDer<'_>],
    ) -> Result<Self, CertificateError> {
        Self::with_purpose(strict, trusted, X509PurposeId::SSL_CLIENT)
    }

    /// Extends `strict` for the certificates of Kafka's nodes. They are used at both ends of a connection,
    /// although many are marked for servers only.
    ///
    /// # Errors
    /// Fails if OpenSSL cannot read a trusted certificate.
    pub fn for_nodes(
        strict: Arc<dyn ClientCertVerifier>,
        trusted: &[CertificateDer<'_>],
    ) -> Result<Self, CertificateError> {
        Self::with_purpose(strict, trusted, X509PurposeId::ANY)
    }

    fn with_purpose(
        strict: Arc<dyn ClientCertVerifier>,
        trusted: &[CertificateDer<'_>],
        purpose: X509PurposeId,
    ) -> Result<Self, CertificateError> {
        let build = || {
            let (mut store, mut rules) = (X509StoreBuilder::new()?, X509VerifyParam::new()?);
            for certificate in trusted {
                store.add_cert(X509::from_der(certificate)?)?;
            }
            rules.set_flags(X509VerifyFlags::PARTIAL_CHAIN)?;
            rules.set_purpose(purpose)?;
            rules.set_auth_level(SECURITY_LEVEL);
            store.set_param(&rules)?;
            Ok(store.build())
        };
        let store =
            build().map_err(|error: ErrorStack| CertificateError::Malformed(error.to_string()))?;
        Ok(Self { strict, store })
    }

    fn verify_chain(
        &self,
        first: &[u8],
        others: &[CertificateDer<'_>],
    ) -> Result<Result<(), X509VerifyResult>, ErrorStack> {
        let (first, mut chain) = (X509::from_der(first)?, Stack::new()?);
        for certificate in others.iter().take(CHAIN_LENGTH_MAX - 1) {
            chain.push(X509::from_der(certificate)?)?;
        }
        X509StoreContext::new()?.init(&self.store, &first, &chain, |context| {
            Ok(if context.verify_cert()? {
                Ok(())
            } else {
                Err(context.error())
            })
        })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn offer_client_auth(&self) -> bool {
        self.strict.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.strict.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.strict.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        first: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        use rustls::CertificateError::Other;
        self.strict
            .verify_client_cert(first, others, now)
            .or_else(|error| match (self.verify_chain(first, others), error) {
                (Ok(Ok(())), _) => Ok(ClientCertVerified::assertion()),
                // The strict verifier has rejected the form of the certificate, which is not the cause.
                (Ok(Err(cause)), Error::InvalidCertificate(Other(_))) => {
                    Err(Other(OtherError(Arc::new(cause))).into())
                }
                (_, error) => Err(error),
            })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let verified = self
            .strict
            .verify_tls12_signature(message, certificate, signed);
        verified.or_else(|error| verify_signature(message, certificate, signed, false).ok_or(error))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let verified = self
            .strict
            .verify_tls13_signature(message, certificate, signed);
        verified.or_else(|error| verify_signature(message, certificate, signed, true).ok_or(error))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.strict.supported_verify_schemes();
        schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
        schemes
    }
}

impl fmt::Debug for ClientVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClientVerifier").field(&self.strict).finish()
    }
}

fn verify_signature(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
    is_tls13: bool,
) -> Option<HandshakeSignatureValid> {
    use SignatureScheme as Scheme;
    let key = X509::from_der(certificate).ok()?.public_key().ok()?;
    let [sha256, sha384, sha512] = [
        MessageDigest::sha256(),
        MessageDigest::sha384(),
        MessageDigest::sha512(),
    ]
    .map(Some);
    let (digest, is_pss) =
        match (key.id(), signed.scheme, is_tls13) {
            (Id::RSA, Scheme::RSA_PSS_SHA256, _) => (sha256, true),
            (Id::RSA, Scheme::RSA_PSS_SHA384, _) => (sha384, true),
            (Id::RSA, Scheme::RSA_PSS_SHA512, _) => (sha512, true),
            (Id::RSA, Scheme::RSA_PKCS1_SHA256, false)
            | (Id::EC, Scheme::ECDSA_NISTP256_SHA256, _) => (sha256, false),
            (Id::RSA, Scheme::RSA_PKCS1_SHA384, false)
            | (Id::EC, Scheme::ECDSA_NISTP384_SHA384, _) => (sha384, false),
            (Id::RSA, Scheme::RSA_PKCS1_SHA512, false)
            | (Id::EC, Scheme::ECDSA_NISTP521_SHA512, _) => (sha512, false),
            (Id::ED25519, Scheme::ED25519, _) => (None, false),
            _ => return None,
        };
    let mut verifier = digest
        .map_or_else(
            || Verifier::new_without_digest(&key),
            |it| Verifier::new(it, &key),
        )
        .ok()?;
    if is_pss {
        verifier.set_rsa_padding(Padding::PKCS1_PSS).ok()?;
        verifier
            .set_rsa_pss_saltlen(RsaPssSaltlen::DIGEST_LENGTH)
            .ok()?;
    }
    verifier
        .verify_oneshot(signed.signature(), message)
        .ok()?
        .then(HandshakeSignatureValid::assertion)
}
