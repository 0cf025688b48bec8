//! [`find_binary`]: locates the binaries under test.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

/// Environment variable that overrides the directory of the binaries.
const BIN_DIR: &str = "TRIMARAN_BIN_DIR";

/// Returns the path of `program` in `TRIMARAN_BIN_DIR`, or else in this test's build directory.
///
/// # Errors
/// Fails if the binary is missing. The message explains how to build it.
pub fn find_binary(program: &str) -> Result<PathBuf> {
    let dir = match std::env::var_os(BIN_DIR) {
        Some(dir) => PathBuf::from(dir),
        None => build_dir()?,
    };
    let path = dir.join(program);
    if !path.is_file() {
        bail!(
            "no {program} in {}: build it (`make build`) or set {BIN_DIR}",
            dir.display()
        );
    }
    Ok(path)
}

/// Returns the directory of this build's binaries: the parent of `deps`, which holds the test
/// executables.
fn build_dir() -> Result<PathBuf> {
    let test_exe = std::env::current_exe().context("cannot determine the path of this test")?;
    let dir = test_exe
        .parent()
        .context("the test executable has no parent directory")?;
    Ok(match dir.file_name() {
        Some(name) if name == "deps" => dir.parent().unwrap_or(dir).to_owned(),
        _ => dir.to_owned(),
    })
}

/// Returns Cargo's on-disk temporary directory for tests: `tmp`, next to the profile directories.
pub(super) fn disk_tmp_dir() -> Result<PathBuf> {
    let build = build_dir()?;
    Ok(build.parent().unwrap_or(Path::new(".")).join("tmp"))
}
