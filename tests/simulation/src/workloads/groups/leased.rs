//! A worker of `/v1/groups`, behind a [`Proxy`] that drops, delays and repeats its requests.
//!
//! The history gets a read only for the records that the worker finishes. So the checker fails if the group passes
//! records that were released, abandoned or lost in a response.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use serde_json::{Value, json};
use trimaran_tests::client::JsonResponse;
use trimaran_tests::history::{ObservedRecord, OffsetCommit, OffsetFetch, Outcome, Read};
use trimaran_types::{Offset, PartitionIndex};

use super::{PAUSE_MS, POLLS_PER_MEMBER};
use crate::workloads::PARTITIONS;
use crate::workloads::client::{CallError, CallResult, Client, Proxy, parse_records};
use crate::workloads::topics::INPUT_TOPIC;

/// The group's id.
pub(crate) const GROUP: &str = "leased-group";
/// How long a worker repeats a failed request.
const RETRY_LIMIT: Duration = Duration::from_secs(30);

/// A response to `receive`.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) receipt: String,
    pub(crate) records: Vec<(u32, ObservedRecord)>,
}

impl Delivery {
    pub(crate) fn parse(mut response: JsonResponse) -> CallResult<Self> {
        let receipt = response.body["receipt"]
            .as_str()
            .ok_or_else(|| CallError::missing("receipt"))?
            .to_owned();
        response.body = response.body["records"].take();
        Ok(Self {
            receipt,
            records: parse_records(&response)?,
        })
    }
}

/// Returns whether an error means that the worker must continue without its receipt.
pub(crate) fn has_lease_ended(error: &CallError) -> bool {
    matches!(error, CallError::Http(response) if response.body["details"]["cause"] == "lease_ended")
}

struct Worker {
    proxy: Proxy,
    /// The body of `receive`, without a receipt.
    settings: Value,
}

/// Runs one worker after another until the workloads stop.
pub(crate) async fn work(mut client: Client) -> Result<()> {
    let name = format!("worker-{}", client.next_id());
    for index in 0..PARTITIONS {
        let outcome = Outcome::Unknown("the initial position".to_owned());
        record_commit(&client, index, Offset::ZERO, client.now(), outcome);
    }
    while client.pause(PAUSE_MS).await {
        let lease_ms: u32 = client.rng.random_range(4_000..=15_000);
        let member = client.one_in(2).then_some(&name);
        let settings = json!({ "topic": INPUT_TOPIC, "member": member, "wait_ms": 300, "max_records": 20, "lease_ms": lease_ms });
        let mut worker = Worker {
            proxy: Proxy::new(&client),
            settings,
        };
        match Box::pin(worker.run_until_crash(&mut client)).await {
            Err(error) if error.is_retriable() || has_lease_ended(&error) => {}
            result => result.with_context(|| worker.settings.to_string())?,
        }
    }
    Ok(())
}

impl Worker {
    async fn run_until_crash(&mut self, client: &mut Client) -> CallResult<()> {
        let mut delivery =
            Delivery::parse(self.send(client, "receive", self.settings.clone()).await?)?;
        while client.pause(PAUSE_MS).await && !client.one_in(POLLS_PER_MEMBER) {
            let mut next = self.settings.clone();
            let mut change = json!({ "receipt": delivery.receipt });
            let response = match client.rng.random_range(0..12) {
                0 => {
                    self.send(client, "extend", change).await?;
                    continue;
                }
                1 => {
                    client.pause(6 * PAUSE_MS).await;
                    continue;
                }
                2 => {
                    change["leave"] = client.one_in(2).into();
                    self.send(client, "release", change).await?;
                    self.send(client, "receive", next).await?
                }
                3 => {
                    self.finish(client, delivery, "acknowledge", change).await?;
                    fetch_offsets(client).await?;
                    self.send(client, "receive", next).await?
                }
                _ => {
                    next["acknowledge"] = change["receipt"].take();
                    self.finish(client, delivery, "receive", next).await?
                }
            };
            delivery = Delivery::parse(response)?;
        }
        Ok(())
    }

    /// Records the records of a delivery as read, and acknowledges them with the given request.
    async fn finish(
        &mut self,
        client: &mut Client,
        delivery: Delivery,
        action: &str,
        body: Value,
    ) -> CallResult<JsonResponse> {
        let mut partitions: BTreeMap<u32, Vec<ObservedRecord>> = BTreeMap::new();
        for (index, record) in delivery.records {
            partitions.entry(index).or_default().push(record);
        }
        let mut ends = Vec::new();
        for (index, records) in partitions {
            ends.push((index, records[records.len() - 1].offset.next()));
            client.record(Read {
                topic: INPUT_TOPIC.to_owned(),
                partition: PartitionIndex(index),
                consumer: client.next_id(),
                from: records[0].offset,
                completed: client.now(),
                records,
                read_committed: true,
                group: Some(GROUP.to_owned()),
            });
        }
        let invoked = client.now();
        let result = self.send(client, action, body).await;
        // After an error, another copy of the request may still have succeeded.
        let outcome = result.as_ref().map_or_else(
            |error| Outcome::Unknown(error.to_string()),
            |_| Outcome::Acked,
        );
        for (index, end) in ends {
            record_commit(client, index, end, invoked, outcome.clone());
            if result.is_ok() {
                client.report_success();
            }
        }
        result
    }

    async fn send(
        &mut self,
        client: &mut Client,
        action: &str,
        body: Value,
    ) -> CallResult<JsonResponse> {
        let path = format!("/v1/groups/{GROUP}/{action}");
        let attempt = async |client: &mut Client| self.proxy.post(client, &path, &body).await;
        client.retry(RETRY_LIMIT, attempt).await
    }
}

fn record_commit(client: &Client, index: u32, offset: Offset, invoked: Duration, outcome: Outcome) {
    client.record(OffsetCommit {
        group: GROUP.to_owned(),
        topic: INPUT_TOPIC.to_owned(),
        partition: PartitionIndex(index),
        offset,
        invoked,
        completed: client.now(),
        // An acknowledgement also succeeds if another worker has committed its records, or more.
        at_least: outcome == Outcome::Acked,
        outcome,
        ..OffsetCommit::default()
    });
}

async fn fetch_offsets(client: &mut Client) -> CallResult<()> {
    let invoked = client.now();
    let attempt = async |client: &mut Client| client.get(&format!("/v1/groups/{GROUP}")).await;
    let group = client.retry(RETRY_LIMIT, attempt).await?;
    let entries = group["partitions"]
        .as_array()
        .ok_or_else(|| CallError::missing("partitions"))?;
    for index in 0..PARTITIONS {
        let entry = entries.iter().find(|entry| entry["partition"] == index);
        client.record(OffsetFetch {
            group: GROUP.to_owned(),
            topic: INPUT_TOPIC.to_owned(),
            partition: PartitionIndex(index),
            offset: entry.and_then(|entry| entry["offset"].as_i64()).map(Offset),
            invoked,
            completed: client.now(),
            ..OffsetFetch::default()
        });
    }
    Ok(())
}
