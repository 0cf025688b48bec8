//! Checks that every workspace dependency has an explanatory comment and is used.

use std::collections::BTreeSet;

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
