//! `trimaran queue seek` and `purge`: move a queue to another position in its topics.

use clap::Args;
use trimaran_api::paths;
use trimaran_api::rest::queues::{QueueMove, QueueMoves, QueuePosition, QueueSeekBody};
use trimaran_types::{Offset, PartitionIndex, TopicName};

use super::describe::or_dash;
use super::require_confirmation;
use super::values::Group;
use crate::connection::{Connection, MUTATION_TIMEOUT};
use crate::consume::parse_time;
use crate::failure::Result;
use crate::output::{Printer, notice, table};

/// The partitions in which a queue is moved.
#[derive(Debug, Args)]
pub(crate) struct SeekArguments {
    /// The group.
    group: Group,
    /// Only this topic. Default: all that the queue reads.
    #[arg(short, long)]
    topic: Option<TopicName>,
    /// Only this partition of the topic.
    #[arg(short, long, requires = "topic")]
    partition: Option<u32>,
    /// Show the new positions without moving the queue.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
}

pub(super) fn parse_position(text: &str) -> Result<QueuePosition, String> {
    match (text, text.parse()) {
        ("earliest", _) => Ok(QueuePosition::Earliest),
        ("latest", _) => Ok(QueuePosition::Latest),
        ("discarded", _) => Ok(QueuePosition::Discarded),
        (_, Ok(_)) if text.starts_with(['+', '-']) => Err("an offset has no sign".to_owned()),
        (_, Ok(offset)) => Ok(QueuePosition::Offset(Offset(offset))),
        _ => parse_time(text)
            .map(QueuePosition::Timestamp)
            .map_err(|error| {
                format!("expected discarded, earliest, latest, an offset or a time: {error}")
            }),
    }
}

impl SeekArguments {
    pub(super) async fn run(
        self,
        to: QueuePosition,
        connection: &Connection,
        printer: &mut Printer,
    ) -> Result {
        if !self.yes && !self.dry_run {
            let effect = match to {
                QueuePosition::Latest => "its unfinished records will not be delivered",
                QueuePosition::Earliest | QueuePosition::Discarded => {
                    "acknowledged records after the new position are delivered again too"
                }
                _ => "it gives up all earlier records, and delivers all later ones again",
            };
            require_confirmation("Move", "moving", "moved", &self.group, effect)?;
        }
        let body = QueueSeekBody {
            to,
            topic: self.topic,
            partition: self.partition.map(PartitionIndex),
            dry_run: self.dry_run,
        };
        let path = self.group.path(paths::QUEUE_SEEK);
        let moves: QueueMoves = connection
            .post_at_most_once(&path, &body, MUTATION_TIMEOUT)
            .await?;
        if let QueuePosition::Offset(offset) = body.to
            && let Some(clamped) = moves.partitions.iter().find(|moved| moved.after != offset)
        {
            let QueueMove {
                topic,
                partition,
                after,
                ..
            } = clamped;
            notice(&format!(
                "warning: offset {offset} is outside {topic}-{partition}, so the queue continues at {after}"
            ));
        }
        printer.result(&moves, format_moves)
    }
}

fn format_moves(moves: &QueueMoves) -> String {
    if moves.partitions.is_empty() {
        return "no partition needs to move".to_owned();
    }
    let row = |it: &QueueMove| {
        vec![
            it.topic.to_string(),
            it.partition.to_string(),
            or_dash(it.before),
            it.after.to_string(),
        ]
    };
    table(
        &["TOPIC", "PARTITION", "BEFORE", "AFTER"],
        moves.partitions.iter().map(row).collect(),
    )
}
