//! `trimaran reassign`: moves partitions to other brokers.

mod list;
mod partition_name;

use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::json;
use trimaran_api::rest::{ReassignBody, ReassignmentData};
use trimaran_types::{BrokerId, TopicPartition};

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, list as listed};
pub(crate) use list::fetch_reassignments;
pub(crate) use partition_name::partition_name;

/// Reassign a partition, or manage ongoing reassignments.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct ReassignArguments {
    #[command(subcommand)]
    command: Option<ReassignCommand>,
    #[command(flatten)]
    begin: Option<StartArguments>,
}

/// Arguments for starting a reassignment.
#[derive(Debug, Args)]
struct StartArguments {
    /// The partition, such as orders-0.
    #[arg(value_name = "TOPIC-P", value_parser = partition_name, required = true)]
    partition: TopicPartition,
    /// The target brokers, with the preferred leader first.
    #[arg(
        long,
        value_name = "BROKERS",
        value_delimiter = ',',
        value_parser = broker,
        required = true
    )]
    to: Vec<u32>,
    /// Validate the reassignment without starting it.
    #[arg(long)]
    dry_run: bool,
}

/// Parses a broker id from a comma-separated list, ignoring surrounding spaces.
fn broker(text: &str) -> Result<u32, std::num::ParseIntError> {
    text.trim().parse()
}

/// Subcommands for ongoing reassignments.
#[derive(Debug, Subcommand)]
enum ReassignCommand {
    /// List ongoing reassignments.
    #[command(visible_alias = "ls")]
    List,
    /// Cancel a reassignment and keep the original replicas.
    Cancel {
        /// The partition, such as orders-0.
        #[arg(value_name = "TOPIC-P", value_parser = partition_name)]
        partition: TopicPartition,
    },
}

impl ReassignArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        match (self.command, self.begin) {
            (Some(ReassignCommand::List), _) => printer
                .result(&fetch_reassignments(connection).await?, |moves| {
                    list::format_reassignments(moves)
                }),
            (Some(ReassignCommand::Cancel { partition }), _) => {
                cancel(connection, &partition).await?;
                printer.result(&json!({ "cancelled": partition.to_string() }), |_| {
                    format!("{partition} stays on its original brokers")
                })
            }
            (None, Some(begin)) => begin.run(connection, &mut printer).await,
            (None, None) => Err(Failure::usage("no partition to move")),
        }
    }
}

impl StartArguments {
    async fn run(self, connection: &Connection, printer: &mut Printer) -> Result {
        let path = reassignment_path(connection, &self.partition).await?;
        let body = ReassignBody {
            replicas: self.to.into_iter().map(BrokerId).collect(),
            validate_only: self.dry_run,
        };
        let reassignment: ReassignmentData = connection
            .send_mutation(Method::POST, &path, Some(&body))
            .await?;
        let (partition, to) = (&self.partition, listed(&body.replicas));
        printer.result(&reassignment, |reassignment| {
            if self.dry_run {
                format!("{partition} can be moved to brokers {to}; dry run, nothing was started")
            } else if reassignment.adding_replicas.is_empty()
                && reassignment.removing_replicas.is_empty()
            {
                format!("{partition} is on brokers {to} now")
            } else {
                format!("{partition} is moving to brokers {to}; see: trimaran reassign list")
            }
        })
    }
}

/// Cancels the reassignment of `partition`.
pub(crate) async fn cancel(connection: &Connection, partition: &TopicPartition) -> Result {
    let path = reassignment_path(connection, partition).await?;
    let _: Option<()> = connection
        .send_mutation(Method::DELETE, &path, None::<&()>)
        .await?;
    Ok(())
}

async fn reassignment_path(connection: &Connection, partition: &TopicPartition) -> Result<String> {
    partition_resource_path(connection, partition, "reassignment").await
}

/// Returns the REST path of a sub-resource of `partition`.
pub(crate) async fn partition_resource_path(
    connection: &Connection,
    partition: &TopicPartition,
    resource: &str,
) -> Result<String> {
    let cluster_id = connection.cluster_id().await?;
    let TopicPartition { topic, partition } = partition;
    Ok(format!(
        "v3/clusters/{cluster_id}/topics/{topic}/partitions/{partition}/{resource}"
    ))
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn broker_list_may_contain_spaces() {
        let command = ReassignArguments::augment_args(clap::Command::new("reassign"));
        let args = ["reassign", "t-0", "--to", "1, 2,3"];
        let matches = command.try_get_matches_from(args).unwrap();
        let begin = ReassignArguments::from_arg_matches(&matches).unwrap().begin;
        assert_eq!(begin.unwrap().to, [1, 2, 3]);
    }
}
