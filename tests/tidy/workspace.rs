//! Workspace metadata from Cargo.

use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_metadata::{Metadata, MetadataCommand, Package};

/// Returns the workspace's root directory.
pub(crate) fn root() -> PathBuf {
    let root = Path::new("../..").canonicalize();
    root.expect("Cargo runs the tests in the directory of their package")
}

/// Returns the workspace members and their declared dependencies.
pub(crate) fn metadata() -> Metadata {
    MetadataCommand::new()
        .manifest_path(root().join("Cargo.toml"))
        .no_deps()
        .exec()
        .expect("cargo metadata should succeed")
}

/// Returns a member's name without the `trimaran-` prefix.
pub(crate) fn short_name(package: &Package) -> &str {
    let name = package.name.as_str();
    name.strip_prefix("trimaran-").unwrap_or(name)
}

/// Returns whether git can read the workspace. If it cannot, the calling test is reported as skipped.
pub(crate) fn has_git_clone() -> bool {
    let output = Command::new("git").arg("rev-parse").output();
    let is_readable = output.is_ok_and(|output| output.status.success());
    if !is_readable {
        trimaran_test_support::skip("git is not installed, or cannot read this directory");
    }
    is_readable
}
