//! `trimaran queue`: works on, inspects and manages queues, which Kafka calls share groups.

mod dead_letters;
mod delivery;
mod describe;
mod exec;
mod receipts;
mod receive;
mod redrive;
mod seek;
mod settings;
mod values;
mod worker;

use clap::Subcommand;
use reqwest::Method;
use trimaran_api::paths;
use trimaran_api::rest::queues::{QueueList, QueuePosition};
use trimaran_types::KafkaError;

use dead_letters::DeadLettersArguments;
use receipts::{Action, ReceiptArguments};
use receive::ReceiveArguments;
use redrive::RedriveArguments;
use settings::SettingsArguments;
pub(crate) use values::parse_milliseconds;
use values::{Group, parse_delay, parse_lease};

use self::seek::{SeekArguments, parse_position};
use crate::confirmation::confirm;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::Printer;

/// The examples in `trimaran queue --help`.
pub(crate) const EXAMPLES: &str = "Examples:
  trimaran queue receive workers jobs                  lease one record of the topic jobs
  trimaran queue acknowledge workers RECEIPT           finish it
  trimaran queue receive workers jobs --follow --exec ./handle-job
  trimaran queue settings workers errors.deadletterqueue.topic.name=jobs.dead
  trimaran queue dead-letters workers                  show the records that failed
  trimaran queue redrive workers                       deliver them again";

/// The `queue` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// List all queues.
    #[command(visible_alias = "ls")]
    List,
    /// Show a queue's totals, dead-letter topic, members and partitions.
    Describe {
        /// The group.
        group: Group,
    },
    /// Lease records and print them with their receipts, or run a command for each.
    Receive(ReceiveArguments),
    /// Finish records, so that they are not delivered again.
    #[command(visible_alias = "ack")]
    Acknowledge(ReceiptArguments),
    /// Extend the leases of records. Their receipts stay valid.
    Extend {
        #[command(flatten)]
        receipts: ReceiptArguments,
        /// The new duration from now, 1s to 1h. Default: the lease's previous duration.
        #[arg(long = "lease", value_name = "DURATION", value_parser = parse_lease)]
        lease_ms: Option<u32>,
    },
    /// Return records to the queue for another delivery.
    Release {
        #[command(flatten)]
        receipts: ReceiptArguments,
        /// The time until the next delivery, at most 24h. Default: the group's backoff.
        #[arg(long = "delay", value_name = "DURATION", value_parser = parse_delay)]
        delay_ms: Option<u32>,
    },
    /// Give up records. They become dead letters, or are discarded without a dead-letter topic.
    Reject(ReceiptArguments),
    /// Show a queue's latest dead letters, including those that were already redriven.
    DeadLetters(DeadLettersArguments),
    /// Send the current dead letters back to their queue.
    Redrive(RedriveArguments),
    /// Deliver all records from a position on, such as those that were discarded.
    Seek {
        #[command(flatten)]
        selection: SeekArguments,
        /// The position: discarded, earliest, latest, an offset, an ISO 8601 time, or one such as -1h.
        #[arg(long, value_parser = parse_position, allow_hyphen_values = true)]
        to: QueuePosition,
    },
    /// Give up a queue's backlog. The records stay in their topics.
    Purge(SeekArguments),
    /// Show or change a queue's settings.
    Settings(SettingsArguments),
    /// Delete an idle queue with its acknowledgements. Its records and settings are kept.
    #[command(visible_alias = "rm")]
    Delete {
        /// The group.
        group: Group,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

impl QueueCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let printer = &mut printer;
        let result = match self {
            Self::List => {
                let list: QueueList = connection.get(paths::QUEUES, &[]).await?;
                printer.result(&list.queues, |all| describe::format_queues(all))
            }
            Self::Describe { group } => describe::fetch(connection, &group)
                .await
                .and_then(|queue| printer.result(&queue, describe::format_description)),
            Self::Receive(arguments) => Box::pin(arguments.run(connection, printer)).await,
            Self::Acknowledge(receipts) => {
                receipts.run(Action::Acknowledge, connection, printer).await
            }
            Self::Extend { receipts, lease_ms } => {
                let action = Action::Extend { lease_ms };
                receipts.run(action, connection, printer).await
            }
            Self::Release { receipts, delay_ms } => {
                let action = Action::Release { delay_ms };
                receipts.run(action, connection, printer).await
            }
            Self::Reject(receipts) => receipts.run(Action::Reject, connection, printer).await,
            Self::DeadLetters(arguments) => arguments.run(connection, printer).await,
            Self::Redrive(arguments) => arguments.run(connection, printer).await,
            Self::Seek { selection, to } => selection.run(to, connection, printer).await,
            Self::Purge(selection) => {
                selection
                    .run(QueuePosition::Latest, connection, printer)
                    .await
            }
            Self::Settings(arguments) => arguments.run(connection, printer).await,
            Self::Delete { group, yes } => delete(connection, &group, yes, printer).await,
        };
        result.map_err(with_queue_hint)
    }
}

/// Replaces the hints that name `trimaran group` commands.
fn with_queue_hint(failure: Failure) -> Failure {
    if failure.has_kafka_error(KafkaError::GroupIdNotFound) {
        failure.try_next("trimaran queue list")
    } else if failure.has_kafka_error(KafkaError::NonEmptyGroup) {
        failure.try_next("trimaran queue describe GROUP   (its workers must stop first)")
    } else {
        failure
    }
}

async fn delete(
    connection: &Connection,
    group: &Group,
    is_confirmed: bool,
    printer: &mut Printer,
) -> Result {
    if !is_confirmed {
        let effect = "its workers may then receive acknowledged records again";
        require_confirmation("Delete", "deleting", "deleted", group, effect)?;
    }
    connection
        .send_mutation::<(), ()>(Method::DELETE, &group.path(paths::QUEUE), None)
        .await?;
    printer.result(&serde_json::json!({ "deleted": group.as_str() }), |_| {
        format!("queue '{group}' was deleted")
    })
}

/// Asks before a change with `effect`. The first argument has three forms of the change's verb.
fn require_confirmation(
    imperative: &str,
    gerund: &str,
    participle: &str,
    group: &Group,
    effect: &str,
) -> Result {
    match confirm(&format!("{imperative} queue '{group}', although {effect}?")) {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::failed(format!("nothing was {participle}"))),
        None => {
            let message = format!("{gerund} queue '{group}' needs confirmation: {effect}");
            Err(Failure::usage(message).try_next("the same command with --yes"))
        }
    }
}
