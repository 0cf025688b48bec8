//! [`GroupMember`]: this process as a member of a consumer group, over HTTP.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::{
    CommitBody, ConsumerOffset, ConsumerPartitions, CreateConsumerBody, CreatedConsumer,
    FetchedRecord, SubscriptionBody,
};
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicName};

use crate::connection::{Connection, segment};
use crate::failure::Result;
use crate::partition_reader::{BINARY, ReadRecord, decode};

/// A member that reads its share of a topic, and commits when it is told to.
#[derive(Debug)]
pub(crate) struct GroupMember<'a> {
    connection: &'a Connection,
    topic: &'a TopicName,
    /// Its path.
    path: String,
    /// Reads that were answered.
    reads: u64,
}

impl<'a> GroupMember<'a> {
    /// Joins. Where nobody has committed, it begins at `reset`: `earliest` or `latest`. The group takes it
    /// for dead when it does not read for `session`.
    pub(crate) async fn join(
        connection: &'a Connection,
        group: &str,
        topic: &'a TopicName,
        reset: &str,
        isolation: Isolation,
        session: Duration,
    ) -> Result<Self> {
        let body = CreateConsumerBody {
            format: Some("binary".to_owned()),
            offset_reset: Some(reset.to_owned()),
            auto_commit: Some("false".to_owned()),
            instance_timeout_ms: i64::try_from(session.as_millis()).ok(),
            isolation_level: Some(isolation.as_str().to_owned()),
            ..CreateConsumerBody::default()
        };
        let path = format!("consumers/{}", segment(group));
        let created: CreatedConsumer = connection.change(Method::POST, &path, Some(&body)).await?;
        let member = Self {
            connection,
            topic,
            path: format!("{path}/instances/{}", segment(&created.instance_id)),
            reads: 0,
        };
        let subscription = SubscriptionBody {
            topics: Some(vec![topic.clone()]),
            topic_pattern: None,
        };
        let subscribe = format!("{}/subscription", member.path);
        connection
            .repeat::<_, ()>(Method::POST, &subscribe, &subscription)
            .await?;
        Ok(member)
    }

    /// The next records; none when none come within `wait`.
    pub(crate) async fn read(&mut self, wait: Duration) -> Result<Vec<ReadRecord>> {
        let path = format!("{}/records", self.path);
        // By its number, a read whose answer was lost is known when it is tried again.
        let number = self.reads + 1;
        let query = [
            ("timeout", wait.as_millis().to_string()),
            ("read", number.to_string()),
        ];
        let read = self.connection.read(&path, &query, wait, Some(BINARY));
        let records: Vec<FetchedRecord> = read.await?;
        self.reads = number;
        records.into_iter().map(decode).collect()
    }

    /// Commits how far each partition was dealt with: its next offset.
    pub(crate) async fn commit(&self, next: BTreeMap<PartitionIndex, Offset>) -> Result {
        let offsets = next.into_iter().map(|(partition, offset)| ConsumerOffset {
            topic: self.topic.clone(),
            partition,
            offset,
            metadata: String::new(),
        });
        let body = CommitBody {
            offsets: None,
            partitions: Some(offsets.collect()),
        };
        let path = format!("{}/offsets", self.path);
        self.connection.repeat(Method::POST, &path, &body).await
    }

    /// Commits the positions, which may lie beyond transaction markers that follow the last committed record.
    pub(crate) async fn commit_all(&self) -> Result {
        let path = format!("{}/offsets", self.path);
        let body = CommitBody::default();
        match self.connection.repeat(Method::POST, &path, &body).await {
            Ok(serde::de::IgnoredAny) => Ok(()),
            // A partition was revoked. Its records are committed already, and its next owner skips the markers.
            Err(failure) if failure.is_kafka(KafkaError::IllegalGeneration) => Ok(()),
            Err(failure) => Err(failure),
        }
    }

    /// How many partitions it has.
    pub(crate) async fn partition_count(&self) -> Result<usize> {
        let path = format!("{}/assignments", self.path);
        let held: ConsumerPartitions = self.connection.get(&path, &[]).await?;
        Ok(held.partitions.len())
    }

    /// Leaves: others get its partitions at once, not when the group misses it.
    pub(crate) async fn leave(self) -> Result {
        self.connection
            .change::<(), ()>(Method::DELETE, &self.path, None)
            .await
    }
}

/// Behind the last of these records, by partition.
pub(crate) fn ends(records: &[ReadRecord]) -> BTreeMap<PartitionIndex, Offset> {
    let ends = records
        .iter()
        .map(|record| (record.partition, record.offset.next()));
    ends.collect()
}
