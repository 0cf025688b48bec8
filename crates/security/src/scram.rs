//! The server side of SCRAM (RFC 5802) without channel binding, and the check of a plain password
//! against SCRAM credentials.
//!
//! A client cannot tell an unknown user from a wrong password. An unknown user gets a decoy
//! credential, with which the exchange has the same messages and the same cost.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use subtle::ConstantTimeEq as _;

use crate::sasl::{MessageError, decode_name, split_attribute, split_gs2_header, utf8};
use crate::users::{ITERATIONS_DEFAULT, ScramCredential, ScramMechanism, UserSet};

/// The size of the salts that Trimaran generates. Decoy salts have it too.
pub const SALT_BYTES: usize = 32;
/// The size of the longest first message, which the server keeps until the exchange ends.
const FIRST_MESSAGE_BYTES_MAX: usize = 4 * 1024;

/// The reason why a user name and a password do not match. It belongs in the broker's log, and must
/// not reach the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    /// No user has this name.
    #[error("the user does not exist")]
    UnknownUser,
    /// The user has a credential only for the other mechanism.
    #[error("the user has no credential for {0}")]
    NoCredential(ScramMechanism),
    /// The password is not the user's.
    #[error("the password is wrong")]
    WrongPassword,
}

/// The reason why a SCRAM exchange fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    /// The client's message is invalid.
    #[error(transparent)]
    Message(#[from] MessageError),
    /// The client's proof is wrong.
    #[error(transparent)]
    Credential(#[from] CredentialError),
}

/// The client's first message.
#[derive(Debug)]
pub struct ClientFirst {
    user: String,
    nonce: String,
    /// The message without its GS2 header.
    bare: String,
    /// Whether `user` is the id of a delegation token, as the extension `tokenauth=true` states.
    is_token: bool,
}

impl ClientFirst {
    /// Parses `n,,n=user,r=nonce`. As in Kafka, unknown extensions are ignored.
    ///
    /// # Errors
    /// Fails if the message is malformed, or asks for another user's identity.
    pub fn parse(message: &[u8]) -> Result<Self, MessageError> {
        let malformed = MessageError::Malformed("SCRAM must start with n,,n=USER,r=NONCE");
        if message.len() > FIRST_MESSAGE_BYTES_MAX {
            return Err(MessageError::Malformed(
                "the first SCRAM message is larger than 4 KiB",
            ));
        }
        let (authorization_id, bare) = split_gs2_header(utf8(message)?)?;
        let mut attributes = bare.split(',').map(split_attribute).peekable();
        attributes.next_if(|attribute| matches!(attribute, Some(("m", _))));
        let (Some(Some(("n", user))), Some(Some(("r", nonce)))) =
            (attributes.next(), attributes.next())
        else {
            return Err(malformed);
        };
        if !nonce.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(malformed);
        }
        let mut is_token = false;
        for extension in attributes {
            let (key, value) = extension.ok_or(malformed)?;
            is_token |= key == "tokenauth" && value.eq_ignore_ascii_case("true");
        }
        let user = decode_name(user)?;
        if authorization_id.is_some_and(|id| id != user) {
            return Err(MessageError::AuthorizationId);
        }
        Ok(Self {
            user,
            nonce: nonce.to_owned(),
            bare: bare.to_owned(),
            is_token,
        })
    }

    /// Returns the name of the user that the client claims to be.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Returns the user's credential. The id of a delegation token never names a user.
    fn credential<'a>(
        &self,
        users: &'a UserSet,
        mechanism: ScramMechanism,
    ) -> Option<&'a ScramCredential> {
        users
            .credential(&self.user, mechanism)
            .filter(|_| !self.is_token)
    }
}

/// An exchange that waits for the client's proof.
pub struct ScramExchange {
    mechanism: ScramMechanism,
    client_first: ClientFirst,
    /// The client's nonce followed by the server's.
    nonce: String,
    server_first: String,
    decoy: ScramCredential,
}

impl ScramExchange {
    /// Answers the client's first message.
    ///
    /// `server_nonce` must be unpredictable and printable, without a comma. `decoy_key` determines
    /// the salts of unknown users, so it must be the same on all brokers and at all times.
    pub fn start(
        mechanism: ScramMechanism,
        client_first: ClientFirst,
        users: &UserSet,
        server_nonce: &str,
        decoy_key: &[u8],
    ) -> Self {
        let decoy = decoy_credential(mechanism, &client_first.user, decoy_key);
        let credential = client_first.credential(users, mechanism);
        let credential = credential.unwrap_or(&decoy);
        let nonce = format!("{}{server_nonce}", client_first.nonce);
        let salt = STANDARD.encode(&credential.salt);
        Self {
            mechanism,
            server_first: format!("r={nonce},s={salt},i={}", credential.iterations),
            client_first,
            nonce,
            decoy,
        }
    }

    /// Returns the server's first message.
    pub fn challenge(&self) -> &str {
        &self.server_first
    }

    /// Returns the mechanism.
    pub const fn mechanism(&self) -> ScramMechanism {
        self.mechanism
    }

    /// Returns whether the client logs in with a delegation token, which only [`Self::finish_with`] accepts.
    pub const fn uses_token(&self) -> bool {
        self.client_first.is_token
    }

    /// Returns the salt in the challenge for a delegation token, which has [`ITERATIONS_DEFAULT`].
    pub fn token_salt(&self) -> &[u8] {
        &self.decoy.salt
    }

    /// Verifies the client's final message, and returns the server's. The proof must match the
    /// user's current credential, which may have changed since the start.
    ///
    /// # Errors
    /// Fails if the message is malformed, belongs to another exchange or has a wrong proof.
    pub fn finish(&self, message: &[u8], users: &UserSet) -> Result<String, ScramError> {
        let stored = self.client_first.credential(users, self.mechanism);
        let result = self.finish_with(message, stored.unwrap_or(&self.decoy));
        match stored {
            Some(_) => result,
            None if matches!(result, Err(ScramError::Message(_))) => result,
            None if users.get(&self.client_first.user).is_some() && !self.uses_token() => {
                Err(CredentialError::NoCredential(self.mechanism).into())
            }
            None => Err(CredentialError::UnknownUser.into()),
        }
    }

    /// Verifies the client's final message against `credential`, and returns the server's.
    ///
    /// # Errors
    /// Fails as [`Self::finish`] does.
    pub fn finish_with(
        &self,
        message: &[u8],
        credential: &ScramCredential,
    ) -> Result<String, ScramError> {
        let (without_proof, proof) = self.parse_final(message)?;
        let mechanism = self.mechanism;
        let signed = [&self.client_first.bare, &self.server_first, without_proof].join(",");
        let signature = mechanism.hmac(&credential.stored_key, signed.as_bytes());
        let client_key: Vec<u8> = proof.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let is_key = mechanism.hash(&client_key).ct_eq(&credential.stored_key);
        if !bool::from(is_key) || proof.len() != signature.len() {
            return Err(CredentialError::WrongPassword.into());
        }
        let signature = mechanism.hmac(&credential.server_key, signed.as_bytes());
        Ok(format!("v={}", STANDARD.encode(signature)))
    }

    /// Splits `c=binding,r=nonce,p=proof` into the signed part and the proof, and checks the nonce.
    fn parse_final<'a>(&self, message: &'a [u8]) -> Result<(&'a str, Vec<u8>), MessageError> {
        let malformed =
            MessageError::Malformed("the final SCRAM message must be c=BINDING,r=NONCE,p=PROOF");
        let (without_proof, proof) = utf8(message)?.rsplit_once(",p=").ok_or(malformed)?;
        let mut attributes = without_proof.split(',').map(split_attribute);
        let (Some(Some(("c", _))), Some(Some(("r", nonce)))) =
            (attributes.next(), attributes.next())
        else {
            return Err(malformed);
        };
        if attributes.any(|extension| extension.is_none()) {
            return Err(malformed);
        }
        // librdkafka before 2.6.1 puts its own nonce in front of the combined one.
        let without_repetition = nonce.strip_prefix(&self.client_first.nonce);
        if nonce != self.nonce && without_repetition != Some(&self.nonce) {
            return Err(MessageError::Malformed(
                "the final SCRAM message does not repeat the server's nonce",
            ));
        }
        let proof = STANDARD.decode(proof).map_err(|_| malformed)?;
        Ok((without_proof, proof))
    }
}

/// Hides the salt.
impl fmt::Debug for ScramExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("ScramExchange");
        fields.field("mechanism", &self.mechanism);
        fields.finish_non_exhaustive()
    }
}

/// Returns the user's credential that `password` matches, with its mechanism.
///
/// A failure always hashes the password for all `mechanisms`, whichever credentials exist. That takes
/// milliseconds, so this must not run on a serving thread.
///
/// # Errors
/// Fails if the user does not exist or the password matches none of their credentials.
pub fn verify_password<'a>(
    users: &'a UserSet,
    user: &str,
    password: &str,
    mechanisms: &[ScramMechanism],
) -> Result<(ScramMechanism, &'a ScramCredential), CredentialError> {
    for &mechanism in mechanisms {
        let decoy = decoy_credential(mechanism, user, &[]);
        let stored = users.credential(user, mechanism);
        let credential = stored.unwrap_or(&decoy);
        // The compiler must not skip the hashing where its result is not needed.
        let matches = credential.matches_password(mechanism, password.as_bytes());
        if let (true, Some(stored)) = (std::hint::black_box(matches), stored) {
            return Ok((mechanism, stored));
        }
    }
    Err(match users.get(user) {
        Some(_) => CredentialError::WrongPassword,
        None => CredentialError::UnknownUser,
    })
}

/// Returns a credential that no password matches, and whose salt depends only on the arguments.
fn decoy_credential(mechanism: ScramMechanism, user: &str, key: &[u8]) -> ScramCredential {
    let mut salt = mechanism.hmac(key, user.as_bytes());
    let zeros = vec![0; salt.len()];
    salt.truncate(SALT_BYTES);
    ScramCredential {
        salt,
        iterations: ITERATIONS_DEFAULT,
        stored_key: zeros.clone(),
        server_key: zeros,
    }
}
