//! An HTTP consumer that polls and commits with tokens, through a [`Proxy`] that drops, delays and repeats.
//!
//! After a seek or a commit with an unknown outcome, the client cannot know what a later commit
//! covers. It then replaces the consumer.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use serde_json::json;
use trimaran_tests::history::{ObservedRecord, OffsetCommit, OffsetFetch, Outcome, Read};
use trimaran_types::{Offset, PartitionIndex};

use super::{PAUSE_MS, POLLS_PER_MEMBER};
use crate::workloads::PARTITIONS;
use crate::workloads::client::{CallError, CallResult, Client};
use crate::workloads::client::{Proxy, parse_records};
use crate::workloads::topics::INPUT_TOPIC;

/// The group's id.
pub(crate) const GROUP: &str = "http-group";
/// How long a consumer repeats a failed request.
const RETRY_LIMIT: Duration = Duration::from_secs(30);

struct Consumer {
    path: String,
    proxy: Proxy,
    token: String,
    /// The offsets that were delivered since the last commit, by partition.
    uncommitted: BTreeMap<u32, Range<i64>>,
}

/// Runs one consumer after another until the workloads stop.
pub(crate) async fn consume(mut client: Client) -> Result<()> {
    // A commit also stores the initial position of a partition that has delivered nothing.
    for index in 0..PARTITIONS {
        let outcome = Outcome::Unknown("the initial position".to_owned());
        record_commit(&client, index, 0, client.now(), outcome);
    }
    while client.pause(PAUSE_MS).await {
        let name = format!("consumer-{}", client.next_id());
        let mut consumer = Consumer {
            path: format!("/consumers/{GROUP}/instances/{name}"),
            proxy: Proxy::new(&client),
            token: "start".to_owned(),
            uncommitted: BTreeMap::new(),
        };
        match consumer.run(&mut client, &name).await {
            // The consumer has expired, or a rebalance has revoked the partition of a seek.
            Err(CallError::Http(response)) if matches!(response.status, 404 | 409) => {}
            Err(error) if error.is_retriable() => {}
            result => {
                result.with_context(|| format!("{}: {:?}", consumer.path, consumer.uncommitted))?
            }
        }
        // A consumer that is not deleted expires, so the result does not matter.
        if !client.one_in(3) {
            let _ = client.http("DELETE", &consumer.path, "", None).await;
        }
    }
    Ok(())
}

impl Consumer {
    async fn run(&mut self, client: &mut Client, name: &str) -> CallResult<()> {
        let timeout_ms: u32 = client.rng.random_range(8_000..=20_000);
        let settings = json!({
            "name": name,
            "format": "json",
            "auto.offset.reset": "earliest",
            "auto.commit.enable": false,
            "consumer.instance.timeout.ms": timeout_ms,
        });
        client
            .post(&format!("/consumers/{GROUP}"), &settings)
            .await?;
        let path = format!("{}/subscription", self.path);
        client
            .post(&path, &json!({ "topics": [INPUT_TOPIC] }))
            .await?;
        while client.pause(PAUSE_MS).await && !client.one_in(POLLS_PER_MEMBER) {
            // Each operation follows a pause, so that a failover can come between any two of them.
            match client.rng.random_range(0..10) {
                0..4 if !self.uncommitted.is_empty() => self.commit(client).await?,
                4 if !self.uncommitted.is_empty() => self.seek_back(client).await?,
                _ => self.poll(client).await?,
            }
        }
        Ok(())
    }

    /// Polls, and repeats a failed poll with the same token.
    async fn poll(&mut self, client: &mut Client) -> CallResult<()> {
        let path = format!(
            "{}/records?timeout=300&max_bytes=8192&token={}",
            self.path, self.token
        );
        let attempt = async |client: &mut Client| self.proxy.send(client, "GET", &path).await;
        let (response, token) = client.retry(RETRY_LIMIT, attempt).await?;
        self.token = token.ok_or_else(|| CallError::missing("Consumer-Token"))?;
        let mut partitions: BTreeMap<u32, Vec<ObservedRecord>> = BTreeMap::new();
        for (index, record) in parse_records(&response)? {
            partitions.entry(index).or_default().push(record);
        }
        for (index, records) in partitions {
            let (first, end) = (records[0].offset, records[records.len() - 1].offset.next());
            match self.uncommitted.get_mut(&index) {
                Some(range) if range.end == first.0 => range.end = end.0,
                _ => {
                    self.uncommitted.insert(index, first.0..end.0);
                }
            }
            client.record(Read {
                topic: INPUT_TOPIC.to_owned(),
                partition: PartitionIndex(index),
                // Any poll may follow a rebalance that has moved the position.
                consumer: client.next_id(),
                from: first,
                completed: client.now(),
                records,
                read_committed: false,
                group: Some(GROUP.to_owned()),
            });
        }
        Ok(())
    }

    /// Seeks back in one partition, but leaves at least one record uncommitted.
    async fn seek_back(&mut self, client: &mut Client) -> CallResult<()> {
        let Some((index, range)) = self.uncommitted.iter_mut().next() else {
            return Ok(());
        };
        range.end = client.rng.random_range(range.start + 1..=range.end);
        let copy = Outcome::Unknown(
            "a delayed copy of the last commit stores the new position".to_owned(),
        );
        record_commit(client, *index, range.end, client.now(), copy);
        let target = json!({ "topic": INPUT_TOPIC, "partition": index, "offset": range.end });
        let path = format!("{}/positions", self.path);
        client.post(&path, &json!({ "offsets": [target] })).await?;
        Ok(())
    }

    /// Commits all delivered records, and then reads the group's offsets.
    async fn commit(&mut self, client: &mut Client) -> CallResult<()> {
        let (path, invoked) = (format!("{}/offsets", self.path), client.now());
        let with_token = format!("{path}?token={}", self.token);
        let attempt =
            async |client: &mut Client| self.proxy.send(client, "POST", &with_token).await;
        let result = client.retry(RETRY_LIMIT, attempt).await;
        // An error says nothing about the other copies of the request.
        let outcome = result.as_ref().map_or_else(
            |error| Outcome::Unknown(error.to_string()),
            |_| Outcome::Acked,
        );
        for (index, range) in std::mem::take(&mut self.uncommitted) {
            // A failover may have moved the position back to the end of an earlier poll.
            for offset in range.clone().filter(|_| result.is_err()) {
                record_commit(client, index, offset, invoked, outcome.clone());
            }
            record_commit(client, index, range.end, invoked, outcome.clone());
        }
        match result {
            Ok(_) => client.report_success(),
            // A rebalance revoked some of the records, and the group delivers them again.
            Err(CallError::Http(response)) if response.status == 409 => {}
            Err(error) => return Err(error),
        }
        fetch_offsets(client, &path).await
    }
}

fn record_commit(client: &Client, index: u32, offset: i64, invoked: Duration, outcome: Outcome) {
    client.record(OffsetCommit {
        group: GROUP.to_owned(),
        topic: INPUT_TOPIC.to_owned(),
        partition: PartitionIndex(index),
        offset: Offset(offset),
        invoked,
        completed: client.now(),
        // The commit also succeeds if a rebalance has revoked the partition and its new owner has
        // committed the delivered records, or more.
        at_least: outcome == Outcome::Acked,
        outcome,
        ..OffsetCommit::default()
    });
}

async fn fetch_offsets(client: &mut Client, path: &str) -> CallResult<()> {
    let invoked = client.now();
    let attempt = async |client: &mut Client| client.get(path).await;
    let body = client.retry(RETRY_LIMIT, attempt).await?;
    let entries = body["offsets"].as_array();
    let entries = entries.ok_or_else(|| CallError::missing("offsets"))?;
    for index in 0..PARTITIONS {
        let entry = entries.iter().find(|entry| entry["partition"] == index);
        let offset = entry.and_then(|entry| entry["offset"].as_i64());
        client.record(OffsetFetch {
            group: GROUP.to_owned(),
            topic: INPUT_TOPIC.to_owned(),
            partition: PartitionIndex(index),
            offset: offset.filter(|offset| *offset >= 0).map(Offset),
            invoked,
            completed: client.now(),
            ..OffsetFetch::default()
        });
    }
    Ok(())
}
