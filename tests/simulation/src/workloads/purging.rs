//! An application that deletes its input once its position is committed, as Kafka Streams does.

use anyhow::{Context as _, Result};

use super::administration::delete_before;
use super::client::{CallResult, Client, Partition, tolerate};
use super::producers::{Writer, new_batch};
use super::topics::{PURGED_TOPIC, random_partition};
use super::transactions::{Identity, Step, TransactionalProducer};

/// The application. Its name is also that of its group.
pub(super) const IDENTITY: Identity = Identity {
    name: PURGED_TOPIC,
    is_legacy: false,
};

/// The longest pause between two batches. A deletion must often fall between a cut and its upload.
const PAUSE_MS: u64 = 1_500;

/// Writes, consumes and deletes records until the workloads stop.
pub(super) async fn run(mut client: Client) -> Result<()> {
    let (mut writer, mut producer) = (Writer::default(), TransactionalProducer::new(IDENTITY));
    while client.pause(PAUSE_MS).await {
        let partition = random_partition(&mut client, PURGED_TOPIC);
        let result = consume_and_delete(&mut client, &mut producer, &partition).await;
        tolerate(result).with_context(|| format!("{producer:?}"))?;
        let batch = new_batch(&mut client, &partition);
        writer.write(&mut client, &partition, &[batch]).await?;
    }
    Ok(())
}

async fn consume_and_delete(
    client: &mut Client,
    producer: &mut TransactionalProducer,
    partition: &Partition,
) -> CallResult<()> {
    producer.prepare(client).await?;
    let committed = client.fetch_offset(IDENTITY.name, partition, false).await?;
    let mut position = client.position(partition.clone(), committed);
    if client.read(&mut position).await?.is_empty() {
        return Ok(());
    }
    let commit = Step::CommitOffset(partition.clone(), position.next);
    producer.execute(client, vec![commit]).await?;
    let committed = client.fetch_offset(IDENTITY.name, partition, false).await?;
    delete_before(client, partition, committed).await
}
