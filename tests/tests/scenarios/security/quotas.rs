//! A user over a byte quota is throttled over both protocols and loses nothing, and other users are
//! not throttled.

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use trimaran_security::acl::{Operation, Resource};
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};
use trimaran_tests::until;

use super::{BROKER, TIMEOUT, admin_login, send, words};

const TOPIC: &str = "orders";
/// Bytes per second. A client may use the quota of ten seconds at once.
const RATE: usize = 10_000;
/// The size of the records that the consumer reads. The third one exceeds its quota by 3.5 seconds.
const RECORD_BYTES: usize = 45_000;
const RECORDS: u8 = 4;

#[test]
fn only_the_user_over_a_byte_quota_is_throttled() {
    scenario(&ClusterSpec::new(1, 1).secure(), async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        let mut producer = cluster.kafka_as(1, &admin_login()).await?;
        for number in 0..RECORDS {
            until("the partition's leader", TIMEOUT, async || {
                producer
                    .produce(TOPIC, &vec![number; RECORD_BYTES])
                    .await
                    .map(Some)
            })
            .await?;
        }
        // The default quota gives each user a budget of their own.
        let quota = format!("quota set --default-user --produce {RATE} --fetch {RATE}");
        cluster.trimaran(&words(&quota)).await?;
        exceed_produce_quota(cluster).await?;
        exceed_fetch_quota(cluster).await
    });
}

async fn create_user(cluster: &Cluster, name: &str, operation: Operation) -> Result<Login> {
    let login = cluster.create_user(name, "a secret").await?;
    cluster
        .allow(name, operation, Resource::topic(TOPIC))
        .await?;
    Ok(login)
}

fn http_produce(cluster: &Cluster, login: &Login, bytes: usize) -> Result<reqwest::RequestBuilder> {
    let url = cluster.url(cluster.node(BROKER)?.address(), &format!("/topics/{TOPIC}"));
    let body = json!({ "records": [{ "value": "x".repeat(bytes) }] });
    let request = cluster.http_as(login)?.post(url).body(body.to_string());
    Ok(request.header("content-type", "application/vnd.kafka.json.v2+json"))
}

async fn exceed_produce_quota(cluster: &Cluster) -> Result<()> {
    let kafka_user = create_user(cluster, "kafka-user", Operation::Write).await?;
    let http_user = create_user(cluster, "http-user", Operation::Write).await?;
    let modest_user = create_user(cluster, "modest-user", Operation::Write).await?;

    // The quota of 50 seconds exceeds that of the window by 40.
    let mut connection = cluster.kafka_as(1, &kafka_user).await?;
    let throttle_ms = connection.produce(TOPIC, &vec![0; 50 * RATE]).await?;
    ensure!(
        (39_000..41_000).contains(&throttle_ms),
        "throttled for {throttle_ms} ms"
    );
    send(http_produce(cluster, &http_user, 50 * RATE)?).await?;
    // Both protocols spend from one budget.
    for login in [&kafka_user, &http_user] {
        let response = http_produce(cluster, login, 1)?.send().await?;
        ensure!(response.status() == 429, "{response:?}");
        let retry_after = response
            .headers()
            .get("retry-after")
            .context("no Retry-After")?;
        let seconds: u32 = retry_after.to_str()?.parse()?;
        ensure!((20..=41).contains(&seconds), "Retry-After is {seconds}");
    }

    let mut connection = cluster.kafka_as(1, &modest_user).await?;
    let throttle_ms = connection.produce(TOPIC, &[0; RATE]).await?;
    ensure!(
        throttle_ms == 0,
        "another user is throttled for {throttle_ms} ms"
    );
    send(http_produce(cluster, &modest_user, RATE)?)
        .await
        .map(drop)
}

async fn exceed_fetch_quota(cluster: &Cluster) -> Result<()> {
    let login = create_user(cluster, "consumer", Operation::Read).await?;
    let mut first = cluster.kafka_as(1, &login).await?;
    // A throttled connection is not read, so only another one can send a fetch that is over the quota.
    let mut second = cluster.kafka_as(1, &login).await?;
    let mut batches = Vec::new();
    for (offset, is_throttled) in [(0, false), (1, false), (2, true)] {
        let (batch, throttle_ms) = first.fetch_batch(TOPIC, offset).await?;
        ensure!(
            (throttle_ms > 0) == is_throttled,
            "{throttle_ms} ms at offset {offset}"
        );
        batches.extend(batch);
    }
    let (batch, throttle_ms) = second.fetch_batch(TOPIC, 3).await?;
    ensure!(
        batch.is_none() && throttle_ms > 0,
        "the fetch over the quota was served"
    );

    // The broker delays this request until the throttle time is over.
    batches.extend(second.fetch_batch(TOPIC, 3).await?.0);
    ensure!(
        batches.len() == usize::from(RECORDS),
        "received {} batches",
        batches.len()
    );
    for (number, batch) in (0..).zip(batches) {
        let record = batch.records()?.next().context("an empty batch")??;
        let is_intact = record
            .value
            .is_some_and(|value| value == vec![number; RECORD_BYTES]);
        ensure!(is_intact, "record {number} has another value");
    }
    Ok(())
}
