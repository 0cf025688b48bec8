//! Changes to ACLs, users and client quotas.

use serde::{Deserialize, Serialize};
use trimaran_security::acl::{Acl, AclFilter};
use trimaran_security::delegation::TokenInformation;
use trimaran_security::quota::{QuotaEntity, QuotaKind, QuotaValue};
use trimaran_security::tokens::{TokenGrant, TokenId};
use trimaran_security::users::{ScramCredential, ScramMechanism};
use trimaran_types::Timestamp;

/// Body of `POST /v1/security`. All changes are committed in one entry, or none is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SecurityChanges {
    /// The ACLs to create, after the deletions. An ACL that exists already is not an error.
    pub create_acls: Vec<Acl>,
    /// The filters that select the ACLs to delete, among those that existed before the request.
    pub delete_acls: Vec<AclFilter>,
    /// The changes to credentials, with at most one item per user.
    pub users: Vec<UserChange>,
    /// The changes to quotas, with at most one item per entity.
    pub quotas: Vec<QuotaChange>,
    /// A change to a scoped token. Earlier releases reject the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<TokenChange>,
    /// A change to the delegation tokens. Earlier releases reject the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delegation_token: Option<DelegationTokenChange>,
}

/// A change to the delegation tokens. It holds no secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DelegationTokenChange {
    /// Adds a token, and removes some that have expired.
    Create {
        /// The token's id.
        id: String,
        /// Its principals and times.
        token: TokenInformation,
        /// Those of its owner and its requester that have a password, and so must still be users.
        users: Vec<String>,
    },
    /// Moves the expiry of a token that has not expired, within its maximum lifetime.
    SetExpiry {
        /// The token's id.
        id: String,
        /// The broker's time.
        now: Timestamp,
        /// The time from `now` until the new expiry.
        period_ms: u64,
    },
    /// Removes a token. An absent one is not an error.
    Remove {
        /// The token's id.
        id: String,
    },
    /// Removes the tokens that have expired, or the earliest of them if there are many.
    RemoveExpired {
        /// The broker's time.
        now: Timestamp,
    },
}

/// A change to one scoped token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TokenChange {
    /// Adds a token, and removes some that have expired.
    Issue {
        /// The hash of the token.
        id: TokenId,
        /// What it allows.
        grant: TokenGrant,
        /// Whether the issuer has a password, and so must still be a user.
        is_issuer_a_user: bool,
    },
    /// Removes a token. An absent one is not an error.
    Revoke(TokenId),
}

/// A change to the SCRAM credentials of one user. It may name each mechanism once.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserChange {
    /// The user's name.
    pub name: String,
    /// The credentials to create or replace.
    #[serde(default)]
    pub upserts: Vec<(ScramMechanism, ScramCredential)>,
    /// The credentials to delete. An absent credential is not an error.
    #[serde(default)]
    pub deletions: Vec<ScramMechanism>,
    /// Whether to skip this change, without an error, if the user has any credential.
    #[serde(default)]
    pub only_if_absent: bool,
}

/// A change to the quotas of one entity. It may name each kind of quota once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuotaChange {
    /// The user, client id or both that the quotas apply to.
    pub entity: QuotaEntity,
    /// The new values. `None` removes the quota.
    pub values: Vec<(QuotaKind, Option<QuotaValue>)>,
}

/// The response to committed [`SecurityChanges`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecurityChanged {
    /// The ACLs that each filter matched, in the order of the filters.
    pub deleted_acls: Vec<Vec<Acl>>,
    /// An image includes the changes once its position has reached this index.
    pub index: u64,
}
