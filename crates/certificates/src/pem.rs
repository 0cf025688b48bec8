//! Reads certificates and private keys from PEM text.
//!
//! The parser ignores line structure and all text between sections. It therefore accepts CRLF, a
//! byte-order mark, OpenSSL's bag attributes, and inline PEM from a properties file, in which the
//! line breaks have become spaces.

use pkcs8::{EncryptedPrivateKeyInfoRef, pkcs5};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use crate::CertificateError;

const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";

/// The text between a `BEGIN` and an `END` marker.
struct Section<'a> {
    label: &'a str,
    body: &'a str,
}

impl Section<'_> {
    fn decode(&self) -> Result<Vec<u8>, CertificateError> {
        let base64: String = self.body.split_whitespace().collect();
        // rustls decodes only the labels that it knows, and this one in constant time.
        let pem = format!("{BEGIN}PRIVATE KEY{DASHES}\n{base64}\n-----END PRIVATE KEY{DASHES}\n");
        match PrivatePkcs8KeyDer::from_pem_slice(pem.as_bytes()) {
            Ok(der) => Ok(der.secret_pkcs8_der().to_vec()),
            Err(_) => Err(CertificateError::InvalidPem),
        }
    }
}

/// Returns the certificates in `pem`, in order. There is at least one.
///
/// # Errors
/// Fails if the content is not PEM, or has no certificate.
pub fn read_certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let text = to_text(pem)?;
    let mut certificates = Vec::new();
    for section in sections(&text)? {
        if section.label == "CERTIFICATE" {
            certificates.push(section.decode()?.into());
        }
    }
    if certificates.is_empty() {
        return Err(CertificateError::NoCertificate);
    }
    Ok(certificates)
}

/// Returns the PKCS#1, SEC1 or PKCS#8 key in `pem`. `password` is used only if the key is encrypted.
///
/// # Errors
/// Fails if the content is not PEM, does not have exactly one key, or the key cannot be decrypted.
pub fn read_private_key(
    pem: &[u8],
    password: Option<&str>,
) -> Result<PrivateKeyDer<'static>, CertificateError> {
    let text = to_text(pem)?;
    let mut keys = sections(&text)?;
    keys.retain(|section| section.label.ends_with("PRIVATE KEY"));
    let key = match keys.as_slice() {
        [] => return Err(CertificateError::NoKey),
        [key] => key,
        _ => return Err(CertificateError::SeveralKeys),
    };
    // This header marks OpenSSL's encryption from before PKCS#8.
    if key.body.contains("Proc-Type:") {
        return Err(CertificateError::UnsupportedEncryption);
    }
    match key.label {
        "PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs8(key.decode()?.into())),
        "RSA PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs1(key.decode()?.into())),
        "EC PRIVATE KEY" => Ok(PrivateKeyDer::Sec1(key.decode()?.into())),
        "ENCRYPTED PRIVATE KEY" => {
            let password = password.ok_or(CertificateError::PasswordMissing)?;
            decrypt(&key.decode()?, password)
        }
        _ => Err(CertificateError::UnsupportedKey),
    }
}

/// Returns the first private key with the line structure that OpenSSL requires.
pub(crate) fn key_section(pem: &[u8]) -> Option<String> {
    let text = to_text(pem).ok()?;
    let Section { label, body } = sections(&text)
        .ok()?
        .into_iter()
        .find(|it| it.label.ends_with("PRIVATE KEY"))?;
    let body = match body.contains("Proc-Type:") {
        true => body.trim().to_owned(),
        false => body.split_whitespace().collect::<Vec<_>>().join("\n"),
    };
    Some(format!(
        "{BEGIN}{label}{DASHES}\n{body}\n-----END {label}{DASHES}\n"
    ))
}

fn decrypt(der: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, CertificateError> {
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der)
        .map_err(|_| CertificateError::UnsupportedEncryption)?;
    match encrypted.decrypt(password) {
        Ok(key) => Ok(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into())),
        Err(pkcs8::Error::EncryptedPrivateKey(
            pkcs5::Error::UnsupportedAlgorithm { .. } | pkcs5::Error::NoPbes1CryptSupport,
        )) => Err(CertificateError::UnsupportedEncryption),
        Err(_) => Err(CertificateError::WrongPassword),
    }
}

/// Rejects the binary formats that users mistake for PEM.
pub(crate) fn to_text(content: &[u8]) -> Result<String, CertificateError> {
    match content {
        [0xfe, 0xed, 0xfe, 0xed, ..] => Err(CertificateError::BinaryStore("JKS")),
        [0xce, 0xce, 0xce, 0xce, ..] => Err(CertificateError::BinaryStore("JCEKS")),
        // An ASN.1 sequence, with the number of its length bytes. PKCS#12 begins with version 3.
        [0x30, length @ 0x80..=0x84, rest @ ..] => {
            let fields = rest.get(usize::from(length - 0x80)..).unwrap_or_default();
            if fields.starts_with(&[0x02, 0x01, 0x03]) {
                Err(CertificateError::BinaryStore("PKCS#12"))
            } else {
                Err(CertificateError::Der)
            }
        }
        // An environment variable often has the two characters `\n` in place of a line break.
        _ => Ok(String::from_utf8_lossy(content).replace("\\n", "\n")),
    }
}

fn sections(mut text: &str) -> Result<Vec<Section<'_>>, CertificateError> {
    let mut sections = Vec::new();
    while let Some((_, rest)) = text.split_once(BEGIN) {
        let (label, rest) = rest
            .split_once(DASHES)
            .ok_or(CertificateError::InvalidPem)?;
        let (body, rest) = rest
            .split_once(&format!("-----END {label}{DASHES}"))
            .ok_or(CertificateError::InvalidPem)?;
        sections.push(Section { label, body });
        text = rest;
    }
    Ok(sections)
}
