//! Delegation tokens (KIP-48, KIP-373): temporary SCRAM credentials with which a job acts as their owner.
//!
//! The cluster stores only a token's id, principals and times. Its secret is the HMAC of the id under a
//! key in the brokers' configuration, so the metadata holds no secret.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize, Serializer};
use trimaran_types::Timestamp;

use crate::users::ScramMechanism;
use crate::{Principal, Secret};

/// `delegation.token.secret.key`: the key from which the secrets of all tokens are derived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DelegationKey(pub Secret);

impl DelegationKey {
    /// Returns the secret of a token, which is the HMAC-SHA-512 of its id.
    pub fn hmac(&self, id: &str) -> Vec<u8> {
        ScramMechanism::Sha512.hmac(self.0.expose().as_bytes(), id.as_bytes())
    }

    /// Returns the SCRAM password of a token, which is its HMAC in Base64.
    pub fn password(&self, id: &str) -> Secret {
        Secret::new(STANDARD.encode(self.hmac(id)))
    }
}

/// The principals and the times of a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenInformation {
    /// The principal as which the holder acts.
    pub owner: Principal,
    /// The principal that created the token.
    pub requester: Principal,
    /// The principals besides the owner that may renew and expire the token.
    pub renewers: Vec<Principal>,
    /// When the token was created.
    pub issued_at: Timestamp,
    /// The time from which the token is rejected.
    pub expires_at: Timestamp,
    /// The latest expiry that a renewal can set.
    pub expires_at_max: Timestamp,
}

impl TokenInformation {
    /// Returns the owner, the requester and the renewers.
    pub fn principals(&self) -> impl Iterator<Item = &Principal> {
        [&self.owner, &self.requester]
            .into_iter()
            .chain(&self.renewers)
    }

    /// Returns whether `principal` may renew and expire the token. As in Kafka, being its requester
    /// does not suffice.
    pub fn is_renewable_by(&self, principal: &Principal) -> bool {
        self.owner == *principal || self.renewers.contains(principal)
    }

    /// Returns whether the token is rejected at `now`.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires_at <= now
    }

    /// Returns the time `period_ms` after `now`, or the latest possible expiry if that is earlier.
    pub fn expiry_after(&self, now: Timestamp, period_ms: u64) -> Timestamp {
        Timestamp(now.0.saturating_add_unsigned(period_ms)).min(self.expires_at_max)
    }
}

/// All delegation tokens. Clones share structure.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DelegationTokenSet {
    by_id: OrdMap<String, Arc<TokenInformation>>,
    /// Lists each token under its owner and its requester.
    by_principal: OrdMap<Principal, OrdSet<String>>,
    by_expiry: OrdSet<(Timestamp, String)>,
}

impl DelegationTokenSet {
    /// Returns a token, even if it has expired.
    pub fn get(&self, id: &str) -> Option<&Arc<TokenInformation>> {
        self.by_id.get(id)
    }

    /// Adds or replaces a token, or removes it if `token` is `None`.
    pub fn set(&mut self, id: &str, token: Option<Arc<TokenInformation>>) {
        if let Some(old) = self.by_id.remove(id) {
            self.by_expiry.remove(&(old.expires_at, id.to_owned()));
            for principal in [&old.owner, &old.requester] {
                let ids = self.by_principal.entry(principal.clone()).or_default();
                ids.remove(id);
                if ids.is_empty() {
                    self.by_principal.remove(principal);
                }
            }
        }
        if let Some(token) = token {
            self.by_expiry.insert((token.expires_at, id.to_owned()));
            for principal in [&token.owner, &token.requester] {
                let ids = self.by_principal.entry(principal.clone()).or_default();
                ids.insert(id.to_owned());
            }
            self.by_id.insert(id.to_owned(), token);
        }
    }

    /// Returns the ids of the tokens that `principal` owns or has requested.
    pub fn of_principal(&self, principal: &Principal) -> OrdSet<String> {
        self.by_principal
            .get(principal)
            .cloned()
            .unwrap_or_default()
    }

    /// Returns the ids of the tokens that have expired at `now`, earliest first.
    pub fn expired(&self, now: Timestamp) -> impl Iterator<Item = &str> {
        let expired = self
            .by_expiry
            .iter()
            .take_while(move |(expiry, _)| *expiry <= now);
        expired.map(|(_, id)| id.as_str())
    }

    /// Returns the tokens in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Arc<TokenInformation>)> {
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

    /// Returns whether `other` is an unchanged clone, in constant time. Equal sets may yield `false`.
    pub fn is_same(&self, other: &Self) -> bool {
        self.by_id.ptr_eq(&other.by_id)
    }
}

impl Serialize for DelegationTokenSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

/// Finds a token by its HMAC, which is all that a request to renew or expire it contains.
#[derive(Default)]
pub struct HmacIndex {
    indexed: DelegationTokenSet,
    ids: HashMap<Vec<u8>, String>,
}

impl HmacIndex {
    /// Returns the id of the token with this HMAC. It hashes only the ids that were added or removed
    /// since the previous call, so `key` must always be the same.
    pub fn find(
        &mut self,
        key: &DelegationKey,
        tokens: &DelegationTokenSet,
        hmac: &[u8],
    ) -> Option<&str> {
        for change in self.indexed.by_id.diff(&tokens.by_id) {
            match change {
                DiffItem::Add(id, _) => {
                    self.ids.insert(key.hmac(id), id.clone());
                }
                DiffItem::Remove(id, _) => {
                    self.ids.remove(&key.hmac(id));
                }
                DiffItem::Update { .. } => {}
            }
        }
        self.indexed.clone_from(tokens);
        self.ids.get(hmac).map(String::as_str)
    }
}

/// Hides the HMACs.
impl fmt::Debug for HmacIndex {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("HmacIndex").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(expires_at: i64) -> Arc<TokenInformation> {
        Arc::new(TokenInformation {
            owner: Principal::user("owner"),
            requester: Principal::user("requester"),
            renewers: vec![Principal::user("renewer")],
            issued_at: Timestamp(0),
            expires_at: Timestamp(expires_at),
            expires_at_max: Timestamp(100),
        })
    }

    /// The second example of RFC 4231.
    #[test]
    fn password_is_the_hmac_sha_512_of_the_id_in_base64() {
        let key = DelegationKey(Secret::new("Jefe"));
        assert_eq!(
            key.password("what do ya want for nothing?").expose(),
            "Fkt6e/z4GeLjlfvnO1bgo4e9ZCIugx/WECcM1+olBVSXWL91wFqZSm0DT2X48Ob9yuqxo01Ka0tjbgcKOLznNw=="
        );
    }

    #[test]
    fn owner_and_renewers_can_renew_up_to_the_maximum_lifetime() {
        let token = token(10);
        let is_allowed = |name| token.is_renewable_by(&Principal::user(name));
        assert_eq!(
            ["owner", "renewer", "requester"].map(is_allowed),
            [true, true, false]
        );
        assert_eq!(token.expiry_after(Timestamp(5), 20), Timestamp(25));
        assert_eq!(token.expiry_after(Timestamp(5), u64::MAX), Timestamp(100));
    }

    #[test]
    fn renewal_and_removal_update_the_indexes() {
        let mut tokens = DelegationTokenSet::default();
        tokens.set("a", Some(token(10)));
        tokens.set("a", Some(token(20)));
        assert_eq!(tokens.expired(Timestamp(19)).count(), 0);
        assert_eq!(Vec::from_iter(tokens.expired(Timestamp(20))), ["a"]);
        let count = |name| tokens.of_principal(&Principal::user(name)).len();
        assert_eq!(["owner", "requester", "renewer"].map(count), [1, 1, 0]);
        tokens.set("a", None);
        assert_eq!(tokens, DelegationTokenSet::default());
    }

    #[test]
    fn hmac_index_follows_the_tokens() {
        let key = DelegationKey(Secret::new("key"));
        let mut index = HmacIndex::default();
        let mut tokens = DelegationTokenSet::default();
        tokens.set("a", Some(token(10)));
        assert_eq!(index.find(&key, &tokens, &key.hmac("a")), Some("a"));
        assert_eq!(index.find(&key, &tokens, &key.hmac("b")), None);
        tokens.set("a", None);
        tokens.set("b", Some(token(10)));
        assert_eq!(index.find(&key, &tokens, &key.hmac("a")), None);
        assert_eq!(index.find(&key, &tokens, &key.hmac("b")), Some("b"));
    }
}
