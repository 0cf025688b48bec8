//! The client's side of SCRAM (RFC 5802), without channel binding.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use trimaran_security::secrets_equal;
use trimaran_security::users::{ITERATIONS, ScramMechanism};

/// An exchange that waits for the broker's challenge.
pub(crate) struct Scram {
    mechanism: ScramMechanism,
    nonce: String,
    /// The first message without its GS2 header.
    bare: String,
}

/// The signature with which the broker must prove that it knows the user's credential.
pub(crate) struct ServerSignature(String);

impl Scram {
    /// `nonce` must be unpredictable and printable, without a comma.
    pub(crate) fn new(mechanism: ScramMechanism, user: &str, nonce: String) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let bare = format!("n={user},r={nonce}");
        Self {
            mechanism,
            nonce,
            bare,
        }
    }

    pub(crate) fn first_message(&self) -> String {
        format!("n,,{}", self.bare)
    }

    /// Returns the final message, or `None` if the challenge is malformed, belongs to another
    /// exchange, or has a number of iterations that Kafka does not allow.
    pub(crate) fn prove(
        &self,
        challenge: &[u8],
        password: &str,
    ) -> Option<(String, ServerSignature)> {
        let (challenge, mechanism) = (str::from_utf8(challenge).ok()?, self.mechanism);
        let attribute = |name| challenge.split(',').find_map(|it| it.strip_prefix(name));
        let nonce = attribute("r=").filter(|it| it.starts_with(&self.nonce))?;
        let salt = STANDARD.decode(attribute("s=")?).ok()?;
        let iterations = attribute("i=")?.parse().ok();
        let iterations = iterations.filter(|it| ITERATIONS.contains(it))?;
        let salted = mechanism.salt_password(password.as_bytes(), &salt, iterations);
        let without_proof = format!("c=biws,r={nonce}");
        let signed = format!("{},{challenge},{without_proof}", self.bare);
        let key = mechanism.hmac(&salted, b"Client Key");
        let signature = mechanism.hmac(&mechanism.hash(&key), signed.as_bytes());
        let proof: Vec<u8> = key.iter().zip(signature).map(|(a, b)| a ^ b).collect();
        let expected = mechanism.hmac(&mechanism.hmac(&salted, b"Server Key"), signed.as_bytes());
        Some((
            format!("{without_proof},p={}", STANDARD.encode(proof)),
            ServerSignature(format!("v={}", STANDARD.encode(expected))),
        ))
    }
}

impl ServerSignature {
    pub(crate) fn matches(&self, message: &[u8]) -> bool {
        let verifier = message.split(|byte| *byte == b',').next();
        verifier.is_some_and(|it| secrets_equal(it, self.0.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHALLENGE: &str =
        "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";

    fn exchange() -> Scram {
        Scram::new(
            ScramMechanism::Sha256,
            "user",
            "rOprNGfwEbeRWgbNEkqO".into(),
        )
    }

    #[test]
    fn messages_match_rfc_7677() {
        let (last, signature) = exchange().prove(CHALLENGE.as_bytes(), "pencil").unwrap();
        assert!(last.ends_with("$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
        assert!(signature.matches(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
        assert!(!signature.matches(b"v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
    }

    #[test]
    fn foreign_nonces_and_weak_or_costly_hashes_are_rejected() {
        for (from, to) in [("r=rO", "r=xO"), ("4096", "1"), ("4096", "99999999")] {
            let challenge = CHALLENGE.replace(from, to);
            assert!(exchange().prove(challenge.as_bytes(), "pencil").is_none());
        }
    }
}
