//! Checks the dependencies between the top-level modules of the commit log, the controller and the
//! broker's operations, and that all traffic between nodes passes through the transport crate.

use std::collections::BTreeSet;
use std::path::Path;

use super::sources::{Source, sources};

/// The modules of one crate.
struct Layering {
    directory: &'static str,
    /// The layers, lowest first. A module may use those of lower layers, but not its neighbours.
    layers: &'static [&'static [&'static str]],
    /// The names in the crate root that every layer may use.
    shared: &'static [&'static str],
}

/// `dir` is below `log` because a log directory uses segments but not logs.
const COMMIT_LOG: Layering = Layering {
    directory: "crates/commit-log/src",
    layers: &[&["disk"], &["segment"], &["dir"], &["log"]],
    shared: &[],
};

/// The subjects, above the components that they share.
const OPERATIONS: Layering = Layering {
    directory: "broker/ops/src",
    layers: &[
        &[
            "aborted_batches",
            "attached",
            "config",
            "context",
            "error",
            "fan_out",
            "traffic",
        ],
        &["controllers", "metadata", "readiness"],
        &["leaders", "security"],
        &["forwarding", "memory", "schemas", "topics"],
        &["groups", "settings"],
        &["transactions", "undelete"],
        &["records"],
        &["consumers", "queues"],
        &["http_transactions"],
        &["cluster", "status"],
        &["diagnosis", "summary"],
        &["subjects"],
        &["app"],
    ],
    shared: &[
        "OpError",
        "OpResult",
        "Reason",
        "RequestContext",
        "ForwardedContext",
        "TokenScope",
        "ClientListener",
        "RequestsConfig",
        "ReplicaSelector",
        "TopicDefaults",
        "ByteBudget",
        "ByteShare",
        "AppendOrder",
    ],
};

const CONTROLLER: Layering = Layering {
    directory: "controller/src",
    layers: &[
        &["config"],
        &["decide"],
        &["bootstrap"],
        &["raft"],
        &["proposer"],
        &["sessions"],
        &["http"],
        &["kafka", "recovery"],
        &["server"],
    ],
    shared: &[],
};

/// Ways to open or accept a connection without the transport crate.
const OTHER_TRANSPORTS: &[&str] = &["reqwest", "TcpStream", "TcpListener", "hyper_util::client"];

/// A line of code outside tests and comments.
struct CodeLine<'a> {
    source: &'a Source,
    /// The file's path within the crate's source directory.
    path: &'a Path,
    number: usize,
    text: &'a str,
}

impl CodeLine<'_> {
    /// Returns the top-level module that contains the line.
    fn module(&self) -> &str {
        let first = self.path.iter().next().and_then(|name| name.to_str());
        first.unwrap_or_default().trim_end_matches(".rs")
    }

    /// Returns the other top-level modules that the line names. An empty name stands for a path
    /// that this check cannot follow, such as a chain of `super::` up to the root.
    fn used_modules(&self) -> Vec<&str> {
        let paths =
            self.text
                .split("crate::")
                .skip(1)
                .flat_map(|rest| match rest.strip_prefix('{') {
                    Some(list) => list.split(", ").collect(),
                    None => vec![rest],
                });
        let names = paths.map(|rest| {
            let end = rest.find(|letter: char| !letter.is_alphanumeric() && letter != '_');
            &rest[..end.unwrap_or(rest.len())]
        });
        let mut modules: Vec<&str> = names.filter(|name| *name != self.module()).collect();
        let depth = self.path.iter().count() - usize::from(self.path.ends_with("mod.rs"));
        if self.text.contains(&"super::".repeat(depth)) {
            modules.push("");
        }
        modules
    }

    fn describe(&self) -> String {
        let path = self.source.path.display();
        format!("{path}:{}: {}", self.number, self.text.trim())
    }
}

/// Returns the code under `directory`, except that of the crate root. Tests are excluded, because
/// they assemble the layers that they need.
fn code_lines<'a>(sources: &'a [Source], directory: &str) -> Vec<CodeLine<'a>> {
    let mut lines = Vec::new();
    for source in sources {
        let Ok(path) = source.path.strip_prefix(directory) else {
            continue;
        };
        let name = path
            .file_name()
            .and_then(|it| it.to_str())
            .unwrap_or_default();
        let is_test =
            name.ends_with("_test.rs") || name.starts_with("test_") || path.starts_with("testing");
        if is_test || path == Path::new("lib.rs") {
            continue;
        }
        let code = source.text.split("#[cfg(test)]\nmod tests {").next();
        for (index, text) in code.unwrap_or_default().lines().enumerate() {
            if !text.trim_start().starts_with("//") {
                let number = index + 1;
                lines.push(CodeLine {
                    source,
                    path,
                    number,
                    text,
                });
            }
        }
    }
    lines
}

/// Returns the lines that use a module of the same or a higher layer, and the files in no layer.
fn layer_violations(sources: &[Source], layering: &Layering) -> BTreeSet<String> {
    let layer_of = |module: &str| layering.layers.iter().position(|it| it.contains(&module));
    let mut violations = BTreeSet::new();
    for line in code_lines(sources, layering.directory) {
        let Some(own) = layer_of(line.module()) else {
            violations.insert(format!("{} is in no layer", line.source.path.display()));
            continue;
        };
        let is_lower = |module| {
            layering.shared.contains(&module) || layer_of(module).is_some_and(|layer| layer < own)
        };
        if !line.used_modules().into_iter().all(is_lower) {
            violations.insert(line.describe());
        }
    }
    violations
}

fn assert_none(violations: &BTreeSet<String>) {
    let lines: Vec<&str> = violations.iter().map(String::as_str).collect();
    assert!(lines.is_empty(), "\n{}", lines.join("\n"));
}

#[test]
fn modules_depend_only_on_lower_layers() {
    let sources = sources();
    for layering in [COMMIT_LOG, OPERATIONS, CONTROLLER] {
        let lines = code_lines(&sources, layering.directory);
        for module in layering.layers.iter().copied().flatten() {
            let exists = lines.iter().any(|line| line.module() == *module);
            assert!(exists, "{} has no module {module}", layering.directory);
        }
        assert_none(&layer_violations(&sources, &layering));
    }
}

#[test]
fn servers_connect_only_through_the_transport_crate() {
    let sources = sources();
    let lines = ["broker", CONTROLLER.directory].map(|it| code_lines(&sources, it));
    let connects = |line: &&CodeLine<'_>| OTHER_TRANSPORTS.iter().any(|it| line.text.contains(it));
    assert_none(
        &lines
            .iter()
            .flatten()
            .filter(connects)
            .map(CodeLine::describe)
            .collect(),
    );
}

fn operations_file(path: &str, text: &str) -> [Source; 1] {
    let path = Path::new(OPERATIONS.directory).join(path);
    let text = text.to_owned();
    [Source { path, text }]
}

#[test]
fn imports_of_higher_layers_are_detected() {
    for (path, text, is_forbidden) in [
        ("queues/seek.rs", "use crate::records::RecordOps;", false),
        ("queues/seek.rs", "use crate::{OpError, topics};", false),
        ("queues/seek.rs", "// See crate::status.", false),
        ("records/read.rs", "use crate::queues::QueueOps;", true),
        ("records/read.rs", "use crate::{OpError, Ops};", true),
        ("records/read.rs", "use crate::App;", true),
        ("records/mod.rs", "use super::queues::QueueOps;", true),
        ("queues/seek.rs", "use crate::consumers::Consume;", true),
        ("stray.rs", "fn stray() {}", true),
    ] {
        let violations = layer_violations(&operations_file(path, text), &OPERATIONS);
        assert_eq!(
            violations.len(),
            usize::from(is_forbidden),
            "{path}: {text}"
        );
    }
}
