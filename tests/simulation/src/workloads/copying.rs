//! Copies the input topic exactly once: each transaction writes the copies and commits the offset.

use std::time::Duration;

use anyhow::{Context as _, Result};
use trimaran_tests::history::CopySource;
use trimaran_types::Offset;

use super::client::{CallResult, Client, Partition, tolerate};
use super::producers::BATCH_RECORDS_MAX;
use super::topics::{INPUT_TOPIC, random_partition};
use super::transactions::{Identity, Step, TransactionalProducer};

/// The copier with KIP-890. Its name is also that of its group and its output topic.
pub(super) const CURRENT: Identity = Identity {
    name: "copy",
    is_legacy: false,
};

/// The copier without KIP-890.
pub(super) const LEGACY: Identity = Identity {
    name: "legacy-copy",
    is_legacy: true,
};

/// The longest pause between two transactions.
const PAUSE_MS: u64 = 5_000;

/// Copies records until the workloads stop.
pub(super) async fn copy(mut client: Client, identity: Identity) -> Result<()> {
    let mut producer = TransactionalProducer::new(identity);
    while client.pause(PAUSE_MS).await {
        let result = copy_once(&mut client, &mut producer, identity.name).await;
        tolerate(result).with_context(|| format!("{producer:?}"))?;
    }
    Ok(())
}

/// Returns the group's offset as soon as the input partition has a leader.
pub(super) async fn await_position(mut client: Client, index: u32) -> Offset {
    let input = Partition::new(INPUT_TOPIC, index);
    loop {
        // A running consumer has found its coordinator long before the topic appears.
        let has_leader = client.leader(&input).await.is_ok();
        match client.fetch_offset(CURRENT.name, &input, false).await {
            Ok(offset) if has_leader => return offset,
            _ => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

async fn copy_once(
    client: &mut Client,
    producer: &mut TransactionalProducer,
    name: &'static str,
) -> CallResult<()> {
    producer.prepare(client).await?;
    // Every transaction starts from the group's offset, so an outcome that the offset contradicts
    // shows as a missing or duplicate copy.
    let input = random_partition(client, INPUT_TOPIC);
    let committed = client.fetch_offset(name, &input, false).await?;
    let mut position = client.position(input.clone(), committed);
    let mut originals = client.read(&mut position).await?;
    originals.truncate(2 * BATCH_RECORDS_MAX);
    let Some(next) = originals.last().map(|last| last.offset.next()) else {
        return Ok(());
    };
    let mut steps = Vec::new();
    for originals in originals.chunks(BATCH_RECORDS_MAX) {
        let output = random_partition(client, name);
        let mut copies = client.new_records(&output, originals.len());
        for (copy, original) in copies.iter_mut().zip(originals) {
            copy.source = Some(CopySource {
                group: name.to_owned(),
                topic: input.topic.clone(),
                partition: input.index,
                offset: original.offset,
            });
        }
        steps.push(Step::Produce(output, copies));
    }
    steps.push(Step::CommitOffset(input, next));
    producer.execute(client, steps).await
}
