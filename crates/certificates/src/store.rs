//! Reads keystores and truststores in PEM, JKS or PKCS#12. The content determines the format, because
//! `keytool` writes PKCS#12 into files whose names and settings say JKS.

use openssl::ec::EcKey;
use openssl::error::ErrorStack;
use openssl::pkey::{PKey, Private};
use openssl::x509::X509;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::pem::{key_section, to_text};
use crate::{CertificateError, CertificateInfo, jks, read_certificates, read_private_key};

/// A key with its chain, or one trusted certificate.
pub(crate) struct Entry {
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) chain: Vec<CertificateDer<'static>>,
}

/// A private key with its certificates.
#[derive(Debug)]
pub struct Keystore {
    /// The key's certificate, followed by those of its issuers.
    pub chain: Vec<CertificateDer<'static>>,
    /// The key.
    pub key: PrivateKeyDer<'static>,
}

impl Keystore {
    /// Reads the only key of a PEM file, or the first one of a Java store. The key's password defaults
    /// to that of the store.
    ///
    /// # Errors
    /// Fails if the content or a password is invalid, or if the key does not match its certificate.
    pub fn read(
        content: &[u8],
        store_password: Option<&str>,
        key_password: Option<&str>,
    ) -> Result<Self, CertificateError> {
        let password = key_password.or(store_password);
        let first_key = |entries: Vec<Entry>| {
            entries
                .into_iter()
                .find_map(|it| Some((it.chain, it.key?)))
                .ok_or(CertificateError::NoKey)
        };
        let (chain, key) = match to_text(content) {
            Err(CertificateError::BinaryStore("JKS")) => {
                let (chain, key) = first_key(jks::read(content, store_password)?)?;
                let key =
                    jks::decrypt_key(&key, password.ok_or(CertificateError::WrongStorePassword)?);
                (chain, key.ok_or(CertificateError::WrongPassword)?)
            }
            Err(CertificateError::BinaryStore("PKCS#12")) => {
                first_key(read_pkcs12(content, store_password.or(password))?)?
            }
            _ => (
                read_certificates(content)?,
                read_pem_key(content, password)?,
            ),
        };
        let unsupported = |_| CertificateError::UnsupportedKey;
        let key = PKey::private_key_from_der(&key)
            .and_then(with_public_part)
            .map_err(unsupported)?;
        let first = chain.first().ok_or(CertificateError::NoCertificate)?;
        let subject = CertificateInfo::from_der(first)?.subject;
        if !X509::from_der(first)
            .and_then(|it| it.public_key())
            .is_ok_and(|it| it.public_eq(&key))
        {
            return Err(CertificateError::KeyMismatch { subject });
        }
        let key = PrivateKeyDer::Pkcs8(key.private_key_to_pkcs8().map_err(unsupported)?.into());
        Ok(Self { chain, key })
    }
}

/// Returns the trusted certificates. As in Java, they include the certificate of each key in the store.
///
/// # Errors
/// Fails if the content or the password is invalid, or if there is no certificate.
pub fn read_truststore(
    content: &[u8],
    password: Option<&str>,
) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let entries = match to_text(content) {
        Err(CertificateError::BinaryStore("JKS")) => jks::read(content, password)?,
        Err(CertificateError::BinaryStore("PKCS#12")) => read_pkcs12(content, password)?,
        _ => return read_certificates(content),
    };
    let certificates: Vec<_> = entries
        .into_iter()
        .filter_map(|it| it.chain.into_iter().next())
        .collect();
    if certificates.is_empty() {
        let cause = "it marks no certificate as trusted; add one with 'keytool -importcert'";
        return Err(CertificateError::InvalidStore(cause.to_owned()));
    }
    Ok(certificates)
}

fn read_pkcs12(content: &[u8], password: Option<&str>) -> Result<Vec<Entry>, CertificateError> {
    let store = KeyStore::from_pkcs12(
        content,
        password.unwrap_or_default(),
        Pkcs12ImportPolicy::Strict,
    )
    .map_err(|error| match error {
        p12_keystore::error::Error::MacError(_) => CertificateError::WrongStorePassword,
        error => CertificateError::InvalidStore(error.to_string()),
    })?;
    let entries = store.entries().filter_map(|(_, entry)| {
        let (key, chain) = match entry {
            KeyStoreEntry::PrivateKeyChain(it) => (Some(it.key().as_der().to_vec()), it.certs()),
            KeyStoreEntry::Certificate(it) => (None, std::slice::from_ref(it)),
            KeyStoreEntry::Secret(_) => return None,
        };
        Some(Entry {
            key,
            chain: chain.iter().map(|it| it.as_der().to_vec().into()).collect(),
        })
    });
    Ok(entries.collect())
}

/// Also decrypts the older schemes, such as the 3DES that Kafka requires for encrypted PEM keys.
fn read_pem_key(pem: &[u8], password: Option<&str>) -> Result<Vec<u8>, CertificateError> {
    match read_private_key(pem, password) {
        Err(CertificateError::UnsupportedEncryption) => {
            let password = password
                .filter(|it| !it.contains('\0'))
                .ok_or(CertificateError::PasswordMissing)?;
            let section = key_section(pem).ok_or(CertificateError::InvalidPem)?;
            let key =
                PKey::private_key_from_pem_passphrase(section.as_bytes(), password.as_bytes());
            key.and_then(|it| it.private_key_to_pkcs8())
                .map_err(|_| CertificateError::WrongPassword)
        }
        key => Ok(key?.secret_der().to_vec()),
    }
}

/// `keytool` omits the public part of an elliptic-curve key, but ring requires it.
fn with_public_part(key: PKey<Private>) -> Result<PKey<Private>, ErrorStack> {
    match key.ec_key() {
        Ok(it) => PKey::from_ec_key(EcKey::from_private_components(
            it.group(),
            it.private_key(),
            it.public_key(),
        )?),
        Err(_) => Ok(key),
    }
}
