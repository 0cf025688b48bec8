//! Scoped tokens: bearer credentials that allow one kind of access to some topics, on behalf of their issuer.
//!
//! A token is 256 random bits. The cluster stores its grant under its hash, so the metadata holds no secret.

use std::borrow::Cow;
use std::fmt;
use std::sync::{Arc, LazyLock};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use imbl::{OrdMap, OrdSet};
use regex::Regex;
use ring::digest;
use serde::{Deserialize, Serialize, Serializer};
use trimaran_types::{Timestamp, TopicName};

use crate::acl::Operation;
use crate::{Principal, Secret};

/// The start of every token. It distinguishes them from JSON web tokens, and lets secret scanners find them.
pub const TOKEN_PREFIX: &str = "trm_";
/// The number of bytes of the hash that form an id.
const ID_BYTES: usize = 16;

static TOKEN_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!("{TOKEN_PREFIX}[A-Za-z0-9_-]{{43}}")).expect("the pattern is valid")
});

/// Returns the token for these random bytes.
pub fn new_token(random: [u8; 32]) -> Secret {
    Secret::new(format!("{TOKEN_PREFIX}{}", URL_SAFE_NO_PAD.encode(random)))
}

/// Replaces every token in `text`, which a client may have put in the wrong place.
pub fn hide_tokens(text: &str) -> Cow<'_, str> {
    TOKEN_PATTERN.replace_all(text, "[hidden]")
}

/// The public name of a token: the start of its SHA-256, in hexadecimal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TokenId(pub Arc<str>);

impl TokenId {
    /// Returns the id of a token.
    pub fn of(token: &Secret) -> Self {
        let hash = digest::digest(&digest::SHA256, token.expose().as_bytes());
        let start = hash
            .as_ref()
            .first_chunk::<ID_BYTES>()
            .expect("SHA-256 is longer");
        Self(format!("{:032x}", u128::from_be_bytes(*start)).into())
    }
}

impl fmt::Display for TokenId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// The most that a token allows. The issuer's current ACLs apply too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenGrant {
    /// The principal as which the holder acts.
    pub issuer: Principal,
    /// Read or Write.
    pub operation: Operation,
    /// The topic, or the start of the topics' names.
    pub topic: String,
    /// Whether `topic` is only the start.
    pub is_prefix: bool,
    /// The only key that the holder may read or write.
    pub key: Option<String>,
    /// When the token was issued.
    pub issued_at: Timestamp,
    /// The time from which it is rejected.
    pub expires_at: Timestamp,
}

impl TokenGrant {
    /// Returns whether the scope includes `operation` on `topic`.
    pub fn covers(&self, operation: Operation, topic: &TopicName) -> bool {
        let rest = topic.as_str().strip_prefix(&self.topic);
        operation == self.operation && rest.is_some_and(|rest| self.is_prefix || rest.is_empty())
    }
}

/// All tokens. Clones share structure.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TokenSet {
    by_id: OrdMap<TokenId, Arc<TokenGrant>>,
    by_issuer: OrdMap<Principal, OrdSet<TokenId>>,
    by_expiry: OrdSet<(Timestamp, TokenId)>,
}

impl TokenSet {
    /// Returns the grant of a token, even if it has expired.
    pub fn get(&self, id: &TokenId) -> Option<&Arc<TokenGrant>> {
        self.by_id.get(id)
    }

    /// Adds or replaces a token, or removes it if `grant` is `None`.
    pub fn set(&mut self, id: &TokenId, grant: Option<Arc<TokenGrant>>) {
        if let Some(old) = self.by_id.remove(id) {
            self.by_expiry.remove(&(old.expires_at, id.clone()));
            let issued = self.by_issuer.entry(old.issuer.clone()).or_default();
            issued.remove(id);
            if issued.is_empty() {
                self.by_issuer.remove(&old.issuer);
            }
        }
        if let Some(grant) = grant {
            self.by_expiry.insert((grant.expires_at, id.clone()));
            self.by_issuer
                .entry(grant.issuer.clone())
                .or_default()
                .insert(id.clone());
            self.by_id.insert(id.clone(), grant);
        }
    }

    /// Returns the tokens of one issuer.
    pub fn issued_by(&self, issuer: &Principal) -> OrdSet<TokenId> {
        self.by_issuer.get(issuer).cloned().unwrap_or_default()
    }

    /// Returns the tokens that have expired at `now`, earliest first.
    pub fn expired(&self, now: Timestamp) -> impl Iterator<Item = &TokenId> {
        let expired = self
            .by_expiry
            .iter()
            .take_while(move |(expiry, _)| *expiry <= now);
        expired.map(|(_, id)| id)
    }

    /// Returns the tokens in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = (&TokenId, &Arc<TokenGrant>)> {
        self.by_id.iter()
    }

    /// Returns the number of tokens.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns whether there is no token.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns whether a token of `earlier` that is valid at `now` is missing here.
    pub fn has_revoked(&self, earlier: &Self, now: Timestamp) -> bool {
        let mut changes = earlier.by_id.diff(&self.by_id);
        changes.any(|change| matches!(change, imbl::ordmap::DiffItem::Remove(_, grant) if grant.expires_at > now))
    }
}

impl Serialize for TokenSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(is_prefix: bool) -> TokenGrant {
        TokenGrant {
            issuer: Principal::user("alice"),
            operation: Operation::Read,
            topic: "orders".to_owned(),
            is_prefix,
            key: None,
            issued_at: Timestamp(0),
            expires_at: Timestamp(10),
        }
    }

    #[test]
    fn scope_covers_one_operation_on_its_topics() {
        let topic = |name| TopicName::new(name).unwrap();
        assert!(grant(false).covers(Operation::Read, &topic("orders")));
        assert!(!grant(false).covers(Operation::Write, &topic("orders")));
        assert!(!grant(false).covers(Operation::Read, &topic("orders.eu")));
        assert!(grant(true).covers(Operation::Read, &topic("orders.eu")));
        assert!(!grant(true).covers(Operation::Read, &topic("order")));
    }

    #[test]
    fn removal_leaves_no_trace_and_is_a_revocation_until_the_expiry() {
        let id = TokenId::of(&new_token([1; 32]));
        let mut tokens = TokenSet::default();
        tokens.set(&id, Some(Arc::new(grant(false))));
        assert_eq!(tokens.expired(Timestamp(9)).count(), 0);
        assert_eq!(tokens.expired(Timestamp(10)).count(), 1);
        let earlier = tokens.clone();
        tokens.set(&id, None);
        assert_eq!(tokens, TokenSet::default());
        assert!(tokens.has_revoked(&earlier, Timestamp(9)));
        assert!(!tokens.has_revoked(&earlier, Timestamp(10)));
        assert!(!earlier.has_revoked(&tokens, Timestamp(9)));
    }

    #[test]
    fn misplaced_tokens_are_hidden() {
        let text = format!("/trm_topic/{}&x", new_token([255; 32]).expose());
        assert_eq!(hide_tokens(&text), "/trm_topic/[hidden]&x");
    }
}
