//! [`PartitionMapper`] chooses the target partition for keyless records copied from another topic.

use trimaran_api::rest::PartitionV2;
use trimaran_types::TopicName;

use super::ProduceRecord;
use crate::connection::Connection;
use crate::failure::Result;

/// Maps source partitions to those of the target topic. Fetches the partition count once, on first
/// use.
#[derive(Debug)]
pub(super) struct PartitionMapper<'a> {
    connection: &'a Connection,
    topic: &'a TopicName,
    partitions: Option<u32>,
}

impl<'a> PartitionMapper<'a> {
    pub(super) fn new(connection: &'a Connection, topic: &'a TopicName) -> Self {
        Self {
            connection,
            topic,
            partitions: None,
        }
    }

    /// Maps each record's source partition to one that the target topic has. Records from the same
    /// source partition stay together.
    pub(super) async fn map_partitions(&mut self, records: &mut [ProduceRecord]) -> Result {
        if !records.iter().any(ProduceRecord::has_partition) {
            return Ok(());
        }
        let partitions = match self.partitions {
            Some(partitions) => partitions,
            None => self.fetch_partition_count().await?,
        };
        self.partitions = Some(partitions);
        for record in records {
            record.wrap_partition(partitions);
        }
        Ok(())
    }

    async fn fetch_partition_count(&self) -> Result<u32> {
        let path = format!("topics/{}/partitions", self.topic);
        let partitions: Vec<PartitionV2> = self.connection.get(&path, &[]).await?;
        Ok(u32::try_from(partitions.len()).unwrap_or(u32::MAX))
    }
}
