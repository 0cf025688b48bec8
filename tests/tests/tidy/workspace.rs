//! Workspace metadata from Cargo.

use std::path::{Path, PathBuf};

use cargo_metadata::{Metadata, MetadataCommand, Package};

/// Returns the workspace's root directory.
pub(crate) fn root() -> PathBuf {
    let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    crate_dir
        .parent()
        .expect("this crate should be inside the workspace directory")
        .to_owned()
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
