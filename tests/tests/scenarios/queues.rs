//! HTTP queues on one broker: delays, leases and dead letters. The checks of `queues_bad_input` and
//! `queues_batches` share this cluster. Each check has its own topic and group, so they run concurrently.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::FutureExt as _;
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use trimaran_api::rest::ProduceResponseV2;
use trimaran_api::rest::queues::{LeasedRecord, QueueDescription, QueueList, RedriveOutcome};
use trimaran_tests::client::{Admin, QueueWorker};
use trimaran_tests::cluster::{ClusterSpec, scenario};
use trimaran_tests::until;

use super::{queues_bad_input, queues_batches};

pub(super) const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn http_queues_retry_dead_letter_and_reject_bad_input() {
    let spec = ClusterSpec::new(1, 1)
        .broker_setting("offsets.topic.num.partitions", 1)
        .broker_setting("transaction.state.log.num.partitions", 1)
        .broker_setting("transaction.state.log.replication.factor", 1)
        .broker_setting("transaction.state.log.min.isr", 1);
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        let (admin, servers) = (&admin, cluster.bootstrap_servers());
        start_coordinator(admin, 1).await?;
        let checks = vec![
            release_delays_the_next_delivery(admin).boxed_local(),
            backoff_doubles(admin).boxed_local(),
            extension_replaces_the_lease_duration(admin).boxed_local(),
            failing_record_becomes_a_dead_letter(admin).boxed_local(),
            dead_letter_waits_for_its_topic(admin).boxed_local(),
            deleted_queue_starts_again(admin).boxed_local(),
            queues_bad_input::ended_leases_are_reported(admin).boxed_local(),
            queues_bad_input::invalid_receipts_apply_nothing(admin).boxed_local(),
            queues_bad_input::records_are_deleted_in_flight(admin).boxed_local(),
            queues_bad_input::other_formats_arrive_in_base64(admin).boxed_local(),
            queues_bad_input::group_ids_have_one_type(admin).boxed_local(),
            queues_bad_input::invalid_fields_are_named(admin).boxed_local(),
            queues_batches::transactions_follow_the_isolation_level(admin, &servers).boxed_local(),
            queues_batches::compressed_batches_are_leased_in_parts(admin).boxed_local(),
            queues_batches::max_bytes_returns_the_other_records(admin).boxed_local(),
        ];
        try_join_all(checks).await.map(drop)
    });
}

/// Waits until the first request for records has created `__consumer_offsets`.
pub(super) async fn start_coordinator(admin: &Admin, replicas: u32) -> Result<()> {
    admin.create_topic("first", 1, replicas, &[]).await?;
    let first = worker(admin, "first", "first");
    until("a coordinator", TIMEOUT, async || {
        first.receive(json!({ "wait_ms": 0 })).await?;
        Ok(Some(()))
    })
    .await
}

/// Returns a worker at the first broker.
pub(super) fn worker(admin: &Admin, group: &str, topic: &str) -> QueueWorker {
    QueueWorker::new(admin.rest(), &admin.rest().brokers()[0], group, topic)
}

/// Creates a topic with `count` records, and returns a worker of the group with the same name.
pub(super) async fn create_queue(admin: &Admin, name: &str, count: usize) -> Result<QueueWorker> {
    admin.create_topic(name, 1, 1, &[]).await?;
    produce(admin, name, &numbers(count)).await?;
    Ok(worker(admin, name, name))
}

/// Returns the first `count` numbers as JSON values.
pub(super) fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|it| it.to_string()).collect()
}

/// Appends the values to partition 0 in one request.
pub(super) async fn produce(admin: &Admin, topic: &str, values: &[impl AsRef<[u8]>]) -> Result<()> {
    let records = values.iter().map(|it| STANDARD.encode(it));
    let records: Vec<Value> = records.map(|it| json!({ "value": it })).collect();
    let (path, body) = (
        format!("/topics/{topic}/partitions/0"),
        json!({ "records": records }),
    );
    let response: ProduceResponseV2 = admin.rest().post(&path, &body).await?.success()?;
    let failure = response.offsets.iter().find(|it| it.offset.is_none());
    ensure!(failure.is_none(), "{topic}: {failure:?}");
    Ok(())
}

pub(super) async fn delete_records_before(admin: &Admin, topic: &str, offset: i64) -> Result<()> {
    let cluster_id = admin.cluster_id().await?;
    let path = format!("/v3/clusters/{cluster_id}/topics/{topic}/partitions/0:truncate");
    let body = json!({ "before_offset": offset });
    let response = admin.rest().post(&path, &body).await?;
    ensure!(response.is_success(), "{topic}: {response}");
    Ok(())
}

/// Fails unless the records have these offsets and delivery counts.
pub(super) fn ensure_deliveries(records: &[LeasedRecord], expected: &[(i64, u16)]) -> Result<()> {
    let actual = records.iter().map(|it| (it.offset.0, it.delivery_count));
    let actual: Vec<(i64, u16)> = actual.collect();
    let topic = records.first().map(|it| &it.topic);
    ensure!(
        actual == expected,
        "received {actual:?} from {topic:?}, expected {expected:?}"
    );
    Ok(())
}

/// Receives records with the default lease, and checks their offsets and delivery counts.
pub(super) async fn receive(
    worker: &QueueWorker,
    expected: &[(i64, u16)],
) -> Result<Vec<LeasedRecord>> {
    let records = worker.receive_exactly(expected.len(), json!({})).await?;
    ensure_deliveries(&records, expected)?;
    Ok(records)
}

/// Fails if less than `ms` has passed. The coordinator's clock may lose up to a millisecond.
fn ensure_waited(since: Instant, ms: u128) -> Result<()> {
    let waited_ms = since.elapsed().as_millis();
    ensure!(
        waited_ms + 1 >= ms,
        "the record returned after {waited_ms} ms instead of {ms} ms"
    );
    Ok(())
}

async fn release_delays_the_next_delivery(admin: &Admin) -> Result<()> {
    let worker = create_queue(admin, "delay", 3).await?;
    let records = receive(&worker, &[(0, 1), (1, 1)]).await?;
    let (hour, second) = (
        json!({ "delay_ms": 3_600_000 }),
        json!({ "delay_ms": 1_000 }),
    );
    worker.apply("release", &records[..1], hour).await?;
    receive(&worker, &[(2, 1)]).await?;
    let released_at = Instant::now();
    worker.apply("release", &records[1..], second).await?;
    receive(&worker, &[(1, 2)]).await?;
    ensure_waited(released_at, 1_000)?;
    let totals = worker.describe().await?.totals;
    let counts = (totals.delayed, totals.in_flight, totals.redelivered);
    ensure!(counts == (1, 2, 1), "{totals:?}");
    Ok(())
}

async fn backoff_doubles(admin: &Admin) -> Result<()> {
    let worker = create_queue(admin, "backoff", 1).await?;
    let settings = json!({ "share.retry.backoff.ms": 400 });
    worker.configure(settings).await?;
    let mut records = receive(&worker, &[(0, 1)]).await?;
    for (count, delay_ms) in [(2, 400), (3, 800)] {
        let released_at = Instant::now();
        worker.apply("release", &records, json!({})).await?;
        records = receive(&worker, &[(0, count)]).await?;
        ensure_waited(released_at, delay_ms)?;
    }
    Ok(())
}

/// It shortens a lease, because extending a short one in time would depend on the machine's load.
async fn extension_replaces_the_lease_duration(admin: &Admin) -> Result<()> {
    let worker = create_queue(admin, "extend", 2).await?;
    let lease = json!({ "lease_ms": 600_000 });
    let records = worker.receive_exactly(2, lease).await?;
    worker.apply("extend", &records, json!({})).await?;
    let (extended_at, short) = (Instant::now(), json!({ "lease_ms": 1_000 }));
    worker.apply("extend", &records[1..], short).await?;
    receive(&worker, &[(1, 2)]).await?;
    ensure_waited(extended_at, 1_000)?;
    worker.acknowledge(&records[..1]).await?;

    let settings = json!({ "share.renew.acknowledge.enable": false });
    worker.configure(settings).await?;
    let response = worker.try_apply("extend", &records[1..], json!({})).await?;
    let cause = &response.body["details"]["failures"][0]["cause"];
    ensure!(cause == "extension_disabled", "{response}");
    Ok(())
}

/// Redrives the queue, and checks the numbers of requeued and appended records.
async fn redrive(worker: &QueueWorker, requeued: u64, appended: u64) -> Result<()> {
    let outcome: RedriveOutcome = worker.post("redrive", &json!({})).await?.success()?;
    let expected = RedriveOutcome {
        requeued,
        appended,
        ..RedriveOutcome::default()
    };
    ensure!(outcome == expected, "{outcome:?}, expected {expected:?}");
    Ok(())
}

fn awaiting_redrive(queue: &QueueDescription) -> Option<u64> {
    queue.dead_letters.as_ref()?.awaiting_redrive
}

fn dead_letter_error(queue: &QueueDescription) -> Option<&str> {
    queue.dead_letters.as_ref()?.error.as_deref()
}

fn has_one_dead_letter(queue: &QueueDescription) -> bool {
    queue.totals.dead_lettered == 1 && awaiting_redrive(queue) == Some(1)
}

async fn failing_record_becomes_a_dead_letter(admin: &Admin) -> Result<()> {
    let failing = create_queue(admin, "failing", 2).await?;
    admin.create_topic("failed", 1, 1, &[]).await?;
    let settings = json!({
        "share.delivery.count.limit": 2,
        "errors.deadletterqueue.topic.name": "failed",
    });
    failing.configure(settings).await?;
    let records = receive(&failing, &[(0, 1), (1, 1)]).await?;
    failing.acknowledge(&records[..1]).await?;
    failing.apply("release", &records[1..], json!({})).await?;
    let lease = json!({ "lease_ms": 1_000 });
    ensure_deliveries(&failing.receive_exactly(1, lease).await?, &[(1, 2)])?;
    let queue = failing.wait_for("a dead letter", has_one_dead_letter);
    let totals = queue.await?.totals;
    ensure!(totals.backlog == Some(0), "{totals:?}");

    let letters = receive(&worker(admin, "inspector", "failed"), &[(0, 1)]).await?;
    ensure!(letters[0].value == Some(json!(1)), "{letters:?}");
    let expected = [
        ("topic", "failing"),
        ("partition", "0"),
        ("offset", "1"),
        ("group", "failing"),
        ("delivery.count", "2"),
        ("message", "the record reached the delivery limit"),
    ];
    for (name, value) in expected {
        let name = format!("__dlq.errors.{name}");
        let header = letters[0].headers.iter().find(|it| it.key == name);
        let header = header.with_context(|| format!("no {name} in {letters:?}"))?;
        ensure!(header.value == Some(STANDARD.encode(value)), "{header:?}");
    }

    redrive(&failing, 1, 0).await?;
    let records = receive(&failing, &[(1, 1)]).await?;
    failing.acknowledge(&records).await?;
    redrive(&failing, 0, 0).await?;
    let totals = failing.describe().await?.totals;
    let counts = (totals.backlog, totals.acknowledged);
    ensure!(counts == (Some(0), 2), "{totals:?}");
    Ok(())
}

/// The original is deleted before the redrive, which therefore appends the letter's copy.
async fn dead_letter_waits_for_its_topic(admin: &Admin) -> Result<()> {
    let worker = create_queue(admin, "rejected", 2).await?;
    let records = receive(&worker, &[(0, 1), (1, 1)]).await?;
    worker.apply("reject", &records[..1], json!({})).await?;
    let response = worker.post("redrive", &json!({})).await?;
    let is_explained = response.message().contains("no dead-letter topic");
    ensure!(response.status == 400 && is_explained, "{response}");

    let settings = json!({ "errors.deadletterqueue.topic.name": "late" });
    worker.configure(settings).await?;
    worker.apply("reject", &records[1..], json!({})).await?;
    let queue = worker.wait_for("an error about the missing topic", |queue| {
        dead_letter_error(queue).is_some_and(|it| it.contains("late does not exist"))
    });
    let totals = queue.await?.totals;
    let counts = (totals.discarded, totals.dead_letters_pending);
    ensure!(counts == (1, 1) && totals.backlog == Some(1), "{totals:?}");
    admin.create_topic("late", 1, 1, &[]).await?;
    let stored = worker.wait_for("the late dead letter", |queue| {
        has_one_dead_letter(queue) && dead_letter_error(queue).is_none()
    });
    stored.await?;

    delete_records_before(admin, "rejected", 2).await?;
    redrive(&worker, 0, 1).await?;
    let copies = receive(&worker, &[(2, 1)]).await?;
    let is_original = copies[0].value == records[1].value && copies[0].headers.is_empty();
    ensure!(is_original, "{copies:?}");
    Ok(())
}

async fn is_listed(admin: &Admin, group: &str) -> Result<bool> {
    until("the list of queues", TIMEOUT, async || {
        let list: QueueList = admin.rest().get("/v1/queues").await?.success()?;
        Ok(Some(list.queues.iter().any(|it| it.group == group)))
    })
    .await
}

async fn deleted_queue_starts_again(admin: &Admin) -> Result<()> {
    let worker = create_queue(admin, "deleted", 1).await?;
    let records = receive(&worker, &[(0, 1)]).await?;
    ensure!(is_listed(admin, "deleted").await?);
    for status in [204, 404] {
        let response = worker.try_delete().await?;
        ensure!(response.status == status, "{response}");
    }
    let response = worker.try_apply("acknowledge", &records, json!({})).await?;
    let cause = &response.body["details"]["failures"][0]["cause"];
    ensure!(cause == "not_delivered", "{response}");
    ensure!(!is_listed(admin, "deleted").await?);
    receive(&worker, &[(0, 1)]).await.map(drop)
}
