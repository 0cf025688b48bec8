//! Tests SCRAM with the example of RFC 7677. The proofs of its variants were computed with Python's
//! `hashlib`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::sasl::MessageError;
use crate::scram::{
    ClientFirst, CredentialError, SALT_BYTES, ScramError, ScramExchange, verify_password,
};
use crate::users::ScramMechanism::{self, Sha256, Sha512};
use crate::users::{ScramCredential, UserSet};

const CLIENT_NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const SALT: &str = "W22ZaJ0SNY7soEsUEjb6gQ==";
const RFC_PROOF: &str = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

fn users(passwords: &[(ScramMechanism, &str)]) -> UserSet {
    let mut users = UserSet::default();
    for &(mechanism, password) in passwords {
        let salt = STANDARD.decode(SALT).unwrap();
        let credential = ScramCredential::from_password(mechanism, password.as_bytes(), salt, 4096);
        users.insert("user", mechanism, credential);
    }
    users
}

fn start(mechanism: ScramMechanism, user: &str, users: &UserSet, key: &[u8]) -> ScramExchange {
    let first = ClientFirst::parse(format!("n,,n={user},r={CLIENT_NONCE}").as_bytes()).unwrap();
    ScramExchange::start(mechanism, first, users, SERVER_NONCE, key)
}

/// Builds a final message that has the client's nonce `repetitions` times.
fn final_message(repetitions: usize, proof: &str) -> Vec<u8> {
    let client_nonces = CLIENT_NONCE.repeat(repetitions);
    format!("c=biws,r={client_nonces}{SERVER_NONCE},p={proof}").into_bytes()
}

#[test]
fn exchange_follows_the_rfc_for_both_hashes() {
    let users = users(&[(Sha256, "pencil"), (Sha512, "pencil")]);
    for (mechanism, proof, server_final) in [
        (
            Sha256,
            RFC_PROOF,
            "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
        ),
        (
            Sha512,
            "gMGXRcevScNtxZ6/8lQYpGtnsNAc3mGcmNomv+xnoOMw+3R2xNJdMNnzMlTN8PPC6wdp6dybEmDYXYTxwnYPJQ==",
            "v=ZQnYEgWQMFmmsM8aQMF0nDDCy/AgCzkwk8CmMZYcMg0vSVlKDanekLtifDSeVGT4+5ZxXnJq199RVG2rR7N7Zw==",
        ),
    ] {
        let exchange = start(mechanism, "user", &users, b"key");
        let challenge = format!("r={CLIENT_NONCE}{SERVER_NONCE},s={SALT},i=4096");
        assert_eq!(exchange.challenge(), challenge);
        assert!(!format!("{exchange:?}").contains(SALT));
        let finished = exchange.finish(&final_message(1, proof), &users);
        assert_eq!(finished.as_deref(), Ok(server_final));
    }
}

#[test]
fn client_nonce_may_be_repeated_once_as_old_librdkafka_does() {
    let users = users(&[(Sha256, "pencil")]);
    let exchange = start(Sha256, "user", &users, b"key");
    let twice = final_message(2, "1Y75+q7XaCGJj/r6vyQWwoNxSzV5ksS8xhp5Lqyriec=");
    assert_eq!(
        exchange.finish(&twice, &users).as_deref(),
        Ok("v=3svB0h5EwFJ/+WVn2GpJ5uBzW8HEv9nm1rcYAhYlm0A=")
    );
    let three_times = final_message(3, "4EpKIrw4Ag40JVwq2/qNwfdcyGKlY0pjt2aLjlNtUbg=");
    for message in [three_times, final_message(0, RFC_PROOF)] {
        let error = exchange.finish(&message, &users).unwrap_err();
        assert!(error.to_string().contains("nonce"), "{error}");
    }
}

#[test]
fn proof_must_match_the_current_credential_exactly() {
    let original = users(&[(Sha256, "pencil")]);
    let exchange = start(Sha256, "user", &original, b"key");
    let mut longer = STANDARD.decode(RFC_PROOF).unwrap();
    longer.push(0);
    let longer = STANDARD.encode(longer);
    for (proof, users, expected) in [
        ("", original.clone(), CredentialError::WrongPassword),
        (&longer, original, CredentialError::WrongPassword),
        (
            RFC_PROOF,
            users(&[(Sha256, "pen")]),
            CredentialError::WrongPassword,
        ),
        (
            RFC_PROOF,
            users(&[(Sha512, "pencil")]),
            CredentialError::NoCredential(Sha256),
        ),
        (RFC_PROOF, users(&[]), CredentialError::UnknownUser),
    ] {
        let finished = exchange.finish(&final_message(1, proof), &users);
        assert_eq!(finished, Err(expected.into()));
    }
}

#[test]
fn unknown_user_gets_a_stable_salt_of_the_usual_size() {
    let salt = |mechanism, user, key: &[u8]| {
        let exchange = start(mechanism, user, &UserSet::default(), key);
        let (_, rest) = exchange.challenge().split_once(",s=").unwrap();
        STANDARD
            .decode(rest.strip_suffix(",i=4096").unwrap())
            .unwrap()
    };
    let first = salt(Sha256, "nobody", b"key");
    assert_eq!(first, salt(Sha256, "nobody", b"key"));
    for other in [
        salt(Sha256, "somebody", b"key"),
        salt(Sha256, "nobody", b"other key"),
        salt(Sha512, "nobody", b"key"),
    ] {
        assert_ne!(first, other);
        assert_eq!(other.len(), SALT_BYTES);
    }
}

#[test]
fn first_message_has_escaped_names_and_ignored_extensions() {
    for (message, user) in [
        ("n,,n=a=2Cb=3D,r=x=y", "a,b="),
        ("n,a=alice,n=alice,r=x", "alice"),
        (
            "n,,m=reserved,n=alice,r=x,colour=red,tokenauth=false",
            "alice",
        ),
    ] {
        assert_eq!(ClientFirst::parse(message.as_bytes()).unwrap().user(), user);
    }
    let other = ClientFirst::parse(b"n,a=admin,n=alice,r=x");
    assert_eq!(other.unwrap_err(), MessageError::AuthorizationId);
}

#[test]
fn delegation_token_is_never_taken_for_the_user_of_that_name() {
    let users = users(&[(Sha256, "pencil")]);
    let login = crate::scram_login::ScramLogin::new(Sha256, "user", CLIENT_NONCE.to_owned())
        .with_delegation_token();
    let first = ClientFirst::parse(login.first_message().as_bytes()).unwrap();
    let exchange = ScramExchange::start(Sha256, first, &users, SERVER_NONCE, b"key");
    assert!(exchange.uses_token());
    let password = crate::Secret::new("pencil");
    let (last, signature) = login
        .respond(exchange.challenge().as_bytes(), &password)
        .unwrap();
    let as_user = exchange.finish(last.as_bytes(), &users);
    assert_eq!(as_user, Err(CredentialError::UnknownUser.into()));
    let salt = exchange.token_salt().to_vec();
    let credential = ScramCredential::from_password(Sha256, b"pencil", salt, 4096);
    let as_token = exchange.finish_with(last.as_bytes(), &credential);
    assert!(signature.matches(as_token.unwrap().as_bytes()));
}

#[test]
fn malformed_messages_are_rejected() {
    let oversized = format!("n,,n=a,r={}", "x".repeat(5000));
    for message in [
        "",
        "n,,n=a",
        "n,,n=,r=x",
        "n,,r=x,n=a",
        "n,,n=a=41,r=x",
        "n,,n=zoë,r=x",
        "n,,n=a,r=x y",
        "n,,n=a,r=x,",
        "y,,n=a,r=x",
        "p=tls-unique,,n=a,r=x",
        &oversized,
    ] {
        assert!(ClientFirst::parse(message.as_bytes()).is_err(), "{message}");
    }
    let users = users(&[(Sha256, "pencil")]);
    let exchange = start(Sha256, "user", &users, b"key");
    for message in [&b""[..], b"c=biws,p=AAAA", &final_message(1, "not base64")] {
        let finished = exchange.finish(message, &users);
        assert!(
            matches!(finished, Err(ScramError::Message(_))),
            "{finished:?}"
        );
    }
}

#[test]
fn plain_password_may_match_either_credential() {
    let users = users(&[(Sha256, "first"), (Sha512, "zweites ü")]);
    let verify = |user, password| {
        verify_password(&users, user, password, &[Sha256, Sha512]).map(|found| found.0)
    };
    assert_eq!(verify("user", "first"), Ok(Sha256));
    assert!(verify_password(&users, "user", "first", &[Sha512]).is_err());
    assert_eq!(verify("user", "zweites ü"), Ok(Sha512));
    assert_eq!(verify("user", ""), Err(CredentialError::WrongPassword));
    assert_eq!(verify("User", "first"), Err(CredentialError::UnknownUser));
}
