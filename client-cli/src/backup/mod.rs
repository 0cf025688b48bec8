//! `trimaran backup` and `trimaran restore`: inspect the backup in a cluster's bucket, and restore it.

mod checkpoints;
mod compare;
mod purge;
mod repair;
mod restore;
mod status;
mod verify;

use std::time::Duration;

use clap::{Args, Subcommand};
use trimaran_api::paths;
use trimaran_api::rest::backup::{BackupQuery, BackupStatus};
use trimaran_types::{Timestamp, TopicName};

use crate::connection::Connection;
use crate::consume::parse_time;
use crate::failure::Result;
use crate::mirror::options::SourceOptions;
use crate::output::Printer;
use crate::steps::STEP_TIMEOUT;
pub(crate) use purge::{remains_of_purge, warn_about_remains};
pub(crate) use restore::RestoreArguments;

/// The examples in `trimaran backup --help`.
pub(crate) const EXAMPLES: &str = "Examples:
  trimaran backup status                      what a restore would get
  trimaran backup list                        the times to which it can go back
  trimaran backup verify --topic orders       read the topic's objects, and check their checksums
  trimaran backup compare --source prod:9092  after a rehearsal: compare its topics with production's

The brokers need remote.log.storage.url. The guide is docs/operate/backup.md.";

/// The REST error code for a request that the state of the cluster or its bucket does not allow.
const CONFLICT: u32 = 409;

/// The options that select a point in time. By default, that is the newest checkpoint.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct PointInTime {
    /// Use the last checkpoint at or before this time, such as 2026-11-21T10:00:00Z or -10m.
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    at: Option<Timestamp>,
    /// Also use the records and offsets after the last checkpoint. Transactions may be torn.
    #[arg(long, conflicts_with = "at")]
    latest: bool,
}

/// The `backup` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Show what a restore would get, and how recent each part is.
    Status {
        /// Show only this topic.
        #[arg(short, long)]
        topic: Option<TopicName>,
        /// Show the backup of an earlier owner of the prefix. Default: the current owner.
        #[arg(long)]
        cluster: Option<String>,
        /// Show every partition.
        #[arg(long)]
        partitions: bool,
        #[command(flatten)]
        point: PointInTime,
    },
    /// List the checkpoints, to which a restore can go back.
    List {
        /// List those in another prefix than this cluster's.
        #[arg(long, value_name = "URL")]
        from: Option<String>,
        /// List those of an earlier owner of the prefix. Default: the current owner.
        #[arg(long)]
        cluster: Option<String>,
    },
    /// Write a checkpoint now, and wait for it. Exits with 1 unless it is consistent.
    Checkpoint {
        /// How long to wait.
        #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = crate::units::parse_duration)]
        wait: Duration,
    },
    /// Rebuild manifests, and upload again what the brokers still have. Exits with 1 if damage remains.
    Repair {
        /// Repair only this topic.
        #[arg(short, long)]
        topic: Option<TopicName>,
        /// Do not download the segments to find the corrupt ones.
        #[arg(long)]
        only_missing: bool,
    },
    /// Delete the records of a topic that only the backup has, from all checkpoints.
    Purge {
        /// The name of the deleted topic. An existing topic of this name is not affected.
        topic: TopicName,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Compare the records that this cluster has restored with their originals. Exits with 1 if they differ.
    Compare {
        #[command(flatten)]
        source: SourceOptions,
        /// Compare only this topic. Can be repeated.
        #[arg(short, long = "topic", value_name = "TOPIC")]
        topics: Vec<TopicName>,
    },
    /// Download every segment, and check its checksums. Exits with 1 if an object is damaged, or a restore would
    /// reject the newest checkpoint.
    Verify {
        /// Verify only this topic.
        #[arg(short, long)]
        topic: Option<TopicName>,
    },
}

impl BackupCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        match self {
            Self::Status {
                topic,
                cluster,
                partitions,
                point: PointInTime { at, latest },
            } => {
                let status = fetch_status(
                    connection,
                    &BackupQuery {
                        cluster,
                        at,
                        latest,
                        ..topic_query(topic)
                    },
                )
                .await?;
                printer.result(&status, |it| status::format_status(it, partitions))
            }
            Self::List { from, cluster } => {
                let list = checkpoints::fetch(connection, from, cluster).await?;
                printer.result(&list, checkpoints::format_list)
            }
            Self::Checkpoint { wait } => {
                let checkpoint = checkpoints::write(connection, wait).await?;
                printer.result(&checkpoint, checkpoints::format_written)
            }
            Self::Repair {
                topic,
                only_missing,
            } => repair::run(topic_query(topic), only_missing, connection, &mut printer).await,
            Self::Purge { topic, yes } => purge::run(topic, yes, connection, printer).await,
            Self::Compare { source, topics } => {
                compare::run(&source, &topics, connection, &mut printer).await
            }
            Self::Verify { topic } => {
                verify::run(&topic_query(topic), connection, &mut printer).await
            }
        }
    }
}

fn topic_query(topic: Option<TopicName>) -> BackupQuery {
    BackupQuery {
        topic: topic.map(|name| name.to_string()),
        ..BackupQuery::default()
    }
}

/// The broker reads a manifest for each partition, which can take longer than an ordinary request.
async fn fetch_status(connection: &Connection, query: &BackupQuery) -> Result<BackupStatus> {
    let parameters = [
        ("topic", query.topic.clone()),
        ("cluster", query.cluster.clone()),
        ("at", query.at.map(|at| at.0.to_string())),
        ("latest", query.latest.then(|| "true".to_owned())),
    ];
    let query: Vec<_> = parameters
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect();
    connection
        .long_poll(paths::BACKUP, &query, STEP_TIMEOUT)
        .await
}
