//! `DescribeUserScramCredentials`: lists the mechanisms for which users have credentials.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to describe users.
    pub struct DescribeUserScramCredentialsRequest {
        /// The users to describe. `None` and an empty list select all users.
        pub users: Option<Vec<UserName>>,
    }

    /// A user to describe.
    pub struct UserName {
        /// The user's name.
        pub name: String,
    }

    /// The descriptions of the users.
    pub struct DescribeUserScramCredentialsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// One result for each user.
        pub results: Vec<UserDescription>,
    }

    /// The result for one user.
    pub struct UserDescription {
        /// The user's name.
        pub user: String,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The parameters of the user's credentials.
        pub credential_infos: Vec<CredentialInfo>,
    }

    /// The parameters of one credential.
    pub struct CredentialInfo {
        /// The mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        pub mechanism: i8,
        /// The number of PBKDF2 iterations.
        pub iterations: i32,
    }
}
