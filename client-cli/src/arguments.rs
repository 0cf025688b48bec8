//! [`Arguments`]: the command line definition.

use std::ffi::OsString;

use clap::{Parser, Subcommand};

use crate::acl::AclArguments;
use crate::backup::{BackupCommand, RestoreArguments};
use crate::bench::BenchArguments;
use crate::broker::BrokerCommand;
use crate::certs::CertsArguments;
use crate::clients::ClientsArguments;
use crate::completion::{CompletionArguments, ManualArguments};
use crate::config::ConfigCommand;
use crate::connection::ConnectionOptions;
use crate::consume::ConsumeArguments;
use crate::demo::DemoArguments;
use crate::dev::DevArguments;
use crate::elect::ElectArguments;
use crate::explain::ExplainCommand;
use crate::features::FeaturesCommand;
use crate::group::GroupCommand;
use crate::health::HealthArguments;
use crate::import::ImportCommand;
use crate::log_files::LogCommand;
use crate::log_level::LogLevelArguments;
use crate::metadata::MetadataCommand;
use crate::mirror::MirrorCommand;
use crate::output::OutputFormat;
use crate::produce::ProduceArguments;
use crate::profile::ProfileArguments;
use crate::queue::QueueCommand;
use crate::quorum::QuorumArguments;
use crate::quota::QuotaArguments;
use crate::reassign::ReassignArguments;
use crate::rebalance::RebalanceArguments;
use crate::schema::SchemaCommand;
use crate::support_bundle::SupportBundleArguments;
use crate::token::TokenArguments;
use crate::top::TopArguments;
use crate::topic::TopicCommand;
use crate::transaction::TransactionCommand;
use crate::user::UserArguments;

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
         orders\n\nWith TLS, logins and ACLs: trimaran dev --secure\n\nExit codes: 0 success, 1 failure, 2 usage error, 130 interrupted."
)]
pub(crate) struct Arguments {
    /// Output format: tables for people, JSON for programs.
    #[arg(short, long, global = true, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    /// Short for '--output json'.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
    #[command(flatten)]
    pub(crate) connection: ConnectionOptions,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start a local multi-process cluster, or inject faults into it.
    Dev(DevArguments),
    /// Run a broker, a controller or both, from Kafka's configuration or from none.
    #[command(disable_help_flag = true)]
    Server {
        /// The configuration file and the options, which 'trimaran server --help' lists.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Demonstrate that killing a leader loses no acknowledged records.
    Demo(DemoArguments),
    /// Check cluster health and suggest remedies for any problems.
    Health(HealthArguments),
    /// Show the busiest topics, partitions and clients, and recent slow or rejected requests.
    Top(TopArguments),
    /// Explain the state of a resource, its impact and possible remedies.
    #[command(subcommand)]
    Explain(ExplainCommand),
    /// Show the controller quorum, transfer leadership, and add or remove controllers.
    Quorum(QuorumArguments),
    /// Show the release of each node, and upgrade or downgrade metadata.version.
    #[command(subcommand)]
    Features(FeaturesCommand),
    /// List, drain and unregister brokers, and manage their log directories.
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
    /// Show or change the log levels of a node while it runs.
    LogLevel(LogLevelArguments),
    /// Write the health, metadata, settings, metrics and logs of all nodes into one archive.
    SupportBundle(SupportBundleArguments),
    /// Measure the throughput and the latency of writes over the Kafka protocol and HTTP.
    Bench(BenchArguments),
    /// Create, list, describe, change, delete and restore topics.
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Send JSON, text or tabular data from a file or standard input to a topic.
    Produce(ProduceArguments),
    /// Read records of a topic.
    Consume(ConsumeArguments),
    /// List, register, check, compare, delete and import schemas.
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Show consumer groups, and reset their offsets.
    #[command(subcommand)]
    Group(GroupCommand),
    /// Receive and acknowledge the records of queues (share groups), and redrive dead letters.
    #[command(subcommand, after_help = crate::queue::EXAMPLES)]
    Queue(QueueCommand),
    /// Commit or abort a hanging transaction.
    #[command(subcommand)]
    Transaction(TransactionCommand),
    /// Copy topics from Kafka or another Trimaran cluster with their offsets, and switch over to them.
    #[command(subcommand, after_help = crate::mirror::EXAMPLES)]
    Mirror(MirrorCommand),
    /// Show and verify the backup in the cluster's bucket.
    #[command(subcommand, after_help = crate::backup::EXAMPLES)]
    Backup(BackupCommand),
    /// Restore a cluster, or some of its topics, from its bucket.
    Restore(RestoreArguments),
    /// Inspect cluster metadata and the metadata log.
    #[command(subcommand)]
    Metadata(MetadataCommand),
    /// Dump or verify partition files, or compare them with their partition.
    #[command(subcommand)]
    Log(LogCommand),
    /// Convert the data of a stopped Kafka node into a data directory.
    #[command(subcommand)]
    Import(ImportCommand),
    /// Create and delete users, and set their passwords.
    User(UserArguments),
    /// Allow or deny access, and check what a principal may do.
    Acl(AclArguments),
    /// Create, list and revoke scoped tokens for browsers and webhook senders.
    Token(TokenArguments),
    /// Limit the bytes and the request time of users and client ids.
    Quota(QuotaArguments),
    /// Show the principal that this command logs in as.
    Whoami,
    /// List the connected clients, with their own latency and errors.
    Clients(ClientsArguments),
    /// Create a CA, and TLS certificates for nodes and clients.
    Certs(CertsArguments),
    /// Store the servers and the credentials of clusters under names.
    Profile(ProfileArguments),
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
        let parsed = Arguments::parse_from(["trimaran", "-s", "https://a:1,b:2", "quorum"]);
        let servers = parsed.connection.servers.iter();
        let urls: Vec<String> = servers.map(|server| server.url()).collect();
        assert_eq!(urls, ["https://a:1", "http://b:2"]);
    }

    #[test]
    fn usage_errors_exit_with_code_2() {
        for line in [
            vec!["trimaran", "quorums"],
            vec!["trimaran", "bench", "--rate", "0"],
            vec!["trimaran", "bench", "--record-size", "1"],
            vec!["trimaran", "bench", "--duration", "10"],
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
            vec!["trimaran", "queue", "describe", ".."],
            vec!["trimaran", "queue", "acknowledge", "g"],
            vec!["trimaran", "queue", "receive", "g", "t", "--wait", "61s"],
            vec!["trimaran", "queue", "extend", "g", "r", "--lease", "999ms"],
            vec!["trimaran", "mirror", "status", "a/b"],
            vec!["trimaran", "mirror", "failover", "m", "--topics", ""],
            vec!["trimaran", "mirror", "update", "m", "--throttle", "0"],
            vec!["trimaran", "mirror", "reverse", "m", "--source", "b:1"],
            vec!["trimaran", "restore", "--yes"],
            vec!["trimaran", "schema", "show"],
            vec!["trimaran", "schema", "show", "s", "--id", "1"],
            vec!["trimaran", "schema", "delete", "s", "0"],
            vec!["trimaran", "schema", "diff", "s", "--type", "avro"],
            vec!["trimaran", "schema", "register", "s", "f", "--type", "xml"],
            vec!["trimaran", "schema", "mode", "--set", "import", "--unset"],
            vec!["trimaran", "dev", "kill", "cat-1"],
            vec!["trimaran", "dev", "--brokers", "0"],
            vec!["trimaran", "dev", "--ephemeral", "--data", "kept"],
            vec!["trimaran", "user", "create", "a", "--password", "p"],
            vec![
                "trimaran",
                "user",
                "create",
                "a",
                "--generate",
                "--password-stdin",
            ],
            vec!["trimaran", "quota", "set", "--user", "a", "--fetch", "1MiB"],
            vec!["trimaran", "quota", "set", "--for-user", "a"],
            vec!["trimaran", "acl", "add", "--operation", "any"],
            vec!["trimaran", "-o", "yaml", "quorum"],
        ] {
            let error = Arguments::try_parse_from(&line).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{line:?}");
        }
    }
}
