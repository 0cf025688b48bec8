//! Tests that a standby's catalog becomes equal to its source's.

use trimaran_metadata::record::{
    AccessControlEntry, DeleteSubjectVersions, FeatureLevel, Schema, SchemaCompatibility,
    SubjectVersion, UserScramCredential,
};
use trimaran_metadata::{
    MetadataImage, MetadataRecord, MetadataVersion, catalog_records, schema_fingerprint,
};
use trimaran_security::acl::{Acl, Operation, ResourceType};
use trimaran_security::users::{ScramCredential, ScramMechanism};
use trimaran_types::schemas::{
    CompatibilityLevel, ContextName, SchemaDefinition, SchemaId, SchemaReference, SchemaType,
    SchemaVersion, SubjectName,
};

use super::catalog::{CatalogPlan, Deviation, Exceptions};
use super::fence::fence_acl;

fn image(parts: &[Vec<MetadataRecord>]) -> MetadataImage {
    let level = FeatureLevel {
        level_12_at: None,
        name: MetadataVersion::FEATURE.to_owned(),
        level: MetadataVersion::V11.0,
        origin: None,
    };
    MetadataImage::default()
        .replay_pending(&[vec![level.into()], parts.concat()].concat())
        .unwrap()
}

fn subject() -> SubjectName {
    SubjectName::new("orders-value").unwrap()
}

fn version(number: i32, id: i32, text: &str) -> Vec<MetadataRecord> {
    let definition = SchemaDefinition {
        schema_type: SchemaType::Avro,
        text: text.into(),
        references: Vec::new(),
        metadata: None,
        rule_set: None,
    };
    let id = SchemaId(id);
    vec![
        Schema {
            context: ContextName::DEFAULT,
            id,
            guid: schema_fingerprint(&definition),
            definition,
        }
        .into(),
        SubjectVersion {
            subject: subject(),
            version: SchemaVersion(number),
            id,
            deleted: false,
        }
        .into(),
    ]
}

fn deletion(permanent: bool) -> Vec<MetadataRecord> {
    vec![
        DeleteSubjectVersions {
            subject: subject(),
            version: None,
            permanent,
        }
        .into(),
    ]
}

fn user(name: &str, key: u8) -> Vec<MetadataRecord> {
    let credential = ScramCredential {
        salt: vec![key],
        stored_key: vec![key; 32],
        server_key: vec![key; 32],
        iterations: 4_096,
    };
    vec![
        UserScramCredential {
            name: name.to_owned(),
            mechanism: ScramMechanism::Sha256,
            credential,
        }
        .into(),
    ]
}

fn acl(operation: Operation) -> Vec<MetadataRecord> {
    vec![
        AccessControlEntry {
            acl: fence_acl("orders", operation),
        }
        .into(),
    ]
}

/// Applies the plan, and checks that nothing is left to change.
fn follow(local: &MetadataImage, source: &MetadataImage, exceptions: &Exceptions) -> MetadataImage {
    let changes = CatalogPlan::new(local, source, exceptions).changes;
    let records: Vec<_> = changes
        .into_iter()
        .flat_map(|change| change.records)
        .collect();
    let result = local.replay_pending(&records).unwrap();
    let rest = CatalogPlan::new(&result, source, exceptions);
    assert!(
        rest.changes.is_empty() && rest.conflicts.is_empty(),
        "{rest:?}"
    );
    result
}

#[test]
fn every_earlier_state_of_the_source_becomes_its_current_one() {
    let level = vec![
        SchemaCompatibility {
            subject: Some(subject()),
            level: Some(CompatibilityLevel::None),
        }
        .into(),
    ];
    let history = [
        version(1, 1, "a"),
        level.clone(),
        user("ann", 1),
        version(2, 2, "b"),
        deletion(false),
        user("ann", 2),
        deletion(true),
        version(1, 3, "c"),
        level,
    ];
    for current in 0..=history.len() {
        let source = image(&history[..current]);
        for earlier in 0..=current {
            let local = image(&[
                history[..earlier].concat(),
                acl(Operation::Read),
                user("gone", 1),
            ]);
            let result = follow(&local, &source, &Exceptions::default());
            assert_eq!(
                catalog_records(&result),
                catalog_records(&source),
                "{earlier} to {current}"
            );
        }
    }
}

#[test]
fn diverged_schema_names_its_origin_if_acls_concern_subjects() {
    let acl = Acl {
        resource_type: ResourceType::Subject,
        ..fence_acl("orders-value", Operation::Describe)
    };
    let acls = vec![AccessControlEntry { acl }.into()];
    let source = image(&[version(1, 200_001, "b"), acls]);
    let result = follow(
        &image(&[version(1, 1, "a")]),
        &source,
        &Exceptions::default(),
    );
    assert!(
        result
            .schemas
            .subject("orders-value.diverged-schema-1")
            .is_some()
    );
    assert!(result.schemas.subject("diverged-schema-1").is_none());
}

#[test]
fn a_diverged_schema_keeps_its_id_and_a_taken_id_is_a_conflict() {
    let local = image(&[version(1, 1, "a")]);
    let result = follow(
        &local,
        &image(&[version(1, 200_001, "b")]),
        &Exceptions::default(),
    );
    let id_of = |subject| {
        result
            .schemas
            .version(subject, SchemaVersion(1))
            .unwrap()
            .id
            .0
    };
    assert_eq!(
        ["orders-value", "diverged-schema-1"].map(id_of),
        [200_001, 1]
    );
    let plan = CatalogPlan::new(
        &local,
        &image(&[version(1, 1, "b")]),
        &Exceptions::default(),
    );
    assert_eq!((plan.changes.len(), plan.conflicts.len()), (0, 1));
}

#[test]
fn a_diverged_schema_refers_to_the_same_schema_after_its_version_has_moved() {
    let mut referrer = version(2, 2, "b");
    let MetadataRecord::Schema(schema) = &mut referrer[0] else {
        unreachable!()
    };
    schema.definition.references.push(SchemaReference {
        name: "a".to_owned(),
        subject: subject(),
        version: SchemaVersion(1),
    });
    let upgrade = vec![MetadataRecord::from(FeatureLevel {
        level_12_at: None,
        name: MetadataVersion::FEATURE.to_owned(),
        level: MetadataVersion::V12.0,
        origin: None,
    })];
    let local = [version(1, 1, "a"), referrer, upgrade];
    let replaced = image(&[version(1, 200_001, "c")]);
    let deleted = image(&[version(1, 1, "a"), deletion(false), deletion(true)]);
    for source in [replaced, deleted] {
        let result = follow(&image(&local), &source, &Exceptions::default()).schemas;
        let referrer = result.schema(&ContextName::DEFAULT, SchemaId(2)).unwrap();
        let reference = &referrer.definition.references[0];
        let target = result.version(reference.subject.as_str(), reference.version);
        assert_eq!(target.map(|it| it.id), Some(SchemaId(1)));
        let plan = CatalogPlan::new(&image(&local[..2]), &source, &Exceptions::default());
        assert!(plan.conflicts[0].1.contains("features upgrade"), "{plan:?}");
    }
}

#[test]
fn fences_super_users_and_users_without_credentials_are_left_alone() {
    let local = image(&[user("admin", 1), user("ann", 1)]);
    let source = image(&[user("admin", 2), acl(Operation::Write)]);
    let mut exceptions = Exceptions {
        fences: [fence_acl("orders", Operation::Write)].into(),
        super_users: ["admin".to_owned()].into(),
        lacks_credentials: false,
    };
    assert_eq!(
        catalog_records(&follow(&local, &source, &exceptions)),
        user("admin", 1)
    );
    exceptions.lacks_credentials = true;
    let plan = CatalogPlan::new(&local, &source, &exceptions);
    assert!(plan.changes.is_empty());
    assert_eq!(plan.unequal_users, [("ann".to_owned(), Deviation::Extra)]);
}
