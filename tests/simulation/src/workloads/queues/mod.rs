//! Workers of both front ends that share one queue on the input topic.
//!
//! They accept most records, and release or reject the others. Sometimes they outlast a lease, extend
//! it, or die while they hold it.

pub(super) mod http;
pub(super) mod kafka;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use serde_json::json;
use trimaran_api::rest::queues::{QueueCounts, QueueDescription};
use trimaran_tests::history::{Acknowledgement, Delivery, Disposition, Outcome};

use super::PARTITIONS;
use super::client::{CallError, CallResult, Client, tolerate};
use super::topics::{CREATION_LIMIT, DEAD_LETTER_TOPIC};

/// The share group's id.
pub(super) const GROUP: &str = "workers";
/// The longest pause between two receives.
const PAUSE_MS: u64 = 2_500;
/// The most records that a worker receives at once.
const RECORDS_MAX: u16 = 8;
/// How long a receive waits for records.
const WAIT_MS: u16 = 500;
/// The average number of receives after which a worker dies with its leases.
const RECEIVES_PER_WORKER: u32 = 10;
/// How long a healthy cluster may take to finish all records, once none is delayed.
const DRAIN_LIMIT: Duration = Duration::from_secs(120);

/// Draws and stores the group's settings. It must precede the creation of the input topic, so that a
/// broker that knows the topic also knows the settings.
pub(super) async fn configure(client: &mut Client) -> Result<()> {
    let backoff_ms = client.rng.random_range(0..=3_u32) * 300;
    let settings = json!({
        "share.record.lock.duration.ms": draw_lease_ms(client),
        "share.delivery.count.limit": client.rng.random_range(2..=6_u32),
        "share.retry.backoff.ms": backoff_ms,
        "share.retry.backoff.max.ms": 3_000,
        "share.auto.offset.reset": "earliest",
        // The sessions of dead members must expire before the cluster is expected to be idle.
        "share.session.timeout.ms": 15_000,
        "errors.deadletterqueue.topic.name": DEAD_LETTER_TOPIC,
    });
    let path = format!("/v1/queues/{GROUP}/settings");
    let attempt = async |client: &mut Client| {
        let headers = "content-type: application/json\r\n";
        client.http("PUT", &path, headers, Some(&settings)).await
    };
    let result = client.retry(CREATION_LIMIT, attempt).await;
    result.map(drop).context("cannot configure the queue")
}

/// Works until the queue reports no backlog. The producers must have stopped.
pub(super) async fn drain(client: &mut Client) -> Result<()> {
    let (deadline, mut last_counts) = (client.now() + DRAIN_LIMIT, None);
    loop {
        match tolerate(Box::pin(drain_once(client)).await)?.flatten() {
            Some(counts) if counts.backlog == Some(0) => return Ok(()),
            Some(counts) => last_counts = Some(counts),
            None => tokio::time::sleep(Duration::from_millis(100)).await,
        }
        ensure!(client.now() < deadline, "records remain: {last_counts:?}");
    }
}

/// Finishes the available records. If there are none, it returns the counts of all partitions.
async fn drain_once(client: &mut Client) -> CallResult<Option<QueueCounts>> {
    let records = http::receive(client, 500, 2_000).await?;
    if !records.is_empty() {
        http::finish(client, records).await?;
        return Ok(None);
    }
    let body = client.get(&format!("/v1/queues/{GROUP}")).await?;
    let queue: QueueDescription = http::parse(body)?;
    Ok((queue.partitions.len() == PARTITIONS as usize).then_some(queue.totals))
}

fn draw_lease_ms(client: &mut Client) -> u32 {
    client.rng.random_range(1_000..=8_000)
}

/// Draws the result of processing a record. Some offsets have poison records, which always fail.
fn draw_disposition(client: &mut Client, delivery: &Delivery) -> Disposition {
    if delivery.offset.0 % 29 == 7 || client.one_in(10) {
        Disposition::Release
    } else if client.one_in(25) {
        Disposition::Reject
    } else {
        Disposition::Accept
    }
}

/// Takes so long that a lease of this duration expires one time in three.
async fn work_slowly(client: &mut Client, lease: Duration) {
    let percent: u32 = client.rng.random_range(0..150);
    tokio::time::sleep(lease * percent / 100).await;
}

/// Records an acknowledgement that has just completed.
fn record_acknowledgement(
    client: &Client,
    delivery: &Delivery,
    disposition: Disposition,
    invoked: Duration,
    error: Option<&CallError>,
) {
    if error.is_none() {
        client.report_success();
    }
    client.record(Acknowledgement {
        group: delivery.group.clone(),
        topic: delivery.topic.clone(),
        partition: delivery.partition,
        offset: delivery.offset,
        holder: delivery.holder,
        disposition,
        invoked,
        completed: client.now(),
        // A broker retries at the coordinator, so any response can follow an attempt that was applied.
        outcome: match error {
            None => Outcome::Acked,
            Some(CallError::Unavailable(cause)) => Outcome::Rejected(cause.clone()),
            Some(error) => Outcome::Unknown(error.to_string()),
        },
    });
}
