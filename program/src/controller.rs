//! The command line of `trimaran-controller`, which runs or recovers one controller.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, Subcommand};
use tokio::runtime::Runtime;
use tracing_subscriber::EnvFilter;
use trimaran_config::Settings;
use trimaran_controller::{ControllerConfig, EXIT_NEEDS_OPERATOR, RecoverArguments, recover};
use trimaran_logging::levels;
use trimaran_node::RoleProgram;

/// The default log filter. openraft's `info` output is useful only to its developers.
const LOG_DEFAULT: &str = "info,openraft=warn";

const EXAMPLE: &str = "Minimal configuration:\n  node.id = 1\n  metadata.log.dir = \
     '/var/lib/trimaran/controller-1'\n  controller.quorum.voters = ['1@127.0.0.1:9093']\n\nOn \
     SIGTERM or SIGINT the controller transfers leadership, closes the log and exits.\n\nExit \
     status: 0 after a clean shutdown; 2 if an operator must fix something before a \
     restart\n(invalid configuration, another node's directory); any other status if a restart \
     may help.";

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
    /// The configuration file (TOML, with Kafka's setting names).
    #[arg(long, value_name = "FILE", required = true)]
    config: Option<PathBuf>,
    /// Override a setting from the file, for example `--set node.id=1`.
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_key_value)]
    overrides: Vec<(String, String)>,
    /// Write logs as JSON, one object per line.
    #[arg(long)]
    log_json: bool,
    /// Validate the configuration and the certificates, and exit.
    #[arg(long)]
    check_config: bool,
}

/// The maintenance subcommands.
#[derive(Debug, Subcommand)]
enum Command {
    /// Make a stopped controller the only voter after the others are permanently lost.
    Recover(RecoverArguments),
}

fn parse_key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err(format!("'{text}' is not KEY=VALUE")),
    }
}

pub(crate) fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let is_recovery = arguments.command.is_some();
    let log_default = if is_recovery { "warn" } else { LOG_DEFAULT };
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(log_default));
    let directives = filter.to_string();
    let log = tracing_subscriber::fmt()
        .with_env_filter(trimaran_logging::with_summaries(filter))
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr);
    if arguments.log_json {
        let log = log.json().with_filter_reloading();
        levels::install(&directives, log.reload_handle());
        trimaran_logging::init(log.finish(), |_| {});
    } else {
        let log = log.with_filter_reloading();
        levels::install(&directives, log.reload_handle());
        trimaran_logging::init(log.finish(), |_| {});
    }
    match (arguments.command, arguments.config) {
        (Some(Command::Recover(recovery)), _) => {
            run_on_runtime(|runtime| recover(runtime, recovery))
        }
        (None, Some(path)) => serve(&path, &arguments.overrides, arguments.check_config),
        // Unreachable: clap requires either a subcommand or `--config`.
        (None, None) => ExitCode::from(EXIT_NEEDS_OPERATOR),
    }
}

fn serve(path: &Path, overrides: &[(String, String)], check_only: bool) -> ExitCode {
    let config = Settings::load(path, overrides).and_then(ControllerConfig::from_settings);
    let config = match config {
        Ok(config) => config,
        Err(error) => {
            let error = RoleProgram::Controller.explain(error);
            let path = path.display();
            // Bypass the logger, which writes one line per event: the error may list several
            // problems.
            eprintln!("trimaran-controller: cannot use {path}: {error}");
            return ExitCode::from(EXIT_NEEDS_OPERATOR);
        }
    };
    if check_only {
        if let Err(error) = trimaran_controller::check_certificates(&config) {
            eprintln!("trimaran-controller: {error}");
            return ExitCode::from(EXIT_NEEDS_OPERATOR);
        }
        println!("{} is usable", path.display());
        return ExitCode::SUCCESS;
    }
    run_on_runtime(|runtime| trimaran_controller::run(runtime, config))
}

fn run_on_runtime(work: impl FnOnce(&Runtime) -> ExitCode) -> ExitCode {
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
    // A hung task must not prevent the process from exiting.
    runtime.shutdown_timeout(Duration::from_secs(1));
    status
}
