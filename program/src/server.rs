//! The command line of `trimaran-server`, which runs a broker, a controller or both.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use trimaran_node::{HEALTH_SOCKET_VARIABLE, NodeConfig, Sources};

use crate::key_and_value;

const CAN_STOP_INTERVAL: Duration = Duration::from_millis(500);

const AFTER_HELP: &str = "Without any configuration, one node serves Kafka clients at localhost:9092 and \
     HTTP at localhost:8082,\nand stores its data in ./trimaran-data.\n\nSettings come from the file, \
     then from KAFKA_* variables and CLUSTER_ID, then from --set.\nKAFKA_NUM_PARTITIONS sets \
     num.partitions: _ stands for a dot, __ for _ and ___ for -.\n\nTRIMARAN_IMPORT_KAFKA=true \
     imports the data that Kafka has left in log.dirs at the first start.\n\nSIGTERM or SIGINT hands over the \
     leaderships, closes the logs and ends the process.\n\nExit status: 0 after a clean stop, 2 if an \
     operator must intervene before a restart can succeed\n(an invalid configuration, a directory of \
     another node), any other if a restart may help.";

/// A Trimaran node with the roles in process.roles: broker, controller or both.
#[derive(Debug, Parser)]
#[command(
    name = "trimaran-server",
    version,
    after_help = AFTER_HELP,
    args_conflicts_with_subcommands = true
)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// The configuration file: Kafka's server.properties, or TOML with the same names.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// The same as FILE.
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    config: Option<PathBuf>,
    /// Overrides a setting; may be repeated.
    #[arg(long = "set", visible_alias = "override", value_name = "KEY=VALUE", value_parser = key_and_value)]
    settings: Vec<(String, String)>,
    /// Ignores KAFKA_* variables and CLUSTER_ID.
    #[arg(long)]
    ignore_environment: bool,
    /// Checks the configuration and its certificate files, and exits.
    #[arg(long)]
    check_config: bool,
    /// The Unix socket at which the server answers 'trimaran-server health'.
    #[arg(long, value_name = "PATH", env = HEALTH_SOCKET_VARIABLE)]
    health_socket: Option<PathBuf>,
    /// Waits until the server that runs with this --health-socket can stop, and exits with status 0,
    /// or with 1 after SECONDS. It does not wait because of harm that is unavoidable.
    #[arg(
        long,
        value_name = "SECONDS",
        requires = "health_socket",
        conflicts_with = "check_config"
    )]
    can_stop: Option<u64>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Exits with status 0 if the server on this machine is ready, and otherwise prints why not.
    Health {
        /// The server's --health-socket.
        #[arg(long, value_name = "PATH", env = HEALTH_SOCKET_VARIABLE)]
        socket: PathBuf,
    },
}

pub(crate) fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(Command::Health { socket }) = &arguments.command {
        return print_health(socket);
    }
    if let (Some(seconds), Some(socket)) = (arguments.can_stop, &arguments.health_socket) {
        return wait_until_stoppable(socket, Duration::from_secs(seconds));
    }
    match start(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // The log may not have started, and writes one line per event.
            eprintln!("trimaran-server: {error:#}");
            ExitCode::from(trimaran_node::exit_status(&error))
        }
    }
}

fn start(arguments: Arguments) -> anyhow::Result<()> {
    let config = NodeConfig::load(&Sources {
        file: arguments.file.or(arguments.config),
        variables: variables(),
        ignores_variables: arguments.ignore_environment,
        overrides: arguments.settings,
    })?;
    if !arguments.check_config {
        return trimaran_node::run(config, arguments.health_socket.as_deref());
    }
    trimaran_node::check(&config)?;
    for note in config.notes() {
        println!("{note}");
    }
    println!("the configuration is usable");
    Ok(())
}

/// Returns the environment. Unlike `std::env::vars`, it tolerates variables that are not UTF-8.
fn variables() -> BTreeMap<String, String> {
    let text = |it: std::ffi::OsString| it.to_string_lossy().into_owned();
    let variables = std::env::vars_os();
    variables
        .map(|(name, value)| (text(name), text(value)))
        .collect()
}

fn print_health(socket: &Path) -> ExitCode {
    match trimaran_node::query_health(socket) {
        Ok(()) => {
            println!("ready");
            ExitCode::SUCCESS
        }
        Err(reasons) => {
            println!("not ready: {reasons}");
            ExitCode::FAILURE
        }
    }
}

fn wait_until_stoppable(socket: &Path, timeout: Duration) -> ExitCode {
    let started = Instant::now();
    let mut printed = String::new();
    while let Err(reason) = trimaran_node::query_can_stop(socket) {
        if started.elapsed() >= timeout {
            println!("cannot stop: {reason}");
            return ExitCode::FAILURE;
        }
        if reason != printed {
            println!("waiting: {reason}");
            printed = reason;
        }
        std::thread::sleep(CAN_STOP_INTERVAL);
    }
    println!("can stop: no partition and no quorum would gain from waiting");
    ExitCode::SUCCESS
}
