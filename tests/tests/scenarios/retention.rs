//! After retention or record deletion, reads below the log start offset fail with an error that
//! includes it, also after a leader change.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::client::{Admin, JsonResponse, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "old";
const REQUESTS: usize = 40;
const RECORDS: usize = 10;

#[test]
fn old_segments_and_deleted_records_are_gone_for_every_consumer() {
    let spec = ClusterSpec::three_and_three()
        .broker_setting("log.initial.task.delay.ms", 0)
        .broker_setting("log.retention.check.interval.ms", 100);
    scenario(&spec, run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let configs = [
        ("segment.bytes", "8192"),
        ("retention.bytes", "32768"),
        ("file.delete.delay.ms", "0"),
    ];
    admin.create_topic(TOPIC, 1, 3, &configs).await?;
    for number in 0..REQUESTS {
        let records: Vec<Value> = (0..RECORDS)
            .map(|_| json!({ "value": format!("{number:0500}") }))
            .collect();
        let body = json!({ "records": records });
        let response = rest.post(&format!("/topics/{TOPIC}"), &body).await?;
        ensure!(response.is_success(), "{response}");
    }
    let end = i64::try_from(REQUESTS * RECORDS)?;

    // Size-based retention advances the log start offset and deletes files on every replica.
    let start = until("old segments to be deleted", TIMEOUT, async || {
        let (start, found_end) = bounds(&rest).await?;
        ensure!(found_end == end, "the end offset is {found_end}");
        Ok((start > 0).then_some(start))
    })
    .await?;
    assert_log_starts_at(&rest, start).await?;
    for broker in 1..=3 {
        let folder = cluster.node(NodeName::Broker(broker))?.data_path();
        let folder = folder.join(format!("logs/{TOPIC}-0"));
        until("segment files to be deleted", TIMEOUT, async || {
            let mut bytes = 0;
            for entry in std::fs::read_dir(&folder)? {
                bytes += entry?.metadata()?.len();
            }
            Ok((bytes < 64 * 1024).then_some(()))
        })
        .await?;
    }

    // A client can delete up to an offset inside a batch, but not beyond the high watermark.
    let (start, _) = bounds(&rest).await?;
    let cluster_id = admin.cluster_id().await?;
    let path = format!("/v3/clusters/{cluster_id}/topics/{TOPIC}/partitions/0:truncate");
    let beyond = rest
        .post(&path, &json!({ "before_offset": end + 1 }))
        .await?;
    ensure!(beyond.status == 400, "{beyond}");
    ensure!(
        beyond.body["kafka_error"] == "OFFSET_OUT_OF_RANGE",
        "{beyond}"
    );
    let before = start.max(end - 15) + 3;
    let trimmed = rest
        .post(&path, &json!({ "before_offset": before }))
        .await?;
    ensure!(trimmed.is_success(), "{trimmed}");
    ensure!(trimmed.body["log_start_offset"] == before, "{trimmed}");
    assert_log_starts_at(&rest, before).await?;

    on_the_next_leader(cluster, &rest, &admin, before, end).await
}

async fn on_the_next_leader(
    cluster: &mut Cluster,
    rest: &Rest,
    admin: &Admin,
    before: i64,
    end: i64,
) -> Result<()> {
    let leader = admin.partition(TOPIC, 0).await?.leader;
    let leader = leader.map_or(1, |leader| leader.0);
    cluster.kill(NodeName::Broker(leader))?;
    until("another leader", TIMEOUT, async || {
        let now = admin.partition(TOPIC, 0).await?.leader;
        Ok(now.filter(|now| now.0 != leader))
    })
    .await?;
    until("the new leader to respond", TIMEOUT, async || {
        let found = bounds(rest).await?;
        ensure!(found == (before, end), "{found:?}");
        Ok(Some(()))
    })
    .await?;
    assert_log_starts_at(rest, before).await?;
    cluster.restart(NodeName::Broker(leader)).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    Ok(())
}

async fn bounds(rest: &Rest) -> Result<(i64, i64)> {
    let response = rest
        .get(&format!("/topics/{TOPIC}/partitions/0/offsets"))
        .await?;
    let number = |name: &str| response.body[name].as_i64();
    match (number("beginning_offset"), number("end_offset")) {
        (Some(start), Some(end)) => Ok((start, end)),
        _ => anyhow::bail!("{response}"),
    }
}

async fn read(rest: &Rest, offset: i64) -> Result<JsonResponse> {
    rest.get(&format!(
        "/topics/{TOPIC}/partitions/0/records?offset={offset}&timeout=0"
    ))
    .await
}

/// Checks that reads below `start` fail and report the log start offset, and that the first
/// remaining record is readable.
async fn assert_log_starts_at(rest: &Rest, start: i64) -> Result<()> {
    for offset in [0, start - 1] {
        let rejected = read(rest, offset).await?;
        ensure!(rejected.status == 400, "offset {offset}: {rejected}");
        ensure!(
            rejected.error_code() == Some(40002),
            "offset {offset}: {rejected}"
        );
        let log_start = rejected.body["details"]["log_start"].as_i64();
        ensure!(log_start >= Some(start), "offset {offset}: {rejected}");
    }
    // Retention may advance between the two requests.
    until("the first record that is left", TIMEOUT, async || {
        let (now, _) = bounds(rest).await?;
        let first = read(rest, now).await?;
        Ok((first.is_success() && first.body[0]["offset"] == now).then_some(()))
    })
    .await
}
