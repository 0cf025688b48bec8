//! The records that set and delete a user's SCRAM credential.
//!
//! Only nodes may see a credential. Every other reader gets the record with a blank credential,
//! which replays like the original, so that offsets and the list of users stay the same.

use serde::{Deserialize, Serialize};
use trimaran_security::users::{ScramCredential, ScramMechanism};

use super::MetadataRecord;

/// A credential was created or replaced (Kafka's `UserScramCredentialRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserScramCredential {
    /// The user's name.
    pub name: String,
    /// The mechanism that the credential is for.
    pub mechanism: ScramMechanism,
    /// The credential. It is never blank in the controllers' log.
    pub credential: ScramCredential,
}

/// A credential was deleted (Kafka's `RemoveUserScramCredentialRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveUserScramCredential {
    /// The user's name.
    pub name: String,
    /// The mechanism of the deleted credential.
    pub mechanism: ScramMechanism,
}

impl MetadataRecord {
    /// Removes the salt and the keys of a user, or the settings for a mirror's source.
    pub fn blank_credential(&mut self) {
        match self {
            Self::UserScramCredential(record) => record.credential = record.credential.blanked(),
            Self::Mirror(mirror) => mirror.blank_credentials(),
            _ => {}
        }
    }

    /// Returns whether this record has lost its secrets. A node must not apply such a record, because
    /// the user or the mirror could no longer log in.
    pub const fn has_blank_credential(&self) -> bool {
        match self {
            Self::UserScramCredential(record) => record.credential.is_blank(),
            Self::Mirror(mirror) => mirror.credentials.is_none(),
            _ => false,
        }
    }
}
