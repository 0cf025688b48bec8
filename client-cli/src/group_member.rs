//! [`GroupMember`]: this process as a member of a consumer group, over HTTP.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::{
    CommitBody, CommittedOffsets, ConsumerOffset, ConsumerPartitions, CreateConsumerBody,
    CreatedConsumer, FetchedRecord, SubscriptionBody,
};
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicName};

use crate::connection::{Connection, escape_segment};
use crate::failure::Result;
use crate::partition_reader::{BINARY, ReadRecord, decode};

/// A group member that reads its assigned partitions of a topic and commits manually.
#[derive(Debug, Clone)]
pub(crate) struct GroupMember<'a> {
    connection: &'a Connection,
    topic: &'a TopicName,
    /// The URL path of the consumer instance.
    path: String,
    /// The number of completed reads.
    reads: u64,
}

impl<'a> GroupMember<'a> {
    /// Joins the group. Partitions without a committed offset start at `reset` (`earliest` or
    /// `latest`). The member expires if it does not read for `session`.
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
        let path = format!("consumers/{}", escape_segment(group));
        let created: CreatedConsumer = connection
            .send_mutation(Method::POST, &path, Some(&body))
            .await?;
        let member = Self {
            connection,
            topic,
            path: format!("{path}/instances/{}", escape_segment(&created.instance_id)),
            reads: 0,
        };
        let subscription = SubscriptionBody {
            topics: Some(vec![topic.clone()]),
            topic_pattern: None,
        };
        let subscribe = format!("{}/subscription", member.path);
        connection
            .send_idempotent::<_, ()>(Method::POST, &subscribe, &subscription)
            .await?;
        Ok(member)
    }

    /// Returns the next records, or none if none arrive within `wait`.
    pub(crate) async fn read(&mut self, wait: Duration) -> Result<Vec<ReadRecord>> {
        let path = format!("{}/records", self.path);
        // The sequence number lets the broker recognise a retry of a read whose response was lost.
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

    /// Commits the offset of the next record to read in each partition.
    pub(crate) async fn commit(&self, next_offsets: BTreeMap<PartitionIndex, Offset>) -> Result {
        self.commit_with_metadata(next_offsets, |_| String::new())
            .await
    }

    /// Like [`Self::commit`], and stores each partition's `metadata` with its offset.
    pub(crate) async fn commit_with_metadata(
        &self,
        next_offsets: BTreeMap<PartitionIndex, Offset>,
        metadata: impl Fn(PartitionIndex) -> String,
    ) -> Result {
        let offsets = next_offsets
            .into_iter()
            .map(|(partition, offset)| ConsumerOffset {
                topic: self.topic.clone(),
                partition,
                offset,
                metadata: metadata(partition),
            });
        let body = CommitBody {
            offsets: None,
            partitions: Some(offsets.collect()),
        };
        let path = format!("{}/offsets", self.path);
        self.connection
            .send_idempotent(Method::POST, &path, &body)
            .await
    }

    /// Commits the member's position in each partition. A position can be ahead of the last committed
    /// offset, because it also skips trailing transaction markers.
    pub(crate) async fn commit_all(&self) -> Result {
        let path = format!("{}/offsets", self.path);
        let body = CommitBody::default();
        match self
            .connection
            .send_idempotent(Method::POST, &path, &body)
            .await
        {
            Ok(serde::de::IgnoredAny) => Ok(()),
            // A partition was revoked. Its records are committed already, and its next owner skips the markers.
            Err(failure) if failure.has_kafka_error(KafkaError::IllegalGeneration) => Ok(()),
            Err(failure) => Err(failure),
        }
    }

    /// Returns the assigned partitions.
    pub(crate) async fn partitions(&self) -> Result<Vec<PartitionIndex>> {
        let path = format!("{}/assignments", self.path);
        let assignment: ConsumerPartitions = self.connection.get(&path, &[]).await?;
        Ok(assignment
            .partitions
            .iter()
            .map(|entry| entry.partition)
            .collect())
    }

    /// Returns the offsets that the group has committed in the topic.
    pub(crate) async fn committed(&self) -> Result<BTreeMap<PartitionIndex, ConsumerOffset>> {
        let path = format!("{}/offsets", self.path);
        let committed: CommittedOffsets = self.connection.get(&path, &[]).await?;
        let offsets = committed.offsets.into_iter();
        let offsets =
            offsets.filter(|entry| entry.topic == *self.topic && entry.offset >= Offset::ZERO);
        Ok(offsets.map(|entry| (entry.partition, entry)).collect())
    }

    /// Leaves the group, so that its partitions are reassigned without waiting for the session
    /// timeout.
    pub(crate) async fn leave(self) -> Result {
        self.connection
            .send_mutation::<(), ()>(Method::DELETE, &self.path, None)
            .await
    }
}

/// Returns the offset after the last of these records in each partition.
pub(crate) fn end_offsets(records: &[ReadRecord]) -> BTreeMap<PartitionIndex, Offset> {
    let end_offsets = records
        .iter()
        .map(|record| (record.partition, record.offset.next()));
    end_offsets.collect()
}
