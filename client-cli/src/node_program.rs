//! [`NodeProgram`]: runs this executable under the name that selects a node's command line.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use clap::ValueEnum;

use crate::failure::{Failure, Result};

/// The variable that names a directory with other brokers and controllers, such as an earlier release's.
const BIN_DIR_VARIABLE: &str = "TRIMARAN_BIN_DIR";

/// One of the names under which the executable runs a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum NodeProgram {
    #[value(name = "trimaran-broker")]
    Broker,
    #[value(name = "trimaran-controller")]
    Controller,
    #[value(name = "trimaran-server")]
    Server,
}

impl NodeProgram {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Broker => "trimaran-broker",
            Self::Controller => "trimaran-controller",
            Self::Server => "trimaran-server",
        }
    }

    /// Returns the command that starts the program, without arguments.
    pub(crate) fn command(self) -> Result<Command> {
        let name = self.name();
        if self != Self::Server
            && let Some(directory) = std::env::var_os(BIN_DIR_VARIABLE)
        {
            let path = Path::new(".").join(directory).join(name);
            if !path.is_file() {
                return Err(
                    Failure::failed(format!("{} does not exist", path.display())).try_next(
                        format!("unset {BIN_DIR_VARIABLE}, which names that directory"),
                    ),
                );
            }
            return Ok(Command::new(path));
        }
        let executable = trimaran_platform::own_executable()
            .map_err(|error| Failure::failed(format!("cannot find this executable: {error}")))?;
        let mut command = Command::new(executable);
        command.arg0(name);
        Ok(command)
    }

    /// Replaces this process with the program. Returns only on failure.
    pub(crate) fn exec(self, arguments: &[impl AsRef<OsStr>]) -> Failure {
        match self.command() {
            Ok(mut command) => {
                let error = command.args(arguments).exec();
                Failure::failed(format!("cannot run {}: {error}", self.name()))
            }
            Err(failure) => failure,
        }
    }
}
