//! Checks that each kind of bad input to an HTTP queue has a defined result. `queues` runs them.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::json;
use trimaran_api::rest::queues::{FailedReceipts, LeasedRecord, QueueFormat, ReceiptFailure};
use trimaran_tests::client::{Admin, GroupConsumer, QueueWorker};

use super::queues::{create_queue, delete_records_before, produce, receive, worker};

/// Acknowledges `records`, of which only the first must fail, with `cause`.
async fn ensure_first_fails(
    worker: &QueueWorker,
    records: &[LeasedRecord],
    cause: ReceiptFailure,
) -> Result<()> {
    let response = worker.try_apply("acknowledge", records, json!({})).await?;
    ensure!(response.status == 409, "expected {cause:?}: {response}");
    let details: FailedReceipts = serde_json::from_value(response.body["details"].clone())?;
    let failures = details.failures.iter().map(|it| (&it.receipt, it.cause));
    let is_expected = failures.eq([(&records[0].receipt, cause)]);
    ensure!(
        is_expected && details.applied == records.len() - 1,
        "expected {cause:?}: {response}"
    );
    Ok(())
}

pub(super) async fn ended_leases_are_reported(admin: &Admin) -> Result<()> {
    let worker = create_queue(admin, "ended", 2).await?;
    let valid = receive(&worker, &[(0, 1)]).await?;
    let lease = json!({ "lease_ms": 1_000 });
    let expired = worker.receive_exactly(1, lease).await?;
    let current = receive(&worker, &[(1, 2)]).await?;
    let mixed = [expired, valid.clone()].concat();
    ensure_first_fails(&worker, &mixed, ReceiptFailure::LeaseEnded).await?;
    worker.acknowledge(&valid).await?;
    let rejected = worker.try_apply("reject", &valid, json!({})).await?;
    let failure = &rejected.body["details"]["failures"][0];
    ensure!(
        failure["cause"] == "finished" && failure["acknowledged"] == true,
        "{rejected}"
    );

    let twice = [current.clone(), current].concat();
    let response = worker.try_apply("acknowledge", &twice, json!({})).await?;
    ensure!(response.body == json!({ "applied": 1 }), "{response}");
    let totals = worker.describe().await?.totals;
    let counts = (totals.backlog, totals.acknowledged);
    ensure!(counts == (Some(0), 2), "{totals:?}");
    Ok(())
}

/// Returns a well-formed receipt for the same record that the coordinator never issued.
fn with_other_holder(record: &LeasedRecord) -> Result<LeasedRecord> {
    let mut bytes = URL_SAFE_NO_PAD.decode(&record.receipt)?;
    bytes.truncate(bytes.len() - 4);
    bytes[1] ^= 1;
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend(checksum.to_be_bytes());
    let receipt = URL_SAFE_NO_PAD.encode(bytes);
    Ok(LeasedRecord {
        receipt,
        ..record.clone()
    })
}

pub(super) async fn invalid_receipts_apply_nothing(admin: &Admin) -> Result<()> {
    let (own, other) = (
        create_queue(admin, "invalid", 1).await?,
        worker(admin, "other", "invalid"),
    );
    let records = receive(&own, &[(0, 1)]).await?;
    let foreign = receive(&other, &[(0, 1)]).await?;
    let valid = records[0].receipt.as_str();
    let cases = [
        ("", "receipts[1] is not a receipt"),
        ("caf\u{e9}", "receipts[1] is not a receipt"),
        (&valid[..valid.len() - 1], "receipts[1] is not a receipt"),
        (foreign[0].receipt.as_str(), "belongs to another queue"),
    ];
    for (receipt, expected) in cases {
        for action in ["acknowledge", "extend", "release", "reject"] {
            let body = json!({ "receipts": [valid, receipt] });
            let response = own.post(action, &body).await?;
            let is_explained = response.message().contains(expected);
            ensure!(
                response.status == 400 && is_explained,
                "{action} {receipt}: {response}"
            );
        }
    }
    let forged = [with_other_holder(&records[0])?];
    ensure_first_fails(&own, &forged, ReceiptFailure::LeaseEnded).await?;
    own.acknowledge(&records).await?;
    other.acknowledge(&foreign).await
}

pub(super) async fn records_are_deleted_in_flight(admin: &Admin) -> Result<()> {
    let worker = create_queue(admin, "retention", 4).await?;
    let records = receive(&worker, &[(0, 1), (1, 1)]).await?;
    delete_records_before(admin, "retention", 3).await?;
    worker.acknowledge(&records[..1]).await?;
    worker.apply("release", &records[1..], json!({})).await?;
    receive(&worker, &[(3, 1)]).await?;
    let totals = worker.describe().await?.totals;
    let counts = (totals.acknowledged, totals.expired, totals.backlog);
    ensure!(counts == (1, 2, Some(1)), "{totals:?}");
    Ok(())
}

pub(super) async fn other_formats_arrive_in_base64(admin: &Admin) -> Result<()> {
    admin.create_topic("formats", 1, 1, &[]).await?;
    let values: [&[u8]; 3] = [b"\xff", b"{not json", b"[7]"];
    produce(admin, "formats", &values).await?;
    let binary = |index: usize| (QueueFormat::Binary, json!(STANDARD.encode(values[index])));
    let text = |value: &str| (QueueFormat::Text, json!(value));
    let array = (QueueFormat::Json, json!([7]));
    let cases = [
        ("json", [binary(0), binary(1), array]),
        ("text", [binary(0), text("{not json"), text("[7]")]),
        ("schema", [binary(0), binary(1), binary(2)]),
    ];
    for (format, expected) in cases {
        let worker = worker(admin, format, "formats");
        let fields = json!({ "format": format });
        let records = worker.receive_exactly(3, fields).await?;
        let actual = records.iter().map(|it| (it.format, json!(it.value)));
        ensure!(actual.eq(expected), "{format}: {records:?}");
        worker.apply("reject", &records, json!({})).await?;
    }
    Ok(())
}

pub(super) async fn group_ids_have_one_type(admin: &Admin) -> Result<()> {
    let queue = create_queue(admin, "typed", 1).await?;
    receive(&queue, &[(0, 1)]).await?;
    let (rest, session) = (admin.rest(), Duration::from_secs(300));
    let created = GroupConsumer::create(rest, "typed", "typed", "c", session).await;
    let error = created.err().context("a consumer has joined a queue")?;
    ensure!(error.to_string().contains("is a share group"), "{error}");

    let consumer = GroupConsumer::create(rest, "consumers", "typed", "c", session).await?;
    consumer.subscribe().await?;
    let worker = worker(admin, "consumers", "typed");
    let responses = [
        worker.try_receive(json!({})).await?,
        worker.try_delete().await?,
    ];
    for response in responses {
        let is_explained = response.message().contains("is a consumer group");
        ensure!(response.status == 404 && is_explained, "{response}");
    }
    Ok(())
}

pub(super) async fn invalid_fields_are_named(admin: &Admin) -> Result<()> {
    let queue = create_queue(admin, "fields", 2).await?;
    let records = receive(&queue, &[(0, 1)]).await?;
    let cases = [
        ("receive", "max_records", 0),
        ("receive", "max_records", 10_001),
        ("receive", "max_bytes", 0),
        ("receive", "wait_ms", 60_001),
        ("receive", "lease_ms", 999),
        ("receive", "lease_ms", 3_600_001),
        ("receive", "max_recrods", 1),
        ("extend", "lease_ms", 999),
        ("extend", "lease_ms", 3_600_001),
        ("release", "delay_ms", 86_400_001),
        ("acknowledge", "delay_ms", 0),
        ("redrive", "max_records", 0),
        ("redrive", "max_records", 10_001),
    ];
    for (action, field, value) in cases {
        let mut fields = json!({});
        fields[field] = json!(value);
        let response = match action {
            "receive" => queue.try_receive(fields).await?,
            "redrive" => queue.post(action, &fields).await?,
            _ => queue.try_apply(action, &records, fields).await?,
        };
        ensure!(
            matches!(response.status, 400 | 422) && response.message().contains(field),
            "{action} with {field}={value}: {response}"
        );
    }
    let body = json!({ "receipts": vec![&records[0].receipt; 10_001] });
    let response = queue.post("acknowledge", &body).await?;
    ensure!(matches!(response.status, 400 | 422), "{response}");
    let unknown_topic = worker(admin, "fields", "unknown");
    let response = unknown_topic.try_receive(json!({})).await?;
    ensure!(response.status == 404, "{response}");

    // None of the requests has leased a record or ended a lease.
    receive(&queue, &[(1, 1)]).await?;
    queue.acknowledge(&records).await
}
