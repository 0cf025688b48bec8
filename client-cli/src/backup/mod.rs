//! `trimaran backup` and `trimaran restore`: inspect the backup in a cluster's bucket, and restore it.

mod restore;
mod status;
mod verify;

use clap::Subcommand;
use trimaran_api::paths;
use trimaran_api::rest::backup::BackupStatus;
use trimaran_types::TopicName;

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::Printer;
use crate::steps::STEP_TIMEOUT;
pub(crate) use restore::RestoreArguments;

/// The examples in `trimaran backup --help`.
pub(crate) const EXAMPLES: &str = "Examples:
  trimaran backup status                    what a restore would get
  trimaran backup verify --topic orders     read the topic's objects, and check their checksums

The brokers need remote.log.storage.url. The guide is docs/operate/tiered-storage.md.";

/// The REST error code for a request that the state of the cluster or its bucket does not allow.
const CONFLICT: u32 = 409;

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
    },
    /// Download every segment, and check its checksums. Exits with 1 if an object is missing or corrupt.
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
            } => {
                let status = fetch_status(connection, topic.as_ref(), cluster.as_deref()).await?;
                printer.result(&status, |it| status::format_status(it, partitions))
            }
            Self::Verify { topic } => {
                let status = fetch_status(connection, topic.as_ref(), None).await?;
                verify::run(&status, connection, &mut printer).await
            }
        }
    }
}

/// The broker reads a manifest for each partition, which can take longer than an ordinary request.
async fn fetch_status(
    connection: &Connection,
    topic: Option<&TopicName>,
    cluster: Option<&str>,
) -> Result<BackupStatus> {
    let topic = topic.map(|it| ("topic", it.to_string()));
    let cluster = cluster.map(|it| ("cluster", it.to_owned()));
    let query: Vec<_> = topic.into_iter().chain(cluster).collect();
    connection
        .long_poll(paths::BACKUP, &query, STEP_TIMEOUT)
        .await
}
