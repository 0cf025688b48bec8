//! `trimaran consume --follow`: runs one long poll per partition and prints records as they arrive.

use std::time::Duration;

use tokio::sync::mpsc;
use trimaran_types::PartitionIndex;

use super::{ConsumeArguments, Sink};
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::partition_reader::{PartitionReader, ReadRecord};

/// Maximum number of partitions to follow at once. Each one holds a connection.
const PARTITIONS_MAX: usize = 256;

/// How long one poll waits for a record.
const POLL_WAIT: Duration = Duration::from_secs(20);

/// Maximum number of pages queued for printing. A full channel blocks the readers.
const QUEUED_PAGES_MAX: usize = 16;

type Page = Result<Vec<ReadRecord>>;

/// Prints records until the requested count is reached or a partition fails.
pub(super) async fn run(
    connection: &Connection,
    arguments: &ConsumeArguments,
    partitions: &[PartitionIndex],
    sink: &mut Sink,
) -> Result {
    let topic = &arguments.topic;
    if partitions.len() > PARTITIONS_MAX {
        return Err(Failure::usage(format!(
            "topic '{topic}' has {} partitions, at most {PARTITIONS_MAX} can be followed at once",
            partitions.len()
        ))
        .try_next(format!("trimaran consume {topic} --follow --partition 0")));
    }
    let (pages, mut received) = mpsc::channel(QUEUED_PAGES_MAX);
    let readers = partitions
        .iter()
        .map(|partition| follow_partition(connection, arguments, *partition, pages.clone()));
    let readers = futures_util::future::join_all(readers);
    // Each reader owns a sender, so the channel closes and printing stops once all readers have
    // finished.
    drop(pages);
    let write = async {
        while sink.remaining > 0 {
            let Some(page) = received.recv().await else {
                break;
            };
            let mut records = page?;
            sink.decode(&mut records).await?;
            sink.write(&records)?;
        }
        Ok(())
    };
    tokio::select! {
        result = write => result,
        () = async { readers.await; std::future::pending().await } => Ok(()),
    }
}

async fn follow_partition(
    connection: &Connection,
    arguments: &ConsumeArguments,
    partition: PartitionIndex,
    pages: mpsc::Sender<Page>,
) {
    let (topic, isolation) = (&arguments.topic, arguments.isolation.into());
    let lookup = arguments
        .start()
        .resolve(connection, topic, partition, isolation);
    let first = match lookup.await {
        Ok((_, first)) => first,
        Err(failure) => return drop(pages.send(Err(failure)).await),
    };
    let mut reader =
        PartitionReader::new(connection, topic, partition, first).with_isolation(isolation);
    loop {
        let page = reader.read(POLL_WAIT).await;
        let has_failed = page.is_err();
        let is_empty = page.as_ref().is_ok_and(Vec::is_empty);
        if !is_empty && pages.send(page).await.is_err() || has_failed {
            return;
        }
    }
}
