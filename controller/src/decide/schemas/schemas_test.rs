//! Tests the registry's decisions with scripts of commands, and with random histories.

use std::collections::BTreeMap;

use proptest::prelude::*;
use trimaran_api::controller::RegisterSchema;
use trimaran_metadata::Snapshot;
use trimaran_types::schemas::{
    ContextName, SchemaDefinition, SchemaGuid, SchemaId, SchemaReference, SchemaType, SchemaVersion,
};

use super::*;
use crate::decide::build_recovery_snapshot;
use crate::decide::test_cluster::TestCluster;

/// Parses a command, as a broker with `image` would propose it. `-` stands for an absent value:
///
/// - `add SUBJECT TEXT [ID [VERSION]]`, where the text `x>s:1` refers to version 1 of `s`
/// - `mirror`, which is `add` by a mirror
/// - `delete SUBJECT [VERSION]`, and `purge` for a permanent deletion
/// - `level SUBJECT LEVEL`, `mode SUBJECT MODE [force]`
fn parse(image: &MetadataImage, command: &str) -> SchemaChange {
    let words: Vec<&str> = command.split(' ').collect();
    let word = |index: usize| words.get(index).copied().filter(|word| *word != "-");
    let number = |index: usize| word(index).map(|word| word.parse::<i32>().unwrap());
    let subject = word(1).map(|name| SubjectName::new(name).unwrap());
    match words[0] {
        "add" | "mirror" => {
            let reference = words[2].split_once('>').map(|(_, target)| {
                let (subject, version) = target.split_once(':').unwrap();
                SchemaReference {
                    name: "n".to_owned(),
                    subject: subject.parse().unwrap(),
                    version: SchemaVersion(version.parse().unwrap()),
                }
            });
            let definition = SchemaDefinition {
                schema_type: SchemaType::Avro,
                text: words[2].into(),
                references: reference.into_iter().collect(),
                metadata: None,
                rule_set: None,
            };
            SchemaChange::Register(RegisterSchema {
                subject: subject.unwrap(),
                basis: image
                    .schemas
                    .registration_basis(words[1], &definition.references),
                definition,
                id: number(3).map(SchemaId),
                version: number(4).map(SchemaVersion),
                guid: None,
                is_mirrored: words[0] == "mirror",
            })
        }
        "delete" | "purge" => SchemaChange::Delete {
            subject: subject.unwrap(),
            version: number(2).map(SchemaVersion),
            permanent: words[0] == "purge",
        },
        "level" => SchemaChange::SetLevel {
            subject,
            level: word(2).map(|level| level.parse().unwrap()),
        },
        "mode" => SchemaChange::SetMode {
            subject,
            mode: word(2).map(|mode| mode.parse().unwrap()),
            force: word(3).is_some(),
        },
        other => panic!("unknown command {other}"),
    }
}

/// Commits the decision on `change`, and summarises its result.
fn apply(cluster: &mut TestCluster, change: &SchemaChange) -> String {
    let decision = change_schemas(&cluster.image, change);
    let result = if decision.records.is_empty() {
        decision.response
    } else {
        cluster.commit(decision)
    };
    match result {
        Ok(SchemaOutcome::Registered {
            id,
            version,
            created,
            ..
        }) => format!("{}id {id} v{version}", if created { "" } else { "old " }),
        Ok(SchemaOutcome::Deleted(versions)) => {
            format!("{:?}", versions.iter().map(|it| it.0).collect::<Vec<_>>())
        }
        Ok(SchemaOutcome::Done) => "done".to_owned(),
        Err(rejection) => format!("{:?}", rejection.kind),
    }
}

fn run(cluster: &mut TestCluster, command: &str) -> String {
    let change = parse(&cluster.image, command);
    apply(cluster, &change)
}

fn check(script: &[(&str, &str)]) -> TestCluster {
    let mut cluster = TestCluster::with_brokers(0);
    for (step, (command, expected)) in script.iter().enumerate() {
        assert_eq!(run(&mut cluster, command), *expected, "{step}: {command}");
    }
    cluster
}

#[test]
fn equal_schemas_share_an_id_and_registration_is_idempotent() {
    check(&[
        ("add a x", "id 1 v1"),
        ("add a y", "id 2 v2"),
        ("add a x", "old id 1 v1"),
        ("add b y", "id 2 v1"),
        ("add b z - 3", "InvalidVersion"),
        ("add b z - 2", "id 3 v2"),
        ("add b z - 2", "old id 3 v2"),
    ]);
}

#[test]
fn deletion_has_two_steps_and_never_frees_an_id() {
    let cluster = check(&[
        ("delete a", "SubjectNotFound"),
        ("add a x", "id 1 v1"),
        ("add a y", "id 2 v2"),
        ("level a FULL", "done"),
        ("delete a 3", "VersionNotFound"),
        ("purge a 2", "VersionNotSoftDeleted"),
        ("delete a 2", "[2]"),
        ("delete a 2", "VersionSoftDeleted"),
        ("add a y", "id 2 v3"),
        ("purge a", "SubjectNotSoftDeleted"),
        ("delete a", "[1, 3]"),
        ("delete a", "SubjectSoftDeleted"),
        ("purge a 1", "[1]"),
        ("purge a", "[2, 3]"),
        ("add a y", "id 3 v1"),
    ]);
    assert_eq!(cluster.image.schemas.level(Some("a")), None);
    assert_eq!(
        cluster
            .image
            .schemas
            .schema(&ContextName::DEFAULT, SchemaId(2)),
        None
    );
}

#[test]
fn referenced_version_outlives_its_referrers() {
    check(&[
        ("add b y>a:1", "ReferenceNotFound"),
        ("add a x", "id 1 v1"),
        ("add b y>a:1", "id 2 v1"),
        ("add a z>a:1", "id 3 v2"),
        ("delete a", "StillReferenced"),
        ("delete b", "[1]"),
        ("delete a 1", "StillReferenced"),
        ("delete a", "[1, 2]"),
        ("add c y>a:1", "ReferenceNotFound"),
        ("purge a", "StillReferenced"),
        ("purge b", "[1]"),
        ("purge a", "[1, 2]"),
    ]);
}

#[test]
fn import_keeps_ids_and_versions() {
    check(&[
        ("add a x", "id 1 v1"),
        ("add b y 9", "NotPermitted"),
        ("mode - IMPORT", "NotPermitted"),
        ("mode - IMPORT force", "done"),
        ("add b y", "NotPermitted"),
        ("add b y 1", "IdMismatch"),
        ("add b y -5", "IdMismatch"),
        ("add b y 2147483647", "IdMismatch"),
        ("add b y 9 0", "InvalidVersion"),
        ("add b y 9 5", "id 9 v5"),
        ("add b y 9 5", "old id 9 v5"),
        ("add b z 8 5", "NotPermitted"),
        ("add b x 7 2", "id 7 v2"),
        ("delete b 5", "[5]"),
        ("add b y 9 5", "id 9 v5"),
        ("delete b 5", "[5]"),
        ("purge b 5", "[5]"),
        ("add b z 9", "IdMismatch"),
        ("add b y 9", "id 9 v3"),
        ("mode - -", "done"),
        ("add b x", "old id 7 v2"),
        ("add b z", "id 10 v4"),
    ]);
}

#[test]
fn mirror_imports_in_every_writable_mode_and_overwrites_nothing() {
    check(&[
        ("add a x", "id 1 v1"),
        ("mirror b y 9 5", "id 9 v5"),
        ("mirror b z 1 6", "IdMismatch"),
        ("mirror a z 8 1", "NotPermitted"),
        ("mirror b z", "NotPermitted"),
        ("add b z", "id 10 v6"),
        ("mode - IMPORT force", "done"),
        ("mirror c y 9 1", "id 9 v1"),
        ("mode - READONLY", "done"),
        ("mirror d y 9 1", "NotPermitted"),
    ]);
}

#[test]
fn import_restores_a_soft_deleted_version_and_changes_nothing_else() {
    for shares_schema in [false, true] {
        let mut cluster = check(&[
            ("add a x", "id 1 v1"),
            ("level a FULL", "done"),
            ("mode a IMPORT force", "done"),
        ]);
        if shares_schema {
            assert_eq!(run(&mut cluster, "add b x"), "id 1 v1");
        }
        let before = cluster.image.schemas.clone();
        for (command, expected) in [
            ("delete a", "[1]"),
            ("mode a READWRITE", "done"),
            ("add a x 1 1", "NotPermitted"),
            ("mode a IMPORT", "done"),
            ("add a x 1 1", "id 1 v1"),
        ] {
            assert_eq!(run(&mut cluster, command), expected, "{command}");
        }
        assert_eq!(cluster.image.schemas, before);
    }
}

#[test]
fn imported_guid_is_kept_and_names_one_schema() {
    let mut cluster = check(&[("mode - IMPORT", "done")]);
    let guid = SchemaGuid([7; 16]);
    for (command, expected) in [("add a x 4", "id 4 v1"), ("add a y 5", "IdMismatch")] {
        let mut change = parse(&cluster.image, command);
        if let SchemaChange::Register(request) = &mut change {
            request.guid = Some(guid);
        }
        assert_eq!(apply(&mut cluster, &change), expected);
    }
    assert_eq!(
        cluster.image.schemas.by_guid(guid).next().unwrap().id,
        SchemaId(4)
    );
}

#[test]
fn read_only_modes_reject_changes() {
    check(&[
        ("add a x", "id 1 v1"),
        ("mode - READONLY", "done"),
        ("add a x", "old id 1 v1"),
        ("add a y", "NotPermitted"),
        ("delete a", "NotPermitted"),
        ("level - NONE", "NotPermitted"),
        ("mode a READWRITE", "done"),
        ("add a y", "id 2 v2"),
        ("mode - READONLY_OVERRIDE", "done"),
        ("add a z", "NotPermitted"),
    ]);
}

#[test]
fn registration_conflicts_only_if_its_basis_has_changed() {
    let rows: [(&str, &[&str], &str); 9] = [
        ("BACKWARD", &["add a other"], "Conflict"),
        ("BACKWARD", &["delete a 2"], "Conflict"),
        ("BACKWARD", &["level a FULL"], "Conflict"),
        ("BACKWARD", &["delete a 1"], "id 4 v3"),
        ("BACKWARD", &["add b other"], "id 5 v3"),
        ("BACKWARD", &["add a new>r:1"], "old id 4 v3"),
        ("FULL_TRANSITIVE", &["delete a 1"], "Conflict"),
        ("NONE", &["add a other"], "id 5 v4"),
        ("NONE", &["delete r", "purge r", "add r other"], "Conflict"),
    ];
    for (level, concurrent, expected) in rows {
        let mut cluster = check(&[
            ("add a x", "id 1 v1"),
            ("add a y", "id 2 v2"),
            ("add r z", "id 3 v1"),
        ]);
        run(&mut cluster, &format!("level - {level}"));
        let change = parse(&cluster.image, "add a new>r:1");
        for command in concurrent {
            run(&mut cluster, command);
        }
        let result = apply(&mut cluster, &change);
        assert_eq!(result, expected, "{level} {concurrent:?}");
    }
}

#[test]
fn full_registry_rejects_only_growth() {
    let mut cluster = check(&[("add a x", "id 1 v1")]);
    let image = &cluster.image;
    for (command, is_rejected) in [
        ("add a y", true),
        ("add b x", true),
        ("level a FULL", true),
        ("add a x", false),
        ("level - FULL", false),
        ("delete a", false),
    ] {
        let result = decide(image, &parse(image, command), image.schemas.bytes());
        let expected = is_rejected.then_some(SchemaRejectionKind::TooLarge);
        assert_eq!(result.err().map(|it| it.kind), expected, "{command}");
    }
    let oversized = format!("add a {}", "x".repeat(4 << 20));
    assert_eq!(run(&mut cluster, &oversized), "TooLarge");
}

#[test]
fn changes_need_metadata_version_5() {
    let mut cluster = TestCluster::at_level(MetadataVersion::V4, 0);
    assert_eq!(run(&mut cluster, "add a x"), "NotPermitted");
    assert_eq!(run(&mut cluster, "level - NONE"), "NotPermitted");
    assert_eq!(apply(&mut cluster, &SchemaChange::ReadIndex), "done");
}

#[test]
fn recovered_quorum_skips_the_ids_that_the_lost_log_may_have_assigned() {
    let mut cluster = check(&[("add a x", "id 1 v1")]);
    let snapshot = build_recovery_snapshot(&cluster.image, 40, 1);
    cluster.image = snapshot.image().unwrap();
    assert_eq!(run(&mut cluster, "add a y"), "id 1000003 v2");
}

fn commands() -> impl Strategy<Value = String> {
    prop_oneof![
        6 => "add [a-c] [w-z](>[a-c]:[12])?",
        2 => "add [a-c] [w-z](>[a-c]:[12])? [1-8] [1-3]",
        5 => "(delete|purge) [a-c]( [1-3])?",
        1 => "level (a|b|-) (NONE|FULL_TRANSITIVE|-)",
        1 => "mode (a|b|-) (IMPORT|READWRITE|-) force",
    ]
}

proptest! {
    #[test]
    fn histories_keep_ids_references_and_snapshots_consistent(
        history in prop::collection::vec((commands(), 0_usize..3), 1..80),
    ) {
        let mut cluster = TestCluster::with_brokers(0);
        let (mut images, mut definitions) = (vec![cluster.image.clone()], BTreeMap::new());
        for (command, lag) in history {
            let change = parse(&images[images.len().saturating_sub(lag + 1)], &command);
            apply(&mut cluster, &change);
            let (image, registry) = (&cluster.image, &cluster.image.schemas);
            let retry = change_schemas(image, &change);
            prop_assert!(retry.records.is_empty(), "repeating {} changes more", command);
            for schema in registry.schemas() {
                let first = definitions.entry(schema.id).or_insert_with(|| schema.definition.clone());
                prop_assert_eq!(&*first, &schema.definition);
                prop_assert!(registry.uses(schema).next().is_some());
                for reference in &schema.definition.references {
                    let target = registry.version(reference.subject.as_str(), reference.version);
                    prop_assert!(target.is_some(), "dangling reference after {}", command);
                }
            }
            // A snapshot rebuilds the indexes and the size from scratch.
            prop_assert_eq!(&Snapshot::from_image(image).image().unwrap(), image);
            images.push(image.clone());
        }
    }
}
