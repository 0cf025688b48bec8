//! `trimaran-controller`: one controller process.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, Subcommand};
use tokio::runtime::Runtime;
use tracing_subscriber::EnvFilter;
use trimaran_config::Settings;
use trimaran_controller::{ControllerConfig, EXIT_REFUSED, RecoverArguments, recover};

/// openraft tells at `info` what only its developers need.
const LOG_DEFAULT: &str = "info,openraft=warn";

const EXAMPLE: &str = "\
The smallest configuration:
  node.id = 1
  metadata.log.dir = '/var/lib/trimaran/controller-1'
  controller.quorum.voters = ['1@127.0.0.1:9093']

SIGTERM or SIGINT hands leadership over, closes the log and ends the process.

Exit status: 0 after a stop, 2 when starting it again cannot help before somebody has changed something
(the configuration, a directory of another node), another one when it may.";

/// A controller of a Trimaran cluster.
#[derive(Debug, Parser)]
#[command(
    name = "trimaran-controller",
    version,
    after_help = EXAMPLE,
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// The configuration file (TOML, Kafka's names).
    #[arg(long, value_name = "FILE", required = true)]
    config: Option<PathBuf>,
    /// Sets one key over the file, for example `--set node.id=1`.
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = key_and_value)]
    overrides: Vec<(String, String)>,
    /// Writes the log as one JSON object a line.
    #[arg(long)]
    log_json: bool,
    /// Checks the configuration and ends.
    #[arg(long)]
    check_config: bool,
}

/// What else it does.
#[derive(Debug, Subcommand)]
enum Command {
    /// Make a stopped controller the whole quorum, when the others are lost for good.
    Recover(RecoverArguments),
}

fn key_and_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err(format!("'{text}' is not KEY=VALUE")),
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let is_recovery = arguments.command.is_some();
    let log_default = if is_recovery { "warn" } else { LOG_DEFAULT };
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(log_default));
    let log = tracing_subscriber::fmt()
        .with_env_filter(trimaran_logging::with_summaries(filter))
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr);
    if arguments.log_json {
        trimaran_logging::init(log.json().finish(), |_| {});
    } else {
        trimaran_logging::init(log.finish(), |_| {});
    }
    match (arguments.command, arguments.config) {
        (Some(Command::Recover(recovery)), _) => on_runtime(|it| recover(it, recovery)),
        (None, Some(path)) => serve(&path, &arguments.overrides, arguments.check_config),
        // clap asks for one of them.
        (None, None) => ExitCode::from(EXIT_REFUSED),
    }
}

fn serve(path: &Path, overrides: &[(String, String)], only_checks: bool) -> ExitCode {
    let config = Settings::load(path, overrides).and_then(ControllerConfig::from_settings);
    let config = match config {
        Ok(config) => config,
        Err(error) => {
            let path = path.display();
            // Not through the log, which has a line for each event: there may be several mistakes.
            eprintln!("trimaran-controller: cannot use {path}: {error}");
            return ExitCode::from(EXIT_REFUSED);
        }
    };
    if only_checks {
        println!("{} is usable", path.display());
        return ExitCode::SUCCESS;
    }
    on_runtime(|runtime| trimaran_controller::run(runtime, config))
}

fn on_runtime(work: impl FnOnce(&Runtime) -> ExitCode) -> ExitCode {
    let runtime = match tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => {
            tracing::error!("cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let status = work(&runtime);
    // A task that hangs must not keep a process that has ended.
    runtime.shutdown_timeout(Duration::from_secs(1));
    status
}
