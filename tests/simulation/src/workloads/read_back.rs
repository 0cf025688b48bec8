//! The final phase, which records the state of everything that the workloads wrote.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result};
use trimaran_tests::history::{DrainedQueue, FinalRead, ObservedRecord};
use trimaran_types::{KafkaError, Offset};

use super::client::{Bound, CallError, CallResult, Client, Partition, Replica, tolerate};
use super::topics::{self, COMPACTED_TOPIC, DEAD_LETTER_TOPIC, INPUT_TOPIC, SHRINKING_TOPICS};
use super::transactions::TransactionalProducer;
use super::{
    GroupOffsets, PARTITIONS, Workload, administration, compaction, copying, groups, native,
    purging, queues, schemas, undelete,
};

/// How long anything may stay unavailable after the faults have healed.
const LIMIT: Duration = Duration::from_secs(300);
/// How long a partition may wait for the markers of transactions that have been decided.
const MARKER_LIMIT: Duration = Duration::from_secs(60);
const SCAN_BYTES: i32 = 1024 * 1024;
/// How many fetches in a row may end before a healthy store has delivered their records.
const EMPTY_REMOTE_FETCHES_MAX: u32 = 5;

/// Ends all transactions, and then reads all partitions, offsets, schemas and topics, and drains
/// the queue.
pub(super) async fn read_all(client: &mut Client) -> Result<()> {
    let plan = client.shared.plan.clone();
    for (workload, identity) in [
        (Workload::Transactions, copying::CURRENT),
        (Workload::LegacyTransactions, copying::LEGACY),
        (Workload::Compaction, compaction::IDENTITY),
        (Workload::Undelete, undelete::IDENTITY),
        (Workload::Purging, purging::IDENTITY),
    ] {
        if plan.enabled.contains(&workload) {
            let mut producer = TransactionalProducer::new(identity);
            let attempt = async |client: &mut Client| producer.prepare(client).await;
            let result = client.retry(LIMIT, attempt).await;
            result.with_context(|| format!("cannot fence the producer {}", identity.name))?;
        }
    }
    let restored = client
        .retry(LIMIT, undelete::restore)
        .await
        .context("cannot restore the deleted topic")?;
    let mut topics = topics::enabled(&plan);
    topics.extend(restored.then_some(undelete::TOPIC));
    read_topics(client, topics).await?;
    read_offsets(client).await?;
    native::cursors::catch_up(client).await?;
    if plan.enabled.contains(&Workload::Schemas) {
        let attempt = async |client: &mut Client| schemas::read_back(client).await;
        let result = client.retry(LIMIT, attempt).await;
        result.context("cannot read the schemas back")?;
    }
    if plan.enabled.contains(&Workload::Administration) {
        let attempt = async |client: &mut Client| administration::read_back(client).await;
        let result = client.retry(LIMIT, attempt).await;
        result.context("cannot read the administrator's topics back")?;
    }
    if plan.enabled.contains(&Workload::Queues) {
        let result = Box::pin(drain_queue(client)).await;
        result.context("cannot drain the queue")?;
    }
    Ok(())
}

/// Finishes all records of the queue, and then reads its dead letters.
async fn drain_queue(client: &mut Client) -> Result<()> {
    topics::ensure_exists(client, DEAD_LETTER_TOPIC).await?;
    queues::drain(client).await?;
    let mut dead_letters = Vec::new();
    for partition in (0..PARTITIONS).map(|index| Partition::new(DEAD_LETTER_TOPIC, index)) {
        let attempt = async |client: &mut Client| read_replicas(client, &partition).await;
        let at_leader = client.retry(LIMIT, attempt).await?.swap_remove(0);
        dead_letters.extend(at_leader.records.iter().filter_map(|it| it.value));
    }
    client.record(DrainedQueue {
        group: queues::GROUP.to_owned(),
        topic: INPUT_TOPIC.to_owned(),
        dead_letters,
    });
    Ok(())
}

/// Reads every partition of `topics` from all in-sync replicas.
pub(super) async fn read_topics(client: &mut Client, topics: Vec<&str>) -> Result<()> {
    for topic in topics {
        for partition in (0..PARTITIONS).map(|index| Partition::new(topic, index)) {
            let result = read_partition(client, &partition).await;
            result.with_context(|| format!("cannot read {partition} back"))?;
        }
    }
    Ok(())
}

/// Reads the offsets of the groups of all enabled workloads.
pub(super) async fn read_offsets(client: &mut Client) -> Result<GroupOffsets> {
    let mut offsets = GroupOffsets::new();
    for (workload, group) in [
        (Workload::ClassicGroup, groups::classic::GROUP),
        (Workload::ConsumerGroup, groups::consumer::GROUP),
        (Workload::HttpConsumers, groups::http::GROUP),
        (Workload::Transactions, copying::CURRENT.name),
        (Workload::LegacyTransactions, copying::LEGACY.name),
        (Workload::HttpWorkers, native::workers::NAME),
        (Workload::LeasedWorkers, groups::leased::GROUP),
    ] {
        if !client.shared.plan.enabled.contains(&workload) {
            continue;
        }
        for partition in (0..PARTITIONS).map(|index| Partition::new(INPUT_TOPIC, index)) {
            let attempt =
                async |client: &mut Client| client.fetch_offset(group, &partition, true).await;
            let result = client.retry(LIMIT, attempt).await;
            let offset =
                result.with_context(|| format!("cannot read the offsets of {group} back"))?;
            offsets.insert((group, partition.index), offset);
        }
    }
    Ok(offsets)
}

async fn read_partition(client: &mut Client, partition: &Partition) -> CallResult<()> {
    let await_markers = async |client: &mut Client| -> CallResult<()> {
        let end = client.list_offset(partition, Bound::End).await?;
        if client.list_offset(partition, Bound::StableEnd).await? < end {
            return Err(CallError::Unavailable("a transaction is open".to_owned()));
        }
        Ok(())
    };
    // The checker reports a transaction that is still open after the limit.
    tolerate(client.retry(MARKER_LIMIT, await_markers).await)?;
    let attempt = async |client: &mut Client| read_replicas(client, partition).await;
    for read in client.retry(LIMIT, attempt).await? {
        client.record(read);
    }
    Ok(())
}

/// Makes one attempt to read the same range from every in-sync replica.
async fn read_replicas(client: &mut Client, partition: &Partition) -> CallResult<Vec<FinalRead>> {
    client.invalidate(&partition.topic);
    let start = client.list_offset(partition, Bound::Start).await?;
    let end = client.list_offset(partition, Bound::End).await?;
    let stable_end = client
        .list_offset(partition, Bound::StableEnd)
        .await?
        .min(end);
    let mut replicas = client.in_sync_replicas(partition).await?;
    let is_tiered = client.shared.plan.is_tiered && partition.topic != COMPACTED_TOPIC;
    if is_tiered || SHRINKING_TOPICS.contains(&partition.topic.as_str()) {
        // Only the leader is sure to have the range. Each replica applies retention by itself, a
        // failed deletion may have reached only some replicas, and followers do not read the bucket.
        replicas.truncate(1);
    }
    let mut reads = Vec::new();
    for replica in replicas {
        let records = scan(client, &replica, partition, start..stable_end).await?;
        // A scan that overlaps a cleaning can see a value but miss its tombstone.
        if partition.topic == COMPACTED_TOPIC
            && records != scan(client, &replica, partition, start..stable_end).await?
        {
            return Err(CallError::Unavailable("two scans differ".to_owned()));
        }
        reads.push(FinalRead {
            topic: partition.topic.clone(),
            partition: partition.index,
            through: replica.address,
            start,
            end,
            stable_end: Some(stable_end),
            completed: client.now(),
            records,
        });
    }
    Ok(reads)
}

async fn scan(
    client: &mut Client,
    replica: &Replica,
    partition: &Partition,
    range: Range<Offset>,
) -> CallResult<Vec<ObservedRecord>> {
    let mut position = client.position(partition.clone(), range.start);
    let (mut records, mut empty_fetches) = (Vec::new(), 0);
    let empty_fetches_max = u32::from(client.shared.plan.is_tiered) * EMPTY_REMOTE_FETCHES_MAX;
    while position.next < range.end {
        let from = position.next;
        match client.fetch(replica, &mut position, SCAN_BYTES).await {
            // Retention may have moved the log start offset, which the next attempt reads again.
            Err(CallError::Kafka(KafkaError::OffsetOutOfRange)) => {}
            result => records.extend(result?),
        }
        empty_fetches = if position.next == from {
            empty_fetches + 1
        } else {
            0
        };
        if empty_fetches > empty_fetches_max {
            let (address, end) = (&replica.address, range.end);
            let cause = format!("{address} serves nothing at {from}, although the end is {end}");
            return Err(CallError::Unavailable(cause));
        }
    }
    records.retain(|record| record.offset < range.end);
    Ok(records)
}
