//! A deleted topic returns with its records, offsets and settings, until it is purged.

use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{MetadataRequest, TopicName};
use serde_json::{Value, json};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const REPLACE: &str = "topic undelete orders --replace";

async fn run(cluster: &Cluster, line: &str) -> Result<String> {
    cluster.trimaran(&line.split(' ').collect::<Vec<_>>()).await
}

async fn create(cluster: &Cluster, replicas: u32, values: &[&str]) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic("orders", 1, replicas, &[]).await?;
    let records: Vec<Value> = values.iter().map(|it| json!({ "value": it })).collect();
    rest.post("/topics/orders", &json!({ "records": records }))
        .await?
        .success::<Value>()?;
    Ok(())
}

/// Waits until every broker returns these values, and this offset for the group `billing`.
async fn expect(cluster: &Cluster, values: &[&str], committed: Option<u64>) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let offsets = format!(
        "/v3/clusters/{}/consumer-groups/billing/offsets",
        admin.cluster_id().await?
    );
    until(
        "the records and the committed offset",
        TIMEOUT,
        async || {
            for broker in rest.brokers() {
                let response = rest
                    .get_at(
                        broker,
                        "/topics/orders/partitions/0/records?offset=earliest",
                    )
                    .await?;
                let records = response.body.as_array().into_iter().flatten();
                ensure!(records.map(|it| &it["value"]).eq(values), "{response}");
                let response = rest.get_at(broker, &offsets).await?;
                ensure!(
                    !response.is_retriable()
                        && response.body["data"][0]["next_offset"].as_u64() == committed,
                    "{response}"
                );
            }
            Ok(Some(()))
        },
    )
    .await
}

async fn wait_for_parked_logs(cluster: &Cluster, expected: usize) -> Result<()> {
    let logs = cluster.node(NodeName::Broker(1))?.data_path().join("logs");
    until(&format!("{expected} parked logs"), TIMEOUT, async || {
        let names = std::fs::read_dir(&logs)?.flatten().map(|it| it.file_name());
        Ok((names
            .filter(|it| it.to_string_lossy().contains(".parked-"))
            .count()
            == expected)
            .then_some(()))
    })
    .await
}

#[test]
fn topic_returns_whole_after_its_name_was_reused_and_every_process_was_killed() {
    let spec = ClusterSpec::new(1, 3).broker_setting("offsets.topic.num.partitions", 1);
    scenario(&spec, async |cluster| {
        create(cluster, 3, &["old0", "old1", "old2"]).await?;
        run(cluster, "config set delete.topic.grace.ms=1h").await?;
        run(
            cluster,
            "topic alter orders --set retention.bytes=987654321",
        )
        .await?;
        run(cluster, "topic delete-records orders -p 0 --before 1").await?;
        run(cluster, "group seek billing --topic orders --to 2").await?;
        cluster
            .wait_for_output("topic delete orders", &["trimaran topic undelete orders"])
            .await?;
        wait_for_parked_logs(cluster, 1).await?;

        create(cluster, 3, &["new0"]).await?;
        expect(cluster, &["new0"], None).await?;
        run(cluster, "group seek billing --topic orders --to 1").await?;
        cluster.kill_all()?;
        cluster.restart_all().await?;

        cluster
            .wait_for_output("topic undelete orders", &["has taken the name"])
            .await?;
        cluster.wait_for_output(REPLACE, &["was restored"]).await?;
        expect(cluster, &["old1", "old2"], Some(2)).await?;
        cluster
            .wait_for_output("topic describe orders --json", &["987654321"])
            .await?;
        cluster
            .clients()?
            .1
            .wait_for_full_isr("orders", TIMEOUT)
            .await?;

        run(cluster, "topic undelete orders --replace").await?;
        expect(cluster, &["new0"], Some(1)).await
    });
}

#[test]
fn space_is_released_by_a_purge_and_at_the_end_of_the_grace_period() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        create(cluster, 1, &["old0"]).await?;
        run(
            cluster,
            "topic alter orders --set deletion.protection.enable=true",
        )
        .await?;
        cluster
            .wait_for_output(
                "topic delete orders --purge",
                &["is protected against deletion"],
            )
            .await?;
        run(
            cluster,
            "topic alter orders --set deletion.protection.enable=false",
        )
        .await?;
        run(cluster, "topic delete orders").await?;
        ensure!(
            run(cluster, "topic list --deleted")
                .await?
                .contains("orders")
        );
        wait_for_parked_logs(cluster, 1).await?;
        run(cluster, "topic delete orders --purge").await?;
        wait_for_parked_logs(cluster, 0).await?;

        run(cluster, "config set delete.topic.grace.ms=1000").await?;
        create(cluster, 1, &["new0"]).await?;
        run(cluster, "topic delete orders").await?;
        cluster
            .wait_for_output("metadata log", &["its grace period has ended"])
            .await?;
        cluster
            .wait_for_output(
                "topic undelete orders",
                &["there is no deleted topic 'orders'"],
            )
            .await?;
        wait_for_parked_logs(cluster, 0).await
    });
}

#[test]
fn directory_that_returns_with_an_old_copy_replaces_neither_a_live_nor_a_deleted_log() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (name, (rest, admin)) = (NodeName::Broker(1), cluster.clients()?);
        let old = cluster.node(name)?.data_path().display().to_string();
        let restart_with = async |cluster: &mut Cluster, dirs: String| {
            cluster.kill(name)?;
            cluster.node(name)?.set("log.dirs", dirs)?;
            cluster.restart(name).await
        };
        let produce = async || {
            for topic in ["live", "orders"] {
                admin.wait_for_full_isr(topic, TIMEOUT).await?;
                let body = json!({ "records": [{ "value": "AAAA" }] });
                // The leader may learn of the full ISR after the broker that has reported it.
                let response = until("the leader to have a full ISR", TIMEOUT, async || {
                    let response = rest.post(&format!("/topics/{topic}"), &body).await?;
                    let is_early = response.body["kafka_error"] == "NOT_ENOUGH_REPLICAS";
                    Ok((!is_early).then_some(response))
                });
                response.await?.success::<Value>()?;
            }
            anyhow::Ok(())
        };
        for topic in ["live", "orders"] {
            admin.create_topic(topic, 1, 2, &[]).await?;
        }
        produce().await?;
        restart_with(cluster, format!("{old}.new")).await?;
        produce().await?;
        run(cluster, "topic delete orders").await?;
        let moved = std::path::PathBuf::from(format!("{old}.new/logs/orders-0"));
        until("the log to be parked", TIMEOUT, async || {
            Ok((!moved.exists()).then_some(()))
        })
        .await?;

        // Broker 1 cannot copy anything again.
        cluster.kill(NodeName::Broker(2))?;
        restart_with(cluster, format!("{old},{old}.new")).await?;
        run(cluster, "config set min.insync.replicas=1").await?;
        run(cluster, "topic undelete orders").await?;
        for topic in ["live", "orders"] {
            let path = format!("/topics/{topic}/partitions/0/records?offset=0");
            until("both records", TIMEOUT, async || {
                let response = rest.get(&path).await?;
                ensure!(
                    response.body.as_array().map(Vec::len) == Some(2),
                    "{response}"
                );
                Ok(Some(()))
            })
            .await?;
        }
        Ok(())
    });
}

/// Requires that the first attempt to replace `orders` fails with all of these phrases.
async fn expect_rejection(cluster: &Cluster, phrases: &[&str]) -> Result<()> {
    let result = run(cluster, REPLACE).await;
    let text = format!("{result:?}");
    ensure!(
        result.is_err() && phrases.iter().all(|phrase| text.contains(phrase)),
        "{text}"
    );
    Ok(())
}

#[test]
fn replacement_is_rejected_while_clients_use_the_name_or_cannot_be_checked() {
    let spec = ClusterSpec::new(1, 2)
        .broker_setting("offsets.topic.num.partitions", 2)
        .broker_setting("offsets.topic.replication.factor", 1);
    scenario(&spec, async |cluster| {
        let (rest, _) = cluster.clients()?;
        create(cluster, 2, &["old0"]).await?;
        run(cluster, "topic delete orders").await?;
        create(cluster, 2, &["new0"]).await?;
        let assignment = json!({ "partitions": [{ "topic": "orders", "partition": 0 }] });
        for (group, resource, body) in [
            ("billing", "subscription", json!({ "topics": ["orders"] })),
            ("audit", "assignments", assignment),
            ("unrelated", "subscription", json!({ "topics": ["other"] })),
        ] {
            let path = format!("/consumers/{group}");
            rest.post(&path, &json!({ "name": "a" }))
                .await?
                .success::<Value>()?;
            rest.post(&format!("{path}/instances/a/{resource}"), &body)
                .await?
                .success::<Value>()?;
        }
        let servers = cluster.node(NodeName::Broker(1))?.kafka_address();
        let (_, mut kafka) = KafkaConnection::to_leader(servers, "orders", 0).await?;
        kafka.fetch_batch("orders", 0).await?;
        kafka.produce("orders", b"1").await?;
        expect_rejection(
            cluster,
            &["group 'audit', group 'billing', consumer '", "producer '"],
        )
        .await?;

        drop(kafka);
        for group in ["billing", "audit"] {
            rest.delete(&format!("/consumers/{group}/instances/a"))
                .await?;
        }
        cluster
            .wait_for_output(REPLACE, &["was restored", "the replaced topic has the id"])
            .await?;
        expect(cluster, &["old0"], None).await?;

        run(cluster, "config set delete.topic.grace.ms=0").await?;
        expect_rejection(cluster, &["delete.topic.grace.ms is 0"]).await?;
        run(cluster, "config set delete.topic.grace.ms=1h").await?;
        cluster.kill(NodeName::Broker(2))?;
        expect_rejection(cluster, &["cannot check whether clients use"]).await?;
        let output = run(cluster, &format!("{REPLACE} --force")).await?;
        ensure!(output.contains("warning: not all clients"), "{output}");
        Ok(())
    });
}

#[test]
fn client_that_waits_for_a_reused_name_is_named_after_a_purge_and_a_restart() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        create(cluster, 1, &["old0"]).await?;
        run(cluster, "topic delete orders").await?;
        create(cluster, 1, &["new0"]).await?;
        let deleted = run(cluster, "topic list --deleted --json").await?;
        run(cluster, "config set delete.topic.grace.ms=0").await?;
        run(cluster, "topic delete orders").await?;
        ensure!(run(cluster, "topic list --deleted --json").await? == deleted);
        cluster.kill(NodeName::Broker(1))?;
        cluster.restart(NodeName::Broker(1)).await?;

        let topic = MetadataRequestTopic::default().with_name(Some(TopicName("orders".into())));
        let request = MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(false);
        let mut kafka = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
        kafka.call(9, &request).await?;
        let rejection = format!("{:?}", run(cluster, "topic undelete orders").await);
        ensure!(rejection.contains("lose records: client '"), "{rejection}");
        drop(kafka);
        cluster
            .wait_for_output("topic undelete orders", &["was restored"])
            .await?;
        expect(cluster, &["old0"], None).await
    });
}

#[test]
fn restarted_controller_continues_the_grace_period() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        create(cluster, 1, &["old0"]).await?;
        run(cluster, "topic delete orders").await?;
        let controller = NodeName::Controller(1);
        let file = cluster
            .node(controller)?
            .data_path()
            .join("deletion-ages.json");
        until("the saved age", TIMEOUT, async || {
            Ok(file.exists().then_some(()))
        })
        .await?;
        cluster.kill(controller)?;
        let mut ages: serde_json::Map<String, Value> =
            serde_json::from_slice(&std::fs::read(&file)?)?;
        for age in ages.values_mut() {
            age["age_ms"] = json!(899_000);
        }
        std::fs::write(&file, serde_json::to_vec(&ages)?)?;
        cluster.restart(controller).await?;
        cluster
            .wait_for_output("metadata log", &["its grace period has ended"])
            .await?;
        Ok(())
    });
}

#[test]
fn purge_of_a_deleted_topic_keeps_the_one_that_has_its_name() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        for command in ["create", "delete", "create"] {
            run(cluster, &format!("topic {command} orders")).await?;
        }
        run(cluster, "topic delete orders --purge --deleted").await?;
        ensure!(run(cluster, "topic list").await?.contains("orders"));
        ensure!(
            !run(cluster, "topic list --deleted")
                .await?
                .contains("orders")
        );
        Ok(())
    });
}
