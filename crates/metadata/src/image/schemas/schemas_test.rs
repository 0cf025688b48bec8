//! Tests the replay of the registry's records. The controller's tests cover whole histories.

use trimaran_types::schemas::SchemaType;

use super::*;
use crate::record::{DeleteSubjectVersions, Schema, SubjectVersion};
use crate::{ImageDelta, InvalidRecord, MetadataImage, MetadataRecord, MetadataVersion, Snapshot};

fn subject() -> SubjectName {
    SubjectName::new("s").unwrap()
}

fn definition(text: &str) -> SchemaDefinition {
    SchemaDefinition {
        schema_type: SchemaType::Avro,
        text: text.into(),
        references: Vec::new(),
        metadata: None,
        rule_set: None,
    }
}

fn schema(id: i32, text: &str) -> MetadataRecord {
    MetadataRecord::from(Schema {
        context: ContextName::DEFAULT,
        id: SchemaId(id),
        guid: schema_fingerprint(&definition(text)),
        definition: definition(text),
    })
}

fn version(version: i32, id: i32) -> MetadataRecord {
    MetadataRecord::from(SubjectVersion {
        subject: subject(),
        version: SchemaVersion(version),
        id: SchemaId(id),
        deleted: false,
    })
}

fn delete(permanent: bool) -> MetadataRecord {
    MetadataRecord::from(DeleteSubjectVersions {
        subject: subject(),
        version: None,
        permanent,
    })
}

fn image_with_one_version() -> MetadataImage {
    let level = MetadataVersion::V5.record().into();
    let records = [level, schema(7, "secret"), version(1, 7)];
    MetadataImage::default().replay_pending(&records).unwrap()
}

#[test]
fn fingerprint_does_not_change() {
    let mut definition = definition("\"secret\"");
    definition.metadata = Some("{}".into());
    definition.references.push(SchemaReference {
        name: "n".to_owned(),
        subject: SubjectName::new("r").unwrap(),
        version: SchemaVersion(2),
    });
    let expected = "1bdedc69-70d2-921d-97dc-f8ccb7ac1279";
    assert_eq!(schema_fingerprint(&definition).to_string(), expected);
}

#[test]
fn replay_rejects_records_that_contradict_the_registry() {
    let image = image_with_one_version();
    let exists = InvalidRecord::SubjectVersionExists {
        subject: subject(),
        version: SchemaVersion(1),
    };
    let unknown = InvalidRecord::UnknownSchema { id: SchemaId(8) };
    let taken = InvalidRecord::SchemaIdTaken { id: SchemaId(7) };
    let live = InvalidRecord::NoVersionToDelete { subject: subject() };
    for (records, expected) in [
        (vec![schema(7, "other")], taken.clone()),
        (vec![delete(false), delete(true), schema(7, "other")], taken),
        (vec![version(1, 7)], exists),
        (vec![version(2, 8)], unknown),
        (vec![delete(true)], live),
    ] {
        assert_eq!(image.replay_pending(&records), Err(expected));
    }
}

#[test]
fn snapshot_keeps_the_next_id_after_a_permanent_deletion() {
    let image = image_with_one_version();
    let emptied = image
        .replay_pending(&[delete(false), delete(true)])
        .unwrap();
    let restored = Snapshot::from_image(&emptied).image().unwrap();
    assert_eq!(restored, emptied);
    assert!(restored.schemas.is_empty());
    assert_eq!(
        restored.schemas.next_id(&ContextName::DEFAULT),
        Some(SchemaId(8))
    );
    assert!(ImageDelta::between(&image, &emptied).schemas);
    assert!(!ImageDelta::between(&restored, &emptied).schemas);
}

#[test]
fn tree_lists_versions_without_schema_texts() {
    let tree = serde_json::to_value(image_with_one_version()).unwrap();
    assert_eq!(tree["schemas"]["subjects"]["s"]["live"]["1"], 7);
    assert!(!tree.to_string().contains("secret"));
}

#[test]
fn other_changes_share_the_registry() {
    let image = image_with_one_version();
    let changed = image.replay_pending(&[crate::record::NoOp {}.into()]);
    let (before, after) = (image.schemas, changed.unwrap().schemas);
    assert!(before.schemas.ptr_eq(&after.schemas) && before.subjects.ptr_eq(&after.subjects));
}
