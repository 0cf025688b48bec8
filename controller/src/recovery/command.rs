//! [`recover`]: the `recover` command, which prints a report, prompts for confirmation and runs the recovery.

use std::io;
use std::io::{BufRead as _, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use tokio::runtime::Runtime;

use super::offline::{Recovery, RecoveryError, controller_directory};
use super::ownership::OwnerGuard;
use super::restore::MetadataCopy;

const NEXT_STEPS: &str = "Start it, then add other controllers, each without its old metadata log: \
    trimaran quorum add N@HOST:PORT";

/// The arguments of the `recover` command.
#[derive(Debug, Clone, Args)]
pub struct RecoverArguments {
    /// The metadata.log.dir of a stopped controller. With --image, it may be empty.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The directory of a stopped broker or of another controller, or a file from 'trimaran metadata save'. May be
    /// repeated; the most recent metadata is used.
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
    let directories = arguments.images.iter().chain([&arguments.directory]);
    let directories = directories.map(|it| controller_directory(it));
    let _owners: Vec<OwnerGuard> = directories.map(OwnerGuard::new).collect();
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
    let (directory, images) = (
        &controller_directory(&arguments.directory),
        &arguments.images,
    );
    match (
        Recovery::open(directory.clone(), images).await,
        images.split_first(),
    ) {
        (Err(error), Some((first, others))) if error.is_log_absent() => {
            let copy = MetadataCopy::newest(first, others)?;
            let report = copy.report();
            if !arguments.approve(&report, &report.text())? {
                return Ok(arguments.dry_run);
            }
            copy.stage(directory)?;
            eprintln!("This controller is now the only voter. {NEXT_STEPS}");
        }
        (opened, _) => {
            let (recovery, report) = opened?;
            if !arguments.approve(&report, &report.text())? {
                return Ok(arguments.dry_run);
            }
            recovery.execute().await?;
            let id = report.controller_id;
            eprintln!("Controller {id} is now the only voter. {NEXT_STEPS}");
        }
    }
    Ok(true)
}

impl RecoverArguments {
    /// Prints a report, and returns whether to proceed.
    fn approve(&self, report: &impl Serialize, text: &str) -> io::Result<bool> {
        if self.json {
            println!("{}", serde_json::to_string_pretty(report)?);
        } else {
            println!("{text}");
        }
        if self.dry_run {
            return Ok(false);
        }
        let is_approved = self.yes || is_confirmed()?;
        if !is_approved {
            eprintln!("recovery cancelled; nothing was changed");
        }
        Ok(is_approved)
    }
}

fn is_confirmed() -> Result<bool, io::Error> {
    eprint!("\nContinue? Type yes: ");
    io::stderr().flush()?;
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line)?;
    Ok(line.trim() == "yes")
}
