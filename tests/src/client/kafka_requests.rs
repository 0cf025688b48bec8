//! Simple produce, fetch and metadata requests on a [`KafkaConnection`].

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, MetadataRequest, ProduceRequest};
use kafka_protocol::protocol::StrBytes;
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType};
use trimaran_types::Timestamp;

use super::KafkaConnection;

impl KafkaConnection {
    /// Appends one record to partition 0 of `topic`, and returns the throttle time in milliseconds.
    pub async fn produce(&mut self, topic: &str, value: &[u8]) -> Result<i32> {
        let now_ms = std::time::UNIX_EPOCH.elapsed()?.as_millis();
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder.push(Timestamp(now_ms.try_into()?), None, Some(value), &[])?;
        let records = builder.build().context("no records")?.into_bytes();
        let partition = PartitionProduceData::default().with_records(Some(records));
        let topic = TopicProduceData::default()
            .with_name(StrBytes::from_string(topic.to_owned()).into())
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_transactional_id(None)
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![topic]);
        let response = self.call(9, &request).await?;
        let topic = response.responses.first().context("no topic")?;
        let partition = topic.partition_responses.first().context("no partition")?;
        let code = partition.error_code;
        ensure!(code == 0, "producing failed with error {code}");
        Ok(response.throttle_time_ms)
    }

    /// Fetches at most one batch from partition 0 of `topic`, and returns it with the throttle time in
    /// milliseconds.
    pub async fn fetch_batch(
        &mut self,
        topic: &str,
        offset: i64,
    ) -> Result<(Option<RecordBatch>, i32)> {
        // A fetch returns its first batch whatever the limit, and no other.
        let partition = FetchPartition::default()
            .with_fetch_offset(offset)
            .with_partition_max_bytes(1);
        let topic = FetchTopic::default()
            .with_topic(StrBytes::from_string(topic.to_owned()).into())
            .with_partitions(vec![partition]);
        let request = FetchRequest::default().with_topics(vec![topic]);
        let response = self.call(11, &request).await?;
        ensure!(response.error_code == 0, "{response:?}");
        let mut batch = None;
        for partition in response.responses.into_iter().flat_map(|it| it.partitions) {
            ensure!(partition.error_code == 0, "{partition:?}");
            let records = partition.records.filter(|records| !records.is_empty());
            batch = records.map(RecordBatch::parse).transpose()?;
        }
        Ok((batch, response.throttle_time_ms))
    }

    /// Returns the address of each broker in the metadata, by id.
    ///
    /// # Errors
    /// Fails if the leader of a partition is not among these brokers.
    pub async fn broker_addresses(&mut self) -> Result<BTreeMap<i32, String>> {
        let request = MetadataRequest::default().with_topics(None);
        let metadata = self.call(9, &request).await?;
        let addresses: BTreeMap<i32, String> = (metadata.brokers.iter())
            .map(|it| (it.node_id.0, format!("{}:{}", it.host.as_str(), it.port)))
            .collect();
        for partition in metadata.topics.iter().flat_map(|topic| &topic.partitions) {
            ensure!(
                partition.error_code == 0 && addresses.contains_key(&partition.leader_id.0),
                "{partition:?} has no leader among {addresses:?}"
            );
        }
        Ok(addresses)
    }
}
