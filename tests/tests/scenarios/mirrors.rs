//! Mirrors between two clusters, through the HTTP API. `tests/migration` has real Kafka as the source.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_api::rest::mirrors::{
    MirrorCheck, MirrorState, MirrorStatus, Promotion, Verification,
};
use trimaran_tests::client::JsonResponse;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

pub(super) const TIMEOUT: Duration = Duration::from_secs(90);

fn spec(brokers: u32) -> ClusterSpec {
    ClusterSpec::new(1, brokers)
        .broker_setting("offsets.topic.num.partitions", 1)
        .broker_setting("authorizer.mode", "enforce")
        .broker_setting("super.users", "User:ANONYMOUS")
}

/// Runs `test` with a source and a destination.
pub(super) fn with_two_clusters(
    brokers: (u32, u32),
    test: impl AsyncFnOnce(&mut Cluster, &mut Cluster) -> Result<()>,
) {
    scenario(&spec(brokers.1), async |destination| {
        let mut source = Cluster::start(&spec(brokers.0)).await?;
        let outcome = test(&mut source, destination)
            .await
            .and_then(|()| source.check_health());
        if outcome.is_err() {
            source.keep_directory();
        }
        outcome.with_context(|| source.report())
    });
}

pub(super) async fn run(cluster: &Cluster, line: &str) -> Result<String> {
    cluster.trimaran(&line.split(' ').collect::<Vec<_>>()).await
}

pub(super) async fn post(cluster: &Cluster, path: &str, body: Value) -> Result<JsonResponse> {
    cluster.clients()?.0.post(path, &body).await
}

async fn try_write(cluster: &Cluster, topic: &str, values: Range<i64>) -> Result<JsonResponse> {
    // Four digits are valid base64.
    let records: Vec<Value> = values
        .map(|it| json!({ "value": format!("{it:04}") }))
        .collect();
    post(
        cluster,
        &format!("/topics/{topic}/partitions/0"),
        json!({ "records": records }),
    )
    .await
}

pub(super) async fn write(cluster: &Cluster, topic: &str, values: Range<i64>) -> Result<()> {
    let response = try_write(cluster, topic, values).await?;
    ensure!(
        response.is_success() && response.body["offsets"][0]["offset"].is_i64(),
        "{response}"
    );
    Ok(())
}

/// Waits until partition 0 has exactly these offsets and values.
pub(super) async fn expect_records(
    cluster: &Cluster,
    topic: &str,
    expected: impl Iterator<Item = (i64, i64)>,
) -> Result<()> {
    let (rest, expected) = (cluster.clients()?.0, expected.collect::<Vec<_>>());
    until(&format!("{expected:?} in {topic}"), TIMEOUT, async || {
        let response = rest
            .get(&format!(
                "/topics/{topic}/partitions/0/records?offset=earliest"
            ))
            .await?;
        let records = response.body.as_array().into_iter().flatten();
        let records = records.filter_map(|it| {
            it["offset"]
                .as_i64()
                .zip(it["value"].as_str()?.parse().ok())
        });
        ensure!(
            response.is_success() && records.eq(expected.iter().copied()),
            "{response}"
        );
        Ok(Some(()))
    })
    .await
}

/// Returns records whose values equal their offsets.
pub(super) fn identical(offsets: Range<i64>) -> impl Iterator<Item = (i64, i64)> {
    offsets.map(|it| (it, it))
}

pub(super) async fn expect_offset(cluster: &Cluster, expected: i64) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let path = format!(
        "/v3/clusters/{}/consumer-groups/billing/offsets",
        admin.cluster_id().await?
    );
    until(
        &format!("the group's offset {expected}"),
        TIMEOUT,
        async || {
            let response = rest.get(&path).await?;
            ensure!(
                response.body["data"][0]["next_offset"] == expected,
                "{response}"
            );
            Ok(Some(()))
        },
    )
    .await
}

async fn create_mirror(source: &Cluster, destination: &Cluster) -> Result<MirrorStatus> {
    let request = json!({ "name": "m", "source": source.bootstrap_servers() });
    post(destination, "/v1/mirrors", request).await?.success()
}

pub(super) async fn wait_for_status(
    cluster: &Cluster,
    is_done: impl Fn(&MirrorStatus) -> bool,
) -> Result<MirrorStatus> {
    let rest = cluster.clients()?.0;
    until("the mirror's status", TIMEOUT, async || {
        let status = rest.get("/v1/mirrors/m").await?.success()?;
        ensure!(is_done(&status), "{status:?}");
        Ok(Some(status))
    })
    .await
}

pub(super) async fn verify(cluster: &Cluster) -> Result<Verification> {
    let (mut total, mut from) = (Verification::default(), None);
    loop {
        let part: Verification = post(cluster, "/v1/mirrors/m/verify", json!({ "from": from }))
            .await?
            .success()?;
        total.equal_records += part.equal_records;
        total.differences.extend(part.differences);
        total.mismatches.extend(part.mismatches);
        from = part.next;
        if from.is_none() {
            return Ok(total);
        }
    }
}

pub(super) async fn promote(cluster: &Cluster) -> Result<Promotion> {
    let promotion = post(cluster, "/v1/mirrors/m/promote", json!({ "quiet_ms": 200 }))
        .await?
        .success()?;
    wait_for_status(cluster, |it| it.state == MirrorState::Promoted).await?;
    Ok(promotion)
}

async fn check_before_creation(source: &Cluster, destination: &Cluster) -> Result<()> {
    let request = json!({ "source": source.bootstrap_servers() });
    let check: MirrorCheck = post(destination, "/v1/mirror-check", request)
        .await?
        .success()?;
    ensure!(
        check.topics[0].offsets == 7
            && check.groups == ["billing"]
            && check.required_bytes > Some(0),
        "{check:?}"
    );
    Ok(())
}

#[test]
fn everything_follows_through_restarts_until_the_promotion() {
    with_two_clusters((1, 3), async |source, destination| {
        let admin = source.clients()?.1;
        admin
            .create_topic("orders", 1, 1, &[("retention.ms", "-1")])
            .await?;
        write(source, "orders", 0..10).await?;
        run(source, "topic delete-records orders -p 0 --before 3").await?;
        run(source, "group seek billing --topic orders --to 5").await?;
        check_before_creation(source, destination).await?;

        create_mirror(source, destination).await?;
        expect_records(destination, "orders", identical(3..10)).await?;
        expect_offset(destination, 5).await?;
        let rejected = try_write(destination, "orders", 0..1).await?;
        ensure!(
            rejected.to_string().contains("read-only mirror"),
            "{rejected}"
        );
        destination
            .wait_for_output(
                "topic delete-records orders -p 0 --before 5",
                &["read-only mirror"],
            )
            .await?;
        destination
            .wait_for_output("topic alter orders --partitions 2", &["is mirrored"])
            .await?;

        destination.kill_all()?;
        run(
            source,
            "topic alter orders --partitions 2 --set retention.bytes=987654321",
        )
        .await?;
        admin.create_topic("late", 1, 1, &[]).await?;
        write(source, "orders", 10..20).await?;
        source.kill_all()?;
        destination.restart_all().await?;
        wait_for_status(destination, |it| {
            it.state == MirrorState::Retrying && it.lag_records.is_none()
        })
        .await?;
        source.restart_all().await?;
        wait_for_status(destination, |it| {
            it.lag_records == Some(0) && it.topics.iter().map(|it| it.partition_count).eq([1, 2])
        })
        .await?;
        destination
            .wait_for_output("topic describe orders --json", &["987654321"])
            .await?;
        let verified = verify(destination).await?;
        ensure!(
            verified.equal_records == 17 && verified.differences.is_empty(),
            "{verified:?}"
        );

        run(source, "group seek billing --topic orders --to 18").await?;
        ensure!(promote(destination).await?.groups == ["billing"]);
        expect_offset(destination, 18).await?;
        write(destination, "orders", 20..21).await?;
        expect_records(destination, "orders", identical(3..21)).await?;
        write(source, "orders", 90..92).await?;
        destination
            .wait_for_output("health", &["2 records that were never copied"])
            .await?;
        let deleted = destination.clients()?.0.delete("/v1/mirrors/m").await?;
        ensure!(deleted.is_success(), "{deleted}");
        Ok(())
    });
}

#[test]
fn a_promotion_is_rejected_while_the_source_is_written_to_or_records_are_missing() {
    with_two_clusters((1, 1), async |source, destination| {
        source
            .clients()?
            .1
            .create_topic("orders", 1, 1, &[])
            .await?;
        create_mirror(source, destination).await?;
        let writing = async {
            loop {
                write(source, "orders", 0..1).await?;
            }
        };
        let rejected = tokio::select! {
            result = writing => return result,
            response = post(destination, "/v1/mirrors/m/promote", json!({ "quiet_ms": 60_000 })) => response?,
        };
        ensure!(
            rejected.error_code() == Some(409) && rejected.message().contains("still written to"),
            "{rejected}"
        );

        // At this rate, the first batch uses up the allowance of several minutes.
        post(destination, "/v1/mirrors/m/pause", json!({}))
            .await?
            .success::<Value>()?;
        wait_for_status(destination, |it| {
            it.state == MirrorState::Paused && it.lag_records.is_none()
        })
        .await?;
        let throttle = json!({ "options": { "throttle_bytes_per_second": 1 } });
        destination
            .clients()?
            .0
            .patch("/v1/mirrors/m", &throttle)
            .await?
            .success::<Value>()?;
        for _ in 0..3 {
            write(source, "orders", 0..50).await?;
        }
        post(destination, "/v1/mirrors/m/resume", json!({}))
            .await?
            .success::<Value>()?;
        let request = json!({ "quiet_ms": 0, "timeout_ms": 1_000 });
        let rejected = post(destination, "/v1/mirrors/m/promote", request).await?;
        ensure!(
            rejected.message().contains("nothing was promoted"),
            "{rejected}"
        );
        ensure!(
            destination
                .clients()?
                .0
                .delete("/v1/mirrors/m")
                .await?
                .error_code()
                == Some(409)
        );
        Ok(())
    });
}

#[test]
fn a_source_that_loses_records_stops_the_partition_and_destroys_nothing() {
    with_two_clusters((1, 1), async |source, destination| {
        let admin = source.clients()?.1;
        admin.create_topic("orders", 1, 1, &[]).await?;
        write(source, "orders", 0..3).await?;
        let request = json!({ "name": "m", "source": source.bootstrap_servers(), "options": { "keep_deleted_records": true } });
        post(destination, "/v1/mirrors", request)
            .await?
            .success::<Value>()?;
        expect_records(destination, "orders", identical(0..3)).await?;

        destination.kill(NodeName::Broker(1))?;
        write(source, "orders", 3..9).await?;
        run(source, "topic delete-records orders -p 0 --before 6").await?;
        destination.restart(NodeName::Broker(1)).await?;
        destination
            .wait_for_output("health", &["deleted offsets 3 to 5", "--accept-loss"])
            .await?;
        let rejected = post(destination, "/v1/mirrors/m/promote", json!({})).await?;
        ensure!(rejected.message().contains("has stopped"), "{rejected}");
        post(
            destination,
            "/v1/mirrors/m/resume",
            json!({ "accept_loss": true }),
        )
        .await?
        .success::<Value>()?;
        wait_for_status(destination, |it| it.lag_records == Some(0)).await?;
        let kept = read_offsets(destination).await?;
        ensure!(
            kept.starts_with(&[0, 1, 2]) && kept.ends_with(&[6, 7, 8]),
            "{kept:?}"
        );

        run(source, "topic delete orders --purge").await?;
        admin.create_topic("orders", 1, 1, &[]).await?;
        write(source, "orders", 100..120).await?;
        wait_for_status(destination, |it| it.state == MirrorState::Stopped).await?;
        ensure!(read_offsets(destination).await? == kept);
        ensure!(verify(destination).await?.differences.len() == 1);

        run(destination, "topic delete orders").await?;
        expect_records(destination, "orders", (0..20).zip(100..)).await
    });
}

async fn read_offsets(cluster: &Cluster) -> Result<Vec<i64>> {
    let response = cluster
        .clients()?
        .0
        .get("/topics/orders/partitions/0/records?offset=earliest")
        .await?;
    Ok(response
        .success::<Vec<Value>>()?
        .iter()
        .filter_map(|it| it["offset"].as_i64())
        .collect())
}

#[test]
fn a_reversal_saves_what_the_failover_missed_and_the_topic_returns() {
    with_two_clusters((2, 1), async |first, standby| {
        first
            .clients()?
            .1
            .create_topic("orders", 1, 2, &[("min.insync.replicas", "1")])
            .await?;
        write(first, "orders", 0..5).await?;
        create_mirror(first, standby).await?;
        expect_records(standby, "orders", identical(0..5)).await?;
        standby.kill_all()?;
        write(first, "orders", 100..108).await?;
        run(first, "group seek billing --topic orders --to 12").await?;
        first.kill_all()?;
        standby.restart_all().await?;

        let failover: Promotion = post(standby, "/v1/mirrors/m/failover", json!({}))
            .await?
            .success()?;
        ensure!(
            failover.warnings.iter().any(|it| it.contains("unknown")),
            "{failover:?}"
        );
        let status = wait_for_status(standby, |it| it.state == MirrorState::FailedOver).await?;
        write(standby, "orders", 5..20).await?;

        first.restart_all().await?;
        let request = json!({ "source": standby.bootstrap_servers(), "topics": status.topics });
        let misdirected = post(standby, "/v1/mirrors/m/reverse", request.clone()).await?;
        ensure!(
            misdirected.message().contains("former source"),
            "{misdirected}"
        );
        post(first, "/v1/mirrors/m/reverse", request.clone())
            .await?
            .success::<Value>()?;
        let status = wait_for_status(first, |it| it.lag_records == Some(0)).await?;
        let diverged = status.topics[0]
            .diverged_topic
            .as_deref()
            .context("nothing was saved")?;
        expect_records(first, diverged, (0..8).zip(100..)).await?;
        expect_offset(first, 5).await?;
        run(standby, "group seek billing --topic orders --to 7").await?;
        expect_offset(first, 7).await?;

        promote(first).await?;
        write(first, "orders", 20..21).await?;
        let stale = post(first, "/v1/mirrors/m/reverse", request).await?;
        ensure!(stale.message().contains("was promoted here"), "{stale}");
        // Each replica has truncated its own log, so each serves the same records when it is alone.
        for broker in [1, 2].map(NodeName::Broker) {
            first
                .clients()?
                .1
                .wait_for_full_isr("orders", TIMEOUT)
                .await?;
            first.kill(broker)?;
            expect_records(first, "orders", identical(0..21)).await?;
            first.restart(broker).await?;
        }
        Ok(())
    });
}
