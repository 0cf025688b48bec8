//! The client side of SCRAM (RFC 5802) without channel binding.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::sasl::{MessageError, split_attribute, utf8};
use crate::users::{ITERATIONS, ScramCredential, ScramMechanism};
use crate::{Secret, secrets_equal};

/// An exchange that waits for the server's challenge.
#[derive(Debug)]
pub struct ScramLogin {
    mechanism: ScramMechanism,
    nonce: String,
    /// The first message without its GS2 header.
    bare: String,
}

/// The final message that only a server with the user's credential can send.
#[derive(Debug)]
pub struct ServerSignature(Secret);

impl ScramLogin {
    /// Starts an exchange. `nonce` must be unpredictable and printable, without a comma.
    pub fn new(mechanism: ScramMechanism, user: &str, nonce: String) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        Self {
            mechanism,
            bare: format!("n={user},r={nonce}"),
            nonce,
        }
    }

    /// States that the user name is the id of a delegation token.
    #[must_use]
    pub fn with_delegation_token(mut self) -> Self {
        self.bare.push_str(",tokenauth=true");
        self
    }

    /// Returns the client's first message.
    pub fn first_message(&self) -> String {
        format!("n,,{}", self.bare)
    }

    /// Returns the client's final message, and what the server must respond. It takes milliseconds.
    ///
    /// # Errors
    /// Fails if the challenge is malformed, belongs to another exchange, or asks for a number of
    /// iterations that Kafka does not allow.
    pub fn respond(
        &self,
        challenge: &[u8],
        password: &Secret,
    ) -> Result<(String, ServerSignature), MessageError> {
        let malformed = MessageError::Malformed(
            "the server's SCRAM challenge must be r=NONCE,s=SALT,i=ITERATIONS, with the client's \
             nonce and 4,096 to 16,384 iterations",
        );
        let challenge = utf8(challenge)?;
        let mut attributes = challenge.split(',').map_while(split_attribute);
        let (Some(("r", nonce)), Some(("s", salt)), Some(("i", iterations))) =
            (attributes.next(), attributes.next(), attributes.next())
        else {
            return Err(malformed);
        };
        let salt = STANDARD.decode(salt).map_err(|_| malformed)?;
        let iterations = iterations.parse().map_err(|_| malformed)?;
        if !nonce.starts_with(&self.nonce) || !ITERATIONS.contains(&iterations) {
            return Err(malformed);
        }
        let mechanism = self.mechanism;
        let salted = mechanism.salt_password(password.expose().as_bytes(), &salt, iterations);
        let credential =
            ScramCredential::from_salted_password(mechanism, &salted, salt, iterations);
        let without_proof = format!("c=biws,r={nonce}");
        let signed = [&self.bare, challenge, &without_proof].join(",");
        let signature = mechanism.hmac(&credential.stored_key, signed.as_bytes());
        let client_key = mechanism.hmac(&salted, b"Client Key");
        let proof = client_key.iter().zip(signature).map(|(a, b)| a ^ b);
        let proof = STANDARD.encode(proof.collect::<Vec<u8>>());
        let expected = STANDARD.encode(mechanism.hmac(&credential.server_key, signed.as_bytes()));
        Ok((
            format!("{without_proof},p={proof}"),
            ServerSignature(Secret::new(format!("v={expected}"))),
        ))
    }
}

impl ServerSignature {
    /// Returns whether the server's final message proves that it has the user's credential.
    pub fn matches(&self, message: &[u8]) -> bool {
        let verifier = message.split(|byte| *byte == b',').next();
        secrets_equal(verifier.unwrap_or_default(), self.0.expose().as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677.
    #[test]
    fn messages_match_the_specification() {
        let nonce = "rOprNGfwEbeRWgbNEkqO";
        let login = ScramLogin::new(ScramMechanism::Sha256, "user", nonce.to_owned());
        assert_eq!(login.first_message(), format!("n,,n=user,r={nonce}"));
        let combined = format!("r={nonce}%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0");
        let challenge = format!("{combined},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        let password = Secret::new("pencil");
        let (message, signature) = login.respond(challenge.as_bytes(), &password).unwrap();
        let proof = "p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(message, format!("c=biws,{combined},{proof}"));
        assert!(signature.matches(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
        assert!(!signature.matches(b"v="));
        for weak in [
            challenge.replace("4096", "1"),
            challenge.replace(nonce, "x"),
        ] {
            assert!(login.respond(weak.as_bytes(), &password).is_err());
        }
    }
}
