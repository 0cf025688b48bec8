//! Tests which directory layouts each role accepts. The tests with real processes in
//! `tests/tests/server` cover permissions, because those need another user.

use std::fs;

use tempfile::TempDir;

use super::DirectoryRole::{Broker, Controller};
use super::*;

const BROKER: (&str, &str) = (
    "meta.properties",
    "cluster.id=c\ndirectory.id=d\nnode.id=1\nversion=1\n",
);
const CONTROLLER_PROPERTIES: &str =
    "version=1\nnode.id=1\ndirectory.id=d\nraft.initialized=false\n";
const CONTROLLER: (&str, &str) = ("meta.properties", CONTROLLER_PROPERTIES);
const KRAFT: &str =
    "#\n#Sat Dec 26 15:07:06 UTC 2026\nnode.id=1\ndirectory.id=d\nversion=1\ncluster.id=c\n";
const CHECKPOINT: (&str, &str) = ("logs/recovery-point-offset-checkpoint", "0\n0\n");

/// Creates the files, and a directory for each path that ends in a slash.
fn layout(entries: &[(&str, &str)]) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    for (name, content) in entries {
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        match name.ends_with('/') {
            true => fs::create_dir_all(path).unwrap(),
            false => fs::write(path, content).unwrap(),
        }
    }
    root
}

fn check(entries: &[(&str, &str)], role: DirectoryRole) -> Result<(), UnusableDirectory> {
    check_data_directory(layout(entries).path(), role)
}

#[test]
fn foreign_data_is_rejected_for_both_roles() {
    let kafka = "Apache Kafka";
    for (entry, product, evidence) in [
        (("meta.properties", KRAFT), kafka, "meta.properties"),
        (
            ("meta.properties", "version=0\nbroker.id=1\n"),
            kafka,
            "meta.properties",
        ),
        (("bootstrap.checkpoint", ""), kafka, "bootstrap.checkpoint"),
        (("a-b-7/00000000000000000042.log", ""), kafka, "a-b-7"),
        (
            ("data/meta.properties", KRAFT),
            kafka,
            "data/meta.properties",
        ),
        (
            ("logs/meta.properties", KRAFT),
            kafka,
            "logs/meta.properties",
        ),
        (
            ("redpanda/controller/0_0/", ""),
            "Redpanda",
            "redpanda/controller",
        ),
    ] {
        for (role, setting) in [(Broker, "log.dirs"), (Controller, "metadata.log.dir")] {
            let message = check(&[entry], role).unwrap_err().to_string();
            let cause = format!("holds data of {product} (found {evidence})");
            assert!(message.contains(&cause), "{message}");
            let remedy = format!("set {setting} to an empty directory");
            assert!(message.contains(&remedy), "{message}");
        }
    }
}

#[test]
fn lock_file_of_an_earlier_release_does_not_claim_kafka_data() {
    let entries = [
        ("meta.properties", KRAFT),
        ("LOCK", ""),
        ("logs/flush-journal.0", ""),
        ("raft.synced-end", ""),
    ];
    for role in [Broker, Controller] {
        let error = check(&entries, role).unwrap_err();
        assert!(matches!(error, UnusableDirectory::Foreign { .. }));
    }
}

#[test]
fn directory_that_an_earlier_release_adopted_still_opens() {
    let bootstrap = ("bootstrap.checkpoint", "");
    check(&[("meta.properties", KRAFT), bootstrap, CHECKPOINT], Broker).unwrap();
    check(&[CONTROLLER, bootstrap], Controller).unwrap();
}

#[test]
fn every_step_of_an_interrupted_first_start_is_accepted() {
    let broker = [
        ("controller/meta.properties", CONTROLLER_PROPERTIES),
        ("logs/", ""),
        ("LOCK", ""),
        ("meta.properties.tmp", "clus"),
        BROKER,
        CHECKPOINT,
        ("logs/controller-0/00000000000000000000.log", ""),
    ];
    let controller = [
        ("LOCK", ""),
        ("meta.properties.new", "vers"),
        CONTROLLER,
        ("raft.synced-end", ""),
        ("raft/", ""),
    ];
    for (steps, role) in [(&broker[..], Broker), (&controller[..], Controller)] {
        for count in 0..=steps.len() {
            check(&steps[..count], role).unwrap();
        }
    }
}

#[test]
fn entries_of_the_volume_are_ignored() {
    let entries = [
        ("lost+found/meta.properties", KRAFT),
        (".snapshot/meta.properties", KRAFT),
        ("backup-1/notes.log", ""),
        ("README", ""),
    ];
    check(&entries, Broker).unwrap();
    check(&entries, Controller).unwrap();
}

#[test]
fn directory_of_the_other_role_is_rejected() {
    let error = check(&[CONTROLLER], Broker).unwrap_err();
    assert!(matches!(error, UnusableDirectory::BelongsToController(_)));
    for entries in [&[BROKER][..], &[BROKER, CHECKPOINT]] {
        let error = check(entries, Controller).unwrap_err();
        assert!(matches!(error, UnusableDirectory::BelongsToBroker(_)));
    }
}

#[test]
fn missing_directory_is_accepted_but_not_created() {
    let root = layout(&[]);
    check_data_directory(&root.path().join("a/b"), Broker).unwrap();
    assert!(!root.path().join("a").exists());
}

#[test]
fn file_in_place_of_a_directory_is_rejected() {
    let root = layout(&[("file", "")]);
    for path in ["file", "file/below"] {
        let error = check_data_directory(&root.path().join(path), Broker).unwrap_err();
        assert!(error.to_string().contains("is a file"), "{error}");
    }
}
