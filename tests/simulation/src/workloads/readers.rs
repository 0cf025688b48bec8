//! Consumers without a group, which follow a topic through both front ends.

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use trimaran_types::{KafkaError, Offset};

use super::PARTITIONS;
use super::client::{Bound, CallError, CallResult, Client, Partition, Position, tolerate};
use super::topics::has_transactions;

/// The longest pause between two reads.
const PAUSE_MS: u64 = 4_000;

/// Reads all partitions of `topic`.
pub(super) async fn read(mut client: Client, topic: &'static str) -> Result<()> {
    let mut positions = Vec::new();
    for index in 0..PARTITIONS {
        let mut position = client.position(Partition::new(topic, index), Offset::ZERO);
        position.read_committed = has_transactions(topic) || client.one_in(2);
        positions.push(position);
    }
    while client.pause(PAUSE_MS).await {
        let index = client.rng.random_range(0..positions.len());
        let position = &mut positions[index];
        let result = tolerate(step(&mut client, position).await);
        result.with_context(|| format!("reading {} at {}", position.partition, position.next))?;
    }
    Ok(())
}

async fn step(client: &mut Client, position: &mut Position) -> CallResult<()> {
    if client.one_in(10) {
        client.list_offset(&position.partition, Bound::End).await?;
    }
    if client.one_in(40) {
        // Rewinding reaches closed segments, and batches that the cleaner has rewritten.
        let distance: i64 = client.rng.random_range(1..200);
        position.next = position.next.plus(-distance).max(Offset::ZERO);
        position.consumer = client.next_id();
    }
    let result = if client.one_in(2) {
        client.read(position).await
    } else {
        client.read_over_http(position).await
    };
    match result {
        Ok(_) => client.report_success(),
        // The read is in the history, and the checker decides whether a deletion explains it.
        Err(CallError::Kafka(KafkaError::OffsetOutOfRange)) => {
            position.next = client
                .list_offset(&position.partition, Bound::Start)
                .await?;
            position.consumer = client.next_id();
        }
        Err(error) => return Err(error),
    }
    Ok(())
}
