//! The allowed dependencies between crates. Adding one is a design change.

use std::collections::BTreeSet;

use cargo_metadata::{DependencyKind, Package};

use super::workspace::{metadata, short_name};

/// The external crates that a crate may depend on, excluding dev-dependencies.
enum ExternalCrates {
    /// Allows only the listed dependencies. Used for crates that must stay pure.
    Only(&'static [&'static str]),
    /// Allows any dependency except the listed ones.
    AnyExcept(&'static [&'static str]),
}

/// A crate and its allowed internal and external dependencies.
struct Rule {
    name: &'static str,
    internal: &'static [&'static str],
    external: ExternalCrates,
}

/// The consensus library and its database, which only the quorum's crates may use.
const QUORUM_ONLY: &[&str] = &["openraft", "rocksdb"];

/// Every workspace crate must have a rule.
const RULES: &[Rule] = &[
    Rule {
        name: "types",
        internal: &[],
        external: ExternalCrates::Only(&[
            "bytes",
            "serde",
            "thiserror",
            "uuid",
            "base64",
            "schemars",
        ]),
    },
    Rule {
        name: "runtime",
        internal: &[],
        external: ExternalCrates::Only(&["parking_lot", "tokio"]),
    },
    Rule {
        name: "limits",
        internal: &[],
        external: ExternalCrates::Only(&[]),
    },
    Rule {
        name: "disk-health",
        internal: &["types", "runtime"],
        external: ExternalCrates::Only(&["parking_lot", "schemars", "serde", "tokio"]),
    },
    Rule {
        name: "load",
        internal: &[],
        external: ExternalCrates::Only(&["hdrhistogram", "rand", "tokio"]),
    },
    Rule {
        name: "platform",
        internal: &[],
        external: ExternalCrates::Only(&["rustix"]),
    },
    Rule {
        name: "records",
        internal: &["types"],
        external: ExternalCrates::Only(&[
            "bytes",
            "thiserror",
            "crc-fast",
            "flate2",
            "lz4",
            "lz4_flex",
            "twox-hash",
            "snap",
            "zstd",
        ]),
    },
    Rule {
        name: "kafka-wire",
        internal: &["types"],
        external: ExternalCrates::Only(&["bytes", "thiserror", "uuid"]),
    },
    Rule {
        name: "security",
        internal: &["types"],
        external: ExternalCrates::Only(&[
            "base64",
            "imbl",
            "ipnet",
            "regex",
            "ring",
            "serde",
            "serde_json",
            "subtle",
            "thiserror",
        ]),
    },
    Rule {
        name: "metadata",
        internal: &["types", "security"],
        external: ExternalCrates::Only(&[
            "serde",
            "imbl",
            "rmp-serde",
            "crc32c",
            "sha2",
            "thiserror",
        ]),
    },
    Rule {
        name: "replication",
        internal: &["types"],
        external: ExternalCrates::Only(&["thiserror"]),
    },
    Rule {
        name: "coordinator",
        internal: &["types", "records", "metadata"],
        external: ExternalCrates::Only(&["thiserror", "regex", "uuid", "serde"]),
    },
    Rule {
        name: "commit-log",
        internal: &["types", "runtime", "platform", "records"],
        external: ExternalCrates::AnyExcept(&[
            "openraft", "rocksdb", "tokio", "axum", "reqwest", "hyper",
        ]),
    },
    Rule {
        name: "sim-disk",
        internal: &["types", "runtime", "commit-log"],
        external: ExternalCrates::Only(&["crc-fast", "parking_lot", "rustix"]),
    },
    Rule {
        name: "remote-log",
        internal: &["types", "records"],
        external: ExternalCrates::AnyExcept(&["openraft", "rocksdb", "axum"]),
    },
    Rule {
        name: "data-plane",
        internal: &[
            "disk-health",
            "limits",
            "types",
            "runtime",
            "records",
            "metadata",
            "replication",
            "commit-log",
            "remote-log",
        ],
        external: ExternalCrates::AnyExcept(&[
            "openraft", "rocksdb", "axum", "reqwest", "hyper", "http",
        ]),
    },
    Rule {
        name: "kafka-import",
        internal: &[
            "telemetry",
            "types",
            "runtime",
            "records",
            "security",
            "metadata",
            "coordinator",
            "commit-log",
            "config",
        ],
        external: ExternalCrates::AnyExcept(&[
            "openraft", "rocksdb", "tokio", "axum", "reqwest", "hyper",
        ]),
    },
    Rule {
        name: "raft-store",
        internal: &["disk-health", "runtime"],
        external: ExternalCrates::AnyExcept(&["axum", "reqwest", "hyper"]),
    },
    Rule {
        name: "api",
        internal: &[
            "disk-health",
            "limits",
            "types",
            "security",
            "metadata",
            "transport",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "kafka-admin",
        internal: &["types", "kafka-wire", "metadata", "security", "api"],
        external: ExternalCrates::Only(&["uuid"]),
    },
    Rule {
        name: "diagnosis",
        internal: &["types", "metadata", "api"],
        external: ExternalCrates::Only(&["serde", "schemars", "thiserror"]),
    },
    Rule {
        name: "telemetry",
        internal: &["types", "api"],
        external: ExternalCrates::Only(&["crc32c", "prost", "regex", "thiserror"]),
    },
    Rule {
        name: "rest-body",
        internal: &["types", "records", "security", "api"],
        external: ExternalCrates::Only(&[
            "base64",
            "bytes",
            "crc32c",
            "encoding_rs",
            "flate2",
            "http",
            "serde",
            "serde_json",
            "thiserror",
        ]),
    },
    Rule {
        name: "schemas",
        internal: &["types"],
        external: ExternalCrates::Only(&[
            "apache-avro",
            "base64",
            "jsonschema",
            "num-bigint",
            "prost-reflect",
            "protox",
            "serde",
            "serde_json",
            "thiserror",
            "time",
            "uuid",
        ]),
    },
    Rule {
        name: "config",
        internal: &["runtime"],
        external: ExternalCrates::Only(&[
            "toml",
            "thiserror",
            "strsim",
            "encoding_rs",
            "humantime",
            "java-properties",
            "rustix",
        ]),
    },
    Rule {
        name: "certificates",
        internal: &[],
        external: ExternalCrates::AnyExcept(&["openraft", "rocksdb", "tokio", "hyper"]),
    },
    Rule {
        name: "kerberos",
        internal: &[],
        external: ExternalCrates::Only(&["libloading"]),
    },
    Rule {
        name: "transport",
        internal: &[
            "limits",
            "runtime",
            "security",
            "kerberos",
            "certificates",
            "config",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "kafka-client",
        internal: &[
            "types",
            "kafka-wire",
            "security",
            "config",
            "certificates",
            "transport",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "mirror",
        internal: &[
            "types",
            "runtime",
            "records",
            "kafka-wire",
            "kafka-client",
            "security",
            "metadata",
            "commit-log",
            "data-plane",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "logging",
        internal: &["runtime"],
        external: ExternalCrates::Only(&[
            "humantime",
            "parking_lot",
            "serde_json",
            "tracing",
            "tracing-subscriber",
        ]),
    },
    Rule {
        name: "controller",
        internal: &[
            "platform",
            "disk-health",
            "types",
            "runtime",
            "security",
            "certificates",
            "metadata",
            "raft-store",
            "diagnosis",
            "telemetry",
            "kafka-wire",
            "kafka-admin",
            "api",
            "config",
            "transport",
            "logging",
        ],
        external: ExternalCrates::AnyExcept(&["rocksdb"]),
    },
    Rule {
        name: "broker-cluster",
        internal: &[
            "types",
            "records",
            "metadata",
            "replication",
            "commit-log",
            "data-plane",
            "api",
            "runtime",
            "transport",
            "logging",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "broker-coordinators",
        internal: &[
            "broker-cluster",
            "types",
            "records",
            "metadata",
            "security",
            "replication",
            "data-plane",
            "coordinator",
            "api",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "broker-ops",
        internal: &[
            "broker-cluster",
            "broker-coordinators",
            "types",
            "records",
            "kafka-wire",
            "metadata",
            "security",
            "kerberos",
            "commit-log",
            "kafka-client",
            "mirror",
            "remote-log",
            "data-plane",
            "coordinator",
            "kafka-admin",
            "api",
            "diagnosis",
            "telemetry",
            "rest-body",
            "schemas",
            "config",
            "runtime",
            "transport",
            "logging",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "broker-kafka",
        internal: &[
            "broker-ops",
            "types",
            "records",
            "kafka-wire",
            "metadata",
            "security",
            "kafka-admin",
            "api",
            "runtime",
            "transport",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "broker-rest",
        internal: &[
            "broker-ops",
            "types",
            "metadata",
            "security",
            "api",
            "diagnosis",
            "rest-body",
            "runtime",
            "transport",
            "logging",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "broker",
        internal: &[
            "broker-cluster",
            "broker-coordinators",
            "broker-ops",
            "broker-kafka",
            "broker-rest",
            "types",
            "metadata",
            "security",
            "kerberos",
            "commit-log",
            "remote-log",
            "data-plane",
            "coordinator",
            "api",
            "config",
            "runtime",
            "transport",
            "logging",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "test-replicas",
        internal: &[
            "types",
            "records",
            "metadata",
            "replication",
            "commit-log",
            "data-plane",
            "sim-disk",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "test-broker",
        internal: &[
            "broker-cluster",
            "broker-coordinators",
            "broker-ops",
            "test-replicas",
            "types",
            "metadata",
            "security",
            "data-plane",
            "coordinator",
            "api",
            "transport",
            "logging",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "node",
        internal: &[
            "security",
            "kerberos",
            "config",
            "logging",
            "kafka-import",
            "controller",
            "broker",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    Rule {
        name: "cli",
        internal: &[
            "load",
            "platform",
            "types",
            "security",
            "certificates",
            "records",
            "api",
            "rest-body",
            "schemas",
            "diagnosis",
            "metadata",
            "commit-log",
            "config",
            "kafka-wire",
            "kafka-client",
            "kafka-import",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    // The program.
    Rule {
        name: "client-cli",
        internal: &[
            "types",
            "records",
            "commit-log",
            "platform",
            "config",
            "logging",
            "controller",
            "broker",
            "node",
            "cli",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
    // The program's aliases.
    Rule {
        name: "server",
        internal: &[],
        external: ExternalCrates::Only(&[]),
    },
    Rule {
        name: "test-support",
        internal: &[],
        external: ExternalCrates::Only(&["anyhow"]),
    },
    Rule {
        name: "tidy",
        internal: &[],
        external: ExternalCrates::Only(&["cargo_metadata"]),
    },
    Rule {
        name: "tests",
        internal: &[
            "load",
            "test-support",
            "kafka-wire",
            "kafka-client",
            "types",
            "security",
            "certificates",
            "records",
            "metadata",
            "replication",
            "coordinator",
            "commit-log",
            "raft-store",
            "api",
            "config",
            "transport",
            "controller",
            "broker",
        ],
        external: ExternalCrates::AnyExcept(&[]),
    },
    Rule {
        name: "simulation",
        internal: &[
            "types",
            "runtime",
            "records",
            "kafka-wire",
            "metadata",
            "commit-log",
            "sim-disk",
            "remote-log",
            "api",
            "diagnosis",
            "config",
            "transport",
            "controller",
            "broker",
            "tests",
        ],
        external: ExternalCrates::AnyExcept(QUORUM_ONLY),
    },
];

#[test]
fn crates_have_only_allowed_dependencies() {
    let metadata = metadata();
    let members = metadata.workspace_packages();
    let internal: BTreeSet<&str> = members
        .iter()
        .map(|package| package.name.as_str())
        .collect();
    let mut violations = Vec::new();
    for package in members {
        match RULES.iter().find(|rule| rule.name == short_name(package)) {
            Some(rule) => violations.extend(forbidden_dependencies(package, rule, &internal)),
            None => violations.push(format!("{} has no entry in RULES", package.name)),
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

fn forbidden_dependencies(
    package: &Package,
    rule: &Rule,
    internal: &BTreeSet<&str>,
) -> Vec<String> {
    let mut violations = Vec::new();
    for dependency in &package.dependencies {
        let name = dependency.name.as_str();
        let is_for_tests = dependency.kind == DependencyKind::Development;
        let allowed = if is_for_tests && is_allowed_in_tests(rule.name, name) {
            true
        } else if internal.contains(name) {
            rule.internal
                .contains(&name.strip_prefix("trimaran-").unwrap_or(name))
        } else if is_for_tests {
            // A crate's tests may use any external crate.
            true
        } else {
            match rule.external {
                ExternalCrates::Only(these) => these.contains(&name),
                ExternalCrates::AnyExcept(these) => !these.contains(&name),
            }
        };
        if !allowed {
            violations.push(format!("{} must not depend on {name}", rule.name));
        }
    }
    violations
}

/// Returns whether the tests of `package` may use a crate that its code may not.
fn is_allowed_in_tests(package: &str, dependency: &str) -> bool {
    let name = dependency.strip_prefix("trimaran-").unwrap_or_default();
    // The tests of a broker's layer may inspect the layers below it, but no other front end.
    name == "sim-disk"
        || name.starts_with("test-")
        || (package.starts_with("broker-") && dependencies_of(package).contains(name))
}

/// Returns the crates that `package` may depend on, directly or through others.
fn dependencies_of(package: &str) -> BTreeSet<&str> {
    let (mut reached, mut waiting) = (BTreeSet::new(), vec![package]);
    while let Some(name) = waiting.pop() {
        for rule in RULES.iter().filter(|rule| rule.name == name) {
            waiting.extend(
                rule.internal
                    .iter()
                    .copied()
                    .filter(|it| reached.insert(*it)),
            );
        }
    }
    reached
}

#[test]
fn dependency_rules_have_no_cycle() {
    for Rule { name, .. } in RULES {
        assert!(
            !dependencies_of(name).contains(name),
            "{name} reaches itself"
        );
    }
}
