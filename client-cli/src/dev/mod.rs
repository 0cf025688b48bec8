//! `trimaran dev`: runs a local multi-process cluster for experiments and fault injection.

mod add_broker;
mod banner;
mod child;
mod cluster;
mod control;
mod control_client;
mod control_server;
mod ephemeral;
mod event;
mod launch;
mod layout;
mod node_config;
mod node_name;
mod node_view;
mod ports;
mod progress;
mod readiness;
mod reset;
mod security;
mod signals;
mod supervisor;
mod up;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};

pub(crate) use banner::{curl_command, export_command};
pub(crate) use cluster::Cluster;
pub(crate) use control::{reject_stopped_cluster, running_targets};
pub(crate) use layout::{Layout, LayoutOptions};
pub(crate) use node_name::DevNodeName;
pub(crate) use signals::Signals;
pub(crate) use up::{stop, supervise};

use crate::failure::{Failure, Result};
use crate::node_program::NodeProgram;
use crate::output::{Printer, table};
use control::Request;
use node_view::{HEADER, NodeView, row};

/// The default directory of a development cluster.
pub(crate) const DEFAULT_DIRECTORY: &str = ".trimaran-dev";
/// The variable that names the directory of another development cluster than the project's.
const DIRECTORY_VARIABLE: &str = "TRIMARAN_DEV_DATA";

/// Start a cluster, or control the running one.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct DevArguments {
    #[command(subcommand)]
    command: Option<DevCommand>,
    #[command(flatten)]
    up: UpArguments,
}

/// Options for starting a cluster.
#[derive(Debug, Args)]
pub(crate) struct UpArguments {
    /// Number of controllers. Default: 3, or that of the existing cluster in the directory.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(layout::NODES_MAX)))]
    controllers: Option<u32>,
    /// Number of brokers. Default: 3, or that of the existing cluster in the directory.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(layout::NODES_MAX)))]
    brokers: Option<u32>,
    /// Directory for data, configuration and logs. An existing cluster there is resumed.
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DIRECTORY)]
    data: PathBuf,
    /// First of the consecutive ports to use. The Kafka ports start 60 above it, if those are free.
    /// Default: free ports, if possible from 8082, whose Kafka ports start at 9092.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    base_port: Option<u16>,
    /// Use TLS, logins, ACLs and audit logs, and write client configurations into DIR/client. A
    /// secure cluster stays secure when it is resumed.
    #[arg(long)]
    secure: bool,
    /// Use DIR/bucket for tiered storage and the backup, with an upload every few seconds. The
    /// cluster keeps its bucket when it is resumed.
    #[arg(long)]
    tiered: bool,
    /// Run a cluster for a test, in a temporary directory and on free ports. It prints one line of
    /// JSON with its addresses, and is deleted when the standard input closes.
    #[arg(long, conflicts_with_all = ["data", "base_port"])]
    ephemeral: bool,
    /// Let web pages from this origin, such as `http://localhost:5173`, use the HTTP API during
    /// this run; may be repeated.
    #[arg(long = "allow-origin", value_name = "URL")]
    allowed_origins: Vec<String>,
    /// A setting for every broker during this run; may be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
}

/// Commands that control a running cluster from another terminal.
#[derive(Debug, Subcommand)]
enum DevCommand {
    /// Kill a node with SIGKILL, as a crash would.
    Kill(NodeArguments),
    /// Stop a node gracefully.
    Stop(NodeArguments),
    /// Start a node again.
    Start(NodeArguments),
    /// Add a broker permanently; 'trimaran rebalance --execute' moves replicas to it.
    AddBroker {
        /// The cluster's directory.
        #[arg(long, value_name = "DIR", env = DIRECTORY_VARIABLE, default_value = DEFAULT_DIRECTORY)]
        data: PathBuf,
    },
    /// Show the nodes and their processes.
    Status {
        /// The cluster's directory.
        #[arg(long, value_name = "DIR", env = DIRECTORY_VARIABLE, default_value = DEFAULT_DIRECTORY)]
        data: PathBuf,
    },
    /// Delete a stopped cluster with all its topics. The next start creates an empty one.
    Reset {
        /// The cluster's directory.
        #[arg(long, value_name = "DIR", env = DIRECTORY_VARIABLE, default_value = DEFAULT_DIRECTORY)]
        data: PathBuf,
        /// Skip the confirmation prompt on a terminal.
        #[arg(long)]
        yes: bool,
    },
    /// Run a node that exits with its parent. Used internally by `dev`.
    #[command(hide = true)]
    Node {
        #[arg(long)]
        parent: u32,
        program: NodeProgram,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
}

/// Selects a node of a development cluster.
#[derive(Debug, Args)]
struct NodeArguments {
    /// The node name, such as broker-2 or controller-1.
    node: DevNodeName,
    /// The cluster's directory.
    #[arg(long, value_name = "DIR", env = DIRECTORY_VARIABLE, default_value = DEFAULT_DIRECTORY)]
    data: PathBuf,
}

impl UpArguments {
    /// Returns the brokers' settings as `KEY=VALUE`. The origins of `--allow-origin` are added to
    /// those of `--set`.
    fn broker_settings(&self) -> Vec<String> {
        const ORIGINS: &str = "http.allowed.origins=";
        let mut settings = self.settings.clone();
        for origin in &self.allowed_origins {
            match settings
                .iter_mut()
                .rfind(|setting| setting.starts_with(ORIGINS))
            {
                Some(setting) => setting.push_str(&format!(",{origin}")),
                None => settings.push(format!("{ORIGINS}{origin}")),
            }
        }
        settings
    }

    fn layout_options(&self) -> LayoutOptions {
        LayoutOptions {
            controllers: self.controllers,
            brokers: self.brokers,
            base_port: self.base_port,
            secure: self.secure,
            tiered: self.tiered,
        }
    }
}

impl DevArguments {
    /// Returns whether this is the internal `dev node` command.
    pub(crate) fn launches_node(&self) -> bool {
        matches!(self.command, Some(DevCommand::Node { .. }))
    }

    /// Replaces this process with a node. Returns only on failure.
    pub(crate) fn launch_node(self) -> Result {
        match self.command {
            Some(DevCommand::Node {
                parent,
                program,
                arguments,
            }) => launch::exec_node(parent, program, &arguments),
            _ => Err(Failure::usage("no node to launch")),
        }
    }

    /// Starts and supervises a cluster, or sends a control request to the running one.
    pub(crate) async fn run(self, mut printer: Printer) -> Result {
        let (data, request) = match self.command {
            None if self.up.ephemeral => {
                return Box::pin(ephemeral::run(self.up, printer)).await;
            }
            None => return Box::pin(up::run(self.up, printer)).await,
            Some(DevCommand::Kill(NodeArguments { node, data })) => (data, Request::Kill { node }),
            Some(DevCommand::Stop(NodeArguments { node, data })) => (data, Request::Stop { node }),
            Some(DevCommand::Start(NodeArguments { node, data })) => {
                (data, Request::Start { node })
            }
            Some(DevCommand::Reset { data, yes }) => return reset::run(&data, yes, printer),
            Some(DevCommand::AddBroker { data }) => {
                return add_broker::run(&control::project_cluster(data), printer).await;
            }
            Some(DevCommand::Status { data }) => (data, Request::Status),
            Some(DevCommand::Node { .. }) => return Err(Failure::usage("no node to launch here")),
        };
        let nodes = control_client::send_request(&control::project_cluster(data), request).await?;
        printer.result(&nodes, |nodes| format_status(nodes))
    }
}

fn format_status(nodes: &[NodeView]) -> String {
    table(&HEADER, nodes.iter().map(row).collect())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::arguments::{Arguments, Command};

    #[test]
    fn allowed_origins_become_one_setting() {
        for first in [
            "--allow-origin http://a",
            "--set http.allowed.origins=http://a",
        ] {
            let line = format!("trimaran dev --set a=b {first} --allow-origin http://b");
            let Command::Dev(dev) = Arguments::parse_from(line.split(' ')).command else {
                panic!("{line} is another command");
            };
            assert_eq!(
                dev.up.broker_settings(),
                ["a=b", "http.allowed.origins=http://a,http://b"]
            );
        }
    }
}
