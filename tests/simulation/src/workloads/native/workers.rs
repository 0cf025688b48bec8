//! Workers that copy the input topic over HTTP, with one transaction for each poll.
//!
//! A worker crashes at random, and then remembers at most its consumer's name. Its outputs are new
//! values every time, so only the consumer's progress can prevent a duplicate. Each process uses
//! either `/v1/groups` or a v2 consumer, in the same group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use serde_json::{Value, json};
use tokio::time::sleep;
use trimaran_tests::history::{
    Attempt, CopySource, History, ObservedRecord, OffsetCommit, Outcome,
};
use trimaran_types::{Offset, PartitionIndex};

use super::transactions::{Request, SETTLE_TIME};
use super::{StoredValues, json_headers};
use crate::workloads::client::{CallError, CallResult, Client, parse_records};
use crate::workloads::groups::leased::Delivery;
use crate::workloads::topics::{INPUT_TOPIC, PARTITIONS, random_partition};

/// The name of the workers' group and of their output topic.
pub(crate) const NAME: &str = "http-copy";
/// The longest pause between two polls.
const PAUSE_MS: u64 = 5_000;
/// The size of a poll, which keeps a batch of outputs below 1 KiB.
const RECORDS_MAX: usize = 14;
/// How long a worker repeats a failed poll.
const RETRY_LIMIT: Duration = Duration::from_secs(30);
/// The token of a v2 poll that starts at the last commit.
const START: &str = "start";

/// Restarts one worker until the workloads stop.
pub(crate) async fn work(mut client: Client) -> Result<()> {
    // A commit may also store the initial position of a partition that has delivered nothing.
    for index in 0..PARTITIONS {
        client.record(new_commit(&client, index, Offset::ZERO, None));
    }
    let mut id = client.next_id();
    while client.pause(PAUSE_MS / 4).await {
        if client.one_in(6) {
            // The previous consumer keeps its partitions until it expires.
            id = client.next_id();
        }
        let mut source = match id % 3 {
            0 => Source::Consumer {
                instance: format!("worker-{id}"),
                token: START.to_owned(),
            },
            1 => Source::Group {
                member: Some(format!("worker-{id}")),
                receipt: None,
            },
            _ => Source::Group {
                member: None,
                receipt: None,
            },
        };
        match Box::pin(run_until_crash(&mut client, &mut source)).await {
            // The consumer has expired, or a request of its previous process has interfered.
            Err(CallError::Http(response)) if matches!(response.status, 404 | 409) => {}
            Err(error) if error.is_retriable() => {}
            result => result.with_context(|| format!("{source:?}"))?,
        }
        client.close_http();
    }
    sleep(SETTLE_TIME).await;
    Ok(())
}

/// The API from which a process reads, and the state that it keeps.
#[derive(Debug)]
enum Source {
    Consumer {
        instance: String,
        token: String,
    },
    Group {
        member: Option<String>,
        receipt: Option<String>,
    },
}

impl Source {
    async fn read(&mut self, client: &mut Client) -> CallResult<Vec<(u32, ObservedRecord)>> {
        let (member, receipt) = match self {
            Self::Consumer { instance, token } => return poll(client, instance, token).await,
            Self::Group { member, receipt } => (member, receipt),
        };
        let lease_ms: u32 = client.rng.random_range(8_000..=20_000);
        let body = json!({
            "topic": INPUT_TOPIC, "member": member, "acknowledge": receipt,
            "max_records": RECORDS_MAX, "wait_ms": 300, "lease_ms": lease_ms,
        });
        let path = format!("/v1/groups/{NAME}/receive");
        let headers = json_headers(None);
        let attempt =
            async |client: &mut Client| client.http("POST", &path, &headers, Some(&body)).await;
        let delivery = Delivery::parse(client.retry(RETRY_LIMIT, attempt).await?)?;
        *receipt = Some(delivery.receipt);
        Ok(delivery.records)
    }

    /// Returns the members of a transaction that commits the latest read.
    fn progress(&self) -> Value {
        match self {
            Self::Consumer { instance, token } => {
                json!({ "consumer": { "group": NAME, "instance": instance, "token": token } })
            }
            Self::Group { receipt, .. } => json!({ "acknowledge": receipt }),
        }
    }

    fn restart_at_commit(&mut self) {
        match self {
            Self::Consumer { token, .. } => START.clone_into(token),
            Self::Group { receipt, .. } => *receipt = None,
        }
    }
}

async fn run_until_crash(client: &mut Client, source: &mut Source) -> CallResult<()> {
    if let Source::Consumer { instance, .. } = source {
        subscribe(client, instance).await?;
    }
    loop {
        let inputs = source.read(client).await?;
        if !inputs.is_empty() {
            if client.one_in(15) {
                return Ok(());
            }
            // A slow worker can lose its partitions before it commits.
            if client.one_in(8) {
                client.pause(3 * PAUSE_MS).await;
            }
            let outputs = transform(client, &inputs);
            let request = Request::new(client, outputs, Some(source.progress()));
            let ends: BTreeMap<_, _> = inputs
                .iter()
                .map(|(index, input)| (*index, input.offset.next()))
                .collect();
            for (index, end) in ends {
                client.record(new_commit(client, index, end, Some(request.id)));
            }
            if client.one_in(10) {
                request.abandon(client).await;
                return Ok(());
            }
            match request.commit(client).await {
                Ok(receipts) if client.one_in(8) => request.replay(client, &receipts).await?,
                Ok(_) => {}
                Err(CallError::Http(response)) if response.status == 409 => {
                    source.restart_at_commit()
                }
                Err(error) => return Err(error),
            }
        }
        if !client.pause(PAUSE_MS).await || client.one_in(30) {
            return Ok(());
        }
    }
}

/// Creates the consumer unless it exists, and subscribes it to the input.
async fn subscribe(client: &mut Client, instance: &str) -> CallResult<()> {
    let timeout_ms: u32 = client.rng.random_range(8_000..=20_000);
    let settings = json!({
        "name": instance,
        "format": "json",
        "auto.offset.reset": "earliest",
        "auto.commit.enable": false,
        "isolation.level": "read_committed",
        "consumer.instance.timeout.ms": timeout_ms,
    });
    match client.post(&format!("/consumers/{NAME}"), &settings).await {
        Err(CallError::Http(response)) if response.status == 409 => {}
        result => drop(result?),
    }
    let path = format!("/consumers/{NAME}/instances/{instance}/subscription");
    let body = json!({ "topics": [INPUT_TOPIC] });
    client.post(&path, &body).await.map(drop)
}

/// Polls with `token`, and replaces it with that of the response.
async fn poll(
    client: &mut Client,
    instance: &str,
    token: &mut String,
) -> CallResult<Vec<(u32, ObservedRecord)>> {
    let path = format!(
        "/consumers/{NAME}/instances/{instance}/records\
         ?timeout=300&max_records={RECORDS_MAX}&token={token}"
    );
    let headers = "accept: application/vnd.kafka.json.v2+json\r\n";
    let attempt =
        async |client: &mut Client| client.http_with_token("GET", &path, headers, None).await;
    let (response, next_token) = client.retry(RETRY_LIMIT, attempt).await?;
    *token = next_token.ok_or_else(|| CallError::missing("Consumer-Token"))?;
    parse_records(&response)
}

/// Returns one output for each input.
fn transform(client: &mut Client, inputs: &[(u32, ObservedRecord)]) -> Vec<Attempt> {
    let mut outputs = Vec::new();
    for (index, input) in inputs {
        let partition = random_partition(client, NAME);
        let mut output = client.new_records(&partition, 1).remove(0);
        output.source = Some(CopySource {
            group: NAME.to_owned(),
            topic: INPUT_TOPIC.to_owned(),
            partition: PartitionIndex(*index),
            offset: input.offset,
        });
        outputs.push(output);
    }
    outputs
}

fn new_commit(
    client: &Client,
    index: u32,
    offset: Offset,
    transaction: Option<u64>,
) -> OffsetCommit {
    OffsetCommit {
        group: NAME.to_owned(),
        topic: INPUT_TOPIC.to_owned(),
        partition: PartitionIndex(index),
        offset,
        invoked: client.now(),
        completed: client.now(),
        outcome: Outcome::Unknown("the transaction decides".to_owned()),
        transaction,
        ..OffsetCommit::default()
    }
}

/// Checks that every input below the group's offsets has an output. The history checker finds
/// surplus outputs, but assumes that a transaction without a response may have committed.
pub(super) fn check(history: &History, stored: &StoredValues) -> Result<()> {
    let copied: BTreeSet<_> = history
        .attempts
        .iter()
        .filter(|attempt| attempt.topic == NAME && stored.contains_key(&attempt.value))
        .filter_map(|attempt| attempt.source.as_ref())
        .map(|source| (source.partition, source.offset))
        .collect();
    for fetch in history
        .offset_fetches
        .iter()
        .filter(|fetch| fetch.group == NAME)
    {
        let committed = fetch.offset.unwrap_or(Offset::ZERO);
        for offset in (0..committed.0).map(Offset) {
            ensure!(
                copied.contains(&(fetch.partition, offset)),
                "{NAME} is at {committed} in partition {}, but input {offset} has no output",
                fetch.partition
            );
        }
    }
    Ok(())
}
