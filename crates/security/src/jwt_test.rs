//! Tests token validation. `jwt_vectors.json` has a token for each algorithm, which Node.js signed,
//! so that the signatures are checked against an independent implementation.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{URL_SAFE, URL_SAFE_NO_PAD};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use trimaran_types::Timestamp;

use crate::jwt::{KeySet, KeySetError, TOKEN_BYTES_MAX, TokenError, TokenRules, VerifiedToken};

const NOW: Timestamp = Timestamp(1_500_000);

fn rules() -> TokenRules {
    TokenRules {
        issuer: "https://idp".to_owned(),
        audiences: vec!["trimaran".to_owned(), "kafka".to_owned()],
        subject_claim: "sub".to_owned(),
        clock_skew: Duration::from_secs(30),
    }
}

fn vectors() -> Value {
    serde_json::from_str(include_str!("jwt_vectors.json")).unwrap()
}

fn key_set(document: &Value) -> Result<KeySet, KeySetError> {
    KeySet::parse(document.to_string().as_bytes())
}

fn key_pair() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap()
}

fn own_keys() -> KeySet {
    let x = URL_SAFE_NO_PAD.encode(key_pair().public_key());
    key_set(&json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": x}]})).unwrap()
}

fn encode(value: &Value) -> String {
    URL_SAFE_NO_PAD.encode(value.to_string())
}

/// Signs valid claims with `changes` applied, in which null removes a claim.
fn sign(header: &Value, changes: &Value) -> String {
    let mut claims =
        json!({"iss": "https://idp", "aud": "kafka", "sub": "alice", "iat": 1000, "exp": 2000});
    let fields = claims.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    let message = format!("{}.{}", encode(header), encode(&claims));
    let signature = URL_SAFE_NO_PAD.encode(key_pair().sign(message.as_bytes()));
    format!("{message}.{signature}")
}

fn verify_claims(changes: &Value) -> Result<VerifiedToken, TokenError> {
    let token = sign(&json!({"alg": "EdDSA", "kid": "k"}), changes);
    rules().verify(&token, &own_keys(), NOW)
}

#[test]
fn every_algorithm_verifies_and_detects_changed_claims() {
    let vectors = vectors();
    let keys = key_set(&vectors).unwrap();
    let tokens = vectors["tokens"].as_object().unwrap();
    assert_eq!(tokens.len(), 9);
    let expected = VerifiedToken {
        subject: "alice".to_owned(),
        expires_at: Timestamp(2_000_000),
        rejected_from: Timestamp(2_030_000),
    };
    for (algorithm, token) in tokens {
        let token = token.as_str().unwrap();
        let verified = rules().verify(token, &keys, NOW);
        assert_eq!(verified.as_ref(), Ok(&expected), "{algorithm}");
        let forged_claims = encode(&json!({"sub": "admin"}));
        let forged = token.replace(token.split('.').nth(1).unwrap(), &forged_claims);
        let verified = rules().verify(&forged, &keys, NOW);
        assert_eq!(verified, Err(TokenError::Signature), "{algorithm}");
    }
}

#[test]
fn header_must_name_an_asymmetric_algorithm_that_suits_a_known_key() {
    let algorithm = |name: &str| Some(TokenError::Algorithm(name.to_owned()));
    for (header, expected) in [
        (json!({"alg": "EdDSA"}), None),
        (json!({"alg": "none"}), Some(TokenError::Unsigned)),
        (json!({"alg": "nOnE"}), Some(TokenError::Unsigned)),
        (json!({"alg": "HS256", "kid": "k"}), algorithm("HS256")),
        (json!({"alg": "ES512", "kid": "k"}), algorithm("ES512")),
        (
            json!({"alg": "RS256", "kid": "k"}),
            Some(TokenError::Signature),
        ),
        (json!({"kid": "k"}), Some(TokenError::Malformed)),
        (
            json!({"alg": "EdDSA", "kid": "new"}),
            Some(TokenError::UnknownKey("new".to_owned())),
        ),
        (
            json!({"alg": "EdDSA", "crit": ["b64"]}),
            Some(TokenError::CriticalExtension),
        ),
    ] {
        let verified = rules().verify(&sign(&header, &json!({})), &own_keys(), NOW);
        assert_eq!(verified.err(), expected, "{header}");
    }
}

#[test]
fn claims_are_checked_with_the_clock_skew() {
    let claim = |name: &str| Some(TokenError::Claim(name.to_owned()));
    for (changes, expected) in [
        (json!({"aud": ["other", "trimaran"]}), None),
        (json!({"exp": 1470.5}), None),
        (json!({"exp": 1e300}), None),
        (json!({"exp": 1470}), Some(TokenError::Expired(30))),
        (json!({"nbf": 1530, "iat": 1530}), None),
        (json!({"nbf": 1531}), Some(TokenError::NotYetValid(31))),
        (json!({"iat": 1600}), Some(TokenError::NotYetValid(100))),
        (
            json!({"iss": "https://idp/"}),
            Some(TokenError::Issuer("https://idp/".to_owned())),
        ),
        (
            json!({"aud": ["a", "b"]}),
            Some(TokenError::Audience("a, b".to_owned())),
        ),
        (json!({"iss": null}), claim("iss")),
        (json!({"aud": null}), claim("aud")),
        (json!({"exp": null}), claim("exp")),
        (json!({"exp": "2000"}), claim("exp")),
        (json!({"iat": null}), claim("iat")),
        (json!({"nbf": "soon"}), claim("nbf")),
        (json!({"sub": null}), claim("sub")),
        (json!({"sub": " "}), claim("sub")),
        (json!({"sub": "a\nb"}), claim("sub")),
        (json!({"sub": "a".repeat(1025)}), claim("sub")),
    ] {
        assert_eq!(verify_claims(&changes).err(), expected, "{changes}");
    }
}

#[test]
fn subject_comes_from_the_configured_claim() {
    let rules = TokenRules {
        subject_claim: "client_id".to_owned(),
        ..rules()
    };
    let token = sign(&json!({"alg": "EdDSA"}), &json!({"client_id": "billing"}));
    let verified = rules.verify(&token, &own_keys(), NOW).unwrap();
    assert_eq!(verified.subject, "billing");
}

#[test]
fn opaque_and_oversized_tokens_are_rejected() {
    let verify = |token: &str| rules().verify(token, &own_keys(), NOW);
    for token in ["", "opaque", "a.b", "..", "e30.e30.", "a.b.c.d.e"] {
        assert_eq!(verify(token), Err(TokenError::Malformed), "{token}");
    }
    let oversized = "a".repeat(TOKEN_BYTES_MAX + 1);
    assert_eq!(verify(&oversized), Err(TokenError::TooLarge));
}

#[test]
fn key_is_used_only_as_its_provider_allows() {
    let vectors = vectors();
    let token = vectors["tokens"]["RS256"].as_str().unwrap();
    let verify_with = |member: &str, value: Value| {
        let mut document = vectors.clone();
        document["keys"][0][member] = value;
        rules()
            .verify(token, &key_set(&document).unwrap(), NOW)
            .err()
    };
    let skipped = Some(TokenError::UnknownKey("rsa".to_owned()));
    assert_eq!(verify_with("alg", json!("RS256")), None);
    assert_eq!(
        verify_with("alg", json!("PS256")),
        Some(TokenError::Signature)
    );
    assert_eq!(verify_with("alg", json!("RSA-OAEP")), skipped);
    assert_eq!(verify_with("use", json!("enc")), skipped);
    assert_eq!(verify_with("key_ops", json!(["encrypt"])), skipped);
    let modulus = URL_SAFE_NO_PAD.decode(vectors["keys"][0]["n"].as_str().unwrap());
    let modulus = modulus.unwrap();
    assert_eq!(
        verify_with("n", json!(URL_SAFE.encode(&modulus[..128]))),
        skipped
    );
    let with_sign_byte = URL_SAFE.encode([&[0], &modulus[..]].concat());
    assert_eq!(verify_with("n", json!(with_sign_byte)), None);
}

#[test]
fn document_without_usable_keys_is_rejected() {
    assert_eq!(KeySet::parse(b"<html>"), Err(KeySetError::Malformed));
    assert_eq!(
        key_set(&json!({"issuer": "x"})),
        Err(KeySetError::Malformed)
    );
    let symmetric = json!({"keys": [{"kty": "oct", "k": "c2VjcmV0"}, 7]});
    assert_eq!(key_set(&symmetric), Err(KeySetError::NoUsableKey));
    let many = json!({"keys": vec![vectors()["keys"][3].clone(); 101]});
    assert_eq!(key_set(&many), Err(KeySetError::TooManyKeys(101)));
}

#[test]
fn strings_in_the_header_are_not_parsed_as_json() {
    let algorithm = json!({"$serde_json::private::RawValue": "\"EdDSA\""});
    let token = sign(&json!({"alg": algorithm}), &json!({}));
    let result = rules().verify(&token, &own_keys(), NOW);
    assert_eq!(result, Err(TokenError::Malformed));
}
