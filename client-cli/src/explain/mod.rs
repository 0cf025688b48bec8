//! `trimaran explain`: explains the state of a resource, its impact, and the commands that remedy
//! it.

mod broker;
mod disks;
mod explanation;
mod facts;
mod features;
mod losses;
mod partition;
mod problems;
mod quorum;
mod reassignment;

use clap::Subcommand;
use trimaran_types::{BrokerId, TopicPartition};

pub(crate) use broker::{explain_broker, metadata_problem};
pub(crate) use explanation::Explanation;
pub(crate) use facts::ClusterFacts;
pub(crate) use features::features;
pub(crate) use partition::explain_partition;
pub(crate) use problems::{has_disk_trouble, problem, reported_problems};
pub(crate) use quorum::quorum;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::Printer;
use crate::reassign::{self, partition_name};

/// The `explain` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum ExplainCommand {
    /// Explain why a partition is leaderless or under-replicated.
    Partition {
        /// The partition, such as orders-0.
        #[arg(value_name = "TOPIC-P", value_parser = partition_name)]
        partition: TopicPartition,
    },
    /// Explain why a broker is or is not in service.
    Broker {
        /// The broker's id.
        #[arg(value_name = "N")]
        broker: u32,
    },
    /// Explain whether the controllers have a quorum, and how many more may fail.
    Quorum,
    /// Explain the progress of a reassignment and what delays it.
    Reassignment {
        /// The partition, such as orders-0.
        #[arg(value_name = "TOPIC-P", value_parser = partition_name)]
        partition: TopicPartition,
    },
}

impl ExplainCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let facts = ClusterFacts::gather(connection).await?;
        let explanation = match self {
            Self::Quorum => quorum(&facts),
            Self::Broker { broker: id } => {
                explain_broker(&facts, BrokerId(id)).ok_or_else(|| {
                    Failure::failed(format!("no broker {id} is registered"))
                        .try_next("trimaran broker list")
                })?
            }
            Self::Partition { partition: name } => {
                let partition_ref =
                    partition::find(&facts, &name).ok_or_else(|| unknown_partition(&name))?;
                let mut explanation = partition::explain_partition(&facts, partition_ref);
                losses::add_possible_losses(
                    connection,
                    &facts,
                    partition_ref.id(),
                    &mut explanation,
                )
                .await?;
                explanation
            }
            Self::Reassignment { partition: name } => {
                let reassignments = reassign::fetch_reassignments(connection).await?;
                let progress = reassignments.iter().find(|candidate| {
                    candidate.topic_name == name.topic && candidate.partition_id == name.partition
                });
                reassignment::reassignment(&facts, &name, progress)
                    .ok_or_else(|| unknown_partition(&name))?
            }
        };
        printer.result(&explanation, Explanation::text)
    }
}

fn unknown_partition(name: &TopicPartition) -> Failure {
    Failure::failed(format!("there is no partition {name}")).try_next("trimaran topic list")
}

#[cfg(test)]
mod explain_test;
#[cfg(test)]
pub(crate) mod test_facts;
