//! The program's other names, for Cargo, which can neither build nor install links.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

/// Replaces this process with the `trimaran` in the same directory, under `name`. Returns only on failure.
pub fn exec_as(name: &str) -> ExitCode {
    let error = match std::env::current_exe().and_then(std::fs::canonicalize) {
        Ok(alias) => {
            let mut arguments = std::env::args_os();
            let called_as = arguments.next().unwrap_or_default();
            Command::new(alias.with_file_name("trimaran"))
                .arg0(Path::new(&called_as).with_file_name(name))
                .args(arguments)
                .exec()
        }
        Err(error) => error,
    };
    eprintln!(
        "{name}: cannot run 'trimaran', which must be in the same directory: {error}; install it with: \
         cargo install --locked --git URL trimaran-client-cli"
    );
    // As for a node, this status means that a restart cannot help.
    ExitCode::from(2)
}
