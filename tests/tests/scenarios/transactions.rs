//! Transactions while brokers and controllers die: producers read, write and commit together, and whoever reads
//! committed records sees each of them once. One does it as KIP-890 has it, one as before.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest,
    ListOffsetsRequest, OffsetFetchRequest, ProduceRequest, ProducerId as WireProducer,
    TransactionalId, TxnOffsetCommitRequest,
};
use kafka_protocol::protocol::StrBytes;
use serde_json::Value;
use trimaran_records::{BatchBuilder, BatchProducer, TimestampType};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, Timestamp};

const TIMEOUT: Duration = Duration::from_secs(90);
const TOPIC: &str = "copied";
const PARTITIONS: i64 = 3;
/// Values of one transaction.
const AT_ONCE: i64 = 6;

#[test]
fn transactions_count_once_whoever_dies() {
    scenario(&ClusterSpec::three_and_three(), async |cluster| {
        let (_, admin) = cluster.clients()?;
        // Its records are as old as they say.
        let forever = [("retention.ms", "-1")];
        admin.create_topic(TOPIC, 3, 3, &forever).await?;
        copy_while_brokers_die(cluster).await?;
        commands_read_what_was_committed(cluster).await?;
        a_zombie_is_fenced(cluster).await?;
        a_transaction_times_out(cluster).await
    });
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn accepted(code: i16) -> Result<()> {
    ensure!(code == 0, "refused with {code}");
    Ok(())
}

fn refused_with<T>(answer: Result<T>, code: &str) -> Result<()> {
    let refusal = answer.err().context("it was not refused")?;
    ensure!(refusal.to_string().ends_with(code), "{refusal}");
    Ok(())
}

/// Producer id and epoch.
type Identity = (i64, i16);

/// Writes value after value, and commits as a group how far it has come.
struct Copier {
    servers: String,
    name: &'static str,
    /// Whether each transaction has an epoch of its own.
    is_new: bool,
    timeout_ms: i32,
    me: Option<Identity>,
    sequences: BTreeMap<i64, i32>,
    position: i64,
    turns: u32,
}

impl Copier {
    fn new(cluster: &Cluster, name: &'static str, is_new: bool) -> Self {
        Self {
            servers: cluster.bootstrap_servers(),
            name,
            is_new,
            timeout_ms: 60_000,
            me: None,
            sequences: BTreeMap::new(),
            position: 0,
            turns: 0,
        }
    }

    /// Goes on until it has come so far; whatever fails, it begins anew where it was committed.
    async fn copy_until(&mut self, end: i64) -> Result<()> {
        until(self.name, TIMEOUT, async || {
            if self.me.is_some() && self.position >= end {
                return Ok(Some(()));
            }
            let done = self.turn().await;
            if done.is_err() {
                self.me = None;
            }
            done.map(|()| None)
        })
        .await
    }

    async fn coordinator(&self) -> Result<KafkaConnection> {
        let found = KafkaConnection::to_transaction_coordinator(&self.servers, self.name).await;
        Ok(found?.1)
    }

    async fn begin(&mut self) -> Result<Identity> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(self.name))))
            .with_transaction_timeout_ms(self.timeout_ms);
        let told = self.coordinator().await?.ask(4, &request).await?;
        accepted(told.error_code)?;
        let me = (told.producer_id.0, told.producer_epoch);
        self.sequences.clear();
        self.position = self.committed().await?;
        self.me = Some(me);
        Ok(me)
    }

    async fn committed(&self) -> Result<i64> {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(text(TOPIC).into())
            .with_partition_indexes(vec![0]);
        let request = OffsetFetchRequest::default()
            .with_group_id(text(self.name).into())
            .with_topics(Some(vec![topic]))
            .with_require_stable(true);
        let (_, mut group) = KafkaConnection::to_coordinator(&self.servers, self.name).await?;
        let told = group.ask(7, &request).await?;
        accepted(told.error_code)?;
        let found = &told.topics[0].partitions[0];
        accepted(found.error_code)?;
        Ok(found.committed_offset.max(0))
    }

    async fn turn(&mut self) -> Result<()> {
        // Who begins anew may find that the last turn was committed, and be at the end.
        let Some(me) = self.me else {
            return self.begin().await.map(drop);
        };
        let end = self.position + AT_ONCE;
        if !self.is_new {
            self.announce(me).await?;
        }
        for partition in 0..PARTITIONS {
            let own = (self.position..end).filter(|value| value % PARTITIONS == partition);
            self.write(me, partition, own.collect()).await?;
        }
        self.commit_position(me, end).await?;
        self.turns += 1;
        let commits = !self.turns.is_multiple_of(4);
        self.me = Some(self.end(me, commits).await?);
        if self.is_new {
            self.sequences.clear();
        }
        if commits {
            self.position = end;
        }
        Ok(())
    }

    /// Says where it is about to write, which was needed before.
    async fn announce(&self, me: Identity) -> Result<()> {
        let mut coordinator = self.coordinator().await?;
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(text(TOPIC).into())
            .with_partitions(vec![0, 1, 2]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(TransactionalId(text(self.name)))
            .with_v3_and_below_producer_id(WireProducer(me.0))
            .with_v3_and_below_producer_epoch(me.1)
            .with_v3_and_below_topics(vec![topic]);
        let told = coordinator.ask(3, &request).await?;
        for partition in &told.results_by_topic_v3_and_below[0].results_by_partition {
            accepted(partition.partition_error_code)?;
        }
        let request = AddOffsetsToTxnRequest::default()
            .with_transactional_id(TransactionalId(text(self.name)))
            .with_producer_id(WireProducer(me.0))
            .with_producer_epoch(me.1)
            .with_group_id(text(self.name).into());
        accepted(coordinator.ask(3, &request).await?.error_code)
    }

    async fn write(&mut self, me: Identity, partition: i64, values: Vec<i64>) -> Result<()> {
        let count = i32::try_from(values.len())?;
        let sequence = self.sequences.entry(partition).or_insert(0);
        let values = values.iter().map(|value| format!("{} {value}", self.name));
        let records = batch(me, *sequence, values)?;
        let data = PartitionProduceData::default()
            .with_index(i32::try_from(partition)?)
            .with_records(Some(records));
        let topic = TopicProduceData::default()
            .with_name(text(TOPIC).into())
            .with_partition_data(vec![data]);
        let request = ProduceRequest::default()
            .with_transactional_id(Some(TransactionalId(text(self.name))))
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![topic]);
        let number = i32::try_from(partition)?;
        let (_, mut leader) = KafkaConnection::to_leader(&self.servers, TOPIC, number).await?;
        let version = if self.is_new { 12 } else { 11 };
        let told = leader.ask(version, &request).await?;
        accepted(told.responses[0].partition_responses[0].error_code)?;
        *sequence += count;
        Ok(())
    }

    async fn commit_position(&self, me: Identity, end: i64) -> Result<()> {
        let offset = TxnOffsetCommitRequestPartition::default().with_committed_offset(end);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(text(TOPIC).into())
            .with_partitions(vec![offset]);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(TransactionalId(text(self.name)))
            .with_group_id(text(self.name).into())
            .with_producer_id(WireProducer(me.0))
            .with_producer_epoch(me.1)
            .with_topics(vec![topic]);
        let (_, mut group) = KafkaConnection::to_coordinator(&self.servers, self.name).await?;
        let told = group.ask(if self.is_new { 5 } else { 3 }, &request).await?;
        accepted(told.topics[0].partitions[0].error_code)
    }

    /// The identity to go on with.
    async fn end(&self, me: Identity, commits: bool) -> Result<Identity> {
        let request = EndTxnRequest::default()
            .with_transactional_id(TransactionalId(text(self.name)))
            .with_producer_id(WireProducer(me.0))
            .with_producer_epoch(me.1)
            .with_committed(commits);
        let version = if self.is_new { 5 } else { 3 };
        let told = self.coordinator().await?.ask(version, &request).await?;
        accepted(told.error_code)?;
        Ok(match self.is_new {
            true => (told.producer_id.0, told.producer_epoch),
            false => me,
        })
    }
}

fn batch(me: Identity, sequence: i32, values: impl Iterator<Item = String>) -> Result<Bytes> {
    let producer = BatchProducer {
        id: ProducerId(me.0),
        epoch: ProducerEpoch(me.1),
        base_sequence: sequence,
    };
    let mut builder = BatchBuilder::new(TimestampType::CreateTime)
        .producer(producer)
        .transactional();
    for value in values {
        builder.push(Timestamp(5), None, Some(value.as_bytes()), &[])?;
    }
    Ok(builder.build().context("no records")?.into_bytes())
}

/// What readers of committed records see in a partition, whichever broker they ask.
async fn committed_values(cluster: &Cluster, broker: usize, partition: i64) -> Result<Vec<String>> {
    let addresses = cluster.broker_addresses();
    let address = &addresses[broker % addresses.len()];
    let (mut values, mut next) = (Vec::new(), 0);
    loop {
        let query = format!("offset={next}&isolation_level=read_committed&timeout=200");
        let path = format!("topics/{TOPIC}/partitions/{partition}/records");
        let request = cluster
            .http()
            .get(format!("http://{address}/{path}?{query}"));
        let request = request.header("accept", "application/vnd.kafka.text.v2+json");
        let records: Vec<Value> = request.send().await?.error_for_status()?.json().await?;
        let Some(last) = records.last() else {
            return Ok(values);
        };
        next = last["offset"].as_i64().context("an offset")? + 1;
        let texts = records.iter().filter_map(|record| record["value"].as_str());
        values.extend(texts.map(str::to_owned));
    }
}

async fn copy_while_brokers_die(cluster: &mut Cluster) -> Result<()> {
    let mut new = Copier::new(cluster, "new", true);
    let mut old = Copier::new(cluster, "old", false);
    tokio::try_join!(new.copy_until(60), old.copy_until(60))?;
    let mut end = 60;
    let servers = cluster.bootstrap_servers();
    for round in 0..3 {
        let (victim, _) = match round {
            0 => KafkaConnection::to_transaction_coordinator(&servers, "new").await?,
            1 => KafkaConnection::to_coordinator(&servers, "old").await?,
            _ => KafkaConnection::to_leader(&servers, TOPIC, 0).await?,
        };
        let victim = NodeName::Broker(victim);
        end += 120;
        let (half, whole) = (end - 60, end);
        // In the middle of whatever they do.
        let killed = async {
            tokio::time::sleep(Duration::from_millis(150)).await;
            cluster.kill(victim)
        };
        tokio::try_join!(new.copy_until(half), old.copy_until(half), killed)?;
        cluster.restart(victim).await?;
        tokio::try_join!(new.copy_until(whole), old.copy_until(whole))?;
    }
    for id in 1..=3 {
        cluster.kill(NodeName::Controller(id))?;
    }
    until("the end of the leaders' leases", TIMEOUT, async || {
        Ok(end_of(cluster, 0).await.err().map(drop))
    })
    .await?;
    end += 120;
    tokio::try_join!(new.copy_until(end), old.copy_until(end))?;
    cluster.restart_all().await?;
    for partition in 0..PARTITIONS {
        let expected: BTreeSet<String> = ["new", "old"]
            .iter()
            .flat_map(|name| (0..end).map(move |value| (name, value)))
            .filter(|(_, value)| value % PARTITIONS == partition)
            .map(|(name, value)| format!("{name} {value}"))
            .collect();
        for broker in 0..3 {
            let found = until("all that is committed", TIMEOUT, async || {
                let found = committed_values(cluster, broker, partition).await?;
                Ok((found.len() >= expected.len()).then_some(found))
            });
            let found = found.await?;
            let once: BTreeSet<String> = found.iter().cloned().collect();
            ensure!(
                once.len() == found.len(),
                "partition {partition}: something is there twice"
            );
            ensure!(
                once == expected,
                "partition {partition}: something is missing or was aborted"
            );
        }
    }
    Ok(())
}

/// Markers end every partition, and have nothing to show.
async fn commands_read_what_was_committed(cluster: &Cluster) -> Result<()> {
    let mut expected = Vec::new();
    for partition in 0..PARTITIONS {
        expected.extend(committed_values(cluster, 0, partition).await?);
    }
    expected.sort();
    let read = async |arguments: &[&str]| {
        let text = cluster.trimaran(arguments).await?;
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.sort();
        Ok::<_, anyhow::Error>(lines)
    };
    let all = read(&["consume", TOPIC]).await?;
    ensure!(all.len() > expected.len(), "what was aborted is left out");
    let committed = ["consume", TOPIC, "--isolation", "read_committed"];
    ensure!(read(&committed).await? == expected, "consume");
    let in_group = [&committed[..], &["--group", "careful"]].concat();
    ensure!(read(&in_group).await? == expected, "consume --group");
    let lag = cluster.trimaran(&["group", "lag", "careful", "--json"]);
    let lag: Value = serde_json::from_str(&lag.await?)?;
    ensure!(lag["total_lag"] == 0, "markers are left to read: {lag}");
    Ok(())
}

async fn a_zombie_is_fenced(cluster: &Cluster) -> Result<()> {
    let mut zombie = Copier::new(cluster, "shared", true);
    zombie.copy_until(AT_ONCE).await?;
    let me = zombie.me.context("it has begun")?;
    zombie.write(me, 0, vec![1_000]).await?;
    let mut next = Copier::new(cluster, "shared", true);
    next.copy_until(2 * AT_ONCE).await?;
    let fenced = KafkaError::InvalidProducerEpoch.code().to_string();
    refused_with(zombie.write(me, 0, vec![1_001]).await, &fenced)?;
    let fenced = KafkaError::ProducerFenced.code().to_string();
    refused_with(zombie.end(me, true).await, &fenced)?;
    let found = committed_values(cluster, 0, 0).await?;
    ensure!(
        !found.contains(&"shared 1000".to_owned()),
        "a zombie's record counts"
    );
    Ok(())
}

/// Where a partition ends, for readers of this isolation.
async fn end_of(cluster: &Cluster, isolation: i8) -> Result<i64> {
    let latest = ListOffsetsPartition::default().with_timestamp(-1);
    let topic = ListOffsetsTopic::default()
        .with_name(text(TOPIC).into())
        .with_partitions(vec![latest]);
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_isolation_level(isolation)
        .with_topics(vec![topic]);
    let servers = cluster.bootstrap_servers();
    let (_, mut leader) = KafkaConnection::to_leader(&servers, TOPIC, 0).await?;
    let told = leader.ask(7, &request).await?;
    let found = &told.topics[0].partitions[0];
    accepted(found.error_code)?;
    Ok(found.offset)
}

async fn a_transaction_times_out(cluster: &Cluster) -> Result<()> {
    let mut late = Copier::new(cluster, "late", true);
    late.timeout_ms = 2_000;
    let me = late.begin().await?;
    late.write(me, 0, vec![0]).await?;
    let (stable, end) = (end_of(cluster, 1).await?, end_of(cluster, 0).await?);
    ensure!(stable < end, "the open transaction holds nobody back");
    until("the end of the transaction", TIMEOUT, async || {
        Ok((end_of(cluster, 1).await? > end).then_some(()))
    })
    .await?;
    let abortable = KafkaError::TransactionAbortable.code().to_string();
    refused_with(late.end(me, true).await, &abortable)?;
    // It aborts what it could not commit, and goes on.
    late.me = Some(late.end(me, false).await?);
    late.sequences.clear();
    late.copy_until(AT_ONCE).await?;
    let found = committed_values(cluster, 0, 0).await?;
    let times = found.iter().filter(|value| *value == "late 0").count();
    ensure!(times == 1, "written in time once, and seen {times} times");
    Ok(())
}
