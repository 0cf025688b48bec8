//! Measures the CPU time of operations at one size and at ten times that size, and prints the ratio.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, FetchRequest, OffsetCommitRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use serde_json::json;
use tokio::task::JoinSet;
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName};
use trimaran_tests::until;

use super::fake_broker::{ControllerClient, FakeBroker};
use super::options::Options;
use super::report::Report;
use super::resources::ThreadTimes;

const PART: &str = "growth";
const BROKERS: u32 = 30;
const PARTITIONS_PER_TOPIC: u32 = 100;
const BROKER: NodeName = NodeName::Broker(1);
const LONG_SESSION_MS: u32 = 600_000;
const TIMEOUT: Duration = Duration::from_secs(60);
const FETCH_VERSION: i16 = 11;

/// The name of each operation, and its CPU time in milliseconds.
type Costs = Vec<(&'static str, f64)>;

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let scale = options.growth_scale();
    compare(report, "partitions", 1_000 * scale, controller_costs).await?;
    compare(report, "members and topics", 5 * scale, join_costs).await?;
    compare(report, "groups", 50 * scale, deletion_costs).await?;
    compare(report, "topics", 20 * scale, fetch_costs).await
}

async fn compare(
    report: &mut Report,
    unit: &str,
    size: u32,
    costs: impl AsyncFn(u32) -> Result<Costs>,
) -> Result<()> {
    let small = costs(size).await?;
    let large = costs(10 * size).await?;
    for ((name, small_ms), (_, large_ms)) in small.into_iter().zip(large) {
        report.add(PART, format!("{name}, {size} {unit}"), small_ms, "ms");
        report.add(
            PART,
            format!("{name}, {} {unit}", 10 * size),
            large_ms,
            "ms",
        );
        report.add(PART, format!("{name}, ratio"), large_ms / small_ms, "x");
    }
    Ok(())
}

/// Returns the mean CPU time of `node` for `operation`, which receives the number of its repetition.
async fn cpu_ms(
    cluster: &Cluster,
    node: NodeName,
    repetitions: u32,
    mut operation: impl AsyncFnMut(u32) -> Result<()>,
) -> Result<f64> {
    let process = [cluster
        .node(node)?
        .process_id()
        .context("the node is down")?];
    let before = ThreadTimes::read(&process)?;
    for number in 0..repetitions {
        operation(number).await?;
    }
    let used = ThreadTimes::read(&process)?.since(&before);
    Ok(used.as_secs_f64() * 1_000.0 / f64::from(repetitions))
}

/// Measures a controller whose 30 brokers have two log directories each, and store nothing.
async fn controller_costs(partitions: u32) -> Result<Costs> {
    let spec = ClusterSpec::for_benchmark(1, 0)
        .controller_setting("broker.session.timeout.ms", LONG_SESSION_MS);
    let cluster = Cluster::start(&spec).await?;
    let controller = ControllerClient::find(&cluster).await?;
    let mut brokers = JoinSet::new();
    for id in 1..=BROKERS {
        brokers.spawn(
            FakeBroker::join(controller.clone(), id, 2)
                .await?
                .report_empty_disks(),
        );
    }
    let create = async |name: String| {
        let topic =
            json!({ "name": name, "partitions": PARTITIONS_PER_TOPIC, "replication_factor": 3 });
        controller.post("/v1/topics", &topic).await.map(drop)
    };
    for number in 0..partitions / PARTITIONS_PER_TOPIC {
        create(format!("topic-{number}")).await?;
    }
    let node = NodeName::Controller(1);
    let plan = async |_| {
        let response = controller
            .post("/v1/rebalance", &json!({ "without": BROKERS, "sizes": [] }))
            .await?;
        let drains = response["plan"]["data"][0].is_object() && response["stuck"] == json!([]);
        ensure!(drains, "the plan does not drain the broker");
        Ok(())
    };
    let mut costs = vec![("a drain's plan", cpu_ms(&cluster, node, 3, plan).await?)];
    for (name, line) in [
        ("`broker list`", "broker list"),
        ("`topic list`", "topic list"),
        ("`metadata ls`", "metadata ls"),
        ("`metadata get` of one topic", "metadata get topics/topic-0"),
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        let command = async |_| {
            let output = cluster.run(&cluster.controller_addresses(), &words).await?;
            ensure!(output.status.success(), "{line}: {output:?}");
            Ok(())
        };
        costs.push((name, cpu_ms(&cluster, node, 10, command).await?));
    }
    let add_topic = async |number| create(format!("more-{number}")).await;
    costs.push((
        "one more topic",
        cpu_ms(&cluster, node, 10, add_topic).await?,
    ));
    Ok(costs)
}

/// Starts one broker with `count` topics of one partition, and returns their names.
async fn broker_with_topics(count: u32) -> Result<(Cluster, Vec<TopicName>)> {
    let spec = ClusterSpec::for_benchmark(1, 1)
        .broker_setting("group.consumer.session.timeout.ms", LONG_SESSION_MS)
        .broker_setting("offsets.topic.num.partitions", 1);
    let cluster = Cluster::start(&spec).await?;
    let (_, admin) = cluster.clients()?;
    let mut names = Vec::new();
    for number in 0..count {
        let name = format!("topic-{number}");
        admin.create_topic(&name, 1, 1, &[]).await?;
        names.push(TopicName(name.into()));
    }
    Ok((cluster, names))
}

/// Commits offset 0 of a topic's first partition, as soon as the coordinator has loaded.
async fn commit(coordinator: &mut KafkaConnection, group: String, topic: &TopicName) -> Result<()> {
    let offsets = OffsetCommitRequestTopic::default()
        .with_name(topic.clone())
        .with_partitions(vec![OffsetCommitRequestPartition::default()]);
    let request = OffsetCommitRequest::default()
        .with_group_id(StrBytes::from(group).into())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![offsets]);
    until("a commit", TIMEOUT, async || {
        let response = coordinator.call(8, &request).await?;
        ensure!(
            response.topics[0].partitions[0].error_code == 0,
            "{response:?}"
        );
        Ok(Some(()))
    })
    .await
}

/// Measures the last 50 joins of a group whose members subscribe to as many topics as it has members.
async fn join_costs(members: u32) -> Result<Costs> {
    let (cluster, topics) = broker_with_topics(members).await?;
    let (_, mut coordinator) =
        KafkaConnection::to_coordinator(&cluster.bootstrap_servers(), "large").await?;
    commit(&mut coordinator, "large".to_owned(), &topics[0]).await?;
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(StrBytes::from_static_str("large").into())
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(topics))
        .with_topic_partitions(Some(Vec::new()));
    let mut join = async |_| {
        let response = coordinator.call(0, &request).await?;
        ensure!(response.error_code == 0, "{response:?}");
        Ok(())
    };
    let measured = members.min(50);
    for number in measured..members {
        join(number).await?;
    }
    Ok(vec![(
        "a KIP-848 join",
        cpu_ms(&cluster, BROKER, measured, join).await?,
    )])
}

/// Measures the deletion of topics in which no group has offsets.
async fn deletion_costs(groups: u32) -> Result<Costs> {
    const DELETIONS: u32 = 10;
    let (cluster, topics) = broker_with_topics(DELETIONS + 1).await?;
    let (_, mut coordinator) =
        KafkaConnection::to_coordinator(&cluster.bootstrap_servers(), "any").await?;
    let used = topics.last().context("no topic")?;
    for number in 0..groups {
        commit(&mut coordinator, format!("group-{number}"), used).await?;
    }
    let delete = async |number| {
        cluster
            .trimaran(&["topic", "delete", &format!("topic-{number}")])
            .await?;
        commit(&mut coordinator, "group-0".to_owned(), used).await
    };
    Ok(vec![(
        "deleting an unrelated topic",
        cpu_ms(&cluster, BROKER, DELETIONS, delete).await?,
    )])
}

/// Measures the empty fetches of a session with one partition of each topic.
async fn fetch_costs(topics: u32) -> Result<Costs> {
    let (cluster, topics) = broker_with_topics(topics).await?;
    let (_, admin) = cluster.clients()?;
    let mut connection = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    let position = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let fetched = |name| {
        FetchTopic::default()
            .with_topic(name)
            .with_partitions(vec![position.clone()])
    };
    let mut request = FetchRequest::default()
        .with_rack_id(StrBytes::from_static_str("rack"))
        .with_session_epoch(0)
        .with_min_bytes(1)
        .with_max_wait_ms(100)
        .with_topics(topics.into_iter().map(fetched).collect());
    let mut fetch = async |_| {
        let response = connection.call(FETCH_VERSION, &request).await?;
        ensure!(
            response.error_code == 0 && response.session_id != 0,
            "the session has ended"
        );
        request.session_id = response.session_id;
        request.session_epoch += 1;
        request.topics.clear();
        Ok(())
    };
    fetch(0).await?;
    let with_rack = cpu_ms(&cluster, BROKER, 20, &mut fetch).await?;
    let change_and_fetch = async |number| {
        admin
            .create_topic(&format!("more-{number}"), 1, 1, &[])
            .await?;
        fetch(number).await
    };
    let after_change = cpu_ms(&cluster, BROKER, 20, change_and_fetch).await?;
    Ok(vec![
        ("a fetch with client.rack", with_rack),
        ("a new topic and a fetch", after_change),
    ])
}
