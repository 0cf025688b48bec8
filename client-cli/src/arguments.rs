//! [`Arguments`]: the command line definition and the choice of brokers to connect to.

use std::path::Path;

use clap::{Args, Parser, Subcommand};

use crate::broker::BrokerCommand;
use crate::completion::{CompletionArguments, ManualArguments};
use crate::config::ConfigCommand;
use crate::connection::Connection;
use crate::consume::ConsumeArguments;
use crate::demo::DemoArguments;
use crate::dev::{self, DevArguments};
use crate::elect::ElectArguments;
use crate::explain::ExplainCommand;
use crate::failure::Result;
use crate::features::FeaturesCommand;
use crate::group::GroupCommand;
use crate::health::HealthArguments;
use crate::log_files::LogCommand;
use crate::metadata::MetadataCommand;
use crate::output::OutputFormat;
use crate::produce::ProduceArguments;
use crate::quorum::QuorumArguments;
use crate::reassign::ReassignArguments;
use crate::rebalance::RebalanceArguments;
use crate::server_address::ServerAddress;
use crate::topic::TopicCommand;

/// The default address of a broker's HTTP client listener.
const DEFAULT_SERVER: &str = "127.0.0.1:8082";

/// Runs, uses and inspects a Trimaran cluster.
#[derive(Debug, Parser)]
#[command(
    name = "trimaran",
    version,
    propagate_version = true,
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "Start here:\n  trimaran dev                          three controllers, three brokers, \
         on this machine\n  trimaran topic create orders -p 3     in another terminal\n  echo \
         '{\"id\": 1}' | trimaran produce orders --key-field id\n  trimaran consume \
         orders\n\nExit codes: 0 success, 1 failure, 2 usage error, 130 interrupted."
)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) server: ServerArguments,
    /// Output format: tables for people, JSON for programs.
    #[arg(short, long, global = true, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    /// Short for '--output json'.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The brokers to connect to.
#[derive(Debug, Args)]
pub(crate) struct ServerArguments {
    /// Brokers to connect to, comma-separated; one is enough to reach the whole cluster. Default:
    /// the development cluster running in this directory, otherwise http://127.0.0.1:8082.
    #[arg(
        short,
        long = "server",
        global = true,
        env = "TRIMARAN_SERVER",
        value_delimiter = ',',
        value_name = "URL"
    )]
    pub(crate) servers: Vec<ServerAddress>,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start a local multi-process cluster, or inject faults into it.
    Dev(DevArguments),
    /// Demonstrate that killing a leader loses no acknowledged records.
    Demo(DemoArguments),
    /// Check cluster health and suggest remedies for any problems.
    Health(HealthArguments),
    /// Explain the state of a resource, its impact and possible remedies.
    #[command(subcommand)]
    Explain(ExplainCommand),
    /// Show the controller quorum, transfer leadership, and add or remove controllers.
    Quorum(QuorumArguments),
    /// Show the release of each node, and upgrade or downgrade metadata.version.
    #[command(subcommand)]
    Features(FeaturesCommand),
    /// List, drain and unregister brokers.
    #[command(subcommand)]
    Broker(BrokerCommand),
    /// Elect a preferred partition leader, or an unclean one, which may lose records.
    Elect(ElectArguments),
    /// Move partitions to other brokers while they stay online.
    Reassign(ReassignArguments),
    /// Balance replicas, bytes and leaders over all brokers and racks.
    Rebalance(RebalanceArguments),
    /// Read and change topic, broker and cluster settings at run time.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Create, list, describe, change and delete topics.
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Send JSON, text or tabular data from a file or standard input to a topic.
    Produce(ProduceArguments),
    /// Read records of a topic.
    Consume(ConsumeArguments),
    /// Show consumer groups, and reset their offsets.
    #[command(subcommand)]
    Group(GroupCommand),
    /// Inspect cluster metadata and the metadata log.
    #[command(subcommand)]
    Metadata(MetadataCommand),
    /// Dump or verify partition files offline.
    #[command(subcommand)]
    Log(LogCommand),
    /// Print a shell completion script.
    Completion(CompletionArguments),
    /// Write the manual pages of all commands into a directory.
    #[command(hide = true)]
    Manual(ManualArguments),
}

impl Arguments {
    /// Returns the selected output format.
    pub(crate) const fn format(&self) -> OutputFormat {
        if self.json {
            OutputFormat::Json
        } else {
            self.output
        }
    }
}

impl ServerArguments {
    /// Connects to the configured brokers, falling back to a running development cluster and then
    /// to the default address.
    pub(crate) fn connect(&self) -> Result<Connection> {
        let mut addresses: Vec<String> = self
            .servers
            .iter()
            .map(|server| server.authority().to_owned())
            .collect();
        if addresses.is_empty() {
            addresses = dev::running_brokers(Path::new("."))
                .unwrap_or_else(|| vec![DEFAULT_SERVER.to_owned()]);
        }
        Connection::open(addresses)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn the_command_line_is_well_formed() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn servers_are_separated_by_commas() {
        let parsed = Arguments::parse_from(["trimaran", "-s", "http://a:1,b:2", "quorum"]);
        let servers: Vec<&str> = parsed
            .server
            .servers
            .iter()
            .map(ServerAddress::authority)
            .collect();
        assert_eq!(servers, ["a:1", "b:2"]);
        assert!(Arguments::try_parse_from(["trimaran", "-s", "https://a:1", "quorum"]).is_err());
    }

    #[test]
    fn usage_errors_exit_with_code_2() {
        for line in [
            vec!["trimaran", "quorums"],
            vec!["trimaran", "quorum", "add", "4"],
            vec!["trimaran", "topic", "create", "a/b"],
            vec!["trimaran", "topic", "create", "t", "--config", "no-equals"],
            vec!["trimaran", "topic", "alter", "t"],
            vec!["trimaran", "topic", "alter", "t", "--partitions", "0"],
            vec!["trimaran", "config", "set"],
            vec!["trimaran", "rebalance"],
            vec!["trimaran", "reassign"],
            vec!["trimaran", "reassign", "orders-0"],
            vec!["trimaran", "reassign", "orders", "--to", "1"],
            vec![
                "trimaran", "config", "list", "--broker", "1", "--topic", "t",
            ],
            vec!["trimaran", "consume", "t", "--from", "middle"],
            vec!["trimaran", "consume", "t", "--from-time", "soon"],
            vec![
                "trimaran",
                "consume",
                "t",
                "--from",
                "3",
                "--from-time",
                "-1h",
            ],
            vec!["trimaran", "group", "seek", "g", "-t", "t"],
            vec!["trimaran", "dev", "kill", "cat-1"],
            vec!["trimaran", "dev", "--brokers", "0"],
            vec!["trimaran", "-o", "yaml", "quorum"],
        ] {
            let error = Arguments::try_parse_from(&line).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{line:?}");
        }
    }
}
