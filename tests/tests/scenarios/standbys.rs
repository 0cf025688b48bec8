//! The life of a standby, and the cut-over of groups, queues and ACLs. `tests/migration` has Kafka Streams and passwords.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_api::rest::mirrors::{FailoverVerdict, MirrorState, MirrorStatus};
use trimaran_tests::cluster::{Cluster, NodeName};
use trimaran_tests::until;

use super::mirrors::{
    TIMEOUT, expect_offset, expect_records, identical, post, promote, run, verify, wait_for_status,
    with_two_clusters, write,
};
use super::native_api::client::{Api, column, expect};

pub(super) async fn create(
    source: &Cluster,
    destination: &Cluster,
    option: &str,
) -> Result<String> {
    run(
        destination,
        &format!(
            "mirror create m {option} --source {}",
            source.bootstrap_servers()
        ),
    )
    .await
}

pub(super) async fn reverse(former: &Cluster, writable: &Cluster) -> Result<()> {
    let status = wait_for_status(writable, |status| status.state.is_writable()).await?;
    let request = json!({ "source": writable.bootstrap_servers(), "options": status.options, "topics": status.topics });
    post(former, "/v1/mirrors/m/reverse", request)
        .await?
        .success::<Value>()?;
    run(writable, "mirror delete m --yes").await.map(drop)
}

/// Receives the available jobs, finishes all but `failing`, and returns their offsets.
async fn work(cluster: &Cluster, failing: Option<i64>) -> Result<Vec<i64>> {
    let request = json!({ "topic": "orders", "max_records": 100, "wait_ms": 20_000 });
    let response: Value = post(cluster, "/v1/queues/packers/receive", request)
        .await?
        .success()?;
    let jobs = response["records"].as_array().context("no records")?;
    let receipts: Vec<_> = jobs
        .iter()
        .filter(|job| job["offset"].as_i64() != failing)
        .map(|job| &job["receipt"])
        .collect();
    post(
        cluster,
        "/v1/queues/packers/acknowledge",
        json!({ "receipts": receipts }),
    )
    .await?
    .success::<Value>()?;
    Ok(jobs
        .iter()
        .filter_map(|job| job["offset"].as_i64())
        .collect())
}

async fn register(cluster: &Cluster, name: &str) -> Result<Value> {
    let body = json!({ "schema": json!(name).to_string() });
    Ok(post(cluster, &format!("/subjects/{name}/versions"), body)
        .await?
        .body)
}

/// Checks that the standby accepts the source's token and the cursor of `page`, and revokes the token.
async fn use_and_revoke_token(standby: &Cluster, token: &str, page: &Value) -> Result<()> {
    let api = Api::new(standby, 1)?;
    expect(api.get("orders").bearer_auth(token), 200).await?;
    let next = expect(api.resume("orders", page), 200).await?;
    ensure!(next["records"] == json!([]), "{next}");
    let listed: Value = serde_json::from_str(&run(standby, "token list --json").await?)?;
    let id = listed["tokens"][0]["id"].as_str().context("no token")?;
    run(standby, &format!("token revoke {id}")).await?;
    expect(api.get("orders").bearer_auth(token), 401)
        .await
        .map(drop)
}

fn verdict(status: &MirrorStatus) -> Option<FailoverVerdict> {
    status.failover.as_ref().map(|readiness| readiness.verdict)
}

#[test]
fn a_standby_fails_over_at_its_cut_after_a_restart_and_the_way_back_loses_nothing() {
    with_two_clusters((1, 1), async |main, standby| {
        let permission = "--principal contractor --operation read --topic orders";
        run(main, "topic create orders -p 1").await?;
        write(main, "orders", 0..6).await?;
        run(main, "group seek billing --topic orders --to 4").await?;
        ensure!(work(main, Some(2)).await? == [0, 1, 2, 3, 4, 5]);
        ensure!(register(main, "int").await?["id"] == 1);
        run(standby, &format!("acl add {permission}")).await?;
        let rejected = create(main, standby, "--standby").await;
        ensure!(
            format!("{rejected:?}").contains("contractor") && rejected.is_err(),
            "{rejected:?}"
        );
        run(main, &format!("acl add {permission}")).await?;
        let token = run(main, "token create --topic orders --read").await?;
        let page = Api::new(main, 1)?.read("orders").await?;
        create(main, standby, "--standby").await?;
        wait_for_status(standby, |status| {
            verdict(status) == Some(FailoverVerdict::Ready)
        })
        .await?;
        ensure!(
            register(standby, "long")
                .await?
                .to_string()
                .contains("is a standby")
        );

        main.kill_all()?;
        run(standby, "group seek billing --topic orders --to 6").await?;
        standby.kill_all()?;
        standby.restart_all().await?;
        wait_for_status(standby, |status| {
            verdict(status) == Some(FailoverVerdict::Lossy)
        })
        .await?;
        run(standby, "mirror failover m --consistent --yes").await?;
        expect_offset(standby, 4).await?;
        use_and_revoke_token(standby, token.trim(), &page).await?;
        ensure!(work(standby, None).await? == [2]);
        let id = register(standby, "long").await?["id"].clone();
        ensure!(id.as_i64() > Some(100_000), "{id}");
        run(standby, &format!("acl remove {permission} --yes")).await?;
        run(standby, "group delete billing").await?;
        write(standby, "orders", 6..8).await?;

        main.restart_all().await?;
        run(main, "topic delete-records orders -p 0 --before 5").await?;
        reverse(main, standby).await?;
        promote(main).await?;
        expect_records(main, "orders", identical(0..8)).await?;
        ensure!(!run(main, "acl list").await?.contains("contractor"));
        ensure!(run(main, "token list").await?.contains("no tokens"));
        ensure!(!run(main, "group list").await?.contains("billing"));
        ensure!(register(main, "long").await?["id"] == id);
        ensure!(work(main, None).await? == [6, 7]);
        Ok(())
    });
}

#[test]
fn a_verification_names_everything_that_a_paused_standby_lacks() {
    with_two_clusters((1, 1), async |main, standby| {
        run(main, "topic create orders -p 1").await?;
        create(main, standby, "--standby").await?;
        run(standby, "mirror pause m").await?;
        standby.kill_all()?;
        write(main, "orders", 0..3).await?;
        register(main, "int").await?;
        for line in [
            "topic create late",
            "topic alter orders --set retention.ms=-1",
            "group seek billing --topic orders --to 2",
            "topic delete-records orders -p 0 --before 2",
            "acl add --principal ann --operation read --topic orders",
        ] {
            run(main, line).await?;
        }
        standby.restart_all().await?;
        expect_records(standby, "orders", identical(0..0)).await?;
        let mismatches = verify(standby).await?.mismatches;
        for subject in [
            "ann",
            "group billing",
            "partition orders-0",
            "retention.ms",
            "topic late",
            "subject int",
        ] {
            ensure!(
                mismatches
                    .iter()
                    .any(|mismatch| mismatch.subject.contains(subject)),
                "{subject}: {mismatches:?}"
            );
        }
        ensure!(run(standby, "mirror verify m").await.is_err());
        run(standby, "mirror resume m").await?;
        standby
            .wait_for_output("mirror verify m", &["no differences"])
            .await?;
        wait_for_status(standby, |status| status.topics[1].purged_records == 2)
            .await
            .map(drop)
    });
}

#[test]
fn a_promotion_undoes_a_rehearsal_and_only_its_own_fence_is_removed() {
    with_two_clusters((1, 1), async |source, destination| {
        for line in [
            "topic create orders -p 1",
            "topic create closed -p 1",
            "acl add --principal * --operation write --topic closed --deny",
        ] {
            run(source, line).await?;
        }
        write(source, "orders", 0..2).await?;
        work(source, None).await?;
        write(source, "orders", 2..4).await?;
        ensure!(
            create(source, destination, "--acls")
                .await?
                .contains("--schema-registry")
        );
        destination
            .wait_for_output("mirror verify m", &["no differences"])
            .await?;
        ensure!(work(destination, None).await? == [2, 3]);
        run(
            destination,
            &format!(
                "mirror create other --acls --topics none --source {}",
                source.bootstrap_servers()
            ),
        )
        .await?;
        let conflict = "queue packers in orders-0: offset 4 here, and 2 in the source";
        destination
            .wait_for_output("mirror status m", &[conflict])
            .await?;
        let output = run(destination, "mirror promote m --fence-source --yes").await?;
        ensure!(output.contains(conflict), "{output}");
        ensure!(work(destination, None).await? == [2, 3]);
        ensure!(run(source, "acl list").await?.contains("orders"));
        run(destination, "mirror promote other --yes").await?;
        reverse(source, destination).await?;
        wait_for_status(source, |status| status.state == MirrorState::Mirroring).await?;
        for cluster in [&source, &destination] {
            let acls = run(cluster, "acl list").await?;
            ensure!(
                acls.contains("closed") && !acls.contains("orders"),
                "{acls}"
            );
        }
        Ok(())
    });
}

#[test]
fn a_failover_undoes_a_rehearsal_and_reports_what_happened_after_the_last_sync() {
    with_two_clusters((1, 1), async |main, standby| {
        run(main, "topic create orders -p 1").await?;
        run(main, "topic create gone -p 1").await?;
        run(main, "topic create replaced -p 1").await?;
        write(main, "orders", 0..2).await?;
        work(main, None).await?;
        write(main, "orders", 2..5).await?;
        create(main, standby, "--standby").await?;
        wait_for_status(standby, |status| {
            verdict(status) == Some(FailoverVerdict::Ready)
        })
        .await?;
        // The queue's progress can reach the standby after its records.
        until("the copy of the queue", TIMEOUT, async || {
            run(standby, "mirror verify m").await.map(Some)
        })
        .await?;
        run(standby, "mirror pause m").await?;
        work(main, Some(2)).await?;
        standby
            .wait_for_output(
                "mirror verify m",
                &["finished 2 offsets here, and 4 in the source"],
            )
            .await?;
        ensure!(work(standby, None).await? == [2, 3, 4]);
        run(standby, "topic delete gone --yes").await?;
        let output = run(standby, "mirror failover m --yes").await?;
        ensure!(output.contains("topic gone was not copied"), "{output}");
        ensure!(work(standby, None).await? == [2, 3, 4]);
        let registered = post(
            standby,
            "/subjects/:.team:a/versions",
            json!({ "schema": "\"int\"" }),
        )
        .await?;
        ensure!(
            registered.body["id"].as_i64() > Some(100_000),
            "{registered}"
        );

        // A copy that ends later than it did stands for a log that the main cluster has rewritten.
        write(main, "orders", 100..102).await?;
        write(standby, "orders", 5..7).await?;
        run(main, "topic delete replaced --yes").await?;
        let mut status = wait_for_status(standby, |status| status.state.is_writable()).await?;
        status.topics[0].partitions[0].mirrored_end = Some(trimaran_types::Offset(7));
        let request = json!({ "source": standby.bootstrap_servers(), "topics": status.topics });
        post(main, "/v1/mirrors/m/reverse", request)
            .await?
            .success::<Value>()?;
        expect_records(main, "orders", identical(0..7)).await?;
        wait_for_status(main, |status| status.topics[0].diverged_records == 7)
            .await
            .map(drop)
    });
}

#[test]
fn a_gap_stops_the_copy_if_its_records_expired_in_a_queue() {
    with_two_clusters((1, 1), async |source, destination| {
        run(source, "topic create orders -p 1").await?;
        write(source, "orders", 0..1).await?;
        work(source, None).await?;
        create(source, destination, "--standby").await?;
        destination.kill_all()?;
        write(source, "orders", 1..4).await?;
        run(source, "topic delete-records orders -p 0 --before 3").await?;
        ensure!(work(source, None).await? == [3]);
        destination.restart_all().await?;
        let status =
            wait_for_status(destination, |status| status.state == MirrorState::Stopped).await?;
        ensure!(
            status
                .failover
                .is_some_and(|readiness| readiness.missing_records.is_none())
        );
        Ok(())
    });
}

/// Waits until the standby has a complete cut that was taken after this call.
pub(super) async fn wait_for_cut(standby: &Cluster) -> Result<()> {
    let since = i64::try_from(std::time::UNIX_EPOCH.elapsed()?.as_millis())?;
    let cut_at = |status: &MirrorStatus| Some(status.failover.as_ref()?.consistent_at?.0);
    wait_for_status(standby, |status| cut_at(status) > Some(since))
        .await
        .map(drop)
}

pub(super) async fn restart_empty(cluster: &mut Cluster) -> Result<()> {
    cluster.kill_all()?;
    for name in cluster.names() {
        cluster.node_mut(name)?.wipe()?;
    }
    cluster
        .node(NodeName::Controller(1))?
        .set("cluster.id", "production")?;
    cluster.restart_all().await
}

#[test]
fn a_standby_keeps_its_catalog_when_the_source_returns_empty() {
    with_two_clusters((1, 1), async |main, standby| {
        restart_empty(main).await?;
        run(
            main,
            "acl add --principal shop --operation read --topic orders",
        )
        .await?;
        create(main, standby, "--standby").await?;
        standby.wait_for_output("acl list", &["shop"]).await?;
        restart_empty(main).await?;
        let has_stopped = |status: &MirrorStatus| {
            status
                .errors
                .iter()
                .any(|it| it.contains("--accept-history"))
        };
        let status = wait_for_status(standby, has_stopped).await?;
        ensure!(
            verdict(&status) == Some(FailoverVerdict::Lossy),
            "{status:?}"
        );
        run(standby, "mirror resume m").await?;
        standby.kill_all()?;
        standby.restart_all().await?;
        wait_for_status(standby, has_stopped).await?;
        ensure!(run(standby, "acl list").await?.contains("shop"));

        run(standby, "mirror resume m --accept-history --yes").await?;
        wait_for_status(standby, |status| {
            verdict(status) == Some(FailoverVerdict::Ready)
        })
        .await?;
        ensure!(!run(standby, "acl list").await?.contains("shop"));
        Ok(())
    });
}

#[test]
fn a_stopped_partition_does_not_hold_back_the_cuts_of_other_topics() {
    with_two_clusters((1, 1), async |main, standby| {
        for topic in ["orders", "scratch"] {
            run(main, &format!("topic create {topic} -p 1")).await?;
            write(main, topic, 0..2).await?;
        }
        create(main, standby, "--standby").await?;
        wait_for_cut(standby).await?;
        run(standby, "mirror pause m").await?;
        write(main, "scratch", 2..4).await?;
        run(main, "topic delete-records scratch -p 0 --before 4").await?;
        write(main, "orders", 2..9).await?;
        run(standby, "mirror resume m").await?;
        wait_for_status(standby, |status| {
            status
                .failover
                .as_ref()
                .is_some_and(|it| it.consistent_at.is_none())
        })
        .await?;
        let rejected = run(standby, "mirror failover m --consistent --yes").await;
        ensure!(
            format!("{rejected:?}").contains("'scratch'"),
            "{rejected:?}"
        );
        run(standby, "mirror failover m --topics scratch --yes").await?;
        run(standby, "mirror failover m --consistent --yes").await?;
        expect_records(standby, "orders", identical(0..9)).await
    });
}

/// Waits until the topics of diverged records have exactly these values.
pub(super) async fn expect_diverged(cluster: &Cluster, expected: &[&str]) -> Result<()> {
    let rest = cluster.clients()?.0;
    until("the diverged records", TIMEOUT, async || {
        let topics: Vec<String> = rest.get("/topics").await?.success()?;
        let mut values = Vec::new();
        for topic in topics.iter().filter(|name| name.contains(".diverged-")) {
            let path = format!("/topics/{topic}/partitions/0/records?offset=earliest");
            let records: Vec<Value> = rest.get(&path).await?.success()?;
            values.extend(
                records
                    .iter()
                    .filter_map(|it| Some(it["value"].as_str()?.to_owned())),
            );
        }
        values.sort();
        ensure!(values == expected, "{values:?}");
        Ok(Some(()))
    })
    .await
}

/// Waits until an HTTP consumer receives records, and returns their offsets.
async fn poll(cluster: &Cluster) -> Result<Value> {
    let rest = cluster.clients()?.0;
    until("a poll with records", TIMEOUT, async || {
        let records: Value = rest
            .get("/consumers/reports/instances/a/records")
            .await?
            .success()?;
        Ok((records != json!([])).then(|| column(&records, "offset")))
    })
    .await
}

/// Gives a new standby the offsets 0 and 1 before its last cut, and the offsets 2 and 3 after it.
pub(super) async fn copy_beyond_the_cut(main: &mut Cluster, standby: &Cluster) -> Result<()> {
    let admin = main.clients()?.1;
    for (topic, broker) in [("orders", 1), ("offline", 2)] {
        admin.create_topic(topic, 1, 1, &[]).await?;
        admin.reassign(topic, 0, &[broker]).await?;
        admin
            .wait_for_replicas(topic, 0, &[broker], TIMEOUT)
            .await?;
    }
    write(main, "orders", 0..2).await?;
    ensure!(work(main, None).await? == [0, 1]);
    create(main, standby, "--standby").await?;
    wait_for_cut(standby).await?;
    // No later cut is complete.
    main.kill(NodeName::Broker(2))?;
    write(main, "orders", 2..4).await?;
    expect_records(standby, "orders", identical(0..4)).await
}

#[test]
fn running_clients_continue_at_the_cut_and_diverged_records_are_saved_once() {
    with_two_clusters((2, 1), async |main, standby| {
        copy_beyond_the_cut(main, standby).await?;
        let page = Api::new(main, 1)?.read("orders").await?;
        let consumer = json!({ "name": "a", "auto.offset.reset": "earliest" });
        post(standby, "/consumers/reports", consumer)
            .await?
            .success::<Value>()?;
        let subscription = json!({ "topics": ["orders"] });
        ensure!(
            post(
                standby,
                "/consumers/reports/instances/a/subscription",
                subscription
            )
            .await?
            .is_success()
        );
        ensure!(poll(standby).await? == json!([0, 1, 2, 3]));
        run(standby, "mirror pause m").await?;
        write(main, "orders", 4..5).await?;
        main.kill_all()?;

        ensure!(work(standby, None).await? == [2, 3]);
        let fail_over = async {
            run(
                standby,
                "mirror failover m --consistent --accept-old-cut --yes",
            )
            .await?;
            write(standby, "orders", 102..105).await
        };
        let waiting_worker = until("a job", TIMEOUT, async || {
            Ok(Some(work(standby, None).await?).filter(|jobs| !jobs.is_empty()))
        });
        let (jobs, ()) = tokio::try_join!(waiting_worker, fail_over)?;
        ensure!(jobs == [2, 3, 4], "{jobs:?}");
        // No later poll had confirmed the first one.
        let offsets = poll(standby).await?;
        ensure!(offsets == json!([0, 1, 2, 3, 4]), "{offsets}");

        main.restart_all().await?;
        reverse(main, standby).await?;
        wait_for_cut(main).await?;
        expect_diverged(main, &["0002", "0003", "0004"]).await?;
        // The standby's mirror is gone by now.
        let api = Api::new(standby, 1)?;
        let gap = expect(api.resume("orders", &page), 410).await?;
        ensure!(gap["details"]["cause"] == "truncated", "{gap}");
        let rest = api.read_after("orders", &gap["details"]).await?;
        ensure!(
            column(&rest["records"], "offset") == json!([2, 3, 4]),
            "{rest}"
        );
        Ok(())
    });
}

#[test]
fn after_a_drill_the_live_cluster_rejects_a_reversal_and_the_standby_rejoins() {
    with_two_clusters((1, 1), async |main, standby| {
        for topic in ["orders", "busy"] {
            run(main, &format!("topic create {topic} -p 1")).await?;
        }
        write(main, "orders", 0..2).await?;
        create(main, standby, "--standby").await?;
        wait_for_cut(standby).await?;
        run(standby, "mirror failover m --consistent --yes").await?;
        write(standby, "orders", 900..901).await?;
        run(
            standby,
            "acl add --principal drill --operation read --topic orders",
        )
        .await?;
        write(main, "orders", 2..4).await?;
        let produce = async {
            loop {
                if let Err(error) = write(main, "busy", 0..1).await {
                    break error;
                }
            }
        };
        let rejected = tokio::select! {
            error = produce => return Err(error),
            result = reverse(main, standby) => result,
        };
        ensure!(
            format!("{rejected:?}").contains("clients are writing to busy-0"),
            "{rejected:?}"
        );

        run(standby, "mirror resume m --rejoin --yes").await?;
        wait_for_cut(standby).await?;
        expect_records(standby, "orders", identical(0..4)).await?;
        expect_diverged(standby, &["0900"]).await?;
        let verification = verify(standby).await?;
        ensure!(
            verification.differences.is_empty() && verification.mismatches.is_empty(),
            "{verification:?}"
        );
        ensure!(!run(standby, "acl list").await?.contains("drill"));
        Ok(())
    });
}
