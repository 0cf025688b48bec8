//! Checks that node code reaches threads, blocking waits and the wall clock only through
//! `trimaran-runtime`. A direct call would make the simulation hang or stop replaying from its seed.

use std::path::Path;

use super::sources::sources;
use super::texts::is_for_tests;

/// The code that runs on a simulated node.
const NODE_CODE: &[&str] = &[
    "broker",
    "controller/src",
    "raft-store/src",
    "crates/api/src",
    "crates/clock/src",
    "crates/commit-log/src",
    "crates/data-plane/src",
    "crates/disk-health/src",
    "crates/transport/src",
];

/// Each direct call, and the item of `trimaran-runtime` that replaces it.
const REPLACEMENTS: &[(&str, &str)] = &[
    ("task::spawn_blocking", "spawn_blocking"),
    ("block_in_place", "spawn_blocking"),
    ("thread::spawn", "spawn_thread"),
    ("thread::scope", "spawn_thread"),
    ("thread::Builder", "spawn_thread"),
    ("Builder::new_current_thread", "spawn_isolated"),
    ("Builder::new_multi_thread", "spawn_isolated"),
    ("thread::sleep", "sleep"),
    ("blocking_recv", "receive"),
    ("recv_timeout", "receive"),
    ("parking_lot::Condvar", "Condvar"),
    ("parking_lot::{Condvar", "Condvar"),
    ("catch_unwind", "catch_panic"),
    ("available_parallelism", "parallelism"),
    ("SystemTime::now", "wall_clock"),
];

/// Files and directories whose direct calls a simulation never reaches.
const EXEMPT: &[&str] = &[
    // This file starts the runtime of a real process.
    "broker/src/server/handle.rs",
    // The drop waits for the writer only outside a simulation.
    "raft-store/src/join_writer.rs",
    // Offline recovery is a separate command.
    "controller/src/recovery",
    // The threads of a log directory start only outside a simulation.
    "crates/data-plane/src/replicas/data_dirs.rs",
    // The simulated network has no TLS.
    "crates/transport/src/tls",
];

#[test]
fn node_code_does_not_bypass_the_runtime_crate() {
    let is_under = |path: &Path, roots: &[&str]| roots.iter().any(|root| path.starts_with(root));
    let mut violations = Vec::new();
    for source in sources() {
        let path = source.path.as_path();
        if is_under(path, NODE_CODE) && !is_under(path, EXEMPT) && !is_for_tests(path) {
            for (line, replacement) in direct_calls(&source.text) {
                let path = path.display();
                violations.push(format!(
                    "{path}:{line}: use trimaran_runtime::{replacement}"
                ));
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

/// Returns the line number and the replacement of each direct call above the file's test module.
fn direct_calls(text: &str) -> Vec<(usize, &'static str)> {
    let code = text.split("#[cfg(test)]\nmod tests {").next();
    let mut calls = Vec::new();
    for (index, line) in code.unwrap_or(text).lines().enumerate() {
        if !line.trim_start().starts_with("//") {
            let found = REPLACEMENTS.iter().filter(|(call, _)| line.contains(call));
            calls.extend(found.map(|(_, replacement)| (index + 1, *replacement)));
        }
    }
    calls
}

#[test]
fn direct_calls_ignore_comments_and_tests() {
    let text = "// thread::sleep\nSystemTime::now();\n#[cfg(test)]\nmod tests {\nthread::spawn\n}";
    assert_eq!(direct_calls(text), [(2, "wall_clock")]);
}
