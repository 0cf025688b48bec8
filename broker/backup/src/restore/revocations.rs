//! [`Revocations`]: the access that a checkpoint has, and that its cluster withdrew later. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::record::AccessControlEntry;
use trimaran_metadata::settings::ORIGIN_TOPICS;
use trimaran_metadata::{MetadataRecord, origins_of};
use trimaran_security::acl::{Acl, PatternType, Permission, ResourceType, WILDCARD};

use crate::document::{Backup, SavedTopic};

/// The most revocations that a restore lists.
const LISTED_MAX: usize = 1_000;

/// The difference in access between a checkpoint and the newest metadata of the same backup.
#[derive(Debug, Default)]
pub(super) struct Revocations {
    /// The checkpoint's records with the revocations applied.
    records: Vec<MetadataRecord>,
    descriptions: BTreeSet<String>,
    /// The deleted ACLs without which their resources would be open to everyone.
    last_acls: Vec<String>,
}

/// What identifies a record that grants or denies access, whatever its value.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum AccessKey<'a> {
    Acl(&'a Acl),
    Password(&'a str, &'static str),
    ScopedToken(&'a str),
    DelegationToken(&'a str),
}

type AccessIndex<'a> = BTreeMap<AccessKey<'a>, &'a MetadataRecord>;

impl<'a> AccessKey<'a> {
    /// Returns the user of a password.
    const fn user(&self) -> Option<&'a str> {
        match self {
            Self::Password(name, _) => Some(name),
            _ => None,
        }
    }

    fn of(record: &'a MetadataRecord) -> Option<Self> {
        Some(match record {
            MetadataRecord::AccessControlEntry(entry) => Self::Acl(&entry.acl),
            MetadataRecord::UserScramCredential(user) => {
                Self::Password(&user.name, user.mechanism.name())
            }
            MetadataRecord::ScopedToken(token) => Self::ScopedToken(&token.id.0),
            MetadataRecord::DelegationToken(token) => Self::DelegationToken(&token.id),
            _ => return None,
        })
    }
}

fn index(records: &[MetadataRecord]) -> AccessIndex<'_> {
    let keyed = records
        .iter()
        .map(|record| Some((AccessKey::of(record)?, record)));
    keyed.flatten().collect()
}

fn acls(records: &[MetadataRecord]) -> impl Iterator<Item = &Acl> {
    records.iter().filter_map(|record| match record {
        MetadataRecord::AccessControlEntry(entry) => Some(&entry.acl),
        _ => None,
    })
}

/// The resources to which some ACLs apply. With `allow.everyone.if.no.acl.found`, all others are open.
struct Coverage(BTreeSet<(ResourceType, PatternType, String)>);

impl Coverage {
    fn of(records: &[MetadataRecord]) -> Self {
        let pattern = |acl: &Acl| {
            (
                acl.resource_type,
                acl.pattern_type,
                acl.resource_name.clone(),
            )
        };
        Self(acls(records).map(pattern).collect())
    }

    /// Returns whether one of the patterns matches every resource that `acl` does.
    fn includes(&self, acl: &Acl) -> bool {
        let name = acl.resource_name.as_str();
        let has = |pattern_type, name: &str| {
            self.0
                .contains(&(acl.resource_type, pattern_type, name.to_owned()))
        };
        let is_wildcard = acl.pattern_type == PatternType::Literal && name == WILDCARD;
        let mut prefixes = (1..=name.len()).filter_map(|end| name.get(..end));
        has(PatternType::Literal, WILDCARD)
            || has(acl.pattern_type, name)
            || (!is_wildcard && prefixes.any(|prefix| has(PatternType::Prefixed, prefix)))
    }
}

/// Gives `topic` the origins that it has gained by the time of `latest`, unless revocations `are_undone`. Returns
/// the warning about them.
pub(super) fn keep_later_origins(
    topic: &mut SavedTopic,
    latest: &Backup,
    are_undone: bool,
) -> Option<String> {
    let origins = |topic: &SavedTopic| -> Vec<String> {
        let setting = topic.configs.get(ORIGIN_TOPICS).map(String::as_str);
        origins_of(topic.name.as_str(), setting)
            .map(str::to_owned)
            .collect()
    };
    let earlier = origins(topic);
    let mut added = origins(
        latest
            .topics
            .iter()
            .find(|newer| newer.topic_id == topic.topic_id)?,
    );
    added.retain(|origin| !earlier.contains(origin));
    if added.is_empty() {
        return None;
    }
    let warning = format!(
        "after the checkpoint, '{}' was closed to those who may not read {}; {}",
        topic.name,
        added.join(", "),
        effect(are_undone)
    );
    if !are_undone {
        topic.configs.insert(
            ORIGIN_TOPICS.to_owned(),
            [earlier, added].concat().join(","),
        );
    }
    Some(warning)
}

const fn effect(are_undone: bool) -> &'static str {
    match are_undone {
        true => "the restore undoes that",
        false => "the restore keeps that, unless it has --undo-revocations",
    }
}

/// Returns the time from which a token is rejected.
fn expiry_ms(record: &MetadataRecord) -> Option<i64> {
    match record {
        MetadataRecord::ScopedToken(token) => Some(token.grant.as_ref()?.expires_at.0),
        MetadataRecord::DelegationToken(token) => Some(token.token.as_ref()?.expires_at.0),
        _ => None,
    }
}

impl Revocations {
    /// Compares the `records` of a checkpoint with `latest`. `is_open_without_acls` is this cluster's
    /// `allow.everyone.if.no.acl.found`.
    pub(super) fn find(
        records: &[MetadataRecord],
        latest: &Backup,
        is_open_without_acls: bool,
    ) -> Self {
        let mut found = Self::default();
        let current = index(&latest.records);
        for record in records {
            let Some(key) = AccessKey::of(record) else {
                found.records.push(record.clone());
                continue;
            };
            let newer = current.get(&key).copied();
            let has_expired = expiry_ms(record).is_some_and(|expiry| expiry <= latest.taken_at.0);
            let description = match (&key, newer) {
                (AccessKey::Password(name, _), Some(newer)) if newer != record => {
                    format!("the password of user {name:?} was changed")
                }
                (AccessKey::DelegationToken(id), Some(newer))
                    if expiry_ms(newer) < expiry_ms(record) =>
                {
                    format!("delegation token {id} got an earlier expiry")
                }
                (AccessKey::Password(name, mechanism), None) => {
                    format!("the {mechanism} credential of user {name:?} was deleted")
                }
                (AccessKey::ScopedToken(id), None) if !has_expired => {
                    format!("scoped token {id} was revoked")
                }
                (AccessKey::DelegationToken(id), None) if !has_expired => {
                    format!("delegation token {id} was revoked")
                }
                (AccessKey::Acl(acl), None) if acl.permission == Permission::Allow => {
                    format!("the ACL {acl} was deleted")
                }
                _ => {
                    found.records.push(record.clone());
                    continue;
                }
            };
            found.descriptions.insert(description);
            found.records.extend(newer.cloned());
        }
        found.add_replacing_credentials(&index(records), &current);
        let earlier: BTreeSet<&Acl> = acls(records).collect();
        for acl in acls(&latest.records) {
            if acl.permission == Permission::Deny && !earlier.contains(acl) {
                found
                    .descriptions
                    .insert(format!("the ACL {acl} was added"));
                found
                    .records
                    .push(AccessControlEntry { acl: acl.clone() }.into());
            }
        }
        if is_open_without_acls {
            found.add_closing_acls(latest);
            found.keep_resources_covered(&earlier);
        }
        found
    }

    /// Adds the newer credentials of each user that has lost one, because they replace it.
    fn add_replacing_credentials(&mut self, earlier: &AccessIndex<'_>, current: &AccessIndex<'_>) {
        let lost = earlier.keys().filter(|key| !current.contains_key(key));
        let users: BTreeSet<&str> = lost.filter_map(AccessKey::user).collect();
        for (key, record) in current {
            if !earlier.contains_key(key) && key.user().is_some_and(|user| users.contains(user)) {
                self.records.push((*record).clone());
            }
        }
    }

    /// Adds the later ACLs of the resources that would have none, because those ACLs have closed them.
    fn add_closing_acls(&mut self, latest: &Backup) {
        let covered = Coverage::of(&self.records);
        for acl in acls(&latest.records).filter(|acl| !covered.includes(acl)) {
            self.descriptions.insert(format!(
                "the ACL {acl} was added, which closed its resource to others"
            ));
            self.records
                .push(AccessControlEntry { acl: acl.clone() }.into());
        }
    }

    /// Puts back the ACLs of the resources that would have none left.
    fn keep_resources_covered(&mut self, earlier: &BTreeSet<&Acl>) {
        let covered = Coverage::of(&self.records);
        for &acl in earlier.iter().filter(|acl| !covered.includes(acl)) {
            self.descriptions
                .remove(&format!("the ACL {acl} was deleted"));
            self.last_acls.push(acl.to_string());
            self.records
                .push(AccessControlEntry { acl: acl.clone() }.into());
        }
    }

    /// Returns one line for each revocation, which says whether the restore keeps it.
    pub(super) fn warnings(&self, are_undone: bool) -> Vec<String> {
        let effect = effect(are_undone);
        let revoked = self
            .descriptions
            .iter()
            .map(|description| format!("after the checkpoint, {description}; {effect}"));
        let last_acls = self.last_acls.iter().map(|acl| {
            format!(
                "after the checkpoint, the ACL {acl} was deleted; the restore undoes that, because \
                 allow.everyone.if.no.acl.found would open the resource"
            )
        });
        let mut warnings: Vec<String> = last_acls.chain(revoked).take(LISTED_MAX).collect();
        let omitted = self.descriptions.len() + self.last_acls.len() - warnings.len();
        warnings.extend((omitted > 0).then(|| {
            format!("after the checkpoint, access was revoked in {omitted} further ways; {effect}")
        }));
        warnings
    }

    pub(super) fn into_records(self) -> Vec<MetadataRecord> {
        self.records
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use trimaran_api::rest::backup::{BackupRecords, BackupTopicState};
    use trimaran_metadata::MetadataImage;
    use trimaran_metadata::record::{DelegationToken, UserScramCredential};
    use trimaran_security::Principal;
    use trimaran_security::acl::Operation;
    use trimaran_security::delegation::TokenInformation;
    use trimaran_security::users::{ScramCredential, ScramMechanism};
    use trimaran_types::{Timestamp, TopicId, TopicName};

    use super::*;

    /// A topic that ends in a dot is a prefix.
    fn acl(topic: &str, user: &str, permission: Permission) -> MetadataRecord {
        let acl = Acl {
            resource_type: ResourceType::Topic,
            resource_name: topic.to_owned(),
            pattern_type: match topic.ends_with('.') {
                true => PatternType::Prefixed,
                false => PatternType::Literal,
            },
            principal: format!("User:{user}"),
            host: "*".to_owned(),
            operation: Operation::Read,
            permission,
        };
        AccessControlEntry { acl }.into()
    }

    fn token(id: &str, expires_at: i64) -> MetadataRecord {
        let token = TokenInformation {
            owner: Principal::user("a"),
            requester: Principal::user("a"),
            renewers: Vec::new(),
            issued_at: Timestamp(0),
            expires_at: Timestamp(expires_at),
            expires_at_max: Timestamp(100),
        };
        let id = id.to_owned();
        let token = Some(Arc::new(token));
        DelegationToken { id, token }.into()
    }

    fn latest(records: &[MetadataRecord]) -> Backup {
        Backup {
            records: records.to_vec(),
            ..Backup::of(&MetadataImage::default(), Timestamp(10))
        }
    }

    #[test]
    fn later_changes_of_acls_apply_only_if_they_withdraw_access() {
        use Permission::{Allow, Deny};
        let earlier = [
            acl("t", "kept", Allow),
            acl("t", "gone", Allow),
            acl("t", "pardoned", Deny),
        ];
        let later = [
            acl("t", "kept", Allow),
            acl("t", "new", Allow),
            acl("t", "banned", Deny),
        ];
        let found = Revocations::find(&earlier, &latest(&later), false);
        let warnings = found.warnings(false);
        assert!(
            warnings.len() == 2
                && warnings[0].contains("User:gone")
                && warnings[1].contains("User:banned"),
            "{warnings:?}"
        );
        assert_eq!(
            found.into_records(),
            [&earlier[0], &earlier[2], &later[2]].map(Clone::clone)
        );
    }

    #[test]
    fn last_acl_of_a_resource_stays_if_its_deletion_would_open_the_resource() {
        let earlier = [acl("t", "a", Permission::Allow)];
        let found = Revocations::find(&earlier, &latest(&[]), true);
        assert!(matches!(&found.warnings(false)[..], [only] if only.contains("undoes")));
        assert_eq!(found.into_records(), earlier);
        assert_eq!(
            Revocations::find(&earlier, &latest(&[]), false).into_records(),
            []
        );
    }

    #[test]
    fn resource_without_acls_gets_those_that_closed_it_later() {
        let allow = |topic, user| acl(topic, user, Permission::Allow);
        let earlier = [
            allow("hr.", "staff"),
            allow("hr.pay", "leaver"),
            allow("passed", "leaver"),
        ];
        let closing = [
            allow("open", "first"),
            allow("open", "second"),
            allow("passed", "successor"),
        ];
        let later = [
            &closing[..],
            &[allow("hr.", "staff"), allow("hr.pay", "newcomer")],
        ]
        .concat();
        let found = Revocations::find(&earlier, &latest(&later), true);
        let warnings = found.warnings(false);
        assert!(
            warnings.len() == 5
                && warnings
                    .iter()
                    .all(|warning| warning.contains("keeps that")),
            "{warnings:?}"
        );
        assert_eq!(found.into_records(), [&earlier[..1], &closing].concat());
    }

    #[test]
    fn credential_of_another_mechanism_applies_if_it_replaces_a_deleted_one() {
        let credential = |name: &str, mechanism| {
            let credential = ScramCredential {
                salt: vec![1],
                iterations: 4096,
                stored_key: vec![2],
                server_key: vec![3],
            };
            MetadataRecord::from(UserScramCredential {
                name: name.to_owned(),
                mechanism,
                credential,
            })
        };
        let earlier = ["kept", "moved"].map(|name| credential(name, ScramMechanism::Sha256));
        let added = ["kept", "moved", "new"].map(|name| credential(name, ScramMechanism::Sha512));
        let found = Revocations::find(&earlier, &latest(&[&earlier[..1], &added].concat()), false);
        assert_eq!(found.into_records(), [earlier[0].clone(), added[1].clone()]);
    }

    #[test]
    fn topic_keeps_its_origins_and_gains_the_later_ones() {
        let topic = |origins: &str| SavedTopic {
            name: TopicName::new("copy").unwrap(),
            topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(7)),
            state: BackupTopicState::Live,
            records: BackupRecords::Copied,
            partitions: 1,
            replication_factor: 1,
            configs: BTreeMap::from([(ORIGIN_TOPICS.to_owned(), origins.to_owned())]),
            inherited: BTreeMap::new(),
            uploaded: BTreeSet::new(),
            deleted_at: None,
            last_checkpoint: None,
        };
        for (later, are_undone, expected, is_listed) in [
            ("b", false, "a,b", true),
            ("b", true, "a", true),
            ("", false, "a", false),
        ] {
            let newest = Backup {
                topics: vec![topic(later)],
                ..latest(&[])
            };
            let mut restored = topic("a");
            let warning = keep_later_origins(&mut restored, &newest, are_undone);
            assert_eq!((restored, warning.is_some()), (topic(expected), is_listed));
        }
    }

    #[test]
    fn token_gets_the_earlier_of_its_expiries() {
        let earlier = ["revoked", "shortened", "renewed"].map(|id| token(id, 50));
        let earlier = [&earlier[..], &[token("expired", 5)]].concat();
        let found = Revocations::find(
            &earlier,
            &latest(&[token("shortened", 20), token("renewed", 90)]),
            false,
        );
        assert_eq!(found.warnings(false).len(), 2);
        assert_eq!(
            found.into_records(),
            [
                token("shortened", 20),
                token("renewed", 50),
                token("expired", 5)
            ]
        );
    }
}
