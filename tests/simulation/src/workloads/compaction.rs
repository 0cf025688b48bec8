//! Producers that overwrite and delete keys of a compacted topic.

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use trimaran_tests::history::Attempt;

use super::PARTITIONS;
use super::client::{CallResult, Client, Partition, tolerate};
use super::producers::{Writer, new_batch};
use super::topics::{COMPACTED_TOPIC, random_partition};
use super::transactions::{Identity, Step, TransactionalProducer};

/// The transactional producer.
pub(super) const IDENTITY: Identity = Identity {
    name: "compaction",
    is_legacy: false,
};

/// The number of keys in use in each partition at any time.
const ACTIVE_KEYS: u32 = 6;

/// The interval at which one key of each partition is retired and a new one is introduced. A replica
/// that misses a retired key's tombstone stays wrong, because no later record replaces the value.
const KEY_INTERVAL_SECS: u64 = 15;

/// Writes values and tombstones without transactions.
pub(super) async fn write(mut client: Client) -> Result<()> {
    let mut writer = Writer::default();
    while client.pause(3_000).await {
        let (partition, batch) = keyed_batch(&mut client);
        writer.write(&mut client, &partition, &[batch]).await?;
    }
    Ok(())
}

/// Writes values and tombstones in transactions, so that the cleaner also removes aborted records
/// and markers.
pub(super) async fn write_transactions(mut client: Client) -> Result<()> {
    let mut producer = TransactionalProducer::new(IDENTITY);
    while client.pause(10_000).await {
        let result = write_transaction(&mut client, &mut producer).await;
        tolerate(result).with_context(|| format!("{producer:?}"))?;
    }
    Ok(())
}

async fn write_transaction(
    client: &mut Client,
    producer: &mut TransactionalProducer,
) -> CallResult<()> {
    producer.prepare(client).await?;
    let batches = [keyed_batch(client), keyed_batch(client)];
    let steps = batches.map(|(partition, records)| Step::Produce(partition, records));
    producer.execute(client, steps.into()).await
}

fn keyed_batch(client: &mut Client) -> (Partition, Vec<Attempt>) {
    let partition = random_partition(client, COMPACTED_TOPIC);
    let retired = u32::try_from(client.now().as_secs() / KEY_INTERVAL_SECS).unwrap_or_default();
    let mut batch = new_batch(client, &partition);
    for record in &mut batch {
        let rank = retired + client.rng.random_range(0..ACTIVE_KEYS);
        record.key = Some(rank * PARTITIONS + partition.index.0);
        record.tombstone = client.one_in(3);
    }
    (partition, batch)
}
