//! The users that log in with a password, and their stored credentials (RFC 5802).

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use std::str::FromStr;

use imbl::OrdMap;
use ring::{digest, hmac, pbkdf2};
use serde::{Deserialize, Serialize, Serializer};
use subtle::ConstantTimeEq as _;

/// The iteration counts that Kafka accepts.
pub const ITERATIONS: RangeInclusive<u32> = 4_096..=16_384;
/// The iteration count of a credential whose creator chose none.
pub const ITERATIONS_DEFAULT: u32 = 4_096;

/// A SCRAM mechanism, which determines the hash function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ScramMechanism {
    /// SCRAM with SHA-256.
    #[serde(rename = "SCRAM-SHA-256")]
    Sha256,
    /// SCRAM with SHA-512.
    #[serde(rename = "SCRAM-SHA-512")]
    Sha512,
}

impl ScramMechanism {
    /// Both mechanisms, the cheaper one first.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// Returns the SASL name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Returns the code in the Kafka protocol.
    pub const fn code(self) -> i8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }

    /// Returns the mechanism with this code in the Kafka protocol.
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.code() == code)
    }

    /// Returns the hash of `data`.
    pub fn hash(self, data: &[u8]) -> Vec<u8> {
        let algorithm = self.hmac_algorithm().digest_algorithm();
        digest::digest(algorithm, data).as_ref().to_vec()
    }

    /// Returns the HMAC of `data`.
    pub fn hmac(self, key: &[u8], data: &[u8]) -> Vec<u8> {
        let key = hmac::Key::new(self.hmac_algorithm(), key);
        hmac::sign(&key, data).as_ref().to_vec()
    }

    /// Returns the salted password. This takes milliseconds, so it must not run on a serving thread.
    pub fn salt_password(self, password: &[u8], salt: &[u8], iterations: u32) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let mut salted = vec![0; self.hmac_algorithm().digest_algorithm().output_len()];
        let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        pbkdf2::derive(algorithm, iterations, salt, password, &mut salted);
        salted
    }

    fn hmac_algorithm(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }
}

impl FromStr for ScramMechanism {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_named = |known: &Self| known.name().eq_ignore_ascii_case(text.trim());
        let found = Self::ALL.into_iter().find(is_named);
        found.ok_or_else(|| "the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512".to_owned())
    }
}

impl fmt::Display for ScramMechanism {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// What the cluster stores to verify a password. It allows guessing the password offline, so it is
/// a secret too, and its `Debug` shows only the iteration count.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScramCredential {
    /// The salt of the password.
    pub salt: Vec<u8>,
    /// The number of PBKDF2 iterations.
    pub iterations: u32,
    /// The hash of the client key.
    pub stored_key: Vec<u8>,
    /// The key with which the server signs its final message.
    pub server_key: Vec<u8>,
}

impl ScramCredential {
    /// Derives the credential of a password. As in Kafka, the password is not normalised.
    pub fn from_password(
        mechanism: ScramMechanism,
        password: &[u8],
        salt: Vec<u8>,
        iterations: u32,
    ) -> Self {
        let salted = mechanism.salt_password(password, &salt, iterations);
        Self::from_salted_password(mechanism, &salted, salt, iterations)
    }

    /// Derives the credential of a password that the client has salted.
    pub fn from_salted_password(
        mechanism: ScramMechanism,
        salted_password: &[u8],
        salt: Vec<u8>,
        iterations: u32,
    ) -> Self {
        Self {
            salt,
            iterations,
            stored_key: mechanism.hash(&mechanism.hmac(salted_password, b"Client Key")),
            server_key: mechanism.hmac(salted_password, b"Server Key"),
        }
    }

    /// Returns whether `password` is the right one. It takes as long as deriving the credential.
    pub fn matches_password(&self, mechanism: ScramMechanism, password: &[u8]) -> bool {
        let offered = Self::from_password(mechanism, password, self.salt.clone(), self.iterations);
        offered.stored_key.ct_eq(&self.stored_key).into()
    }

    /// Returns the credential without its salt and keys. No password matches it.
    #[must_use]
    pub const fn blanked(&self) -> Self {
        Self {
            salt: Vec::new(),
            iterations: self.iterations,
            stored_key: Vec::new(),
            server_key: Vec::new(),
        }
    }

    /// Returns whether the salt and the keys have been removed.
    pub const fn is_blank(&self) -> bool {
        self.stored_key.is_empty()
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = formatter.debug_struct("ScramCredential");
        fields.field("iterations", &self.iterations);
        fields.finish_non_exhaustive()
    }
}

/// The credentials of one user. A user has at least one.
pub type Credentials = BTreeMap<ScramMechanism, ScramCredential>;

/// All users. Clones share structure. It serialises without salts and keys.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserSet {
    by_name: OrdMap<String, Credentials>,
}

impl UserSet {
    /// Returns the credentials of a user.
    pub fn get(&self, name: &str) -> Option<&Credentials> {
        self.by_name.get(name)
    }

    /// Returns a user's credential for one mechanism.
    pub fn credential(&self, name: &str, mechanism: ScramMechanism) -> Option<&ScramCredential> {
        self.get(name)?.get(&mechanism)
    }

    /// Adds or replaces a credential.
    pub fn insert(&mut self, name: &str, mechanism: ScramMechanism, credential: ScramCredential) {
        let credentials = self.by_name.entry(name.to_owned()).or_default();
        credentials.insert(mechanism, credential);
    }

    /// Removes a credential, and the user with their last one. Returns whether it existed.
    pub fn remove(&mut self, name: &str, mechanism: ScramMechanism) -> bool {
        let Some(credentials) = self.by_name.get_mut(name) else {
            return false;
        };
        let existed = credentials.remove(&mechanism).is_some();
        if credentials.is_empty() {
            self.by_name.remove(name);
        }
        existed
    }

    /// Returns the users in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Credentials)> {
        self.by_name.iter().map(|(name, all)| (name.as_str(), all))
    }

    /// Returns the number of users.
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Returns whether there is no user.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Returns whether `other` is an unchanged clone, in constant time. Equal sets may yield `false`.
    pub fn is_same(&self, other: &Self) -> bool {
        self.by_name.ptr_eq(&other.by_name)
    }
}

impl Serialize for UserSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct PublicPart {
            iterations: u32,
        }
        serializer.collect_map(self.iter().map(|(name, credentials)| {
            let public = credentials.iter().map(|(mechanism, credential)| {
                let iterations = credential.iterations;
                (mechanism, PublicPart { iterations })
            });
            (name, public.collect::<BTreeMap<_, _>>())
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credential(mechanism: ScramMechanism) -> ScramCredential {
        ScramCredential::from_password(mechanism, "pässword".as_bytes(), vec![7; 16], 16)
    }

    #[test]
    fn credential_matches_only_its_password_and_a_blank_one_matches_none() {
        for mechanism in ScramMechanism::ALL {
            let credential = credential(mechanism);
            assert!(credential.matches_password(mechanism, "pässword".as_bytes()));
            assert!(!credential.matches_password(mechanism, b"password"));
            assert!(!credential.blanked().matches_password(mechanism, b""));
        }
    }

    #[test]
    fn user_set_serialises_without_secrets_and_drops_a_user_without_credentials() {
        let (mut users, mechanism) = (UserSet::default(), ScramMechanism::Sha256);
        users.insert("alice", mechanism, credential(mechanism));
        let json = serde_json::to_string(&users).unwrap();
        assert_eq!(json, r#"{"alice":{"SCRAM-SHA-256":{"iterations":16}}}"#);
        assert!(!users.remove("alice", ScramMechanism::Sha512));
        assert!(users.remove("alice", mechanism));
        assert!(users.is_empty());
    }
}
