//! The [`ScopedToken`] record, which issues or removes one token.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trimaran_security::tokens::{TokenGrant, TokenId};

/// A token was issued, or removed when `grant` is null. The record holds no secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScopedToken {
    /// The hash of the token.
    pub id: TokenId,
    /// What the token allows.
    pub grant: Option<Arc<TokenGrant>>,
}
