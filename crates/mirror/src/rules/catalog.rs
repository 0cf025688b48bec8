//! [`CatalogPlan`]: the changes that make a standby's ACLs, users, quotas, group settings and schemas equal to the source's.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::record::{
    AccessControlEntry, DeleteSubjectVersions, RemoveAccessControlEntry, RemoveUserScramCredential,
    Schema, SubjectVersion, UserScramCredential,
};
use trimaran_metadata::{
    MetadataImage, MetadataRecord, MetadataVersion, SchemasImage, StoredSchema, VersionEntry,
    catalog_records,
};
use trimaran_security::acl::{Acl, Permission, ResourceType};
use trimaran_types::DIVERGED_SCHEMA_PREFIX;
use trimaran_types::schemas::{ContextName, RegistryOptions, SchemaId, SchemaVersion, SubjectName};

/// What a standby does not take from its source.
#[derive(Debug, Clone, Default)]
pub struct Exceptions {
    /// The ACLs of the mirror's fences.
    pub fences: BTreeSet<Acl>,
    /// This cluster's super users. Its administrators and nodes must keep their logins.
    pub super_users: BTreeSet<String>,
    /// Whether the source has revealed only the names of its users.
    pub lacks_credentials: bool,
}

/// How an item differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deviation {
    /// Only the source has it.
    Missing,
    /// Only this cluster has it.
    Extra,
    /// Both have it, with different content.
    Different,
}

impl Deviation {
    /// Returns the description for an operator.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Missing => "only the source has it",
            Self::Extra => "only this cluster has it",
            Self::Different => "it differs from the source's",
        }
    }
}

/// An item that differs.
#[derive(Debug, Clone)]
pub struct CatalogChange {
    /// The item, such as `user alice`.
    pub subject: String,
    /// How it differs.
    pub deviation: Deviation,
    /// The records that make it equal. They belong in one entry.
    pub records: Vec<MetadataRecord>,
}

/// The differences between two catalogs.
#[derive(Debug, Default)]
pub struct CatalogPlan {
    /// The changes, in the order in which they must be committed.
    pub changes: Vec<CatalogChange>,
    /// The items that cannot be made equal, each with the cause.
    pub conflicts: Vec<(String, String)>,
    /// The users that only one side has, if the credentials are unknown.
    pub unequal_users: Vec<(String, Deviation)>,
    /// The super users that differ from the source's, and stay so.
    pub own_users: Vec<String>,
}

impl CatalogPlan {
    /// Compares this cluster's catalog with the source's.
    pub fn new(local: &MetadataImage, source: &MetadataImage, exceptions: &Exceptions) -> Self {
        let mut planner = Planner {
            image: local.clone(),
            source,
            plan: Self::default(),
        };
        planner.follow_acls(local, &exceptions.fences);
        planner.follow_users(local, exceptions);
        planner.remove_versions(&local.schemas);
        planner.add_versions();
        // Removing a subject also removes its settings.
        planner.follow_settings();
        planner.plan
    }
}

struct Planner<'a> {
    /// This cluster's metadata after the changes so far.
    image: MetadataImage,
    source: &'a MetadataImage,
    plan: CatalogPlan,
}

impl Planner<'_> {
    fn push(&mut self, subject: String, deviation: Deviation, records: Vec<MetadataRecord>) {
        match self.image.replay_pending(&records) {
            Ok(image) => {
                self.image = image;
                self.plan.changes.push(CatalogChange {
                    subject,
                    deviation,
                    records,
                });
            }
            Err(error) => self.plan.conflicts.push((subject, error.to_string())),
        }
    }

    /// Adds denials first and removes them last, so that no intermediate state allows what both sides deny.
    fn follow_acls(&mut self, local: &MetadataImage, fences: &BTreeSet<Acl>) {
        let source = &self.source.acls;
        let mut missing: Vec<&Acl> = source
            .iter()
            .filter(|acl| !local.acls.contains(acl) && !fences.contains(acl))
            .collect();
        missing.sort_by_key(|acl| acl.permission != Permission::Deny);
        for acl in missing {
            self.push(
                format!("ACL {acl}"),
                Deviation::Missing,
                vec![AccessControlEntry { acl: acl.clone() }.into()],
            );
        }
        let mut extra: Vec<&Acl> = local
            .acls
            .iter()
            .filter(|acl| !source.contains(acl))
            .collect();
        extra.sort_by_key(|acl| acl.permission == Permission::Deny);
        for acl in extra {
            self.push(
                format!("ACL {acl}"),
                Deviation::Extra,
                vec![RemoveAccessControlEntry { acl: acl.clone() }.into()],
            );
        }
    }

    fn follow_users(&mut self, local: &MetadataImage, exceptions: &Exceptions) {
        let source = &self.source.users;
        let names: BTreeSet<&str> = local
            .users
            .iter()
            .chain(source.iter())
            .map(|(name, _)| name)
            .collect();
        for name in names {
            let own = local.users.get(name);
            let deviation = match (own, source.get(name)) {
                (None, _) => Deviation::Missing,
                (_, None) => Deviation::Extra,
                (own, original) if own == original || exceptions.lacks_credentials => continue,
                _ => Deviation::Different,
            };
            if own.is_some() && exceptions.super_users.contains(name) {
                self.plan.own_users.push(name.to_owned());
            } else if exceptions.lacks_credentials {
                self.plan.unequal_users.push((name.to_owned(), deviation));
            } else {
                let mut records = Vec::new();
                for (&mechanism, credential) in source.get(name).into_iter().flatten() {
                    records.push(
                        UserScramCredential {
                            name: name.to_owned(),
                            mechanism,
                            credential: credential.clone(),
                        }
                        .into(),
                    );
                }
                for (&mechanism, _) in own.into_iter().flatten() {
                    if source.credential(name, mechanism).is_none() {
                        records.push(
                            RemoveUserScramCredential {
                                name: name.to_owned(),
                                mechanism,
                            }
                            .into(),
                        );
                    }
                }
                self.push(format!("user {name}"), deviation, records);
            }
        }
    }

    fn remove_versions(&mut self, local: &SchemasImage) {
        for (subject, versions) in local.subjects() {
            for own in versions.versions() {
                match self.source.schemas.version(subject.as_str(), own.version) {
                    Some(original) if original == own => {}
                    Some(original) if original.id == own.id && original.deleted => {
                        self.push(
                            version_text(subject, own),
                            Deviation::Different,
                            vec![deletion(subject, own, false)],
                        );
                    }
                    _ => self.remove_version(subject, own),
                }
            }
        }
    }

    /// A schema that the source has never had moves to a subject of its own, because diverged records may use its id. So
    /// does a version to which such a schema refers.
    fn remove_version(&mut self, subject: &SubjectName, own: VersionEntry) {
        let context = subject.context();
        let definitions = [&self.image, self.source]
            .map(|image| Some(&image.schemas.schema(&context, own.id)?.definition));
        // Adding the source's versions reports that the id is taken.
        if matches!(definitions, [Some(own), Some(original)] if own != original) {
            return;
        }
        let referrers = self.image.schemas.referenced_by(subject, own.version);
        let referrers: Vec<_> = referrers
            .filter(|schema| !knows_id(&self.source.schemas, &schema.context, schema.id))
            .collect();
        let mut records = Vec::new();
        if (!knows_id(&self.source.schemas, &context, own.id) || !referrers.is_empty())
            && let Some(diverged) = self.diverged_subject(subject, own.id)
        {
            if diverged == *subject {
                return;
            }
            if !referrers.is_empty() && self.image.metadata_version() < MetadataVersion::V12 {
                let cause = "a diverged schema refers to it; run `trimaran features upgrade`";
                self.plan
                    .conflicts
                    .push((version_text(subject, own), cause.to_owned()));
                return;
            }
            if self.image.schemas.subject(diverged.as_str()).is_none() {
                records.push(
                    SubjectVersion {
                        subject: diverged.clone(),
                        version: SchemaVersion(1),
                        id: own.id,
                        deleted: false,
                    }
                    .into(),
                );
            }
            let redirect = |schema| redirected(schema, (subject, own.version), &diverged);
            records.extend(referrers.iter().map(|schema| &***schema).map(redirect));
        }
        records.extend((!own.deleted).then(|| deletion(subject, own, false)));
        records.push(deletion(subject, own, true));
        self.push(version_text(subject, own), Deviation::Extra, records);
    }

    /// Returns the subject that keeps a schema of `subject`. If ACLs concern subjects, it names its origin, whose
    /// rules then guard it.
    fn diverged_subject(&self, subject: &SubjectName, id: SchemaId) -> Option<SubjectName> {
        let name = format!("{DIVERGED_SCHEMA_PREFIX}{id}");
        let unguarded = subject.context().qualify(&name);
        if subject.as_str() == unguarded || subject.as_str().ends_with(&format!(".{name}")) {
            return Some(subject.clone());
        }
        let mut acls = self.image.acls.iter().chain(self.source.acls.iter());
        let has_acls = acls.any(|acl| acl.resource_type == ResourceType::Subject);
        let guarded = SubjectName::new(&format!("{subject}.{name}"))
            .ok()
            .filter(|_| has_acls);
        guarded.or_else(|| SubjectName::new(&unguarded).ok())
    }

    /// Adds the versions in the order of their ids, in which a schema follows those that it refers to.
    fn add_versions(&mut self) {
        let source = &self.source.schemas;
        for schema in source.schemas() {
            for (subject, entry) in source.uses(schema) {
                let own = self.image.schemas.schema(&schema.context, schema.id);
                if own.is_some_and(|own| own.definition != schema.definition) {
                    self.plan.conflicts.push((
                        version_text(subject, entry),
                        format!("another schema has its id {} here", entry.id),
                    ));
                } else if self
                    .image
                    .schemas
                    .version(subject.as_str(), entry.version)
                    .is_none()
                {
                    let mut records = Vec::new();
                    if own.is_none() {
                        records.push(
                            Schema {
                                context: schema.context.clone(),
                                id: schema.id,
                                guid: schema.guid,
                                definition: schema.definition.clone(),
                            }
                            .into(),
                        );
                    }
                    records.push(
                        SubjectVersion {
                            subject: subject.clone(),
                            version: entry.version,
                            id: entry.id,
                            deleted: entry.deleted,
                        }
                        .into(),
                    );
                    self.push(version_text(subject, entry), Deviation::Missing, records);
                }
            }
        }
    }

    fn follow_settings(&mut self) {
        let mut own = BTreeMap::new();
        for record in catalog_records(&self.image) {
            own.extend(setting_of(&record).map(|(subject, removal)| (subject, (record, removal))));
        }
        for record in catalog_records(self.source) {
            if let Some((subject, _)) = setting_of(&record) {
                match own.remove(&subject) {
                    Some((current, _)) if current == record => {}
                    Some(_) => self.push(subject, Deviation::Different, vec![record]),
                    None => self.push(subject, Deviation::Missing, vec![record]),
                }
            } else if let MetadataRecord::RetiredSchemaId(retired) = &record
                && !knows_id(&self.image.schemas, &retired.context, retired.id)
            {
                self.push(
                    format!("deleted schema {}", retired.id),
                    Deviation::Missing,
                    vec![record],
                );
            }
        }
        for (subject, (_, removal)) in own {
            self.push(subject, Deviation::Extra, vec![removal]);
        }
    }
}

/// For a record that sets one value, returns a unique description of that value, and the record that removes it.
fn setting_of(record: &MetadataRecord) -> Option<(String, MetadataRecord)> {
    let owner = |subject: &Option<SubjectName>| {
        subject.as_ref().map_or_else(
            || "the schema registry".to_owned(),
            |name| format!("subject {name}"),
        )
    };
    let mut removal = record.clone();
    let subject = match &mut removal {
        MetadataRecord::Config(config) => {
            config.value = None;
            format!("{} of group {}", config.name, config.resource_name)
        }
        MetadataRecord::ScopedToken(token) => {
            token.grant = None;
            format!("token {}", token.id)
        }
        MetadataRecord::DelegationToken(record) => {
            record.token = None;
            format!("delegation token {}", record.id)
        }
        MetadataRecord::ClientQuota(quota) => {
            quota.value = None;
            format!("{} of {}", quota.kind, quota.entity)
        }
        MetadataRecord::SchemaCompatibility(setting) => {
            setting.level = None;
            format!("compatibility of {}", owner(&setting.subject))
        }
        MetadataRecord::SchemaMode(setting) => {
            setting.mode = None;
            format!("mode of {}", owner(&setting.subject))
        }
        MetadataRecord::SchemaOptions(setting) => {
            setting.options = RegistryOptions::default();
            format!("configuration of {}", owner(&setting.subject))
        }
        _ => return None,
    };
    Some((subject, removal))
}

/// Returns the record that makes `schema` refer to the only version of the subject `to`, instead of to `from`.
fn redirected(
    schema: &StoredSchema,
    from: (&SubjectName, SchemaVersion),
    to: &SubjectName,
) -> MetadataRecord {
    let mut definition = schema.definition.clone();
    for reference in &mut definition.references {
        if (
            &reference.subject.within(&schema.context),
            reference.version,
        ) == from
        {
            (reference.subject, reference.version) = (to.clone(), SchemaVersion(1));
        }
    }
    Schema {
        context: schema.context.clone(),
        id: schema.id,
        guid: schema.guid,
        definition,
    }
    .into()
}

fn knows_id(schemas: &SchemasImage, context: &ContextName, id: SchemaId) -> bool {
    schemas.schema(context, id).is_some() || schemas.retired_fingerprint(context, id).is_some()
}

fn deletion(subject: &SubjectName, entry: VersionEntry, permanent: bool) -> MetadataRecord {
    DeleteSubjectVersions {
        subject: subject.clone(),
        version: Some(entry.version),
        permanent,
    }
    .into()
}

fn version_text(subject: &SubjectName, entry: VersionEntry) -> String {
    format!("version {} of subject {subject}", entry.version)
}
