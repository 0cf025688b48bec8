//! [`find_binary`]: locates the binaries under test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use anyhow::{Context as _, Result, anyhow, ensure};

/// Environment variable that overrides the directory of the binaries.
pub const BIN_DIR: &str = "TRIMARAN_BIN_DIR";

const PROGRAMS: [&str; 4] = [
    "trimaran",
    "trimaran-broker",
    "trimaran-controller",
    "trimaran-server",
];

/// Returns the path of `program` in `TRIMARAN_BIN_DIR`, or else in this test's build directory.
///
/// # Errors
/// Fails if the binary is missing or cannot be built.
pub fn find_binary(program: &str) -> Result<PathBuf> {
    let path = bin_dir()?.join(program);
    ensure!(
        path.is_file(),
        "{} does not exist: build it, or correct {BIN_DIR}",
        path.display()
    );
    Ok(path)
}

/// Returns the directory of the binaries under test.
pub fn bin_dir() -> Result<&'static Path> {
    static DIRECTORY: LazyLock<Result<PathBuf>> =
        LazyLock::new(|| match std::env::var_os(BIN_DIR) {
            Some(directory) => Ok(std::path::absolute(directory)?),
            None => build_programs(),
        });
    DIRECTORY.as_deref().map_err(|error| anyhow!("{error:#}"))
}

/// Builds the programs beside this executable, if Cargo has started it. `cargo test` does not build
/// the programs of other packages, so they could be missing or outdated.
fn build_programs() -> Result<PathBuf> {
    let directory = build_dir()?;
    let Some(cargo) = std::env::var_os("CARGO") else {
        return Ok(directory);
    };
    let (target, profile) = directory
        .parent()
        .zip(directory.file_name())
        .context("the build directory has no parent")?;
    let mut command = Command::new(cargo);
    command
        .args(["build", "--workspace", "--target-dir"])
        .arg(target);
    command.args(PROGRAMS.map(|name| format!("--bin={name}")));
    if profile != "debug" {
        command.arg("--profile").arg(profile);
    }
    // Some build scripts would run again if they saw the variables that Cargo sets for a test.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    ensure!(command.status()?.success(), "cannot build the programs");
    Ok(directory)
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
pub fn disk_tmp_dir() -> Result<PathBuf> {
    let build = build_dir()?;
    Ok(build.parent().unwrap_or(Path::new(".")).join("tmp"))
}
