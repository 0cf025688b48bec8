//! `trimaran explain`: explains the state of a resource, its impact, and the commands that remedy
//! it.

use clap::Subcommand;
use trimaran_diagnosis::{Explanation, Subject};
use trimaran_types::{BrokerId, TopicPartition};

use crate::connection::Connection;
use crate::diagnosis;
use crate::failure::Result;
use crate::output::Printer;
use crate::reassign::partition_name;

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
        let subject = match self {
            Self::Quorum => Subject::Quorum,
            Self::Broker { broker } => Subject::Broker(BrokerId(broker)),
            Self::Partition { partition } => Subject::Partition(partition),
            Self::Reassignment { partition } => Subject::Reassignment(partition),
        };
        let explanation = diagnosis::explain(connection, &subject).await?;
        printer.result(&explanation, Explanation::text)
    }
}
