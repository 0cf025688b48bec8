//! [`change_security`]: creates and deletes ACLs, SCRAM credentials, client quotas and tokens.
//!
//! A request is applied completely or not at all. A part that the image already reflects yields no
//! record, so a caller may repeat a request whose outcome is unknown.

mod delegation_tokens;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use trimaran_api::controller::{QuotaChange, SecurityChanges, TokenChange, UserChange};
use trimaran_api::limits::Limit;
use trimaran_metadata::record::{
    AccessControlEntry, ClientQuota, RemoveAccessControlEntry, RemoveUserScramCredential,
    ScopedToken, UserScramCredential,
};
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_security::acl::{Acl, AclFilter, PatternFilter, ResourceType};
use trimaran_security::quota::QuotaKind;
use trimaran_security::tokens::{TokenGrant, TokenId};
use trimaran_security::users::{ITERATIONS, ScramCredential, ScramMechanism};
use trimaran_types::KafkaError;

use super::budget::RecordBudget;
use super::features::require_level;
use super::{Decision, DecisionError};

/// The maximum length of a user name, in bytes.
const USER_NAME_BYTES_MAX: usize = 4_096;
/// The maximum length of a salt, in bytes. Kafka's tools generate 26.
const SALT_BYTES_MAX: usize = 1_024;
/// The maximum number of ACLs and filters, users, or quota entities in one request.
const REQUEST_ITEMS_MAX: usize = 20_000;
/// The maximum numbers of scoped tokens in the cluster, and of one issuer.
const TOKENS_MAX: usize = 200_000;
const ISSUER_TOKENS_MAX: usize = 50_000;
/// The maximum number of expired tokens that a new one removes.
const EXPIRED_TOKENS_MAX: usize = 10_000;

/// The limits on the size of the image, and on the work for one request.
#[derive(Debug, Clone, Copy)]
struct SecurityLimits {
    acls: usize,
    users: usize,
    quota_entities: usize,
    delegation_tokens: usize,
    /// The delegation tokens that one principal owns or has requested.
    delegation_tokens_of_principal: usize,
    /// How often one request may compare an ACL with a filter. Heartbeats wait for the decision.
    filter_comparisons: usize,
}

const LIMITS: SecurityLimits = SecurityLimits {
    acls: 500_000,
    users: 200_000,
    quota_entities: 200_000,
    delegation_tokens: 20_000,
    delegation_tokens_of_principal: 5_000,
    filter_comparisons: 10_000_000,
};

/// Decides on `changes`. The response lists the ACLs that each deletion filter matched.
///
/// # Errors
/// Fails below `metadata.version` 4, if any item is invalid or repeated, if the records do not fit
/// into one entry, or if the image would exceed a limit.
pub(crate) fn change_security(
    view: &MetadataImage,
    changes: &SecurityChanges,
) -> Result<Decision<Vec<Vec<Acl>>>, DecisionError> {
    change_security_within(view, changes, LIMITS)
}

fn change_security_within(
    view: &MetadataImage,
    changes: &SecurityChanges,
    limits: SecurityLimits,
) -> Result<Decision<Vec<Vec<Acl>>>, DecisionError> {
    require_level(view, MetadataVersion::V4, "ACLs, users and quotas")?;
    let mut quotas = changes.quotas.iter().flat_map(|it| &it.values);
    if quotas.any(|(kind, value)| *kind == QuotaKind::ControllerMutationRate && value.is_some()) {
        require_level(view, MetadataVersion::V9, "quotas on partition changes")?;
    }
    let acl_items = changes.create_acls.len() + changes.delete_acls.len();
    if acl_items.max(changes.users.len()).max(changes.quotas.len()) > REQUEST_ITEMS_MAX {
        return Err(too_large());
    }
    let mut draft = Draft {
        image: view.clone(),
        records: Vec::new(),
        budget: RecordBudget::full_entry(),
    };
    let deleted = match_filters(view, &changes.delete_acls, limits.filter_comparisons)?;
    draft.change_acls(&deleted, &changes.create_acls)?;
    draft.change_users(&changes.users)?;
    draft.change_quotas(&changes.quotas)?;
    if let Some(change) = &changes.token {
        draft.change_token(change)?;
    }
    if let Some(change) = &changes.delegation_token {
        draft.change_delegation_token(change, limits)?;
    }
    check_growth(view, &draft.image, limits)?;
    Ok(Decision {
        records: draft.records,
        response: deleted,
    })
}

/// The records decided so far, and the ACLs, users and quotas that result from them.
struct Draft {
    image: MetadataImage,
    records: Vec<MetadataRecord>,
    budget: RecordBudget,
}

impl Draft {
    fn push(&mut self, record: impl Into<MetadataRecord>) -> Result<(), DecisionError> {
        let record = record.into();
        if !self.budget.try_reserve(&record) {
            return Err(too_large());
        }
        self.records.push(record);
        Ok(())
    }

    fn change_acls(&mut self, deleted: &[Vec<Acl>], created: &[Acl]) -> Result<(), DecisionError> {
        for acl in deleted.iter().flatten() {
            if self.image.acls.remove(acl) {
                self.push(RemoveAccessControlEntry { acl: acl.clone() })?;
            }
        }
        for acl in created {
            acl.validate().map_err(invalid_request)?;
            if acl.resource_type == ResourceType::Subject {
                require_level(&self.image, MetadataVersion::V5, "ACLs on subjects")?;
            }
            if self.image.acls.insert(acl.clone()) {
                self.push(AccessControlEntry { acl: acl.clone() })?;
            }
        }
        Ok(())
    }

    fn change_users(&mut self, changes: &[UserChange]) -> Result<(), DecisionError> {
        let mut names = BTreeSet::new();
        for change in changes {
            check_user_change(change)?;
            let name = &change.name;
            if !names.insert(name) {
                return Err(duplicate(format!("user {}", quoted(name))));
            }
            if change.only_if_absent && self.image.users.get(name).is_some() {
                continue;
            }
            for (mechanism, credential) in &change.upserts {
                if self.image.users.credential(name, *mechanism) != Some(credential) {
                    self.image
                        .users
                        .insert(name, *mechanism, credential.clone());
                    self.push(UserScramCredential {
                        name: name.clone(),
                        mechanism: *mechanism,
                        credential: credential.clone(),
                    })?;
                }
            }
            // The deletions come last, because the removal of the last credential revokes the user's tokens.
            for &mechanism in &change.deletions {
                if self.image.users.remove(name, mechanism) {
                    let name = name.clone();
                    self.push(RemoveUserScramCredential { name, mechanism })?;
                }
            }
        }
        Ok(())
    }

    fn change_token(&mut self, change: &TokenChange) -> Result<(), DecisionError> {
        require_level(&self.image, MetadataVersion::V11, "scoped tokens")?;
        let (id, grant, is_issuer_a_user) = match change {
            TokenChange::Revoke(id) => return self.set_token(id, None),
            TokenChange::Issue {
                id,
                grant,
                is_issuer_a_user,
            } => (id, grant, *is_issuer_a_user),
        };
        if is_issuer_a_user && self.image.users.get(grant.issuer.name()).is_none() {
            return Err(invalid_request("the token's issuer has been deleted"));
        }
        let before = self.image.tokens.clone();
        for expired in before.expired(grant.issued_at).take(EXPIRED_TOKENS_MAX) {
            self.set_token(expired, None)?;
        }
        self.set_token(id, Some(Arc::new(grant.clone())))?;
        let tokens = &self.image.tokens;
        if tokens.len() > TOKENS_MAX || tokens.issued_by(&grant.issuer).len() > ISSUER_TOKENS_MAX {
            let message = format!(
                "an issuer may have {ISSUER_TOKENS_MAX} tokens, and the cluster {TOKENS_MAX}; revoke unused tokens, or issue them for a shorter time"
            );
            return Err(DecisionError::over_limit(Limit::Tokens, message));
        }
        Ok(())
    }

    fn set_token(
        &mut self,
        id: &TokenId,
        grant: Option<Arc<TokenGrant>>,
    ) -> Result<(), DecisionError> {
        if self.image.tokens.get(id) == grant.as_ref() {
            return Ok(());
        }
        self.image.tokens.set(id, grant.clone());
        self.push(ScopedToken {
            id: id.clone(),
            grant,
        })
    }

    fn change_quotas(&mut self, changes: &[QuotaChange]) -> Result<(), DecisionError> {
        let mut entities = BTreeSet::new();
        for QuotaChange { entity, values } in changes {
            entity.validate().map_err(invalid_request)?;
            if !entities.insert(entity) {
                return Err(invalid_request("the request names a quota entity twice"));
            }
            let mut kinds = BTreeSet::new();
            for &(kind, value) in values {
                entity
                    .validate_quota(kind, value)
                    .map_err(invalid_request)?;
                if !kinds.insert(kind) {
                    let message = format!("the request names {kind} twice for one entity");
                    return Err(invalid_request(message));
                }
                if self.image.quotas.get(entity, kind) != value {
                    self.image.quotas.set(entity, kind, value);
                    let entity = entity.clone();
                    self.push(ClientQuota {
                        entity,
                        kind,
                        value,
                    })?;
                }
            }
        }
        Ok(())
    }
}

/// Returns the ACLs that each filter matches, after one pass over all ACLs.
///
/// Tools delete many ACLs with one filter each, so a filter with an exact resource name or principal
/// is compared only with the ACLs that have it.
fn match_filters(
    view: &MetadataImage,
    filters: &[AclFilter],
    comparisons_max: usize,
) -> Result<Vec<Vec<Acl>>, DecisionError> {
    let mut matched = vec![Vec::new(); filters.len()];
    if filters.is_empty() {
        return Ok(matched);
    }
    let mut by_text: BTreeMap<(Option<&str>, Option<&str>), Vec<usize>> = BTreeMap::new();
    for (position, filter) in filters.iter().enumerate() {
        let is_exact = filter.pattern_type != PatternFilter::Match;
        let name = filter.resource_name.as_deref().filter(|_| is_exact);
        let key = (name, filter.principal.as_deref());
        by_text.entry(key).or_default().push(position);
    }
    // Filters may overlap, so this budget bounds the response independently of the records.
    let (mut response_budget, mut comparisons) = (RecordBudget::full_entry(), 0_usize);
    for acl in view.acls.iter() {
        let (name, principal) = (Some(&*acl.resource_name), Some(&*acl.principal));
        let keys = [
            (name, principal),
            (name, None),
            (None, principal),
            (None, None),
        ];
        for &position in keys.iter().filter_map(|key| by_text.get(key)).flatten() {
            comparisons += 1;
            if comparisons > comparisons_max {
                return Err(too_large());
            }
            if filters[position].matches(acl) {
                let record = RemoveAccessControlEntry { acl: acl.clone() };
                if !response_budget.try_reserve(&record.into()) {
                    return Err(too_large());
                }
                matched[position].push(acl.clone());
            }
        }
    }
    Ok(matched)
}

fn check_user_change(change: &UserChange) -> Result<(), DecisionError> {
    let (name, length) = (&change.name, change.name.len());
    if !(1..=USER_NAME_BYTES_MAX).contains(&length) {
        return Err(unacceptable(format!(
            "a user name has {length} bytes, expected 1 to {USER_NAME_BYTES_MAX}"
        )));
    }
    let upserted = change.upserts.iter().map(|(mechanism, _)| mechanism);
    let mut mechanisms = BTreeSet::new();
    for mechanism in upserted.chain(&change.deletions) {
        if !mechanisms.insert(mechanism) {
            return Err(duplicate(format!("{mechanism} for user {}", quoted(name))));
        }
    }
    for (mechanism, credential) in &change.upserts {
        if let Some(defect) = credential_defect(*mechanism, credential) {
            return Err(unacceptable(format!(
                "the {mechanism} credential of user {} {defect}",
                quoted(name)
            )));
        }
    }
    Ok(())
}

/// Describes what is wrong with a credential, without revealing its contents.
fn credential_defect(mechanism: ScramMechanism, credential: &ScramCredential) -> Option<String> {
    let key_bytes = mechanism.hash(&[]).len();
    if !ITERATIONS.contains(&credential.iterations) {
        let (count, low, high) = (credential.iterations, ITERATIONS.start(), ITERATIONS.end());
        Some(format!("has {count} iterations, expected {low} to {high}"))
    } else if credential.salt.len() > SALT_BYTES_MAX {
        Some(format!("has a salt of more than {SALT_BYTES_MAX} bytes"))
    } else if credential.stored_key.len() != key_bytes || credential.server_key.len() != key_bytes {
        Some(format!("must have keys of {key_bytes} bytes"))
    } else {
        None
    }
}

/// Rejects growth beyond a limit. An image that is above a limit may still shrink.
fn check_growth(
    before: &MetadataImage,
    after: &MetadataImage,
    limits: SecurityLimits,
) -> Result<(), DecisionError> {
    let counts = [
        ("ACLs", before.acls.len(), after.acls.len(), limits.acls),
        ("users", before.users.len(), after.users.len(), limits.users),
        (
            "entities with quotas",
            before.quotas.len(),
            after.quotas.len(),
            limits.quota_entities,
        ),
    ];
    for (what, before, after, limit) in counts {
        if after > before.max(limit) {
            let message = format!(
                "the cluster would have {after} {what}, but the limit is {limit}; delete those \
                 that are no longer used"
            );
            return Err(DecisionError::over_limit(Limit::SecurityEntries, message));
        }
    }
    Ok(())
}

/// Truncates, quotes and escapes a name for an error message.
fn quoted(name: &str) -> String {
    format!("{:?}", &name[..name.floor_char_boundary(255)])
}

fn too_large() -> DecisionError {
    let message = "the request is too large to apply atomically; split it into requests that each \
                   create or delete at most 10,000 items, with narrower ACL filters if necessary";
    DecisionError::over_limit(Limit::MetadataChange, message)
}

fn invalid_request(cause: impl ToString) -> DecisionError {
    DecisionError::new(KafkaError::InvalidRequest, cause.to_string())
}

fn unacceptable(message: String) -> DecisionError {
    DecisionError::new(KafkaError::UnacceptableCredential, message)
}

fn duplicate(item: String) -> DecisionError {
    let message = format!("the request names {item} twice");
    DecisionError::new(KafkaError::DuplicateResource, message)
}

#[cfg(test)]
mod delegation_tokens_test;
#[cfg(test)]
mod security_test;
