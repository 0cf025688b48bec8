//! Validates signed JSON web tokens (RFC 7519) against an identity provider's keys.
//!
//! The claims are read only after the signature has been verified, so an error about a claim never
//! describes a forged token.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};
use trimaran_types::Timestamp;

use crate::LiteralJson;
use crate::jwt_keys::Algorithm;
pub use crate::jwt_keys::{KeySet, KeySetError};
use crate::sasl::quoted;

/// The size of the largest token. Tokens that list many groups reach several KiB.
pub const TOKEN_BYTES_MAX: usize = 64 * 1024;
/// The size of the longest subject.
const SUBJECT_BYTES_MAX: usize = 1024;

type JsonObject = Map<String, Value>;

/// What a token must claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRules {
    /// `sasl.oauthbearer.expected.issuer`: the exact value of the `iss` claim.
    pub issuer: String,
    /// `sasl.oauthbearer.expected.audience`: the `aud` claim must contain one of these.
    pub audiences: Vec<String>,
    /// `sasl.oauthbearer.sub.claim.name`: the claim that holds the user's name.
    pub subject_claim: String,
    /// `sasl.oauthbearer.clock.skew.seconds`: the tolerated difference from the provider's clock.
    pub clock_skew: Duration,
}

/// The content of a valid token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The user's name.
    pub subject: String,
    /// The `exp` claim.
    pub expires_at: Timestamp,
    /// The time from which the token is rejected: its expiry plus the clock skew.
    pub rejected_from: Timestamp,
}

/// The reason why a token is not valid. It never contains the token or its signature.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token does not consist of a header, claims and a signature.
    #[error("the token is not a signed JSON web token: configure the provider to issue JWTs")]
    Malformed,
    /// The token exceeds [`TOKEN_BYTES_MAX`].
    #[error("the token is larger than {TOKEN_BYTES_MAX} bytes")]
    TooLarge,
    /// The token's algorithm is `none`.
    #[error("the token is unsigned (its algorithm is 'none')")]
    Unsigned,
    /// The token names this algorithm, which is symmetric or unknown.
    #[error(
        "the token's algorithm {} is not accepted: use RS256, RS384, RS512, PS256, PS384, PS512, \
         ES256, ES384 or EdDSA",
        quoted(.0)
    )]
    Algorithm(String),
    /// The header demands extensions.
    #[error("the token's header lists critical extensions, which are not supported")]
    CriticalExtension,
    /// The key set has no key with this id. The provider may have added it since.
    #[error(
        "the token's key {} is not in the key set of sasl.oauthbearer.jwks.endpoint.url",
        quoted(.0)
    )]
    UnknownKey(String),
    /// No key has signed the token.
    #[error("the token's signature is invalid")]
    Signature,
    /// This claim is missing or has an unusable value.
    #[error("the token's claim {} is missing or invalid", quoted(.0))]
    Claim(String),
    /// The token has this issuer instead of the expected one.
    #[error("the token's issuer {} is not sasl.oauthbearer.expected.issuer", quoted(.0))]
    Issuer(String),
    /// The token has these audiences, none of which is expected.
    #[error("the token's audience {} is not in sasl.oauthbearer.expected.audience", quoted(.0))]
    Audience(String),
    /// The token expired this many seconds ago.
    #[error("the token expired {0} s ago: request a new one")]
    Expired(i64),
    /// The token's `nbf` or `iat` is this many seconds in the future.
    #[error(
        "the token becomes valid only in {0} s: check the clocks of the broker and the provider"
    )]
    NotYetValid(i64),
}

impl TokenRules {
    /// Verifies the signature and the claims of `token` at the time `now`.
    ///
    /// # Errors
    /// Returns the first rule that the token violates.
    pub fn verify(
        &self,
        token: &str,
        keys: &KeySet,
        now: Timestamp,
    ) -> Result<VerifiedToken, TokenError> {
        let claims = signed_claims(token, keys)?;
        let issuer = text_claim(&claims, "iss")?;
        if issuer != self.issuer {
            return Err(TokenError::Issuer(issuer.to_owned()));
        }
        self.check_audience(&claims)?;
        let skew_ms = i64::try_from(self.clock_skew.as_millis()).unwrap_or(i64::MAX);
        let expires_at = time_claim(&claims, "exp")?;
        let rejected_from = Timestamp(expires_at.0.saturating_add(skew_ms));
        if now.0 >= rejected_from.0 {
            return Err(TokenError::Expired(seconds_between(expires_at, now)));
        }
        // As in Kafka, `iat` is required and `nbf` is optional.
        let mut valid_from = time_claim(&claims, "iat")?;
        if claims.contains_key("nbf") {
            valid_from = Timestamp(valid_from.0.max(time_claim(&claims, "nbf")?.0));
        }
        if valid_from.0 > now.0.saturating_add(skew_ms) {
            return Err(TokenError::NotYetValid(seconds_between(now, valid_from)));
        }
        let subject = text_claim(&claims, &self.subject_claim)?;
        if subject.trim().is_empty()
            || subject.len() > SUBJECT_BYTES_MAX
            || subject.contains(char::is_control)
        {
            return Err(TokenError::Claim(self.subject_claim.clone()));
        }
        Ok(VerifiedToken {
            subject: subject.to_owned(),
            expires_at,
            rejected_from,
        })
    }

    fn check_audience(&self, claims: &JsonObject) -> Result<(), TokenError> {
        let audiences: Vec<&str> = match claims.get("aud") {
            Some(Value::Array(audiences)) => audiences.iter().filter_map(Value::as_str).collect(),
            _ => vec![text_claim(claims, "aud")?],
        };
        let mut expected = self.audiences.iter();
        if expected.any(|expected| audiences.contains(&expected.as_str())) {
            return Ok(());
        }
        Err(TokenError::Audience(audiences.join(", ")))
    }
}

/// Returns the claims of a token that one of `keys` has signed. Keys and key URLs in the token's
/// own header are ignored.
fn signed_claims(token: &str, keys: &KeySet) -> Result<JsonObject, TokenError> {
    if token.len() > TOKEN_BYTES_MAX {
        return Err(TokenError::TooLarge);
    }
    let (message, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
    let (header, claims) = message.split_once('.').ok_or(TokenError::Malformed)?;
    let header = decode_object(header)?;
    let algorithm = match header.get("alg").and_then(Value::as_str) {
        None => return Err(TokenError::Malformed),
        Some(name) if name.eq_ignore_ascii_case("none") => return Err(TokenError::Unsigned),
        Some(name) => {
            Algorithm::from_name(name).ok_or_else(|| TokenError::Algorithm(name.to_owned()))?
        }
    };
    if header.contains_key("crit") {
        return Err(TokenError::CriticalExtension);
    }
    let signature = decode(signature)?;
    let key_id = header.get("kid").and_then(Value::as_str);
    let mut candidates = keys.candidates(key_id).peekable();
    if let (Some(key_id), None) = (key_id, candidates.peek()) {
        return Err(TokenError::UnknownKey(key_id.to_owned()));
    }
    if !candidates.any(|key| key.verifies(algorithm, message.as_bytes(), &signature)) {
        return Err(TokenError::Signature);
    }
    decode_object(claims)
}

fn decode(part: &str) -> Result<Vec<u8>, TokenError> {
    URL_SAFE_NO_PAD
        .decode(part)
        .map_err(|_| TokenError::Malformed)
}

fn decode_object(part: &str) -> Result<JsonObject, TokenError> {
    match serde_json::from_slice::<LiteralJson>(&decode(part)?) {
        Ok(LiteralJson(Value::Object(object))) => Ok(object),
        _ => Err(TokenError::Malformed),
    }
}

fn text_claim<'a>(claims: &'a JsonObject, name: &str) -> Result<&'a str, TokenError> {
    let text = claims.get(name).and_then(Value::as_str);
    text.ok_or_else(|| TokenError::Claim(name.to_owned()))
}

/// Reads a claim in seconds since 1970, which may have a fraction.
fn time_claim(claims: &JsonObject, name: &str) -> Result<Timestamp, TokenError> {
    let seconds = claims.get(name).and_then(Value::as_f64);
    let seconds = seconds.ok_or_else(|| TokenError::Claim(name.to_owned()))?;
    // The conversion saturates.
    Ok(Timestamp((seconds * 1000.0) as i64))
}

const fn seconds_between(earlier: Timestamp, later: Timestamp) -> i64 {
    later.0.saturating_sub(earlier.0) / 1000
}
