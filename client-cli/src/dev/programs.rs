//! [`Programs`]: locates the broker and controller executables.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::node_name::DevNodeRole;
use crate::failure::{Failure, Result};

/// The environment variable that overrides the directory of the executables.
const BIN_DIR_VARIABLE: &str = "TRIMARAN_BIN_DIR";

const CONTROLLER: &str = "trimaran-controller";
const BROKER: &str = "trimaran-broker";

/// The paths of the node executables.
#[derive(Debug, Clone)]
pub(crate) struct Programs {
    controller: PathBuf,
    broker: PathBuf,
}

impl Programs {
    /// Finds the executables in `TRIMARAN_BIN_DIR` if it is set, otherwise next to this executable
    /// or on the `PATH`.
    pub(crate) fn find() -> Result<Self> {
        Self::find_in(&directories())
    }

    fn find_in(directories: &[PathBuf]) -> Result<Self> {
        match (
            find_program(directories, CONTROLLER),
            find_program(directories, BROKER),
        ) {
            (Some(controller), Some(broker)) => Ok(Self { controller, broker }),
            (controller, broker) => {
                let missing = [(CONTROLLER, controller), (BROKER, broker)];
                let missing = missing.iter().filter(|(_, found)| found.is_none());
                let names: Vec<&str> = missing.map(|(name, _)| *name).collect();
                Err(missing_programs(&names, directories))
            }
        }
    }

    /// Returns the executable for nodes with this role.
    pub(super) fn for_role(&self, role: DevNodeRole) -> &PathBuf {
        match role {
            DevNodeRole::Controller => &self.controller,
            DevNodeRole::Broker => &self.broker,
        }
    }
}

/// Finds the controller executable with the same search as `Programs::find`.
pub(crate) fn controller_program() -> Result<PathBuf> {
    let directories = directories();
    find_program(&directories, CONTROLLER)
        .ok_or_else(|| missing_programs(&[CONTROLLER], &directories))
}

/// Returns the directories to search for executables.
fn directories() -> Vec<PathBuf> {
    if let Some(directory) = std::env::var_os(BIN_DIR_VARIABLE) {
        return vec![PathBuf::from(directory)];
    }
    // `current_exe` resolves symbolic links to the real file.
    let current_exe = std::env::current_exe().ok();
    let exe_directory = current_exe
        .as_deref()
        .and_then(Path::parent)
        .map(Path::to_owned);
    let path = std::env::var_os("PATH").unwrap_or_default();
    exe_directory
        .into_iter()
        .chain(absolute_path_entries(&path))
        .collect()
}

fn find_program(directories: &[PathBuf], name: &str) -> Option<PathBuf> {
    let mut paths = directories.iter().map(|directory| directory.join(name));
    let found = paths.find(|path| path.is_file())?;
    std::path::absolute(found).ok()
}

/// Returns the absolute entries of `PATH`. Relative ones are skipped because they depend on the
/// working directory.
fn absolute_path_entries(path: &OsStr) -> impl Iterator<Item = PathBuf> {
    std::env::split_paths(path).filter(|directory| directory.is_absolute())
}

fn missing_programs(names: &[&str], directories: &[PathBuf]) -> Failure {
    let first = directories.first().map_or(Path::new("."), PathBuf::as_path);
    let elsewhere = if directories.len() > 1 {
        ", nor on the PATH"
    } else {
        ""
    };
    Failure::failed(format!(
        "a cluster needs {}, not found in {}{elsewhere}",
        names.join(" and "),
        first.display()
    ))
    .try_next(format!(
        "cargo install --locked --git URL {}   (the URL that this program came from), `make \
         build` in a clone, or set their directory: {BIN_DIR_VARIABLE}=DIR trimaran dev",
        names.join(" ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_directory_containing_a_program_wins() {
        let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let paths: Vec<PathBuf> = directories.iter().map(|it| it.path().to_owned()).collect();
        for (directory, name) in [(0, BROKER), (1, BROKER), (1, CONTROLLER)] {
            std::fs::write(paths[directory].join(name), "").unwrap();
        }
        let found = Programs::find_in(&paths).unwrap();
        assert_eq!(found.for_role(DevNodeRole::Broker), &paths[0].join(BROKER));
        assert_eq!(
            found.for_role(DevNodeRole::Controller),
            &paths[1].join(CONTROLLER)
        );
    }

    #[test]
    fn missing_program_error_includes_install_command() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(CONTROLLER), "").unwrap();
        let failure = Programs::find_in(&[directory.path().to_owned()]).unwrap_err();
        let text = format!("{failure:?}");
        let shown = directory.path().display().to_string();
        assert!(
            failure
                .message()
                .starts_with("a cluster needs trimaran-broker, ")
                && failure.message().contains(&shown)
                && text.contains("cargo install --locked --git URL trimaran-broker "),
            "{text}"
        );
    }
}
