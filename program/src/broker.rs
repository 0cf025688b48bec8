//! The command line of `trimaran-broker`, which runs one broker from a TOML file.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Parser;
use trimaran_broker::server::config::BrokerConfig;
use trimaran_broker::server::{self, Fatal, ReadinessProbe, logging};
use trimaran_config::ConfigError;
use trimaran_controller::EXIT_NEEDS_OPERATOR;
use trimaran_node::RoleProgram;

use crate::key_and_value;

/// A data broker: stores partition replicas and serves records over HTTP and the Kafka protocol.
#[derive(Debug, Parser)]
#[command(name = "trimaran-broker", version, after_help = EXAMPLE)]
struct Arguments {
    /// The configuration file: TOML with Kafka's setting names.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Overrides a setting of the file; may be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = key_and_value)]
    settings: Vec<(String, String)>,
    /// Checks the configuration and its certificate files, and exits.
    #[arg(long)]
    check_config: bool,
}

const EXAMPLE: &str = "Minimal configuration:\n  node.id = 1\n  log.dirs = '/var/lib/trimaran/broker-1'\n  \
     controller.quorum.bootstrap.servers = ['127.0.0.1:9093']\n\nSIGTERM or SIGINT hands over \
     the leaderships, closes the logs and ends the process.\n\nExit status: 0 after a clean \
     stop, 2 if an operator must intervene before a restart can succeed\n(an invalid \
     configuration, a directory of another node), 1 if a restart may help.";

pub(crate) fn main() -> ExitCode {
    match start(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Logging may not be started or may be redirected, so always print the error here.
            eprintln!("trimaran-broker: {error:#}");
            let fatal = error.downcast_ref::<Fatal>();
            if error.is::<ConfigError>() || fatal.is_some_and(Fatal::needs_operator) {
                ExitCode::from(EXIT_NEEDS_OPERATOR)
            } else {
                ExitCode::FAILURE
            }
        }
    }
}

fn start(arguments: &Arguments) -> anyhow::Result<()> {
    let config = BrokerConfig::load(&arguments.config, &arguments.settings)
        .map_err(|error| RoleProgram::Broker.explain(error))
        .with_context(|| format!("cannot use {}", arguments.config.display()))?;
    if arguments.check_config {
        server::check_certificates(&config)?;
        println!("{} is usable", arguments.config.display());
        return Ok(());
    }
    logging::start(&config.logging).context("invalid logging.level")?;
    let result = server::run(config, &ReadinessProbe::default());
    if let Err(fatal) = &result {
        tracing::error!(error = %fatal, "the broker is exiting after a fatal error");
    }
    Ok(result?)
}
