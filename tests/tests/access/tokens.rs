//! [`TokenIssuer`]: signs bearer tokens, and publishes its key in a file that brokers read.

use std::time::SystemTime;

use anyhow::{Result, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;
use tempfile::NamedTempFile;
use trimaran_tests::cluster::ClusterSpec;

const ISSUER: &str = "test-issuer";
const AUDIENCE: &str = "trimaran";

/// An identity provider with one random key.
pub(crate) struct TokenIssuer {
    key: Ed25519KeyPair,
    key_set: NamedTempFile,
}

impl TokenIssuer {
    pub(crate) fn new() -> Result<Self> {
        let key = Ed25519KeyPair::from_seed_unchecked(&rand::random::<[u8; 32]>());
        let key = key.map_err(|error| anyhow!("{error}"))?;
        let x = URL_SAFE_NO_PAD.encode(key.public_key());
        let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": "1", "x": x }] });
        let key_set = NamedTempFile::new()?;
        std::fs::write(&key_set, keys.to_string())?;
        Ok(Self { key, key_set })
    }

    /// Returns a secured cluster with one controller, whose brokers accept this issuer's tokens and
    /// report a failed login without delay.
    pub(crate) fn cluster_spec(&self, brokers: u32) -> ClusterSpec {
        let url = format!("file:{}", self.key_set.path().display());
        ClusterSpec::new(1, brokers)
            .secure()
            .broker_setting("sasl.oauthbearer.jwks.endpoint.url", url)
            .broker_setting("sasl.oauthbearer.expected.issuer", ISSUER)
            .broker_setting("sasl.oauthbearer.expected.audience", AUDIENCE)
            .broker_setting("connection.failed.authentication.delay.ms", 0)
            .broker_setting("offsets.topic.num.partitions", 1)
            .broker_setting("offsets.topic.replication.factor", 1)
            .broker_setting("group.initial.rebalance.delay.ms", 0)
    }

    /// Returns a token for `User:<subject>` that is valid for an hour.
    pub(crate) fn token(&self, subject: &str) -> String {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        self.token_until(subject, now.as_secs() + 3_600)
    }

    /// Returns a token that expires at `expiry`, in seconds since the Unix epoch.
    pub(crate) fn token_until(&self, subject: &str, expiry: u64) -> String {
        let header = json!({ "alg": "EdDSA", "kid": "1" });
        let claims =
            json!({ "iss": ISSUER, "aud": AUDIENCE, "sub": subject, "iat": 0, "exp": expiry });
        let parts = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let message = parts.join(".");
        let signature = URL_SAFE_NO_PAD.encode(self.key.sign(message.as_bytes()));
        format!("{message}.{signature}")
    }
}
