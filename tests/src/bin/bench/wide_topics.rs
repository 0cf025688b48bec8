//! Measures the brokers' CPU time for delivering one record to a consumer of many idle partitions.
//!
//! The baseline is a fetch session to each leader, as Kafka's Java consumer has. With manual commits, both
//! consumers commit after each record. The figures leave out the time that the same writes take without a consumer.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{FetchRequest, MetadataRequest, OffsetCommitRequest};
use kafka_protocol::protocol::StrBytes;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use trimaran_tests::client::{KafkaConnection, Rest, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName};

use super::options::Options;
use super::report::Report;
use super::resources::ThreadTimes;

const PART: &str = "wide-topics";
const SIZES: [u32; 2] = [30, 3_000];
/// The pause before each record, in which the consumer starts to wait again.
const PAUSE: Duration = Duration::from_millis(50);
/// The records before a measurement, which also let the consumer start.
const WARM_UP_RECORDS: u32 = 30;
const FETCH_VERSION: i16 = 11;

/// The tasks of a consumer, and a message for each record that it receives.
struct Consumer {
    tasks: JoinSet<Result<Infallible>>,
    records: mpsc::UnboundedReceiver<()>,
}

/// A topic, and the end offset of each of its partitions.
struct Topic {
    name: String,
    ends: Vec<i64>,
}

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let cluster = Cluster::start(&ClusterSpec::for_benchmark(1, 3)).await?;
    for partitions in SIZES {
        let measured = measure_size(options, &cluster, partitions, report).await;
        measured.with_context(|| cluster.report())?;
    }
    Ok(())
}

async fn measure_size(
    options: &Options,
    cluster: &Cluster,
    partitions: u32,
    report: &mut Report,
) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let mut topic = Topic {
        name: format!("wide-{partitions}"),
        ends: vec![0; partitions as usize],
    };
    admin.create_topic(&topic.name, partitions, 1, &[]).await?;
    // Each figure is a small difference, so it needs more samples than other rows.
    let records = 3 * u32::try_from(options.row_duration().as_millis() / PAUSE.as_millis())?;
    // The offsets topic costs time while it is idle too, so it must exist for every measurement.
    KafkaConnection::to_coordinator(&cluster.bootstrap_servers(), &topic.name).await?;
    let writing = cpu_ms_per_record(cluster, &mut topic, records, None).await?;
    for (commits, is_manual) in [("automatic", false), ("manual", true)] {
        let label = format!("{partitions} partitions, {commits} commits");
        let consumer = start_kafka_consumer(cluster, &topic, is_manual).await?;
        let kafka =
            cpu_ms_per_record(cluster, &mut topic, records, Some(consumer)).await? - writing;
        report.add(
            PART,
            format!("{label}: CPU time per record, Kafka consumer"),
            kafka,
            "ms",
        );
        let consumer = start_http_consumer(&rest, &topic.name, is_manual).await?;
        let http = cpu_ms_per_record(cluster, &mut topic, records, Some(consumer)).await? - writing;
        report.add(
            PART,
            format!("{label}: HTTP consumer against that"),
            http / kafka,
            "x",
        );
    }
    Ok(())
}

/// Writes records one at a time, each after the consumer has received the previous one.
async fn cpu_ms_per_record(
    cluster: &Cluster,
    topic: &mut Topic,
    records: u32,
    mut consumer: Option<Consumer>,
) -> Result<f64> {
    let (rest, _) = cluster.clients()?;
    let process_id = |id| {
        cluster
            .node(NodeName::Broker(id))?
            .process_id()
            .context("the broker is down")
    };
    let brokers = (1..=3).map(process_id).collect::<Result<Vec<_>>>()?;
    let mut before = ThreadTimes::read(&brokers)?;
    for number in 0..WARM_UP_RECORDS + records {
        if number == WARM_UP_RECORDS {
            before = ThreadTimes::read(&brokers)?;
        }
        tokio::time::sleep(PAUSE).await;
        let partition = number % WARM_UP_RECORDS;
        topic.ends[partition as usize] = write_one(&rest, &topic.name, partition).await?.next().0;
        if let Some(Consumer { tasks, records }) = &mut consumer {
            tokio::select! {
                Some(()) = records.recv() => {}
                Some(ended) = tasks.join_next() => match ended?? {},
            }
        }
    }
    let used = ThreadTimes::read(&brokers)?.since(&before);
    Ok(used.as_secs_f64() * 1_000.0 / f64::from(records))
}

async fn start_http_consumer(rest: &Rest, topic: &str, is_manual: bool) -> Result<Consumer> {
    let group = format!("/consumers/{topic}-{is_manual}");
    let settings = json!({ "name": "a", "format": "json", "auto.commit.enable": !is_manual });
    rest.post(&group, &settings).await?.success::<Value>()?;
    let path = format!("{group}/instances/a");
    let subscribed = rest
        .post(
            &format!("{path}/subscription"),
            &json!({ "topics": [topic] }),
        )
        .await?;
    ensure!(subscribed.is_success(), "{subscribed}");
    let (sender, records) = mpsc::unbounded_channel();
    let mut tasks = JoinSet::new();
    tasks.spawn(poll(rest.clone(), path, is_manual, sender));
    Ok(Consumer { tasks, records })
}

/// Polls with tokens, at any broker. A manual consumer commits after each response.
async fn poll(
    rest: Rest,
    path: String,
    is_manual: bool,
    received: mpsc::UnboundedSender<()>,
) -> Result<Infallible> {
    let mut token = "start".to_owned();
    loop {
        let url = rest.url(
            rest.any_broker(),
            &format!("{path}/records?timeout=500&token={token}"),
        );
        let response = rest.http().get(url).send().await?.error_for_status()?;
        let header = response
            .headers()
            .get("consumer-token")
            .context("no token")?;
        header.to_str()?.clone_into(&mut token);
        let records: Vec<Value> = serde_json::from_slice(&response.bytes().await?)?;
        if is_manual && !records.is_empty() {
            rest.post(&format!("{path}/offsets?token={token}"), &json!({}))
                .await?
                .success::<Value>()?;
        }
        records.iter().try_for_each(|_| received.send(()))?;
    }
}

async fn start_kafka_consumer(
    cluster: &Cluster,
    topic: &Topic,
    is_manual: bool,
) -> Result<Consumer> {
    let mut bootstrap = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    let addresses = bootstrap.broker_addresses().await?;
    let metadata = bootstrap
        .call(9, &MetadataRequest::default().with_topics(None))
        .await?;
    let name = StrBytes::from_string(topic.name.clone());
    let described = metadata
        .topics
        .iter()
        .find(|described| described.name.as_deref() == Some(&name));
    let mut by_leader: BTreeMap<i32, Vec<FetchPartition>> = BTreeMap::new();
    for partition in &described.context("no such topic")?.partitions {
        let index = partition.partition_index;
        let position = fetch_position(index, topic.ends[usize::try_from(index)?]);
        by_leader
            .entry(partition.leader_id.0)
            .or_default()
            .push(position);
    }
    let (sender, records) = mpsc::unbounded_channel();
    let mut tasks = JoinSet::new();
    for (leader, positions) in by_leader {
        let connection = KafkaConnection::open(&addresses[&leader]).await?;
        let coordinator = match is_manual {
            true => Some(
                KafkaConnection::to_coordinator(&cluster.bootstrap_servers(), &name)
                    .await?
                    .1,
            ),
            false => None,
        };
        tasks.spawn(fetch(
            connection,
            coordinator,
            name.clone(),
            positions,
            sender.clone(),
        ));
    }
    Ok(Consumer { tasks, records })
}

fn fetch_position(partition: i32, offset: i64) -> FetchPartition {
    FetchPartition::default()
        .with_partition(partition)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(1024 * 1024)
}

/// Runs a fetch session, whose requests name only the partitions that have advanced.
async fn fetch(
    mut leader: KafkaConnection,
    mut coordinator: Option<KafkaConnection>,
    topic: StrBytes,
    mut changed: Vec<FetchPartition>,
    received: mpsc::UnboundedSender<()>,
) -> Result<Infallible> {
    let (mut session, mut epoch) = (0, 0);
    loop {
        let positions = FetchTopic::default()
            .with_topic(topic.clone().into())
            .with_partitions(std::mem::take(&mut changed));
        let request = FetchRequest::default()
            .with_max_wait_ms(500)
            .with_min_bytes(1)
            .with_session_id(session)
            .with_session_epoch(epoch)
            .with_topics(vec![positions]);
        let response = leader.call(FETCH_VERSION, &request).await?;
        ensure!(
            response.error_code == 0 && response.session_id != 0,
            "no fetch session"
        );
        (session, epoch) = (response.session_id, epoch + 1);
        for partition in response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions)
        {
            ensure!(partition.error_code == 0, "{partition:?}");
            if partition.records.is_some_and(|records| !records.is_empty()) {
                let position = fetch_position(partition.partition_index, partition.high_watermark);
                if let Some(coordinator) = &mut coordinator {
                    commit(coordinator, &topic, &position).await?;
                }
                changed.push(position);
                received.send(())?;
            }
        }
    }
}

/// Commits only the partition that has advanced, for the group that has the topic's name.
async fn commit(
    coordinator: &mut KafkaConnection,
    topic: &StrBytes,
    position: &FetchPartition,
) -> Result<()> {
    let offset = OffsetCommitRequestPartition::default()
        .with_partition_index(position.partition)
        .with_committed_offset(position.fetch_offset);
    let offsets = OffsetCommitRequestTopic::default()
        .with_name(topic.clone().into())
        .with_partitions(vec![offset]);
    let request = OffsetCommitRequest::default()
        .with_group_id(topic.clone().into())
        .with_topics(vec![offsets]);
    let response = coordinator.call(8, &request).await?;
    let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
    ensure!(results.all(|result| result.error_code == 0), "{response:?}");
    Ok(())
}
