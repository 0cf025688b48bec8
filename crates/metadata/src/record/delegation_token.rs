//! The [`DelegationToken`] record, which creates, renews or removes one token.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trimaran_security::delegation::TokenInformation;

/// A delegation token was created or renewed, or removed when `token` is null. The record holds no secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DelegationToken {
    /// The token's id, which is the user name in a login.
    pub id: String,
    /// The token's principals and times.
    pub token: Option<Arc<TokenInformation>>,
}
