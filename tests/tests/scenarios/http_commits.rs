//! P-COMMIT over HTTP: a commit without a body covers the delivered records, also after a seek and after the
//! group's coordinator was killed, and the next member starts there. A delayed poll skips no records.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::client::{GroupConsumer, Rest, hang_up_after};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const SESSION: Duration = Duration::from_secs(300);
const FIRST: &str = "/consumers/g/instances/first";

#[test]
fn a_manual_commit_covers_the_delivered_records_after_a_failover_and_a_seek() {
    let spec = ClusterSpec::new(1, 3).broker_setting("offsets.topic.num.partitions", 1);
    scenario(&spec, run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic("t", 1, 3, &[]).await?;
    let records = json!({ "records": vec![json!({ "value": "MQ==" }); 10] });
    rest.post("/topics/t", &records).await?.success::<Value>()?;
    let mut first = GroupConsumer::create(&rest, "g", "t", "first", SESSION).await?;
    first.subscribe().await?;
    ensure!(read_to_end(&mut first).await? == 0);
    // This poll waits for the verdict on the last response, and outlasts the delay of its checkpoint.
    first.read(Duration::from_secs(1)).await?;

    admin
        .wait_for_full_isr("__consumer_offsets", TIMEOUT)
        .await?;
    let leader = admin.partition("__consumer_offsets", 0).await?.leader;
    cluster.kill(NodeName::Broker(leader.context("no coordinator")?.0))?;
    let committed = commit_all(&rest).await?;
    ensure!(
        committed == 10,
        "after the failover, {committed} is committed"
    );

    let position = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 4 }] });
    let sought = rest.post(&format!("{FIRST}/positions"), &position).await?;
    ensure!(sought.is_success(), "{sought}");
    let committed = commit_all(&rest).await?;
    ensure!(committed == 4, "after the seek, {committed} is committed");

    first.leave().await?;
    let mut second = GroupConsumer::create(&rest, "g", "t", "second", SESSION).await?;
    second.subscribe().await?;
    let start = read_to_end(&mut second).await?;
    ensure!(start == 4, "the next member starts at {start}");
    Ok(())
}

#[test]
fn delayed_poll_that_its_client_has_given_up_takes_no_records() {
    let spec = ClusterSpec::new(1, 3).broker_setting("offsets.topic.num.partitions", 1);
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic("t", 1, 3, &[]).await?;
        let mut consumer = GroupConsumer::create(&rest, "g", "t", "first", SESSION).await?;
        consumer.subscribe().await?;
        until("the first poll", TIMEOUT, async || {
            consumer.read(Duration::ZERO).await.map(Some)
        })
        .await?;
        let mut polls = 1;
        for offset in 0..20 {
            let record = json!({ "records": [{ "value": "MQ==" }] });
            rest.post("/topics/t", &record).await?.success::<Value>()?;
            // Alternate between the numbers of the first and of the latest successful poll.
            let number = if offset % 2 == 0 { 1 } else { polls };
            for broker in rest.brokers() {
                let poll =
                    format!("GET {FIRST}/records?read={number} HTTP/1.1\r\nHost: {broker}\r\n\r\n");
                hang_up_after(broker, &[poll.as_bytes()]).await?;
            }
            // This gives the abandoned polls a head start.
            rest.get(&format!("{FIRST}/offsets")).await?;
            let received = until("the next record", TIMEOUT, async || {
                let records = consumer.read(Duration::from_millis(500)).await?;
                polls += 1;
                Ok(records.first().map(|record| record.offset))
            });
            let received = received.await?;
            ensure!(received == offset, "received {received}, not {offset}");
        }
        Ok(())
    });
}

/// Reads until the last record has arrived, and returns the first offset received.
async fn read_to_end(consumer: &mut GroupConsumer) -> Result<i64> {
    let mut offsets = Vec::new();
    until("the last record", TIMEOUT, async || {
        let records = consumer.read(Duration::from_millis(500)).await?;
        offsets.extend(records.iter().map(|record| record.offset));
        Ok(offsets.first().copied().filter(|_| offsets.contains(&9)))
    })
    .await
}

/// Retries a commit without a body until it succeeds, and returns the group's committed offset.
async fn commit_all(rest: &Rest) -> Result<Value> {
    let path = format!("{FIRST}/offsets");
    until("a successful commit", TIMEOUT, async || {
        rest.post(&path, &json!({})).await?.success::<Value>()?;
        let committed: Value = rest.get(&path).await?.success()?;
        Ok(Some(committed["offsets"][0]["offset"].clone()))
    })
    .await
}
