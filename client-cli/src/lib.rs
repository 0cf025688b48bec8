//! The `trimaran` command, which runs development clusters and administers a cluster over HTTP.
//!
//! Start reading at `arguments.rs`, which defines the command line; each subcommand has its own
//! module. Commands call brokers through `Connection` and write results through `Printer`. A failed
//! command returns a `Failure`, which determines the error message and the exit code.
//!
//! Under the name of one of Kafka's scripts, the program acts as that script: see `scripts`.

mod acl;
mod arguments;
mod backup;
mod bench;
mod broker;
mod certs;
mod clients;
mod completion;
mod config;
mod confirmation;
mod connection;
mod consume;
mod demo;
mod dev;
mod diagnosis;
mod elect;
mod explain;
mod failure;
mod features;
mod files;
mod group;
mod group_member;
mod health;
mod help;
mod import;
mod log_files;
mod log_level;
mod metadata;
mod mirror;
mod node_program;
mod one_line;
mod output;
mod partition_reader;
mod password;
mod produce;
mod profile;
mod queue;
mod quorum;
mod quota;
mod reassign;
mod rebalance;
mod record_json;
mod schema;
mod scripts;
mod steps;
mod support_bundle;
mod token;
mod top;
mod topic;
mod transaction;
mod units;
mod user;
mod whoami;

use std::process::ExitCode;

use clap::FromArgMatches as _;

use crate::arguments::{Arguments, Command};
use crate::connection::ConnectionOptions;
use crate::failure::{Failure, Result};
use crate::node_program::NodeProgram;
use crate::output::{OutputFormat, Printer};

/// Runs the command that the arguments of this process name.
pub fn main() -> ExitCode {
    if let Some(status) = scripts::run_if_called() {
        return status;
    }
    let matches = help::command_line().get_matches();
    let mut arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let format = arguments.format();
    arguments.connection.is_destructive = confirmation::is_destructive(&matches);
    // A program may parse the standard error as JSON.
    arguments.connection.names_cluster =
        format == OutputFormat::Table && arguments.connection.is_destructive;
    let result = match arguments.command {
        // This replaces the current process, so no runtime may be started first.
        Command::Dev(dev) if dev.launches_node() => dev.launch_node(),
        command => run(command, &arguments.connection, Printer::to_stdout(format)),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            failure.report(format);
            failure.exit_code()
        }
    }
}

/// Runs a command on a single thread, because nodes started by `dev` exit when the thread that
/// spawned them exits. Only a benchmark needs more than one core.
fn run(command: Command, options: &ConnectionOptions, printer: Printer) -> Result {
    let mut builder = match command {
        Command::Bench(_) => tokio::runtime::Builder::new_multi_thread(),
        _ => tokio::runtime::Builder::new_current_thread(),
    };
    let runtime = builder
        .enable_all()
        .build()
        .map_err(|error| Failure::failed(format!("cannot start: {error}")))?;
    runtime.block_on(async move {
        match command {
            Command::Dev(dev) => Box::pin(dev.run(printer)).await,
            Command::Server { arguments } => Err(NodeProgram::Server.exec(&arguments)),
            Command::Demo(demo) => Box::pin(demo.run(printer)).await,
            Command::Log(log) => Box::pin(log.run(options, printer)).await,
            Command::Import(import) => import.run(printer),
            Command::Certs(certs) => certs.run(printer),
            Command::Profile(profile) => Box::pin(profile.run(options, printer)).await,
            Command::Completion(completion) => Box::pin(completion.run(printer)).await,
            Command::Manual(manual) => manual.run(),
            Command::User(user) => user.run(options, printer).await,
            Command::Acl(acl) => acl.run(options, printer).await,
            Command::Token(token) => token.run(options, printer).await,
            Command::Quota(quota) => quota.run(options, printer).await,
            Command::Top(top) => top.run(&options.connect()?, printer).await,
            Command::LogLevel(level) => level.run(&options.connect()?, printer).await,
            Command::SupportBundle(bundle) => {
                Box::pin(bundle.run(&options.connect()?, printer)).await
            }
            Command::Bench(bench) => Box::pin(bench.run(&options.connect()?, printer)).await,
            Command::Whoami => whoami::run(&options.connect()?, printer).await,
            Command::Clients(clients) => clients.run(&options.connect()?, printer).await,
            Command::Quorum(quorum) => quorum.run(&options.connect()?, printer).await,
            Command::Health(health) => health.connect_and_run(options, printer).await,
            Command::Explain(explain) => explain.run(&options.connect()?, printer).await,
            Command::Features(features) => features.run(&options.connect()?, printer).await,
            Command::Broker(broker) => {
                let connection = broker.connect(options)?;
                broker.run(&connection, printer).await
            }
            Command::Transaction(command) => command.run(&options.connect()?, printer).await,
            Command::Elect(elect) => elect.run(&options.connect()?, printer).await,
            Command::Reassign(reassign) => reassign.run(&options.connect()?, printer).await,
            Command::Rebalance(rebalance) => rebalance.run(&options.connect()?, printer).await,
            Command::Config(config) => config.run(&options.connect()?, printer).await,
            Command::Topic(topic) => topic.run(&options.connect()?, printer).await,
            Command::Schema(schema) => Box::pin(schema.run(&options.connect()?, printer)).await,
            Command::Group(group) => group.run(&options.connect()?, printer).await,
            Command::Queue(queue) => Box::pin(queue.run(&options.connect()?, printer)).await,
            Command::Mirror(mirror) => Box::pin(mirror.run(&options.connect()?, printer)).await,
            Command::Backup(backup) => Box::pin(backup.run(&options.connect()?, printer)).await,
            Command::Restore(restore) => Box::pin(restore.run(&options.connect()?, printer)).await,
            Command::Produce(produce) => Box::pin(produce.run(&options.connect()?, printer)).await,
            Command::Consume(consume) => consume.run(&options.connect()?, printer).await,
            Command::Metadata(metadata) => metadata.run(&options.connect()?, printer).await,
        }
    })
}
