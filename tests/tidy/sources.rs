//! The Rust files of the workspace.

use std::path::{Path, PathBuf};

use super::workspace::{metadata, root};

/// A source file.
pub(crate) struct Source {
    /// The path relative to the workspace root.
    pub(crate) path: PathBuf,
    /// The file's contents.
    pub(crate) text: String,
}

/// Returns every `.rs` file of every workspace member.
pub(crate) fn sources() -> Vec<Source> {
    let metadata = metadata();
    let mut sources = Vec::new();
    for package in metadata.workspace_packages() {
        let dir = package
            .manifest_path
            .parent()
            .expect("a manifest should have a parent directory");
        collect(dir.as_std_path(), &mut sources);
    }
    assert!(
        sources.len() > 50,
        "only {} source files were found",
        sources.len()
    );
    sources
}

fn collect(dir: &Path, sources: &mut Vec<Source>) {
    for entry in std::fs::read_dir(dir).expect("the source directory should be readable") {
        let path = entry
            .expect("the directory entry should be readable")
            .path();
        if path.is_dir() {
            // A directory with a manifest is another package.
            if !path.ends_with("target") && !path.join("Cargo.toml").exists() {
                collect(&path, sources);
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text =
                std::fs::read_to_string(&path).expect("the source file should be readable UTF-8");
            let path = path.strip_prefix(root()).unwrap_or(&path).to_owned();
            sources.push(Source { path, text });
        }
    }
}
