//! The messages of `/v1/tokens`.

use serde::{Deserialize, Serialize};
use trimaran_types::{Timestamp, TopicName};

/// What the holder of a token may do with records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TokenPermission {
    /// Read them.
    Read,
    /// Write them.
    Write,
}

/// A request for a scoped token. It names either a topic or a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct IssueTokenBody {
    /// The only topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<TopicName>,
    /// The start of the topics' names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_prefix: Option<String>,
    /// What the holder may do.
    pub permission: TokenPermission,
    /// The only key that the holder may read or write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The lifetime in milliseconds: one hour by default, and at most ten years.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_ms: Option<u64>,
}

/// A scoped token.
// It has no `Debug`, because it can hold the secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TokenData {
    /// The secret. Only the response that issues the token has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// The id with which the token is revoked.
    pub id: String,
    /// The principal whose ACLs and quotas apply.
    pub issuer: String,
    /// The only topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The start of the topics' names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_prefix: Option<String>,
    /// What the holder may do.
    pub permission: TokenPermission,
    /// The only key that the holder may read or write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// When the token was issued.
    pub issued_at: Timestamp,
    /// When it expires.
    pub expires_at: Timestamp,
}

/// The tokens that the caller may see.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TokenList {
    /// The tokens, oldest first.
    pub tokens: Vec<TokenData>,
}
