//! `AlterUserScramCredentials`: creates, replaces and deletes the credentials of users.

use crate::codec::messages;
use crate::{ErrorCode, SecretBytes};

messages! {
    /// A request to change credentials.
    pub struct AlterUserScramCredentialsRequest {
        /// The credentials to delete.
        pub deletions: Vec<ScramCredentialDeletion>,
        /// The credentials to create or replace.
        pub upsertions: Vec<ScramCredentialUpsertion>,
    }

    /// A credential to delete.
    pub struct ScramCredentialDeletion {
        /// The user's name.
        pub name: String,
        /// The mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        pub mechanism: i8,
    }

    /// A credential to create or replace.
    pub struct ScramCredentialUpsertion {
        /// The user's name.
        pub name: String,
        /// The mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        pub mechanism: i8,
        /// The number of PBKDF2 iterations.
        pub iterations: i32,
        /// The random salt that the client generated.
        pub salt: SecretBytes,
        /// The PBKDF2 hash of the password, which is sufficient to authenticate.
        pub salted_password: SecretBytes,
    }

    /// The results of the changes.
    pub struct AlterUserScramCredentialsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each user.
        pub results: Vec<UserAlterationResult>,
    }

    /// The result for one user.
    pub struct UserAlterationResult {
        /// The user's name.
        pub user: String,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
