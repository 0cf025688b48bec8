//! [`KeySet`]: the public keys of an identity provider (RFC 7517), and the signature algorithms of
//! JSON web tokens (RFC 7518, RFC 8037).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{
    self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use serde::Deserialize;
use serde_json::Value;

/// The most keys in a set. A token without a key id is checked against each of them.
const KEYS_MAX: usize = 100;
/// The sizes of an RSA modulus that can be verified: 2,048 to 8,192 bits.
const RSA_MODULUS_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;
/// The first byte of an uncompressed point on an elliptic curve (SEC 1).
const UNCOMPRESSED_POINT: u8 = 4;

/// An asymmetric signature algorithm. `none` and the HMAC algorithms have no value, because anyone
/// could use them with a public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Algorithm {
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    EdDsa,
}

impl Algorithm {
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "RS256" => Self::Rs256,
            "RS384" => Self::Rs384,
            "RS512" => Self::Rs512,
            "PS256" => Self::Ps256,
            "PS384" => Self::Ps384,
            "PS512" => Self::Ps512,
            "ES256" => Self::Es256,
            "ES384" => Self::Es384,
            "EdDSA" | "Ed25519" => Self::EdDsa,
            _ => return None,
        })
    }

    fn rsa_parameters(self) -> Option<&'static RsaParameters> {
        match self {
            Self::Rs256 => Some(&signature::RSA_PKCS1_2048_8192_SHA256),
            Self::Rs384 => Some(&signature::RSA_PKCS1_2048_8192_SHA384),
            Self::Rs512 => Some(&signature::RSA_PKCS1_2048_8192_SHA512),
            Self::Ps256 => Some(&signature::RSA_PSS_2048_8192_SHA256),
            Self::Ps384 => Some(&signature::RSA_PSS_2048_8192_SHA384),
            Self::Ps512 => Some(&signature::RSA_PSS_2048_8192_SHA512),
            Self::Es256 | Self::Es384 | Self::EdDsa => None,
        }
    }
}

/// The reason why a document is not a usable key set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeySetError {
    /// The document is not JSON, or has no list of keys.
    #[error(
        "the document is not a JSON web key set: use the `jwks_uri` of the provider's \
         /.well-known/openid-configuration"
    )]
    Malformed,
    /// No key can verify signatures.
    #[error(
        "the key set has no signature key of a supported type: RSA with 2,048 to 8,192 bits, \
         P-256, P-384 or Ed25519"
    )]
    NoUsableKey,
    /// The set has this many usable keys, which exceeds the limit.
    #[error("the key set has {0} keys, but the limit is {KEYS_MAX}")]
    TooManyKeys(usize),
}

/// The keys with which an identity provider signs tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeySet {
    keys: Vec<Key>,
}

impl KeySet {
    /// Parses a JWKS document. It skips the keys that cannot verify signatures, as RFC 7517 demands.
    ///
    /// # Errors
    /// Fails if the document is not a key set, or has no usable key or too many.
    pub fn parse(document: &[u8]) -> Result<Self, KeySetError> {
        let document: Value =
            serde_json::from_slice(document).map_err(|_| KeySetError::Malformed)?;
        let entries = document.get("keys").and_then(Value::as_array);
        let entries = entries.ok_or(KeySetError::Malformed)?.iter();
        let keys: Vec<Key> = entries
            .filter_map(|entry| KeyFields::deserialize(entry).ok()?.into_key())
            .collect();
        match keys.len() {
            0 => Err(KeySetError::NoUsableKey),
            1..=KEYS_MAX => Ok(Self { keys }),
            count => Err(KeySetError::TooManyKeys(count)),
        }
    }

    /// Returns the keys with this id, or all keys for a token that names none.
    pub(crate) fn candidates(&self, key_id: Option<&str>) -> impl Iterator<Item = &Key> {
        let keys = self.keys.iter();
        keys.filter(move |key| key_id.is_none() || key.id.as_deref() == key_id)
    }
}

/// One public key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Key {
    id: Option<String>,
    /// The only algorithm for which the provider allows the key, if it names one.
    algorithm: Option<Algorithm>,
    material: KeyMaterial,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum KeyMaterial {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    P256(Vec<u8>),
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl Key {
    /// Returns whether this key suits `algorithm` and has signed `message`.
    pub(crate) fn verifies(&self, algorithm: Algorithm, message: &[u8], signed: &[u8]) -> bool {
        if self.algorithm.is_some_and(|only| only != algorithm) {
            return false;
        }
        let on_curve = |curve: &'static dyn VerificationAlgorithm, point: &[u8]| {
            let key = UnparsedPublicKey::new(curve, point);
            key.verify(message, signed).is_ok()
        };
        match (&self.material, algorithm) {
            (KeyMaterial::Rsa { modulus, exponent }, _) => {
                let key = RsaPublicKeyComponents {
                    n: modulus,
                    e: exponent,
                };
                let parameters = algorithm.rsa_parameters();
                parameters.is_some_and(|parameters| key.verify(parameters, message, signed).is_ok())
            }
            (KeyMaterial::P256(point), Algorithm::Es256) => {
                on_curve(&signature::ECDSA_P256_SHA256_FIXED, point)
            }
            (KeyMaterial::P384(point), Algorithm::Es384) => {
                on_curve(&signature::ECDSA_P384_SHA384_FIXED, point)
            }
            (KeyMaterial::Ed25519(point), Algorithm::EdDsa) => on_curve(&signature::ED25519, point),
            _ => false,
        }
    }
}

/// The members of a JSON web key.
#[derive(Deserialize)]
struct KeyFields {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    key_ops: Option<Vec<String>>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

impl KeyFields {
    fn into_key(self) -> Option<Key> {
        let may_verify = |operations: &Vec<String>| operations.iter().any(|it| it == "verify");
        if self.usage.as_deref().is_some_and(|usage| usage != "sig")
            || !self.key_ops.as_ref().is_none_or(may_verify)
        {
            return None;
        }
        let algorithm = match &self.alg {
            Some(name) => Some(Algorithm::from_name(name)?),
            None => None,
        };
        Some(Key {
            material: self.material()?,
            id: self.kid,
            algorithm,
        })
    }

    fn material(&self) -> Option<KeyMaterial> {
        match (self.kty.as_str(), self.crv.as_deref()) {
            ("RSA", _) => {
                let modulus = decode_integer(self.n.as_deref()?)?;
                let exponent = decode_integer(self.e.as_deref()?)?;
                let is_supported = RSA_MODULUS_BYTES.contains(&modulus.len());
                is_supported.then_some(KeyMaterial::Rsa { modulus, exponent })
            }
            ("EC", Some("P-256")) => self.point(32).map(KeyMaterial::P256),
            ("EC", Some("P-384")) => self.point(48).map(KeyMaterial::P384),
            ("OKP", Some("Ed25519")) => decode(self.x.as_deref()?).map(KeyMaterial::Ed25519),
            _ => None,
        }
    }

    /// Returns the uncompressed point, with each coordinate padded to `coordinate_bytes`.
    fn point(&self, coordinate_bytes: usize) -> Option<Vec<u8>> {
        let mut point = vec![UNCOMPRESSED_POINT];
        for coordinate in [&self.x, &self.y] {
            let digits = decode_integer(coordinate.as_deref()?)?;
            point.resize(point.len() + coordinate_bytes.checked_sub(digits.len())?, 0);
            point.extend(digits);
        }
        Some(point)
    }
}

/// Decodes base64url. Some providers add padding, although the RFC forbids it.
fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

/// Decodes a big-endian integer without its leading zeros, which Java providers add as a sign.
fn decode_integer(text: &str) -> Option<Vec<u8>> {
    let digits = decode(text)?.into_iter();
    Some(digits.skip_while(|digit| *digit == 0).collect())
}
