//! Compares the lists of limits in the docs and in the code with the limits that `health` reports.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use trimaran_api::limits::Limit;
use trimaran_api::problems::kinds;

const PAGES: [&str; 4] = [
    "docs/reference/settings.md",
    "docs/reference/http.md",
    "docs/reference/queues.md",
    "docs/reference/schemas.md",
];
/// The reasons that the first page gives for not reporting a limit.
const EXEMPTIONS: [&str; 4] = ["no: delays", "no: continues", "no: invalid", "no: idle"];
/// The problems that describe a limit through the lasting state that it causes.
const PROBLEM_KINDS: [&str; 3] = [
    kinds::DEDUPLICATION_WINDOW,
    kinds::METADATA_FEED,
    kinds::QUEUE,
];

/// The files that declare limits, and below how `health` reports each of them.
const FILES: [&str; 2] = [
    "crates/types/src/limits.rs",
    "crates/transport/src/limits.rs",
];
const DECLARED: &[(&str, &str)] = &[
    ("REQUEST_BODY_BYTES_MAX", "request-size"),
    ("REQUEST_RECORDS_MAX", "request-items"),
    ("RECORD_HEADERS_MAX", "request-items"),
    ("BATCH_BYTES_MAX", "record-size"),
    ("BATCH_BYTES_DEFAULT", "record-size"),
    ("DECOMPRESSED_BYTES_MAX", "record-size"),
    ("TOPIC_PARTITIONS_MAX", "topic-size"),
    ("REPLICATION_FACTOR_MAX", "topic-size"),
    ("METADATA_ENTRY_RECORDS_MAX", "metadata-change"),
    ("METADATA_ENTRY_BYTES_MAX", "metadata-change"),
    ("SCHEMA_REGISTRY_BYTES_MAX", "schema-registry"),
    ("TOPIC_NAME_LENGTH_MAX", "no: invalid"),
    ("STORED_HEADERS_MAX", "no: invalid"),
    ("SUBJECT_NAME_BYTES_MAX", "no: invalid"),
    ("IMPORTED_SCHEMA_ID_MAX", "no: invalid"),
    ("LONG_POLL_MS_MAX", "no: continues"),
    ("READ_BYTES_MAX", "no: continues"),
    ("REPLICA_FETCH_BYTES_MAX", "no: continues"),
    ("REPLICA_FETCH_PARTITION_BYTES_MAX", "no: continues"),
    ("REPLICAS_REPORTED_MAX", "no: delays"),
    ("SALVAGES_REPORTED_MAX", "no: delays"),
    ("LOST_RANGES_MAX", "no: continues"),
    ("WRITTEN_REPORTED_MAX", "no: delays"),
    ("connections_max", "connections"),
    ("header_bytes_max", "request-head"),
    ("headers_max", "request-head"),
    ("handshake_timeout", "login-time"),
    ("header_timeout", "no: idle"),
    ("write_timeout", "no: idle"),
    ("drain_timeout", "no: idle"),
];

fn repository() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

fn is_known(entry: &str) -> bool {
    let names = Limit::ALL.iter().map(|limit| limit.name());
    names
        .chain(EXEMPTIONS)
        .chain(PROBLEM_KINDS)
        .any(|name| name == entry)
}

#[test]
fn tables_of_limits_and_health_have_the_same_limits() -> Result<()> {
    let mut undocumented: BTreeSet<_> = Limit::ALL.iter().map(|limit| limit.name()).collect();
    for page in PAGES {
        let text = std::fs::read_to_string(repository().join(page))?;
        let (_, section) = text.split_once("\n## Limits\n").context(page)?;
        let lines = section.lines().take_while(|line| !line.starts_with("## "));
        for row in lines.filter(|line| line.starts_with('|')).skip(2) {
            for entry in row.rsplit('|').nth(1).context(page)?.split(';') {
                let entry = entry.trim_matches([' ', '`']);
                ensure!(is_known(entry), "{page}: health lacks the limit in {row}");
                undocumented.remove(entry);
            }
        }
    }
    ensure!(undocumented.is_empty(), "no table lists {undocumented:?}");
    Ok(())
}

#[test]
fn every_declared_limit_is_reported_or_exempt() -> Result<()> {
    let mut found = BTreeSet::new();
    for file in FILES {
        let text = std::fs::read_to_string(repository().join(file))?;
        for line in text.lines() {
            let declaration = line.split(':').next().unwrap_or_default();
            match declaration.split_whitespace().collect::<Vec<_>>()[..] {
                ["pub", "const", name] => found.insert(name.to_owned()),
                ["pub", name] if name.ends_with("_max") || name.ends_with("_timeout") => {
                    found.insert(name.to_owned())
                }
                _ => continue,
            };
        }
    }
    for (name, entry) in DECLARED {
        ensure!(found.remove(*name), "{name} no longer exists");
        ensure!(is_known(entry), "health has no limit {entry}");
    }
    ensure!(found.is_empty(), "report {found:?}, and extend DECLARED");
    Ok(())
}

#[test]
fn every_limit_is_used_by_the_code_of_a_node() -> Result<()> {
    let mut unused = Limit::ALL.to_vec();
    let mut paths =
        Vec::from(["broker", "controller", "crates"].map(|name| repository().join(name)));
    while let Some(path) = paths.pop() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if path.is_dir() && !path.ends_with("crates/limits") && name != "tests" {
            for entry in path.read_dir()? {
                paths.push(entry?.path());
            }
        } else if name.ends_with(".rs") && !name.ends_with("_test.rs") {
            let text = std::fs::read_to_string(&path)?;
            let code = text.split("\nmod tests {").next().unwrap_or_default();
            if code.contains("Limit::") {
                unused.retain(|limit| !code.contains(&format!("Limit::{limit:?}")));
            }
        }
    }
    ensure!(unused.is_empty(), "nothing reports {unused:?}");
    Ok(())
}
