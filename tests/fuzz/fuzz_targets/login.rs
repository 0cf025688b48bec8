//! Parses arbitrary bytes as each message that a client sends before it has logged in, and as an
//! identity provider's key set. No input may log in, because none knows a password or a private key.

#![no_main]

use std::sync::LazyLock;
use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use trimaran_security::jwt::{KeySet, TokenRules};
use trimaran_security::sasl::{BearerMessage, PlainMessage};
use trimaran_security::scram::{ClientFirst, ScramExchange};
use trimaran_security::users::{ScramCredential, ScramMechanism, UserSet};
use trimaran_types::Timestamp;

const MECHANISM: ScramMechanism = ScramMechanism::Sha256;
/// The public key of RFC 8037, appendix A.
const KEY_SET: &str =
    r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;

static USERS: LazyLock<UserSet> = LazyLock::new(|| {
    let mut users = UserSet::default();
    let credential = ScramCredential::from_password(MECHANISM, b"secret", vec![1; 32], 1);
    users.insert("a", MECHANISM, credential);
    users
});

fuzz_target!(|data: &[u8]| {
    let _ = PlainMessage::parse(data);
    let _ = BearerMessage::parse(data);
    let _ = KeySet::parse(data);
    let mut lines = data.splitn(2, |byte| *byte == b'\n');
    if let (Some(Ok(first)), Some(last)) = (lines.next().map(ClientFirst::parse), lines.next()) {
        let exchange = ScramExchange::start(MECHANISM, first, &USERS, "s", b"key");
        assert!(exchange.finish(last, &USERS).is_err());
    }
    if let Ok(token) = str::from_utf8(data) {
        let rules = TokenRules {
            issuer: "i".to_owned(),
            audiences: vec!["a".to_owned()],
            subject_claim: "sub".to_owned(),
            clock_skew: Duration::ZERO,
        };
        let keys = KeySet::parse(KEY_SET.as_bytes()).expect("a valid key set");
        assert!(rules.verify(token, &keys, Timestamp(0)).is_err());
    }
});
