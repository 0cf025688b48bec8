//! Checks that every workspace dependency has an explanatory comment and is used, and that the
//! programs and the tests share one build of it.

use std::collections::BTreeSet;
use std::process::Command;

use super::workspace::{metadata, root};

/// An entry of `[workspace.dependencies]`.
struct WorkspaceDependency {
    name: String,
    /// Whether the preceding line is a comment.
    is_explained: bool,
}

#[test]
fn every_dependency_is_explained_where_it_is_listed() {
    let missing: Vec<String> = workspace_dependencies()
        .into_iter()
        .filter(|it| !it.is_explained)
        .map(|it| it.name)
        .collect();
    assert!(
        missing.is_empty(),
        "Cargo.toml has no explanatory comment above {missing:?}"
    );
}

#[test]
fn every_listed_dependency_is_used_by_some_crate() {
    let metadata = metadata();
    let used: BTreeSet<&str> = metadata
        .workspace_packages()
        .into_iter()
        .flat_map(|package| &package.dependencies)
        .map(|dependency| dependency.name.as_str())
        .collect();
    let unused: Vec<String> = workspace_dependencies()
        .into_iter()
        .map(|it| it.name)
        .filter(|name| !used.contains(name.as_str()))
        .collect();
    assert!(
        unused.is_empty(),
        "unused workspace dependencies: {unused:?}"
    );
}

#[test]
fn tests_enable_no_further_features_of_the_programs_dependencies() {
    let packages_with_features = |edges: &str| -> BTreeSet<String> {
        let output = Command::new(env!("CARGO"))
            .args(["tree", "--workspace", "--locked", "--prefix=none"])
            .args(["--format={p} {f}", "--edges", edges])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout)
            .unwrap()
            .replace(" (*)", "");
        text.lines().map(str::to_owned).collect()
    };
    let programs = packages_with_features("normal,build");
    let tests = packages_with_features("normal,build,dev");
    let compiled_twice: Vec<_> = programs.difference(&tests).collect();
    assert!(
        compiled_twice.is_empty(),
        "a dev-dependency adds features to {compiled_twice:?}; enable them in tests/Cargo.toml too"
    );
}

fn workspace_dependencies() -> Vec<WorkspaceDependency> {
    let manifest = std::fs::read_to_string(root().join("Cargo.toml")).expect("Cargo.toml");
    let (_, rest) = manifest
        .split_once("[workspace.dependencies]\n")
        .expect("the workspace lists its dependencies");
    let section = rest.lines().take_while(|line| !line.starts_with('['));
    let mut listed = Vec::new();
    let mut is_explained = false;
    for line in section {
        if !line.starts_with('#')
            && let Some((name, _)) = line.split_once('=')
        {
            let name = name.trim().to_owned();
            listed.push(WorkspaceDependency { name, is_explained });
        }
        is_explained = line.starts_with('#');
    }
    assert!(listed.len() > 10, "only {} were found", listed.len());
    listed
}
