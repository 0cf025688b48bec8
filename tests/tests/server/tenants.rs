//! Tests that users who share a node lose no records, to each other or to the events of a topic.

use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use trimaran_tests::cluster::{Server, block_on};

use crate::server::support::assert_contains;
use crate::server::support::user::{User, server_with_logins};

const VALIDATION: &str = "value.schema.payload.validation";

async fn start() -> Result<(Server, User, User)> {
    let mut server = server_with_logins()?;
    server.start().await?;
    let admin = User::admin(&server)?;
    let bank = admin.create("bank").await?;
    admin.run("topic create bank.jobs").await?;
    admin.run("topic create shared").await?;
    Ok((server, admin, bank))
}

#[test]
fn idempotency_keys_belong_to_their_user_and_survive_the_upgrade() -> Result<()> {
    block_on(async {
        let (_server, admin, bank) = start().await?;
        let produce =
            async |user: &User, key| user.produce("shared", key, json!({ "value": 1 })).await;
        for level in [6, 7] {
            let body = json!({ "metadata_version": level, "allow_downgrade": true });
            admin.call("POST", "/v1/features", body).await?;
            // A broker that knows this topic also knows the level.
            admin.run(&format!("topic create level-{level}")).await?;
            assert_eq!(produce(&bank, "early").await?, 0);
        }
        for (user, offset) in [(&bank, 1), (&admin, 2), (&bank, 1), (&admin, 2)] {
            assert_eq!(produce(user, "late").await?, offset);
        }
        Ok(())
    })
}

#[test]
fn queue_reports_its_losses_and_an_operator_gets_discarded_jobs_back() -> Result<()> {
    block_on(async {
        let (_server, admin, bank) = start().await?;
        let worker = bank.worker("bank", "bank.jobs");
        worker
            .configure(json!({ "share.auto.offset.reset": "latest" }))
            .await?;
        worker.receive(json!({ "wait_ms": 0 })).await?;
        worker
            .wait_for("a start offset", |it| it.partitions.len() == 1)
            .await?;
        let topic = format!(
            "/v3/clusters/{}/topics/bank.jobs",
            admin.cluster_id().await?
        );
        admin
            .call("PATCH", &topic, json!({ "partitions_count": 2 }))
            .await?;
        let record = json!({ "partition_id": 1, "key": { "type": "STRING", "data": "a b" }, "value": { "type": "JSON", "data": [1] } });
        for _ in 0..3 {
            bank.call("POST", &format!("{topic}/records"), record.clone())
                .await?;
        }
        let jobs = worker.receive_exactly(3, json!({})).await?;
        assert_eq!(
            json!([jobs[0].key, jobs[0].key_format, jobs[0].value]),
            json!(["a b", "text", [1]])
        );

        worker.acknowledge(&jobs[..1]).await?;
        worker.apply("reject", &jobs[1..], json!({})).await?;
        let details = worker
            .try_apply("acknowledge", &jobs, json!({}))
            .await?
            .body["details"]
            .take();
        assert_eq!(
            json!([details["applied"], details["failures"][0]["acknowledged"]]),
            json!([1, false])
        );
        admin
            .wait_for_health(&["DEGRADED", "\"bank\" has discarded records, 2 in total"])
            .await?;
        assert_contains(&bank.run("queue list").await?, &["discarding"]);
        bank.run("queue seek bank --to discarded --yes").await?;
        assert_eq!(worker.receive_exactly(1, json!({})).await?[0].offset.0, 1);
        admin.wait_for_health(&["HEALTHY"]).await?;

        bank.produce("bank.jobs", "", json!({ "partition": 0, "value": 1 }))
            .await?;
        admin
            .call(
                "POST",
                &format!("{topic}/partitions/0:truncate"),
                json!({ "before_offset": -1 }),
            )
            .await?;
        admin
            .wait_for_health(&["DEGRADED", "has lost unfinished records"])
            .await?;
        bank.run("queue purge bank --yes").await?;
        let totals = worker.describe().await?.totals;
        assert_eq!(totals.backlog, Some(0));
        assert_eq!((totals.expired, totals.purged, totals.requeued), (1, 2, 2));
        check_downgrade_is_rejected(&admin).await;
        admin.wait_for_health(&["HEALTHY"]).await
    })
}

/// Returns a record with the headers of a dead letter.
fn forged_letter(group: &str, topic: &str) -> Value {
    let fields = [
        ("group", group),
        ("topic", topic),
        ("partition", "0"),
        ("offset", "0"),
    ];
    let header = |(name, value): (&str, &str)| json!({ "key": format!("__dlq.errors.{name}"), "value": STANDARD.encode(value) });
    json!({ "value": "forged", "headers": fields.map(header) })
}

#[test]
fn redrive_keeps_the_letters_that_it_must_not_or_cannot_send_back() -> Result<()> {
    block_on(async {
        let (_server, admin, bank) = start().await?;
        let (shop, worker) = (
            admin.create("shop").await?,
            bank.worker("bank", "bank.jobs"),
        );
        store_letter_once_its_topic_accepts_it(&admin, &bank).await?;
        for (group, topic) in [
            ("bank", "bank.jobs"),
            ("bank", "shared"),
            ("shop", "shop.jobs"),
        ] {
            shop.produce("shared", "", forged_letter(group, topic))
                .await?;
        }
        worker
            .wait_for("the count", |it| {
                it.dead_letters
                    .as_ref()
                    .is_some_and(|it| (it.awaiting_redrive, it.unrelated) == (Some(3), 1))
            })
            .await?;

        let redrive = async |body| {
            let outcome = admin.call("POST", "/v1/queues/bank/redrive", body).await?;
            anyhow::Ok(json!([
                outcome["appended"],
                outcome["kept"],
                outcome["remaining"]
            ]))
        };
        for command in [
            "topic delete bank.jobs --yes".to_owned(),
            "topic create bank.jobs --config cleanup.policy=compact".to_owned(),
            format!("topic alter bank.jobs --set cleanup.policy=delete --set {VALIDATION}=true"),
        ] {
            admin.run(&command).await?;
            assert_eq!(redrive(json!({})).await?, json!([0, 3, 0]), "{command}");
        }
        admin
            .run(&format!("topic alter bank.jobs --set {VALIDATION}=false"))
            .await?;
        assert_eq!(redrive(json!({})).await?, json!([1, 2, 0]));
        assert_eq!(
            worker.receive_exactly(1, json!({})).await?[0].value,
            Some(json!("real"))
        );
        assert_contains(
            &bank
                .run("queue redrive bank")
                .await
                .unwrap_err()
                .to_string(),
            &["2 dead letters are kept", "--trust-headers"],
        );
        let (reader, closed_output) = std::io::pipe()?;
        drop(reader);
        let mut command = bank.command("queue redrive bank")?;
        assert_eq!(
            command.stdout(closed_output).status().await?.code(),
            Some(1)
        );
        assert_eq!(
            redrive(json!({ "trust_headers": true })).await?,
            json!([1, 1, 0])
        );
        bank.run("queue purge bank --topic shared --yes").await?;
        assert_eq!(redrive(json!({})).await?, json!([0, 0, 0]));
        Ok(())
    })
}

async fn check_downgrade_is_rejected(admin: &User) {
    let downgrade = admin
        .call(
            "POST",
            "/v1/features",
            json!({ "metadata_version": 5, "allow_downgrade": true }),
        )
        .await;
    assert_contains(
        &downgrade.expect_err("a queue exists").to_string(),
        &["queues need metadata.version 6"],
    );
}

async fn store_letter_once_its_topic_accepts_it(admin: &User, bank: &User) -> Result<()> {
    let worker = bank.worker("bank", "bank.jobs");
    worker
        .configure(json!({ "errors.deadletterqueue.topic.name": "shared" }))
        .await?;
    admin
        .run(&format!("topic alter shared --set {VALIDATION}=true"))
        .await?;
    bank.produce("bank.jobs", "", json!({ "key": 1, "value": "real" }))
        .await?;
    worker
        .apply(
            "reject",
            &worker.receive_exactly(1, json!({})).await?,
            json!({}),
        )
        .await?;
    admin
        .wait_for_health(&["cannot store 1 dead letters", "schema validation"])
        .await?;
    admin
        .run(&format!("topic alter shared --set {VALIDATION}=false"))
        .await?;
    worker
        .wait_for("the letter", |it| it.totals.dead_lettered == 1)
        .await?;
    Ok(())
}
