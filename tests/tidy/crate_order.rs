//! Checks that crates depend only on lower layers, and that the pure ones cannot perform I/O.

use cargo_metadata::DependencyKind;

use super::workspace::{metadata, short_name};

/// The layers, lowest first, each with its crates. A crate may use those of lower layers.
const LAYERS: &[&str] = &[
    "types runtime platform limits load certificates kerberos test-support",
    "records kafka-wire security replication recovery schemas config logging disk-health clock",
    "metadata transport commit-log remote-log raft-store",
    "api coordinator sim-disk data-plane",
    "kafka-client kafka-admin telemetry rest-body diagnosis test-replicas",
    "mirror kafka-import broker-cluster",
    "broker-coordinators",
    "broker-ops",
    "broker-backup broker-rest-common",
    "broker-mirrors",
    "broker-kafka broker-rest-admin test-broker",
    "broker-rest",
    "broker controller cli",
    "node tests",
    "client-cli server counted-broker simulation tidy",
];

/// The crates that only decide or convert.
const PURE: &str = "types records kafka-wire security replication recovery schemas metadata \
                    coordinator kafka-admin telemetry rest-body diagnosis";

/// Dependencies that a group of crates must not have, whatever their layers.
const FORBIDDEN: &[(&str, &str)] = &[
    (
        PURE,
        "tokio axum hyper reqwest rand rustix runtime platform config logging transport \
         commit-log remote-log data-plane",
    ),
    ("commit-log kafka-import", "tokio"),
    (
        "commit-log kafka-import data-plane raft-store",
        "axum hyper reqwest transport",
    ),
    // The front ends reach partitions and coordinators through the operations.
    (
        "broker-kafka broker-rest broker-rest-admin broker-rest-common",
        "broker-cluster broker-coordinators coordinator data-plane commit-log",
    ),
    ("broker-rest", "broker-kafka test-broker"),
    ("broker-kafka broker-mirrors", "broker-rest-common"),
];

/// Dependencies, each with the only crates that may have it.
const RESERVED: &[(&str, &str)] = &[
    ("openraft", "raft-store controller"),
    ("rocksdb", "raft-store"),
    ("raft-store", "controller"),
    ("sim-disk", "test-replicas simulation"),
];

fn contains(names: &str, name: &str) -> bool {
    names.split_whitespace().any(|listed| listed == name)
}

fn layer_of(name: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| contains(layer, name))
}

fn is_allowed(package: &str, dependency: &str) -> bool {
    let is_lower = layer_of(dependency) < layer_of(package);
    let is_forbidden = FORBIDDEN
        .iter()
        .any(|(packages, names)| contains(packages, package) && contains(names, dependency));
    let is_reserved = RESERVED
        .iter()
        .any(|(name, owners)| *name == dependency && !contains(owners, package));
    is_lower && !is_forbidden && !is_reserved
}

#[test]
fn crates_have_only_allowed_dependencies() {
    let metadata = metadata();
    let mut violations = Vec::new();
    for package in metadata.workspace_packages() {
        let name = short_name(package);
        assert!(layer_of(name).is_some(), "{name} is in no layer");
        for dependency in &package.dependencies {
            let used = dependency.name.trim_start_matches("trimaran-");
            if dependency.kind != DependencyKind::Development && !is_allowed(name, used) {
                violations.push(format!("{name} must not depend on {used}"));
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn each_kind_of_violation_is_detected() {
    assert!(is_allowed("broker-rest", "broker-ops"));
    assert!(is_allowed("broker-rest", "axum"));
    assert!(!is_allowed("broker-rest", "broker-kafka"));
    assert!(!is_allowed("broker-rest", "data-plane"));
    assert!(!is_allowed("coordinator", "tokio"));
    assert!(!is_allowed("broker", "openraft"));
}
