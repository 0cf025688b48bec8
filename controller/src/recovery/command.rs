//! [`recover`]: the `recover` command, which prints a report, prompts for confirmation and runs the recovery.

use std::io;
use std::io::{BufRead as _, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use tokio::runtime::Runtime;

use super::offline::{Recovery, RecoveryError};

/// The arguments of the `recover` command.
#[derive(Debug, Clone, Args)]
pub struct RecoverArguments {
    /// The metadata.log.dir of the surviving controller, which must be stopped.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The log directory of a stopped broker, whose metadata is used if it is newer. May be
    /// repeated.
    #[arg(long = "image", value_name = "LOG_DIR")]
    images: Vec<PathBuf>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    /// Only report what would be lost.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
}

/// Makes a stopped controller the only voter, after the operator confirms.
pub fn recover(runtime: &Runtime, arguments: RecoverArguments) -> ExitCode {
    match runtime.block_on(run(arguments)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the command. Returns false if the operator declined.
async fn run(arguments: RecoverArguments) -> Result<bool, RecoveryError> {
    let recovery = Recovery::open(arguments.directory, &arguments.images).await?;
    let report = recovery.report();
    let id = report.controller_id;
    if arguments.json {
        let text = serde_json::to_string_pretty(report).map_err(io::Error::from)?;
        println!("{text}");
    } else {
        println!("{}", report.text());
    }
    if arguments.dry_run {
        return Ok(true);
    }
    if !arguments.yes && !is_confirmed()? {
        eprintln!("recovery cancelled; nothing was changed");
        return Ok(false);
    }
    recovery.execute().await?;
    eprintln!(
        "Controller {id} is now the only voter. Start it, then add other controllers, each with \
         an empty directory: trimaran quorum add N@HOST:PORT"
    );
    Ok(true)
}

fn is_confirmed() -> Result<bool, io::Error> {
    eprint!("\nContinue? Type yes: ");
    io::stderr().flush()?;
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line)?;
    Ok(line.trim() == "yes")
}
