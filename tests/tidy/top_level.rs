//! Detects stray files in the repository root.

use std::collections::BTreeSet;
use std::process::Command;

use super::workspace::{has_git_clone, metadata, root};

/// The allowed top-level entries other than workspace members.
const NON_CRATE_ENTRIES: &[&str] = &[
    ".cargo",
    ".ci",
    ".dockerignore",
    ".github",
    ".gitignore",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Cargo.lock",
    "Cargo.toml",
    "Dockerfile",
    "LICENSE",
    "Makefile",
    "README.md",
    "SECURITY.md",
    "clippy.toml",
    "crates",
    "deny.toml",
    "deploy",
    "docs",
    "examples",
    "rust-toolchain.toml",
    "rustfmt.toml",
];

#[test]
fn repository_root_has_no_stray_files() {
    if !has_git_clone() {
        return;
    }
    let listed = Command::new("git")
        .args(["ls-files", "-z"])
        .current_dir(root())
        .output();
    let listed = listed.expect("git should list the tracked files");
    assert!(listed.status.success(), "{listed:?}");
    let listed = String::from_utf8(listed.stdout).expect("file names should be UTF-8");
    let top: BTreeSet<&str> = listed
        .split_terminator('\0')
        .map(|path| path.split('/').next().unwrap_or(path))
        .collect();
    assert!(top.contains("Cargo.toml"), "{top:?}");
    let members: BTreeSet<String> = metadata()
        .packages
        .iter()
        .filter_map(|package| package.manifest_path.parent()?.file_name())
        .map(str::to_owned)
        .collect();
    let unexpected: Vec<_> = top
        .into_iter()
        .filter(|name| !NON_CRATE_ENTRIES.contains(name) && !members.contains(*name))
        .collect();
    assert!(unexpected.is_empty(), "{unexpected:?}");
}
