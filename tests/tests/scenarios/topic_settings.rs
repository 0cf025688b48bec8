//! Settings of topics and nodes: how they are changed, what they do, and how they are reported.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DeleteTopicsRequest, DescribeConfigsRequest};
use kafka_protocol::protocol::StrBytes;
use serde_json::{Value, json};
use trimaran_tests::client::{KafkaConnection, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TOPIC: &str = "settings";
const TIMEOUT: Duration = Duration::from_secs(60);
const INT_MAX: &str = "2147483647";
const LONG_MAX: &str = "9223372036854775807";

#[test]
fn settings_are_changed_all_or_none_and_read_back_with_their_source() {
    scenario(&ClusterSpec::new(1, 1), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin
        .create_topic(TOPIC, 1, 1, &[("flush.ms", "7")])
        .await?;
    let base = format!(
        "/v3/clusters/{}/topics/{TOPIC}/configs",
        admin.cluster_id().await?
    );
    expect(&rest, &base, "flush.ms", json!("7"), "DYNAMIC_TOPIC_CONFIG").await?;

    let alter = format!("{base}:alter");
    let entry = |name: &str, value: &str| json!({ "name": name, "value": value });
    let wrong = json!({ "data": [entry("retention.ms", "5"), entry("segment.ms", "0")] });
    let rejected = rest.post(&alter, &wrong).await?;
    ensure!(rejected.error_code() == Some(40002), "{rejected}");
    let checked = json!({ "data": [entry("retention.ms", "5")], "validate_only": true });
    ensure!(rest.post(&alter, &checked).await?.status == 204);
    let week = json!("604800000");
    expect(&rest, &base, "retention.ms", week, "DEFAULT_CONFIG").await?;

    let right = json!({
        "data": [entry("retention.ms", "5"), { "name": "flush.ms", "operation": "DELETE" }]
    });
    let altered = rest.post(&alter, &right).await?;
    ensure!(altered.status == 204, "{altered}");
    expect(
        &rest,
        &base,
        "retention.ms",
        json!("5"),
        "DYNAMIC_TOPIC_CONFIG",
    )
    .await?;
    expect(&rest, &base, "flush.ms", Value::Null, "DEFAULT_CONFIG").await?;
    let reset = rest.delete(&format!("{base}/retention.ms")).await?;
    ensure!(reset.status == 204, "{reset}");
    let week = json!("604800000");
    expect(&rest, &base, "retention.ms", week, "DEFAULT_CONFIG").await
}

/// Checks a setting's value and source. No wait is needed, because a broker applies a change before
/// it responds.
async fn expect(rest: &Rest, base: &str, name: &str, value: Value, source: &str) -> Result<()> {
    let response = rest.get(&format!("{base}/{name}")).await?;
    ensure!(
        response.body["value"] == value && response.body["source"] == source,
        "{name} should be {value} from {source}: {response}"
    );
    Ok(())
}

#[test]
fn delete_topic_enable_false_on_a_broker_blocks_every_front_end() {
    let spec = ClusterSpec::new(1, 1).broker_setting("delete.topic.enable", false);
    scenario(&spec, deletion_is_rejected);
}

#[test]
fn delete_topic_enable_false_on_the_controller_blocks_every_front_end() {
    let spec = ClusterSpec::new(1, 1).controller_setting("delete.topic.enable", false);
    scenario(&spec, deletion_is_rejected);
}

async fn deletion_is_rejected(cluster: &mut Cluster) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 1, &[]).await?;
    let mut kafka = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    let names = vec![StrBytes::from_static_str(TOPIC).into()];
    let request = DeleteTopicsRequest::default().with_topic_names(names);
    // TOPIC_DELETION_DISABLED came with version 3; older versions get INVALID_REQUEST.
    for (version, expected) in [(2, 42), (3, 73), (5, 73)] {
        let response = kafka.call(version, &request).await?;
        ensure!(response.responses[0].error_code == expected, "{response:?}");
    }
    let response = admin.try_delete(&admin.cluster_id().await?, TOPIC).await?;
    ensure!(response.error_code() == Some(40002), "{response}");
    let output = cluster.trimaran(&["topic", "delete", TOPIC, "--yes"]).await;
    let error = output.err().context("the command deleted the topic")?;
    ensure!(
        format!("{error:#}").contains("delete.topic.enable"),
        "{error:#}"
    );
    admin.topic(TOPIC).await?;
    Ok(())
}

#[test]
fn a_cluster_with_unlimited_settings_serves_and_reports_effective_values() {
    let mut spec = ClusterSpec::new(1, 2)
        .controller_setting("leader.imbalance.check.interval.seconds", LONG_MAX);
    for (key, value) in [
        ("broker.rack", ""),
        ("group.max.size", INT_MAX),
        ("log.cleaner.backoff.ms", LONG_MAX),
        ("log.initial.task.delay.ms", LONG_MAX),
        ("log.retention.check.interval.ms", LONG_MAX),
        ("log.retention.hours", "-1"),
        ("max.connections", INT_MAX),
        ("offsets.retention.check.interval.ms", LONG_MAX),
        ("queued.max.request.bytes", "-1"),
        ("replica.fetch.wait.max.ms", "0.25s"),
        ("replica.lag.time.max.ms", LONG_MAX),
    ] {
        spec = spec.broker_setting(key, value);
    }
    scenario(&spec, serves_and_reports);
}

async fn serves_and_reports(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let unlimited = [
        "delete.retention.ms",
        "file.delete.delay.ms",
        "message.timestamp.after.max.ms",
        "min.compaction.lag.ms",
        "retention.bytes",
        "segment.jitter.ms",
        "segment.ms",
    ];
    let configs = unlimited.map(|name| (name, LONG_MAX));
    admin.create_topic(TOPIC, 1, 2, &configs).await?;
    produce(&rest, TOPIC, 3).await?;
    let (id, mut kafka) =
        KafkaConnection::to_leader(&cluster.bootstrap_servers(), TOPIC, 0).await?;
    let address = cluster.node(NodeName::Broker(id))?.kafka_address();
    let of_broker = describe(&mut kafka, 4, &id.to_string()).await?;
    let of_topic = describe(&mut kafka, 2, TOPIC).await?;
    for (settings, name, expected) in [
        (
            &of_broker,
            "advertised.listeners",
            Some(&*format!("PLAINTEXT://{address}")),
        ),
        (&of_broker, "broker.id", Some(&*id.to_string())),
        (&of_broker, "broker.rack", None),
        (&of_broker, "default.replication.factor", Some("2")),
        (&of_broker, "delete.topic.enable", Some("true")),
        (&of_broker, "max.connections", Some(INT_MAX)),
        (&of_broker, "offsets.topic.replication.factor", Some("2")),
        (&of_broker, "replica.fetch.wait.max.ms", Some("250")),
        (&of_topic, "flush.ms", Some(LONG_MAX)),
        (&of_topic, "retention.ms", Some("-1")),
    ] {
        let value = settings
            .get(name)
            .with_context(|| format!("{name} is missing"))?;
        ensure!(
            value.as_deref() == expected,
            "{name} is {value:?}, not {expected:?}"
        );
    }
    Ok(())
}

#[test]
fn an_empty_cleanup_policy_keeps_records_until_a_client_deletes_them() {
    let spec = ClusterSpec::new(1, 1)
        .broker_setting("log.initial.task.delay.ms", 0)
        .broker_setting("log.retention.check.interval.ms", 100);
    scenario(&spec, records_are_kept);
}

async fn records_are_kept(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let topics = format!("/v3/clusters/{}/topics", admin.cluster_id().await?);
    let log_start = async |topic: &str| {
        let response = rest
            .get(&format!("{topics}/{topic}/partitions/0/offset"))
            .await?;
        response.body["earliest_offset"]
            .as_i64()
            .with_context(|| response.to_string())
    };
    let no_policy = [("cleanup.policy", ""), ("retention.ms", "1")];
    let local_retention = [("local.retention.ms", "1"), ("local.retention.bytes", "1")];
    for (topic, configs) in [("no-policy", no_policy), ("local", local_retention)] {
        admin.create_topic(topic, 1, 1, &configs).await?;
        produce(&rest, topic, 3).await?;
    }
    // Two expiries in a third topic show that a whole retention pass has run since those writes.
    admin
        .create_topic("expiring", 1, 1, &[("retention.ms", "1")])
        .await?;
    for end in 1..=2 {
        produce(&rest, "expiring", 1).await?;
        until("the records to expire", TIMEOUT, async || {
            Ok((log_start("expiring").await? == end).then_some(()))
        })
        .await?;
    }
    ensure!(log_start("no-policy").await? == 0 && log_start("local").await? == 0);
    let truncate = format!("{topics}/no-policy/partitions/0:truncate");
    let response = rest.post(&truncate, &json!({ "before_offset": 2 })).await?;
    ensure!(response.is_success(), "{response}");
    ensure!(log_start("no-policy").await? == 2);
    Ok(())
}

async fn produce(rest: &Rest, topic: &str, requests: usize) -> Result<()> {
    for _ in 0..requests {
        let body = json!({ "records": [{ "value": "AAAA" }] });
        let response = rest.post(&format!("/topics/{topic}"), &body).await?;
        ensure!(response.is_success(), "{response}");
    }
    Ok(())
}

/// The values that `DescribeConfigs` reports for a topic (type 2) or a broker (type 4).
async fn describe(
    kafka: &mut KafkaConnection,
    resource_type: i8,
    name: &str,
) -> Result<BTreeMap<String, Option<String>>> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(StrBytes::from_string(name.to_owned()))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let response = kafka.call(4, &request).await?;
    let configs = response.results.iter().flat_map(|result| &result.configs);
    let values = configs.map(|it| (it.name.to_string(), it.value.as_deref().map(str::to_owned)));
    Ok(values.collect())
}
