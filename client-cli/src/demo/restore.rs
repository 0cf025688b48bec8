//! The demo steps after the kill: restarts the broker and reads all records.

use std::time::{Duration, Instant};

use trimaran_api::replica::Isolation;
use trimaran_types::{Offset, TopicName};

use super::check::Log;
use crate::connection::Connection;
use crate::dev::{Cluster, DevNodeName};
use crate::failure::{Failure, Result};
use crate::partition_reader::{PartitionReader, offsets};
use crate::topic;

/// How long the restarted broker may take to rejoin every ISR.
const IN_SYNC_TIMEOUT: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The long-poll wait of a read below the end offset.
const READ_WAIT: Duration = Duration::from_secs(1);

/// Maximum number of consecutive empty reads before the end offset.
const EMPTY_READS_MAX: usize = 10;

/// Starts `node`, waits until all replicas of the topic are in sync, and returns the elapsed time.
pub(super) async fn restart_broker(
    cluster: &Cluster,
    connection: &Connection,
    topic: &TopicName,
    node: DevNodeName,
) -> Result<Duration> {
    let started = Instant::now();
    cluster.nodes().start(node).await.map_err(Failure::failed)?;
    cluster.wait_until_ready().await?;
    wait_until_in_sync(connection, topic).await?;
    Ok(started.elapsed())
}

/// Waits until every partition has a leader and all its replicas in its ISR.
pub(super) async fn wait_until_in_sync(connection: &Connection, topic: &TopicName) -> Result {
    let deadline = Instant::now() + IN_SYNC_TIMEOUT;
    loop {
        let status = topic::describe(connection, topic).await?;
        let all_in_sync = status.partitions.iter().all(|partition| {
            partition.leader.is_some() && partition.isr.len() == partition.replicas.len()
        });
        if all_in_sync {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(Failure::failed(format!(
                "not every replica is in sync after {} s:\n{}",
                IN_SYNC_TIMEOUT.as_secs(),
                topic::description(&status)
            ))
            .try_next("check the logs in the cluster's directory"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Extends `log` with the records of every partition, up to the current end offsets.
pub(super) async fn read_remaining(
    connection: &Connection,
    topic: &TopicName,
    log: &mut Log,
) -> Result {
    let status = topic::describe(connection, topic).await?;
    for partition in status
        .partitions
        .iter()
        .map(|partition| partition.partition)
    {
        let bounds = offsets(connection, topic, partition, Isolation::ReadUncommitted).await?;
        let records = log.entry(partition).or_default();
        let next = records
            .last()
            .map_or(Offset::ZERO, |record| record.offset.next());
        let mut reader = PartitionReader::new(connection, topic, partition, next);
        let mut empty_reads = 0;
        while reader.position() < bounds.end_offset {
            let page = reader.read(READ_WAIT).await?;
            empty_reads = if page.is_empty() { empty_reads + 1 } else { 0 };
            if empty_reads == EMPTY_READS_MAX {
                return Err(Failure::failed(format!(
                    "{topic}-{partition} returns no records at offset {}, although it ends at {}",
                    reader.position(),
                    bounds.end_offset
                )));
            }
            records.extend(page);
        }
    }
    Ok(())
}
