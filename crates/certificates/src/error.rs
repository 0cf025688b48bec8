//! [`CertificateError`]: why a certificate or a key cannot be read, used or issued.

/// The commands that convert a JKS or PKCS#12 keystore to PEM.
pub const KEYSTORE_CONVERSION: &str = "convert a keystore with 'keytool -importkeystore \
    -srckeystore keystore.jks -destkeystore keystore.p12 -deststoretype PKCS12' (only for JKS) \
    and 'openssl pkcs12 -in keystore.p12 -nodes -out keystore.pem'";

/// The command that converts a JKS or PKCS#12 truststore to PEM.
pub const TRUSTSTORE_CONVERSION: &str =
    "convert a truststore with 'keytool -list -rfc -keystore truststore.jks > truststore.pem'";

/// Why a certificate or a key cannot be read, used or issued. No message contains key material.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// The content is one of Java's binary keystore formats, which the field names.
    #[error(
        "the content is in {0} format, but only PEM is supported; {KEYSTORE_CONVERSION}; \
         {TRUSTSTORE_CONVERSION}"
    )]
    BinaryStore(&'static str),
    /// The content is DER without the PEM encoding.
    #[error(
        "the content is in binary DER format, but only PEM is supported; convert a certificate \
         with 'openssl x509 -inform DER -in certificate.der -out certificate.pem'"
    )]
    Der,
    /// The password does not open a JKS or PKCS#12 store.
    #[error(
        "the store's password is missing or wrong; check ssl.keystore.password or ssl.truststore.password"
    )]
    WrongStorePassword,
    /// A JKS or PKCS#12 store is malformed, or uses an unsupported feature.
    #[error("the store cannot be read: {0}")]
    InvalidStore(String),
    /// A PEM section is truncated, or its content is not base64.
    #[error("a PEM section is incomplete or is not valid base64; copy the file again")]
    InvalidPem,
    /// The text has no certificate.
    #[error("there is no certificate: expected a section '-----BEGIN CERTIFICATE-----'")]
    NoCertificate,
    /// The text has no private key.
    #[error(
        "there is no private key: a keystore holds the key and the certificate chain, as in \
         'cat key.pem certificate.pem > keystore.pem'"
    )]
    NoKey,
    /// The text has more than one private key.
    #[error("there are several private keys; keep only the one that belongs to the certificate")]
    SeveralKeys,
    /// The key is encrypted, and no password was given.
    #[error("the private key is encrypted; set ssl.key.password")]
    PasswordMissing,
    /// The password does not decrypt the key.
    #[error("the private key cannot be decrypted; check ssl.key.password")]
    WrongPassword,
    /// The key is encrypted with an obsolete scheme.
    #[error(
        "the private key is encrypted with an unsupported scheme; encrypt it again with \
         'openssl pkcs8 -topk8 -v2 aes-256-cbc -in old.key -out new.key'"
    )]
    UnsupportedEncryption,
    /// The key is malformed, or its algorithm is not supported.
    #[error(
        "the private key is invalid or of an unsupported type; use RSA with 2048 to 4096 bits, \
         ECDSA P-256 or P-384, or Ed25519"
    )]
    UnsupportedKey,
    /// The key does not belong to the certificate.
    #[error(
        "the private key does not match the first certificate ({subject}); use the key with \
         which that certificate was requested"
    )]
    KeyMismatch {
        /// The certificate's subject.
        subject: String,
    },
    /// The bytes are not an X.509 certificate.
    #[error("a certificate is not valid X.509: {0}")]
    Malformed(String),
    /// The certificate has a version without extensions.
    #[error(
        "the certificate ({subject}) is X.509 v1, but v3 is required; issue it again with \
         extensions ('openssl x509 -req -extfile FILE') or with 'trimaran certs'"
    )]
    Version1 {
        /// The certificate's subject.
        subject: String,
    },
    /// A CA certificate is used to identify a server or a client.
    #[error(
        "the first certificate ({subject}) is a CA certificate; put the certificate that the CA \
         issued first, or create a self-signed one with \
         'openssl req -x509 -addext basicConstraints=critical,CA:FALSE'"
    )]
    AuthorityAsEndEntity {
        /// The certificate's subject.
        subject: String,
    },
    /// A certificate that is not a CA's is used to issue others.
    #[error("the certificate ({subject}) is not a CA certificate, so it cannot issue others")]
    NotAuthority {
        /// The certificate's subject.
        subject: String,
    },
    /// The validity period has ended.
    #[error("the certificate ({subject}) expired at {not_after}; renew it")]
    Expired {
        /// The certificate's subject.
        subject: String,
        /// The end of the validity period.
        not_after: String,
    },
    /// The validity period has not begun.
    #[error("the certificate ({subject}) is not valid before {not_before}; check the clock")]
    NotYetValid {
        /// The certificate's subject.
        subject: String,
        /// The start of the validity period.
        not_before: String,
    },
    /// A host is neither a DNS name nor an IP address.
    #[error("{0:?} is not a host name or an IP address; omit any scheme and port")]
    InvalidHost(String),
    /// A certificate cannot be created.
    #[error("cannot create the certificate: {0}")]
    Issue(String),
}
