//! Takes queues and lag through the events of a topic, and checks their numbers (P-ACCOUNTED).
//!
//! During the faults, one queue reads a topic that gains partitions and loses records. Afterwards, new
//! queues and groups read the topics that have seen transactions and compaction.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rand::RngExt as _;
use serde_json::{Value, json};
use tokio::time::sleep;
use trimaran_api::rest::queues::{QueueDescription, ReceivedRecords};

use super::administration::grow;
use super::client::{CallError, CallResult, Client, tolerate};
use super::queues::http::parse;
use super::topics::{self, CREATION_LIMIT, PARTITIONS};

/// The topic that grows. Each queue and group is named after its topic.
const TOPIC: &str = "growing";
const PARTITIONS_MAX: u32 = 6;
const PAUSE_MS: u64 = 4_000;
/// The slowest simulated network carries 20 KB/s, and a response must arrive within the client's timeout.
const DRAIN_RECORDS_MAX: u32 = 100;
/// How long a healthy cluster may take for one step of the final checks.
const LIMIT: Duration = Duration::from_secs(120);

/// Starts the queue at the end of the empty topic, as a Kafka client would by default.
pub(super) async fn prepare(client: &mut Client) -> Result<()> {
    let settings =
        json!({ "share.auto.offset.reset": "latest", "share.delivery.count.limit": 100 });
    let path = format!("/v1/queues/{TOPIC}-jobs/settings");
    client
        .retry(CREATION_LIMIT, async |it| put(it, &path, &settings).await)
        .await?;
    topics::ensure_exists(client, TOPIC).await?;
    drain(client, TOPIC).await.map(drop)
}

/// Produces, works, adds partitions, deletes records and purges, until the workloads stop.
pub(super) async fn run(mut client: Client) -> Result<()> {
    let mut partitions = PARTITIONS;
    while client.pause(PAUSE_MS).await {
        if tolerate(Box::pin(step(&mut client, &mut partitions)).await)?.is_some() {
            client.report_success();
        }
    }
    Ok(())
}

async fn step(client: &mut Client, partitions: &mut u32) -> CallResult<()> {
    let partition = client.rng.random_range(0..*partitions);
    match client.rng.random_range(0..20) {
        0 | 1 if *partitions < PARTITIONS_MAX => {
            // It fails during a reassignment, and after an attempt whose response was lost.
            let _ = grow(client, TOPIC, *partitions + 1).await;
            let count = client.describe_topic(TOPIC).await?.partitions.len();
            *partitions = u32::try_from(count).unwrap_or(0).max(*partitions);
            produce(client, *partitions - 1).await
        }
        2 => {
            let path = format!(
                "{}/topics/{TOPIC}/partitions/{partition}:truncate",
                cluster_path(client).await?
            );
            client
                .post(&path, &json!({ "before_offset": -1 }))
                .await
                .map(drop)
        }
        3 => client
            .post(&format!("/v1/queues/{TOPIC}-jobs/purge"), &json!({}))
            .await
            .map(drop),
        4..=9 => work(client, TOPIC, 3).await.map(drop),
        _ => produce(client, partition).await,
    }
}

/// Runs the final checks on a healthy cluster in which all transactions have ended.
pub(super) async fn check(client: &mut Client) -> Result<()> {
    let transactional = topics::enabled(&client.shared.plan)
        .into_iter()
        .filter(|it| topics::has_transactions(it));
    for topic in transactional.chain([TOPIC]) {
        check_totals(client, topic)
            .await
            .with_context(|| format!("the queue of {topic}"))?;
        client
            .retry(LIMIT, async |it| check_lag(it, topic).await)
            .await?;
    }
    for _ in 0..3 {
        client.retry(LIMIT, async |it| produce(it, 0).await).await?;
        sleep(Duration::from_secs(1)).await;
    }
    let received = work(client, TOPIC, 3).await?;
    ensure!(
        received == 3,
        "a worker received {received} of 3 waiting records"
    );
    Ok(())
}

async fn check_totals(client: &mut Client, topic: &str) -> Result<()> {
    for partition in drain(client, topic).await?.partitions {
        let counts = partition.counts;
        let finished = counts.acknowledged
            + counts.discarded
            + counts.expired
            + counts.skipped
            + counts.purged;
        let expected = partition.next_offset.0.unsigned_abs() + counts.requeued;
        ensure!(
            finished == expected,
            "records are in no total: {partition:?}"
        );
    }
    Ok(())
}

/// Checks that a group has no lag once it has committed the last record that it can read.
async fn check_lag(client: &mut Client, topic: &str) -> CallResult<()> {
    let partition = format!("/topics/{topic}/partitions/0");
    let offsets = client.get(&format!("{partition}/offsets")).await?;
    let (start, mut next) = (parse::<i64>(offsets["beginning_offset"].clone())?, 0);
    let read = |from| {
        format!("{partition}/records?offset={from}&timeout=0&isolation_level=read_committed")
    };
    while let Some((_, last)) = client.get_records(&read(start.max(next))).await?.pop() {
        next = last.offset.0 + 1;
    }
    let path = format!(
        "{}/consumer-groups/{topic}-lag/offsets",
        cluster_path(client).await?
    );
    let offset = json!({ "topic_name": topic, "partition_id": 0, "next_offset": next });
    put(client, &path, &json!({ "data": [offset] })).await?;
    let lag = client.get(&format!("/v1/groups/{topic}-lag/lag")).await?;
    if lag["total_lag"] == 0 && lag["max_lag_seconds"] == 0.0 {
        return Ok(());
    }
    Err(CallError::Unavailable(format!(
        "a group that has read everything lags: {lag}"
    )))
}

/// Works until the queue has no backlog in any partition of its topic.
async fn drain(client: &mut Client, topic: &str) -> Result<QueueDescription> {
    let attempt = async |client: &mut Client| {
        while work(client, topic, DRAIN_RECORDS_MAX).await? > 0 {}
        let partitions = client.describe_topic(topic).await?.partitions.len();
        let queue: QueueDescription =
            parse(client.get(&format!("/v1/queues/{topic}-jobs")).await?)?;
        match queue.totals.backlog == Some(0) && queue.partitions.len() == partitions {
            true => Ok(queue),
            false => Err(CallError::Unavailable(format!("records remain: {queue:?}"))),
        }
    };
    Ok(client.retry(LIMIT, attempt).await?)
}

/// Receives and acknowledges records, and returns their number.
async fn work(client: &mut Client, topic: &str, records_max: u32) -> CallResult<usize> {
    let queue = format!("/v1/queues/{topic}-jobs");
    let body = json!({ "topic": topic, "max_records": records_max, "wait_ms": 500 });
    let received: ReceivedRecords = parse(client.post(&format!("{queue}/receive"), &body).await?)?;
    let receipts: Vec<_> = received.records.iter().map(|it| &it.receipt).collect();
    match client
        .post(
            &format!("{queue}/acknowledge"),
            &json!({ "receipts": receipts }),
        )
        .await
    {
        Err(CallError::Http(response)) if response.status == 409 => Ok(receipts.len()),
        result => result.map(|_| receipts.len()),
    }
}

async fn produce(client: &mut Client, partition: u32) -> CallResult<()> {
    let path = format!("/topics/{TOPIC}/partitions/{partition}");
    let headers = "content-type: application/vnd.kafka.json.v2+json\r\n";
    let body = json!({ "records": [{ "value": 0 }] });
    client
        .http("POST", &path, headers, Some(&body))
        .await
        .map(drop)
}

async fn put(client: &mut Client, path: &str, body: &Value) -> CallResult<()> {
    let headers = "content-type: application/json\r\n";
    client
        .http("PUT", path, headers, Some(body))
        .await
        .map(drop)
}

async fn cluster_path(client: &mut Client) -> CallResult<String> {
    let id = client.get("/v3/clusters").await?["data"][0]["cluster_id"].take();
    Ok(format!("/v3/clusters/{}", parse::<String>(id)?))
}
