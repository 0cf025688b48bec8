//! A worker that receives records over HTTP, and acknowledges them by their receipts.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use trimaran_api::rest::queues::{FailedReceipts, ReceivedRecords};
use trimaran_tests::history::{Delivery, Disposition, ValueId};

use super::{
    GROUP, PAUSE_MS, RECEIVES_PER_WORKER, RECORDS_MAX, WAIT_MS, draw_disposition, draw_lease_ms,
    record_acknowledgement, work_slowly,
};
use crate::workloads::client::{CallError, CallResult, Client, tolerate};
use crate::workloads::topics::INPUT_TOPIC;

/// A record that the worker holds.
#[derive(Debug)]
pub(super) struct HeldRecord {
    delivery: Delivery,
    receipt: String,
}

/// Works until the workloads stop.
pub(crate) async fn work(mut client: Client) -> Result<()> {
    while client.pause(PAUSE_MS).await {
        let result = Box::pin(step(&mut client)).await;
        tolerate(result).context("an HTTP worker")?;
    }
    Ok(())
}

async fn step(client: &mut Client) -> CallResult<()> {
    let records_max = client.rng.random_range(1..=RECORDS_MAX);
    let records = receive(client, records_max, WAIT_MS).await?;
    let Some(lease) = records.first().map(|it| it.delivery.lease) else {
        return Ok(());
    };
    if client.one_in(RECEIVES_PER_WORKER) {
        client.close_http();
        return Ok(());
    }
    if client.one_in(5) {
        work_slowly(client, lease).await;
        if client.one_in(2) {
            let lease = Duration::from_millis(draw_lease_ms(client).into());
            tolerate(send(client, &records, Disposition::Extend(lease)).await)?;
            work_slowly(client, lease).await;
        }
        // Receipts are valid at any broker.
        client.close_http();
    }
    finish(client, records).await
}

/// Receives records with the group's lease or another one, and records their deliveries.
pub(super) async fn receive(
    client: &mut Client,
    records_max: u16,
    wait_ms: u16,
) -> CallResult<Vec<HeldRecord>> {
    let mut body = json!({ "topic": INPUT_TOPIC, "max_records": records_max, "wait_ms": wait_ms });
    if client.one_in(2) {
        body["lease_ms"] = json!(draw_lease_ms(client));
    }
    let (path, invoked) = (format!("/v1/queues/{GROUP}/receive"), client.now());
    let response: ReceivedRecords = parse(client.post(&path, &body).await?)?;
    let (holder, mut records) = (client.next_id(), Vec::new());
    for record in response.records {
        let delivery = Delivery {
            group: GROUP.to_owned(),
            topic: INPUT_TOPIC.to_owned(),
            partition: record.partition,
            offset: record.offset,
            value: record.value.as_ref().and_then(ValueId::from_json),
            holder,
            in_session: false,
            delivery_count: record.delivery_count,
            lease: Duration::from_millis(response.lease_ms.into()),
            invoked,
            completed: client.now(),
        };
        client.record(delivery.clone());
        let receipt = record.receipt;
        records.push(HeldRecord { delivery, receipt });
    }
    Ok(records)
}

/// Accepts, releases or rejects each record.
pub(super) async fn finish(client: &mut Client, records: Vec<HeldRecord>) -> CallResult<()> {
    let mut by_disposition: BTreeMap<Disposition, Vec<HeldRecord>> = BTreeMap::new();
    for record in records {
        let disposition = draw_disposition(client, &record.delivery);
        by_disposition.entry(disposition).or_default().push(record);
    }
    for (disposition, records) in by_disposition {
        send(client, &records, disposition).await?;
    }
    Ok(())
}

/// Sends the receipts once, and records the outcome of each. A lease that has ended is no error.
async fn send(
    client: &mut Client,
    records: &[HeldRecord],
    disposition: Disposition,
) -> CallResult<()> {
    let receipts: Vec<&str> = records.iter().map(|it| it.receipt.as_str()).collect();
    let mut body = json!({ "receipts": receipts });
    let operation = match disposition {
        Disposition::Accept => "acknowledge",
        Disposition::Reject => "reject",
        Disposition::Release => {
            if client.one_in(2) {
                body["delay_ms"] = json!(client.rng.random_range(0..=3_u32) * 1_000);
            }
            "release"
        }
        Disposition::Extend(lease) => {
            body["lease_ms"] = json!(lease.as_millis() as u64);
            "extend"
        }
    };
    let (path, invoked) = (format!("/v1/queues/{GROUP}/{operation}"), client.now());
    let result = client.post(&path, &body).await.map(drop);
    let failed: Option<FailedReceipts> = match &result {
        Err(CallError::Http(response)) if response.status == 409 => {
            Some(parse(response.body["details"].clone())?)
        }
        _ => None,
    };
    for record in records {
        let is_applied = failed
            .as_ref()
            .is_some_and(|it| it.failures.iter().all(|it| it.receipt != record.receipt));
        let error = result.as_ref().err().filter(|_| !is_applied);
        record_acknowledgement(client, &record.delivery, disposition, invoked, error);
    }
    if failed.is_some() { Ok(()) } else { result }
}

/// Converts the body of a response to its message type.
pub(in crate::workloads) fn parse<T: DeserializeOwned>(body: Value) -> CallResult<T> {
    serde_json::from_value(body).map_err(|error| CallError::Invalid(error.to_string()))
}
