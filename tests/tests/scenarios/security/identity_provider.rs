//! [`IdentityProvider`]: signs tokens, and serves its key set on loopback.

use std::time::UNIX_EPOCH;

use anyhow::{Context as _, Result};
use axum::routing::get;
use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use tokio::net::TcpSocket;
use trimaran_tests::client::Login;

pub(super) const ISSUER: &str = "https://issuer.example";
pub(super) const AUDIENCE: &str = "trimaran";

/// A provider whose port refuses connections until [`IdentityProvider::serve`] is called.
pub(super) struct IdentityProvider {
    key: Ed25519KeyPair,
    socket: Option<TcpSocket>,
    pub(super) jwks_url: String,
}

impl IdentityProvider {
    pub(super) fn new() -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(([127, 0, 0, 1], 0).into())?;
        let key = Ed25519KeyPair::from_seed_unchecked(&rand::random::<[u8; 32]>());
        Ok(Self {
            key: key.map_err(anyhow::Error::msg)?,
            jwks_url: format!("http://{}/jwks", socket.local_addr()?),
            socket: Some(socket),
        })
    }

    /// Serves the key set until the runtime ends.
    pub(super) fn serve(&mut self) -> Result<()> {
        let listener = self.socket.take().context("already serving")?.listen(16)?;
        let x = URL_SAFE_NO_PAD.encode(self.key.public_key());
        let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": "1", "x": x }] });
        let router = Router::new().route("/jwks", get(Json(keys)));
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(())
    }

    /// Returns a login with a signed token.
    pub(super) fn sign(&self, claims: &Value) -> Login {
        let content = encode(&json!({ "alg": "EdDSA", "kid": "1" }), claims);
        let signature = URL_SAFE_NO_PAD.encode(self.key.sign(content.as_bytes()));
        Login::Token(format!("{content}.{signature}"))
    }
}

/// Returns the claims of a token for the user `service`. A negative `seconds_left` makes it expired.
pub(super) fn claims(audience: &str, seconds_left: i64) -> Result<Value> {
    let now = i64::try_from(UNIX_EPOCH.elapsed()?.as_secs())?;
    Ok(json!({
        "iss": ISSUER, "aud": audience, "sub": "service", "iat": now - 7_200, "exp": now + seconds_left,
    }))
}

/// Returns a login with a token that has no signature.
pub(super) fn unsigned(claims: &Value) -> Login {
    Login::Token(format!("{}.", encode(&json!({ "alg": "none" }), claims)))
}

fn encode(header: &Value, claims: &Value) -> String {
    let parts = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    parts.join(".")
}
