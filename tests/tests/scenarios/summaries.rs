//! The summary routes report exact offsets, sizes, lag and throughput through every broker, and
//! report what remains known while a broker hangs and after it is killed.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_api::rest::summary::{BrokerSummaryList, PartitionSummaryList, ThroughputSample};
use trimaran_tests::client::{Admin, GroupConsumer, KafkaConnection, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::BrokerId;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The session timeout of brokers and consumers, which outlasts the test.
const SESSION: Duration = Duration::from_secs(300);

/// A topic with three replicas, whose partitions receive 10, 20 and 30 records.
const ORDERS: &str = "orders";
/// A topic with one replica and 7 records.
const SINGLE: &str = "single";
/// A topic with one batch from a Kafka client.
const KAFKA: &str = "kafka";

#[test]
fn summaries_are_exact_and_survive_the_loss_of_a_broker() {
    let spec = ClusterSpec::new(1, 3)
        .controller_setting("broker.session.timeout.ms", SESSION.as_millis())
        .broker_setting("broker.session.timeout.ms", SESSION.as_millis())
        .broker_setting("offsets.topic.num.partitions", 3);
    scenario(&spec, run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let kafka_bytes = produce_and_fetch(cluster, &rest, &admin).await?;
    commit_offsets(cluster, &rest, &admin).await?;
    for topic in [ORDERS, KAFKA, "__consumer_offsets"] {
        admin.wait_for_full_isr(topic, TIMEOUT).await?;
    }
    for broker in &cluster.broker_addresses() {
        until("exact summaries", TIMEOUT, async || {
            check_topics(&rest, &admin, broker, kafka_bytes).await?;
            check_brokers(&rest, broker, kafka_bytes).await?;
            check_groups(&rest, broker, json!(5)).await.map(Some)
        })
        .await?;
    }
    let unknown = rest.get("/v1/summary/topics/unknown").await?;
    ensure!(unknown.status == 404, "{unknown}");
    lose_broker(cluster, &rest, &admin).await
}

/// Creates the topics, produces 68 records and fetches 91. Most HTTP requests are forwarded. Returns
/// the size of the Kafka client's batch.
async fn produce_and_fetch(cluster: &Cluster, rest: &Rest, admin: &Admin) -> Result<usize> {
    admin.create_topic(ORDERS, 3, 3, &[]).await?;
    admin.create_topic(SINGLE, 1, 1, &[]).await?;
    let policy = [("cleanup.policy", "")];
    admin.create_topic(KAFKA, 1, 3, &policy).await?;
    for (topic, partition, count) in [
        (ORDERS, 0, 10),
        (ORDERS, 1, 20),
        (ORDERS, 2, 30),
        (SINGLE, 0, 7),
    ] {
        let records = json!({ "records": vec![json!({ "value": "MQ==" }); count] });
        let path = format!("/topics/{topic}/partitions/{partition}");
        rest.post(&path, &records).await?.success::<Value>()?;
    }
    let path = format!("/topics/{ORDERS}/partitions/2/records?offset=0");
    for broker in &cluster.broker_addresses() {
        let records: Vec<Value> = rest.get_at(broker, &path).await?.success()?;
        ensure!(records.len() == 30, "{records:?}");
    }
    let cluster_id = admin.cluster_id().await?;
    let path = format!("/v3/clusters/{cluster_id}/topics/{ORDERS}/partitions/1:truncate");
    let truncated = rest.post(&path, &json!({ "before_offset": 5 })).await?;
    ensure!(truncated.is_success(), "{truncated}");

    let servers = cluster.bootstrap_servers();
    let mut connection = until("the Kafka client's record", TIMEOUT, async || {
        let (_, mut connection) = KafkaConnection::to_leader(&servers, KAFKA, 0).await?;
        connection.produce(KAFKA, b"value").await?;
        Ok(Some(connection))
    })
    .await?;
    let (batch, _) = connection.fetch_batch(KAFKA, 0).await?;
    Ok(batch.context("no batch")?.bytes().len())
}

/// Creates the groups `billing` and `archive` with committed offsets, and `idle` with only a member.
async fn commit_offsets(cluster: &Cluster, rest: &Rest, admin: &Admin) -> Result<()> {
    let cluster_id = admin.cluster_id().await?;
    for (group, offsets) in [
        ("billing", [offset(ORDERS, 0, 4), offset(ORDERS, 2, 19)]),
        ("archive", [offset(ORDERS, 1, 20), offset(SINGLE, 0, 2)]),
    ] {
        let path = format!("/v3/clusters/{cluster_id}/consumer-groups/{group}/offsets");
        let (url, body) = (
            cluster.url(rest.any_broker(), &path),
            json!({ "data": offsets }),
        );
        until("committed offsets", TIMEOUT, async || {
            let response = cluster.http().put(&url).json(&body).send().await?;
            Ok(Some(response.error_for_status()?))
        })
        .await?;
    }
    let consumer = GroupConsumer::create(rest, "idle", KAFKA, "member", SESSION).await?;
    consumer.subscribe().await
}

fn offset(topic: &str, partition: u32, next_offset: i64) -> Value {
    json!({ "topic_name": topic, "partition_id": partition, "next_offset": next_offset })
}

async fn get(rest: &Rest, broker: &str, path: &str) -> Result<Value> {
    rest.get_at(broker, path).await?.success()
}

async fn partitions(rest: &Rest, broker: &str, topic: &str) -> Result<PartitionSummaryList> {
    let path = paths::fill(paths::SUMMARY_TOPIC, &[&topic]);
    rest.get_at(broker, &path).await?.success()
}

/// Fails unless the summary of the topics has `name` with the fields of `expected`.
fn check_topic(summary: &Value, name: &str, expected: &Value) -> Result<()> {
    let mut topics = summary["topics"].as_array().into_iter().flatten();
    let topic = topics.find(|topic| topic["name"] == name);
    let topic = topic.with_context(|| format!("{name} is not in {summary}"))?;
    for (field, value) in expected.as_object().context("not an object")? {
        ensure!(topic.get(field) == Some(value), "{field} in {topic}");
    }
    Ok(())
}

async fn check_topics(rest: &Rest, admin: &Admin, broker: &str, kafka_bytes: usize) -> Result<()> {
    let (orders, status) = (
        partitions(rest, broker, ORDERS).await?,
        admin.topic(ORDERS).await?,
    );
    ensure!(orders.topic_id == status.topic_id && orders.min_insync_replicas == 2);
    let (mut offsets, mut bytes) = (Vec::new(), 0_u64);
    for (partition, status) in orders.partitions.iter().zip(&status.partitions) {
        ensure!(partition.leader == status.leader && partition.replicas == status.replicas);
        ensure!(partition.isr.len() == 3, "{partition:?}");
        offsets.push([partition.start_offset, partition.end_offset]);
        bytes += partition.bytes.context("no size")?;
    }
    let offsets = json!(offsets);
    ensure!(offsets == json!([[0, 10], [5, 20], [0, 30]]), "{offsets}");

    check_topic_queries(rest, broker).await?;
    let summary = get(rest, broker, paths::SUMMARY_TOPICS).await?;
    ensure!(summary["unreachable_brokers"] == json!([]), "{summary}");
    let expected = json!({
        "topic_id": status.topic_id, "is_internal": false, "partitions": 3, "replication_factor": 3,
        "cleanup_policy": "delete", "leaderless": 0, "under_replicated": 0,
        "records": 55, "end_offsets": 60, "bytes": bytes,
    });
    check_topic(&summary, ORDERS, &expected)?;
    let expected = json!({ "cleanup_policy": "", "records": 1, "bytes": kafka_bytes });
    check_topic(&summary, KAFKA, &expected)?;
    let expected = json!({ "replication_factor": 1, "records": 7 });
    check_topic(&summary, SINGLE, &expected)?;
    let expected = json!({ "is_internal": true, "cleanup_policy": "compact" });
    check_topic(&summary, "__consumer_offsets", &expected)
}

async fn check_topic_queries(rest: &Rest, broker: &str) -> Result<()> {
    for (query, expected, omitted) in [
        ("search=DER+or", json!([[ORDERS, 55]]), 0),
        ("search=orders+x", json!([]), 0),
        ("search=orders&metadata_only", json!([[ORDERS, null]]), 0),
        ("search=single&max_partitions=0", json!([]), 1),
        ("search=ng&max_partitions=1", json!([[SINGLE, 7]]), 0),
        ("search=ka&max_partitions=9", json!([[KAFKA, 1]]), 0),
    ] {
        let summary = get(rest, broker, &format!("{}?{query}", paths::SUMMARY_TOPICS)).await?;
        let topics = summary["topics"].as_array().context("no topics")?.iter();
        let listed: Value = topics
            .map(|topic| json!([topic["name"], topic["records"]]))
            .collect();
        ensure!(
            listed == expected && summary["omitted_topics"] == omitted,
            "{query}: {summary}"
        );
    }
    Ok(())
}

async fn check_groups(rest: &Rest, broker: &str, archive_lag: Value) -> Result<()> {
    let summary = get(rest, broker, paths::SUMMARY_GROUPS).await?;
    // Each group lacks an offset in a partition of `orders`.
    let expected = json!([
        { "id": "archive", "state": "EMPTY", "type": "CLASSIC", "members": 0,
          "topics": [ORDERS, SINGLE], "total_lag": archive_lag, "is_incomplete": true },
        { "id": "billing", "state": "EMPTY", "type": "CLASSIC", "members": 0,
          "topics": [ORDERS], "total_lag": 17, "is_incomplete": true },
    ]);
    let groups = summary["groups"].as_array().context("no groups")?;
    let (idle, others) = groups.split_last().context("no groups")?;
    ensure!(json!(others) == expected, "{summary}");
    ensure!(idle["id"] == "idle" && idle["members"] == 1, "{summary}");
    ensure!(idle["topics"] == json!([KAFKA]) && idle["total_lag"] == 0);
    ensure!(summary["unreachable_brokers"] == json!([]), "{summary}");
    Ok(())
}

async fn check_brokers(rest: &Rest, broker: &str, kafka_bytes: usize) -> Result<()> {
    let response = rest.get_at(broker, paths::SUMMARY_BROKERS).await?;
    let summary: BrokerSummaryList = response.success()?;
    let ids: Vec<u32> = summary.brokers.iter().map(|it| it.broker_id.0).collect();
    ensure!(ids == [1, 2, 3], "{summary:?}");
    let mut replicas = 0;
    for dir in summary.brokers.iter().flat_map(|it| &it.log_dirs) {
        ensure!(dir.used_bytes > kafka_bytes as u64, "{dir:?}");
        ensure!(dir.free_bytes.is_some() && dir.free_bytes <= dir.total_bytes);
        replicas += dir.replicas;
    }
    // `orders` and `__consumer_offsets` have 9 replicas each, `kafka` has 3 and `single` has 1.
    ensure!(replicas == 22, "{summary:?}");

    let samples = &summary.throughput;
    let is_consecutive = |pair: &[ThroughputSample]| pair[1].at.0 - pair[0].at.0 == 2_000;
    ensure!(samples.windows(2).all(is_consecutive), "{samples:?}");
    let total = |rate: fn(&ThroughputSample) -> f64| {
        (samples.iter().map(rate).sum::<f64>() * 2.0).round() as u64
    };
    let records = (
        total(|it| it.produced_records),
        total(|it| it.fetched_records),
    );
    ensure!(records == (68, 91), "{records:?} in {samples:?}");
    Ok(())
}

/// Pauses the only replica of `single` while it is in service, and then kills it.
async fn lose_broker(cluster: &mut Cluster, rest: &Rest, admin: &Admin) -> Result<()> {
    let leader = admin.partition(SINGLE, 0).await?.leader;
    let BrokerId(victim) = leader.context("no leader")?;
    let survivor = cluster.node(NodeName::Broker(victim % 3 + 1))?;
    let survivor = survivor.address().to_owned();
    cluster.node_mut(NodeName::Broker(victim))?.pause()?;
    for path in [
        paths::SUMMARY_GROUPS,
        paths::SUMMARY_BROKERS,
        paths::SUMMARY_TOPICS,
    ] {
        until("the paused broker to be unreachable", TIMEOUT, async || {
            let summary = get(rest, &survivor, path).await?;
            let unreachable = &summary["unreachable_brokers"];
            ensure!(*unreachable == json!([victim]), "{summary}");
            Ok(Some(()))
        })
        .await?;
    }
    let single = partitions(rest, &survivor, SINGLE).await?;
    let partition = single.partitions.first().context("no partition")?;
    ensure!(partition.leader == leader && partition.end_offset.is_none());

    cluster.kill(NodeName::Broker(victim))?;
    until("the summaries after the failover", TIMEOUT, async || {
        let summary = get(rest, &survivor, paths::SUMMARY_TOPICS).await?;
        ensure!(summary["unreachable_brokers"] == json!([]), "{summary}");
        let expected =
            json!({ "leaderless": 1, "records": null, "end_offsets": null, "bytes": null });
        check_topic(&summary, SINGLE, &expected)?;
        let expected = json!({ "leaderless": 0, "under_replicated": 3, "records": 55 });
        check_topic(&summary, ORDERS, &expected)?;
        check_groups(rest, &survivor, Value::Null).await.map(Some)
    })
    .await
}
