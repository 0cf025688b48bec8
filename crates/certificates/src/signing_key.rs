//! Reads the private key of a CA.
//!
//! rcgen accepts only PKCS#8, but Helm and cert-manager write RSA keys as PKCS#1 and ECDSA keys as
//! SEC1. PKCS#8 is one of those two with the name of the algorithm in front (RFC 5208).

use pkcs8::der::Encode as _;
use pkcs8::der::asn1::{AnyRef, OctetStringRef};
use pkcs8::{AlgorithmIdentifierRef, ObjectIdentifier, PrivateKeyInfoRef};
use rcgen::KeyPair;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};

use crate::{CertificateError, read_private_key};

const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
const ECDSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
/// P-256 and P-384.
const CURVES: [ObjectIdentifier; 2] = [
    ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7"),
    ObjectIdentifier::new_unwrap("1.3.132.0.34"),
];

/// Returns the unencrypted PKCS#1, SEC1 or PKCS#8 key in `pem`.
pub(crate) fn read_signing_key(pem: &str) -> Result<KeyPair, CertificateError> {
    let key = match read_private_key(pem.as_bytes(), None) {
        Ok(PrivateKeyDer::Pkcs8(key)) => KeyPair::try_from(&key).ok(),
        Ok(PrivateKeyDer::Pkcs1(key)) => wrap_in_pkcs8(RSA, AnyRef::NULL, key.secret_pkcs1_der()),
        Ok(PrivateKeyDer::Sec1(key)) => CURVES
            .iter()
            .find_map(|curve| wrap_in_pkcs8(ECDSA, curve.into(), key.secret_sec1_der())),
        Ok(_) => None,
        Err(CertificateError::PasswordMissing | CertificateError::UnsupportedEncryption) => {
            return Err(CertificateError::Issue(
                "the CA's key is encrypted; decrypt it with \
                 'openssl pkcs8 -topk8 -nocrypt -in old.key -out ca.key'"
                    .to_owned(),
            ));
        }
        Err(error) => return Err(error),
    };
    key.ok_or(CertificateError::UnsupportedKey)
}

/// Returns `None` if `key` is not a valid key of the algorithm.
fn wrap_in_pkcs8(oid: ObjectIdentifier, parameters: AnyRef<'_>, key: &[u8]) -> Option<KeyPair> {
    let parameters = Some(parameters);
    let algorithm = AlgorithmIdentifierRef { oid, parameters };
    let info = PrivateKeyInfoRef::new(algorithm, OctetStringRef::new(key).ok()?);
    KeyPair::try_from(&PrivatePkcs8KeyDer::from(info.to_der().ok()?)).ok()
}
