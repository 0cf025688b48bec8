//! Compiles the libraries that tests preload into nodes.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

/// Compiles the C `source` into `library`. If there is no C compiler, prints the reason and returns false.
pub(super) fn compile(source: &str, library: &Path) -> Result<bool> {
    let source_file = library.with_extension("c");
    std::fs::write(&source_file, source)?;
    let mut compiler = Command::new("cc");
    compiler.args(["-O2", "-shared", "-fPIC", "-o"]);
    match compiler.arg(library).arg(source_file).arg("-ldl").output() {
        Ok(output) => {
            let reason = String::from_utf8_lossy(&output.stderr);
            ensure!(
                output.status.success(),
                "cannot compile {}: {reason}",
                library.display()
            );
            Ok(true)
        }
        Err(error) => {
            trimaran_test_support::skip(format!("no C compiler found: {error}"));
            Ok(false)
        }
    }
}
