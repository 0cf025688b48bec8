//! Credentials for tests: an identity provider that publishes its keys in a file, and the client's
//! side of SCRAM.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use trimaran_broker_cluster::wall_clock;
use trimaran_broker_ops::security::Security;
use trimaran_broker_ops::security::authentication::{
    AuthenticationConfig, HttpScheme, ListenerSecurity, TokenConfig,
};
use trimaran_logging::{AuditDestination, AuditLog};
use trimaran_security::SecurityProtocol;
use trimaran_security::jwt::TokenRules;
use trimaran_security::sasl::SaslMechanism;
use trimaran_security::users::ScramMechanism;

use super::TestBroker;

/// A broker with the user `alice`, whose password is `secret`, an audit log and an identity provider.
pub struct LoginFixture {
    directory: tempfile::TempDir,
    audit: AuditLog,
}

impl LoginFixture {
    /// Creates the fixture. The provider publishes key 1.
    pub fn new() -> Self {
        let directory = tempfile::tempdir().expect("the temporary directory is writable");
        let destination = AuditDestination::File(directory.path().join("audit.log"));
        let audit = AuditLog::open(&destination, "broker-1").expect("the directory is writable");
        let fixture = Self { directory, audit };
        fixture.publish(&key_set(&[1]));
        fixture
    }

    /// Replaces the provider's document.
    pub fn publish(&self, document: &str) {
        let staged = self.directory.path().join("staged.json");
        std::fs::write(&staged, document).expect("the directory is writable");
        std::fs::rename(staged, self.directory.path().join("keys.json"))
            .expect("the staged file exists");
    }

    /// Returns settings that enable every mechanism except GSSAPI, without a delay after failures or a
    /// clock skew.
    pub fn config(&self) -> AuthenticationConfig {
        let url = format!("file:{}/keys.json", self.directory.path().display());
        let mut sasl_mechanisms = SaslMechanism::ALL.to_vec();
        sasl_mechanisms.retain(|mechanism| *mechanism != SaslMechanism::Gssapi);
        AuthenticationConfig {
            sasl_mechanisms,
            http_schemes: vec![HttpScheme::Basic, HttpScheme::Bearer],
            tokens: Some(TokenConfig {
                ca_file: None,
                ca_password: None,
                token_file: None,
                jwks_url: url.parse().expect("the URL is valid"),
                refresh_interval: Duration::from_secs(3600),
                rules: TokenRules {
                    issuer: "idp".to_owned(),
                    audiences: vec!["kafka".to_owned()],
                    subject_claim: "sub".to_owned(),
                    clock_skew: Duration::ZERO,
                },
            }),
            failure_delay: Duration::ZERO,
            ..AuthenticationConfig::default()
        }
    }

    /// Creates the broker with a listener named `SECURE`.
    pub async fn broker(
        &self,
        protocol: SecurityProtocol,
        config: AuthenticationConfig,
    ) -> TestBroker {
        let broker = TestBroker::with_security(Security {
            audit: self.audit.clone(),
            ..Security::default()
        })
        .await;
        broker.add_user("alice", "secret");
        broker.with_listener(start_listener(protocol, config))
    }

    /// Returns each login in the audit log as its mechanism, followed by its principal or its cause.
    pub fn audited_logins(&self) -> Vec<String> {
        self.audit.flush();
        let log = std::fs::read_to_string(self.directory.path().join("audit.log"))
            .expect("the audit log exists");
        let events = log
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).expect("each line is JSON"));
        let logins = events.filter_map(|event| {
            let result = event.get("cause").or_else(|| event.get("principal"))?;
            let mechanism = event.get("mechanism")?.as_str()?;
            assert_eq!(event["listener"], "SECURE");
            Some(format!("{mechanism} {}", result.as_str()?))
        });
        logins.collect()
    }
}

/// Creates a listener named `SECURE` that keeps its keys up to date.
pub fn start_listener(
    protocol: SecurityProtocol,
    config: AuthenticationConfig,
) -> Arc<ListenerSecurity> {
    let listener = ListenerSecurity::new("SECURE", protocol, config);
    tokio::spawn(Arc::clone(&listener).refresh_keys());
    listener
}

fn key_pair(key_id: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[key_id; 32]).expect("the seed has 32 bytes")
}

/// Returns a JWKS document with these keys.
pub fn key_set(key_ids: &[u8]) -> String {
    let keys = key_ids.iter().map(|&key_id| {
        let x = URL_SAFE_NO_PAD.encode(key_pair(key_id).public_key());
        json!({"kty": "OKP", "crv": "Ed25519", "kid": key_id.to_string(), "x": x})
    });
    json!({"keys": keys.collect::<Vec<_>>()}).to_string()
}

/// Returns a token that expires in `lifetime_ms`.
pub fn token(key_id: u8, subject: &str, lifetime_ms: i64) -> String {
    let expiry = (wall_clock::now().0 + lifetime_ms) as f64 / 1000.0;
    let header = json!({"alg": "EdDSA", "kid": key_id.to_string()});
    let claims = json!({"iss": "idp", "aud": "kafka", "sub": subject, "iat": 0, "exp": expiry});
    let parts = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let message = parts.join(".");
    let signature = URL_SAFE_NO_PAD.encode(key_pair(key_id).sign(message.as_bytes()));
    format!("{message}.{signature}")
}

/// Returns a SCRAM client's first message.
pub fn scram_first(user: &str) -> String {
    format!("n,,n={user},r=clientnonce")
}

/// Returns a SCRAM client's reply to `challenge`, and the message that it expects from the server.
pub fn scram_final(
    mechanism: ScramMechanism,
    user: &str,
    password: &str,
    challenge: &[u8],
) -> (String, String) {
    let challenge = str::from_utf8(challenge).expect("the challenge is text");
    let values: Vec<&str> = challenge.split(',').map(|field| &field[2..]).collect();
    let (salt, iterations) = (
        STANDARD.decode(values[1]).expect("the salt is Base64"),
        values[2].parse().expect("the iteration count is a number"),
    );
    let salted = mechanism.salt_password(password.as_bytes(), &salt, iterations);
    let without_proof = format!("c=biws,r={}", values[0]);
    let signed = format!("{},{challenge},{without_proof}", &scram_first(user)[3..]);
    let client_key = mechanism.hmac(&salted, b"Client Key");
    let signature = mechanism.hmac(&mechanism.hash(&client_key), signed.as_bytes());
    let proof: Vec<u8> = client_key
        .iter()
        .zip(signature)
        .map(|(a, b)| a ^ b)
        .collect();
    let expected = mechanism.hmac(&mechanism.hmac(&salted, b"Server Key"), signed.as_bytes());
    (
        format!("{without_proof},p={}", STANDARD.encode(proof)),
        format!("v={}", STANDARD.encode(expected)),
    )
}
