//! [`NumberedClient`]: writes and reads records whose keys identify them on any disk.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_types::{Offset, Timestamp};

use super::client::{Bound, Client, Partition, REQUEST_TIMEOUT, base_offset, produce_request};
use super::{Workloads, administration};

/// The number of a record, which is its key in decimal digits.
pub(crate) type RecordId = u32;

const SCAN_BYTES: i32 = 1024 * 1024;
/// How many fetches in a row may end before the bucket has delivered their records.
const EMPTY_FETCHES_MAX: u32 = 5;

/// A client of a topic's first partition. It never retries, so no record is stored twice.
pub(crate) struct NumberedClient {
    client: Client,
    partition: Partition,
}

impl NumberedClient {
    pub(crate) fn new(workloads: &Workloads, topic: &str) -> Self {
        Self {
            client: Client::new(&workloads.shared, None),
            partition: Partition::new(topic, 0),
        }
    }

    /// Appends one record with `acks=all`, and returns its offset.
    pub(crate) async fn write(&mut self, id: RecordId, timestamp: Timestamp) -> Result<Offset> {
        let (client, partition) = (&mut self.client, &self.partition);
        let (key, value) = (
            id.to_string(),
            "x".repeat(client.rng.random_range(100..500)),
        );
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder.push(timestamp, Some(key.as_bytes()), Some(value.as_bytes()), &[])?;
        let batch = builder.build().context("a batch needs a record")?;
        let request = produce_request(partition, batch.into_bytes());
        let leader = client.leader(partition).await?;
        let response = client.call(&leader.address, 12, request, REQUEST_TIMEOUT);
        let offset = response.await.and_then(|it| base_offset(&it, partition));
        Ok(offset.inspect_err(|_| client.invalidate(&partition.topic))?)
    }

    /// Reads the leader's log from its start to its high watermark.
    pub(crate) async fn read_all(&mut self) -> Result<BTreeMap<Offset, RecordId>> {
        let (client, partition) = (&mut self.client, &self.partition);
        let start = client.list_offset(partition, Bound::Start).await?;
        let end = client.list_offset(partition, Bound::End).await?;
        let mut position = client.position(partition.clone(), start);
        let (mut records, mut empty_fetches) = (BTreeMap::new(), 0);
        while position.next < end {
            let (leader, from) = (client.leader(partition).await?, position.next);
            let fetched = client.fetch(&leader, &mut position, SCAN_BYTES).await;
            let fetched = fetched.with_context(|| format!("a fetch at offset {from} failed"))?;
            records.extend(fetched.iter().filter_map(|it| Some((it.offset, it.key?))));
            empty_fetches = if position.next > from {
                0
            } else {
                empty_fetches + 1
            };
            ensure!(
                empty_fetches < EMPTY_FETCHES_MAX,
                "fetches at offset {from} return nothing, although the log ends at {end}"
            );
        }
        Ok(records)
    }

    /// Sends DeleteRecords.
    pub(crate) async fn delete_before(&mut self, offset: Offset) -> Result<()> {
        Ok(administration::delete_before(&mut self.client, &self.partition, offset).await?)
    }
}
