//! [`GroupConsumer`]: an HTTP consumer group member that sends each request to any broker.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Rest;

/// A record returned to a group consumer.
#[derive(Debug, Clone, Deserialize)]
pub struct GroupRecord {
    /// The partition index.
    pub partition: u32,
    /// The record's offset.
    pub offset: i64,
    /// The record's value.
    pub value: Value,
}

/// A consumer of one topic with manual commits.
#[derive(Debug)]
pub struct GroupConsumer {
    rest: Rest,
    topic: String,
    path: String,
    reads: u64,
}

impl GroupConsumer {
    /// Creates an unsubscribed consumer that expires after being idle for `session`.
    pub async fn create(
        rest: &Rest,
        group: &str,
        topic: &str,
        name: &str,
        session: Duration,
    ) -> Result<Self> {
        let body = json!({
            "name": name, "format": "json", "auto.offset.reset": "earliest", "auto.commit.enable": false,
            "consumer.instance.timeout.ms": u64::try_from(session.as_millis())?,
        });
        let created = rest.post(&format!("/consumers/{group}"), &body).await?;
        created.success::<Value>()?;
        Ok(Self {
            rest: rest.clone(),
            topic: topic.to_owned(),
            path: format!("/consumers/{group}/instances/{name}"),
            reads: 0,
        })
    }

    /// Subscribes to the topic.
    pub async fn subscribe(&self) -> Result<()> {
        let topics = json!({ "topics": [self.topic] });
        let path = format!("{}/subscription", self.path);
        let joined = self.rest.post(&path, &topics).await?;
        ensure!(joined.status == 204, "{joined}");
        Ok(())
    }

    /// Returns the next records, or none after `wait`. Retrying is safe, because reads are numbered
    /// and a lost response loses no records.
    pub async fn read(&mut self, wait: Duration) -> Result<Vec<GroupRecord>> {
        let (path, wait, number) = (&self.path, wait.as_millis(), self.reads + 1);
        let path = format!("{path}/records?timeout={wait}&read={number}");
        let records = self.rest.get(&path).await?.success()?;
        self.reads = number;
        Ok(records)
    }

    /// Commits the next offset to read of each partition.
    ///
    /// # Errors
    /// Fails if the request fails or a partition is now assigned to another member.
    pub async fn commit(&self, next_offsets: impl IntoIterator<Item = (u32, i64)>) -> Result<()> {
        let topic = &self.topic;
        let offsets: Vec<Value> = next_offsets
            .into_iter()
            .map(|(partition, offset)| {
                json!({ "topic": topic, "partition": partition, "offset": offset })
            })
            .collect();
        let body = json!({ "partitions": offsets });
        let path = format!("{}/offsets", self.path);
        let committed = self.rest.post(&path, &body).await?;
        ensure!(committed.status == 204, "{committed}");
        Ok(())
    }

    /// Returns the number of partitions assigned to this consumer.
    pub async fn partitions(&self) -> Result<usize> {
        let response: Value = self
            .rest
            .get(&format!("{}/assignments", self.path))
            .await?
            .success()?;
        Ok(response["partitions"].as_array().map_or(0, Vec::len))
    }

    /// Leaves the group, which reassigns the partitions immediately.
    pub async fn leave(&self) -> Result<()> {
        let left = self.rest.delete(&self.path).await?;
        ensure!(left.status == 204, "{left}");
        Ok(())
    }
}
