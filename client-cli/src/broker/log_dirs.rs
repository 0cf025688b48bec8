//! `trimaran broker dirs` and `trimaran broker move`: shows a broker's log directories, and moves
//! replicas between them.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use indicatif::HumanBytes;
use reqwest::Method;
use trimaran_api::paths;
use trimaran_api::rest::nodes::{LogDirList, LogDirStatus, MoveReplicaRequest};
use trimaran_types::TopicPartition;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, grouped, progress_bar, table};
use crate::reassign::partition_name;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Arguments of `trimaran broker dirs`.
#[derive(Debug, Args)]
pub(crate) struct DirsArguments {
    /// The broker's id.
    #[arg(value_name = "N")]
    broker: u32,
    /// List the replicas in each directory.
    #[arg(long)]
    replicas: bool,
}

/// Arguments of `trimaran broker move`.
#[derive(Debug, Args)]
pub(crate) struct MoveArguments {
    /// The broker's id.
    #[arg(value_name = "N")]
    broker: u32,
    /// The partition, such as orders-0.
    #[arg(value_parser = partition_name)]
    partition: TopicPartition,
    /// The directory, as `trimaran broker dirs` shows it. The replica's current directory cancels a
    /// move.
    directory: PathBuf,
    /// Return once the move has started.
    #[arg(long)]
    no_wait: bool,
}

impl DirsArguments {
    pub(super) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let dirs: LogDirList = connection
            .get(&paths::fill(paths::LOG_DIRS, &[&self.broker]), &[])
            .await?;
        printer.result(&dirs, |it| match self.replicas {
            true => table(
                &["DIRECTORY", "PARTITION", "DATA", "STATE"],
                it.log_dirs.iter().flat_map(replica_rows).collect(),
            ),
            false => table(
                &[
                    "DIRECTORY",
                    "STATE",
                    "REPLICAS",
                    "INCOMING",
                    "DATA",
                    "FREE",
                    "SIZE",
                ],
                it.log_dirs.iter().map(dir_row).collect(),
            ),
        })
    }
}

fn dir_row(dir: &LogDirStatus) -> Vec<String> {
    let replicas = dir.topics.values().flatten();
    let count = |is_future| {
        grouped(
            replicas
                .clone()
                .filter(|it| it.is_future == is_future)
                .count(),
        )
    };
    let bytes =
        |bytes: Option<u64>| bytes.map_or_else(|| "-".to_owned(), |it| HumanBytes(it).to_string());
    let state = if dir.is_offline {
        "offline"
    } else if dir.is_cordoned {
        "cordoned"
    } else {
        "online"
    };
    vec![
        dir.path.display().to_string(),
        state.to_owned(),
        count(false),
        count(true),
        bytes(Some(replicas.clone().map(|it| it.bytes).sum())),
        bytes(dir.free_bytes),
        bytes(dir.total_bytes),
    ]
}

fn replica_rows(dir: &LogDirStatus) -> impl Iterator<Item = Vec<String>> {
    let mut replicas: Vec<_> = dir
        .topics
        .iter()
        .flat_map(|(topic, all)| all.iter().map(move |it| (topic, it)))
        .collect();
    replicas.sort_by_key(|(topic, it)| (*topic, it.partition));
    replicas.into_iter().map(|(topic, it)| {
        vec![
            dir.path.display().to_string(),
            format!("{topic}-{}", it.partition),
            HumanBytes(it.bytes).to_string(),
            if it.is_future { "incoming" } else { "current" }.to_owned(),
        ]
    })
}

impl MoveArguments {
    pub(super) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let path = paths::fill(paths::LOG_DIRS, &[&self.broker]);
        let request = MoveReplicaRequest {
            topic: self.partition.topic.to_string(),
            partition: self.partition.partition.0.cast_signed(),
            path: self.directory.clone(),
        };
        connection
            .send_mutation::<_, ()>(Method::POST, &path, Some(&request))
            .await?;
        if !self.no_wait {
            self.wait(connection, &path).await?;
        }
        let state = if self.no_wait {
            "is moving to"
        } else {
            "is in"
        };
        printer.result(&request, |_| {
            format!(
                "{} {state} {} on broker {}",
                self.partition,
                self.directory.display(),
                self.broker
            )
        })
    }

    async fn wait(&self, connection: &Connection, path: &str) -> Result {
        let (bar, mut was_missing) = (progress_bar().with_message("MiB copied"), false);
        loop {
            let dirs: LogDirList = connection.get(path, &[]).await?;
            let replica_in = |dir: &LogDirStatus| {
                dir.topics
                    .get(self.partition.topic.as_str())?
                    .iter()
                    .find(|it| it.partition == self.partition.partition)
                    .cloned()
            };
            let copy = dirs
                .log_dirs
                .iter()
                .find(|it| it.path == self.directory)
                .and_then(replica_in);
            match &copy {
                Some(copy) if !copy.is_future => return Ok(()),
                Some(copy) => {
                    bar.set_length(
                        dirs.log_dirs
                            .iter()
                            .filter_map(replica_in)
                            .map(|it| it.bytes >> 20)
                            .max()
                            .unwrap_or(0),
                    );
                    bar.set_position(copy.bytes >> 20);
                }
                None if was_missing => {
                    return Err(Failure::failed(format!(
                        "the move of {} failed or was cancelled",
                        self.partition
                    ))
                    .try_next("trimaran health"));
                }
                // A single listing can miss a replica that is reopening.
                None => {}
            }
            was_missing = copy.is_none();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
