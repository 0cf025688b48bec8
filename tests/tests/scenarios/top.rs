//! The metrics and `trimaran top` name the busy topic and the rejected request, and log levels
//! change at run time.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use trimaran_api::rest::top::Top;
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);

async fn wait_for_metrics(cluster: &Cluster, node: NodeName, samples: &[&str]) -> Result<()> {
    let url = cluster.url(cluster.node(node)?.address(), "/metrics");
    until("the metrics", TIMEOUT, async || {
        let page = cluster.http().get(&url).send().await?.text().await?;
        for sample in samples {
            ensure!(
                page.lines().any(|it| it.ends_with(sample)),
                "no {sample} in\n{page}"
            );
        }
        Ok(Some(()))
    })
    .await
}

#[test]
fn metrics_count_the_traffic_and_the_errors_of_both_protocols() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin
            .create_topic("hot", 1, 1, &[("max.message.bytes", "1000")])
            .await?;
        let body = json!({ "records": [{ "value": "AAAA" }, { "value": "AAAA" }] });
        rest.post("/topics/hot", &body).await?.success::<Value>()?;
        ensure!(!rest.get("/topics/missing").await?.is_success());
        let mut kafka = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
        kafka.produce("hot", b"small").await?;
        for _ in 0..37 {
            ensure!(kafka.produce("hot", &[0; 2000]).await.is_err());
        }
        kafka.fetch_batch("hot", 2).await?;

        let samples = [
            r#"_kafka_requests_total{api="Produce"} 38"#,
            r#"_kafka_request_seconds_count{api="Produce"} 38"#,
            r#"_errors_total{protocol="kafka",request="Produce",error="MESSAGE_TOO_LARGE"} 37"#,
            r#"{protocol="http",request="/topics/{topic}",error="UNKNOWN_TOPIC_OR_PARTITION"} 1"#,
            r#"_topic_produced_records_total{topic="hot"} 3"#,
            r#"_topic_fetched_records_total{topic="hot"} 1"#,
            r#"_principal_produced_records_total{principal="User:ANONYMOUS"} 3"#,
            r#"_produce_stage_seconds_count{stage="local_sync"} 2"#,
        ];
        wait_for_metrics(cluster, NodeName::Broker(1), &samples).await?;
        cluster
            .wait_for_output(
                "top",
                &[
                    " 37 ",
                    "Produce hot",
                    "MESSAGE_TOO_LARGE",
                    "/topics/missing",
                ],
            )
            .await
            .map(drop)
    });
}

#[test]
fn top_ranks_the_topics_of_all_brokers() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        for topic in ["cold", "hot"] {
            admin.create_topic(topic, 2, 1, &[]).await?;
        }
        until("the ranking", TIMEOUT, async || {
for (topic, partition, count) in [("cold", 0, 1), ("hot", 0, 20), ("hot", 1, 400)] {
let body = json!({ "records": vec![json!({ "value": "AAAA", "partition": partition }); count] });
rest.post(&format!("/topics/{topic}"), &body).await?.success::<Value>()?;
}
let top: Top = rest.get("/v1/top").await?.success()?;
let names = top.topics.iter().chain(&top.partitions).map(|it| it.name.as_str());
ensure!(names.eq(["hot", "cold", "hot-1", "hot-0", "cold-0"]) && top.clients.len() == 1, "{top:?}");
Ok(Some(()))
}).await
    });
}

#[test]
fn log_level_changes_on_the_named_node_only() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        for node in ["controller-1", "broker-2"] {
            ensure!(
                cluster
                    .trimaran(&["log-level", node, "debug"])
                    .await?
                    .contains("DEBUG")
            );
        }
        admin.create_topic("t", 2, 2, &[]).await?;
        let has_debug_lines = |name| {
            cluster
                .node(name)
                .is_ok_and(|it| it.log().contains("DEBUG trimaran"))
        };
        until("debug lines", TIMEOUT, async || {
            Ok(has_debug_lines(NodeName::Broker(2)).then_some(()))
        })
        .await?;
        ensure!(!has_debug_lines(NodeName::Broker(1)));
        cluster
            .wait_for_output("log-level broker-1 loud", &["LOUD", "TRACE"])
            .await?;
        cluster
            .wait_for_output("log-level broker-9", &["broker 9 does not exist"])
            .await
            .map(drop)
    });
}

#[test]
fn controller_without_a_majority_is_not_active() {
    scenario(&ClusterSpec::new(3, 1), async |cluster| {
        let active = cluster.clients()?.1.active_controller().await?;
        for id in (1..=3).filter(|id| *id != active) {
            cluster.kill(NodeName::Controller(id))?;
        }
        wait_for_metrics(
            cluster,
            NodeName::Controller(active),
            &["trimaran_controller_active 0"],
        )
        .await
    });
}
