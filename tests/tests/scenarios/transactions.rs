//! Transactions while brokers and controllers are killed: `read_committed` consumers must see each
//! committed record exactly once. One producer uses KIP-890 and the other uses the older protocol.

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
pub(super) const TOPIC: &str = "copied";
const PARTITIONS: i64 = 3;
/// Number of values written in each transaction.
const VALUES_PER_TRANSACTION: i64 = 6;

#[test]
fn transactions_are_exactly_once_despite_node_failures() {
    scenario(&ClusterSpec::three_and_three(), async |cluster| {
        let (_, admin) = cluster.clients()?;
        // The records have old timestamps, so disable retention.
        let forever = [("retention.ms", "-1")];
        admin.create_topic(TOPIC, 3, 3, &forever).await?;
        copy_while_brokers_die(cluster).await?;
        commands_read_what_was_committed(cluster).await?;
        check_zombie_fencing(cluster).await?;
        check_transaction_timeout(cluster).await
    });
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn ensure_no_error(code: i16) -> Result<()> {
    ensure!(code == 0, "rejected with error code {code}");
    Ok(())
}

fn ensure_error_code<T>(result: Result<T>, code: &str) -> Result<()> {
    let error = result.err().context("the request was not rejected")?;
    ensure!(error.to_string().ends_with(code), "{error}");
    Ok(())
}

/// Producer id and epoch.
pub(super) type Identity = (i64, i16);

/// Produces consecutive values and commits its position as a group offset in the same transaction.
pub(super) struct TransactionalProducer {
    servers: String,
    name: &'static str,
    /// Whether each transaction has an epoch of its own.
    uses_kip_890: bool,
    pub(super) timeout_ms: i32,
    identity: Option<Identity>,
    sequences: BTreeMap<i64, i32>,
    position: i64,
    transaction_count: u32,
}

impl TransactionalProducer {
    pub(super) fn new(cluster: &Cluster, name: &'static str, uses_kip_890: bool) -> Self {
        Self {
            servers: cluster.bootstrap_servers(),
            name,
            uses_kip_890,
            timeout_ms: 60_000,
            identity: None,
            sequences: BTreeMap::new(),
            position: 0,
            transaction_count: 0,
        }
    }

    /// Produces until the position reaches `end`. After any failure, reinitialises from the
    /// committed position.
    async fn produce_until(&mut self, end: i64) -> Result<()> {
        until(self.name, TIMEOUT, async || {
            if self.identity.is_some() && self.position >= end {
                return Ok(Some(()));
            }
            let done = self.run_transaction().await;
            if done.is_err() {
                self.identity = None;
            }
            done.map(|()| None)
        })
        .await
    }

    async fn coordinator(&self) -> Result<KafkaConnection> {
        let found = KafkaConnection::to_transaction_coordinator(&self.servers, self.name).await;
        Ok(found?.1)
    }

    pub(super) async fn init_producer_id(&self) -> Result<Identity> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(self.name))))
            .with_transaction_timeout_ms(self.timeout_ms);
        let response = self.coordinator().await?.call(4, &request).await?;
        ensure_no_error(response.error_code)?;
        Ok((response.producer_id.0, response.producer_epoch))
    }

    async fn initialise(&mut self) -> Result<Identity> {
        let identity = self.init_producer_id().await?;
        self.sequences.clear();
        self.position = self.committed().await?;
        self.identity = Some(identity);
        Ok(identity)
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
        let response = group.call(7, &request).await?;
        ensure_no_error(response.error_code)?;
        let found = &response.topics[0].partitions[0];
        ensure_no_error(found.error_code)?;
        Ok(found.committed_offset.max(0))
    }

    async fn run_transaction(&mut self) -> Result<()> {
        // Reinitialising may show that the last transaction committed, so let the caller recheck
        // the position.
        let Some(identity) = self.identity else {
            return self.initialise().await.map(drop);
        };
        let end = self.position + VALUES_PER_TRANSACTION;
        if !self.uses_kip_890 {
            self.add_to_transaction(identity).await?;
        }
        for partition in 0..PARTITIONS {
            let own = (self.position..end).filter(|value| value % PARTITIONS == partition);
            self.write(identity, partition, own.collect()).await?;
        }
        self.commit_position(identity, end).await?;
        self.transaction_count += 1;
        let commits = !self.transaction_count.is_multiple_of(4);
        self.identity = Some(self.end(identity, commits).await?);
        if self.uses_kip_890 {
            self.sequences.clear();
        }
        if commits {
            self.position = end;
        }
        Ok(())
    }

    /// Adds the partitions and the group to the transaction, as required before KIP-890.
    async fn add_to_transaction(&self, identity: Identity) -> Result<()> {
        let mut coordinator = self.coordinator().await?;
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(text(TOPIC).into())
            .with_partitions(vec![0, 1, 2]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(TransactionalId(text(self.name)))
            .with_v3_and_below_producer_id(WireProducer(identity.0))
            .with_v3_and_below_producer_epoch(identity.1)
            .with_v3_and_below_topics(vec![topic]);
        let response = coordinator.call(3, &request).await?;
        for partition in &response.results_by_topic_v3_and_below[0].results_by_partition {
            ensure_no_error(partition.partition_error_code)?;
        }
        let request = AddOffsetsToTxnRequest::default()
            .with_transactional_id(TransactionalId(text(self.name)))
            .with_producer_id(WireProducer(identity.0))
            .with_producer_epoch(identity.1)
            .with_group_id(text(self.name).into());
        ensure_no_error(coordinator.call(3, &request).await?.error_code)
    }

    pub(super) async fn write(
        &mut self,
        identity: Identity,
        partition: i64,
        values: Vec<i64>,
    ) -> Result<()> {
        let count = i32::try_from(values.len())?;
        let sequence = self.sequences.entry(partition).or_insert(0);
        let values = values.iter().map(|value| format!("{} {value}", self.name));
        let records = batch(identity, *sequence, values)?;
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
        let version = if self.uses_kip_890 { 12 } else { 11 };
        let response = leader.call(version, &request).await?;
        ensure_no_error(response.responses[0].partition_responses[0].error_code)?;
        *sequence += count;
        Ok(())
    }

    pub(super) async fn commit_position(&self, identity: Identity, end: i64) -> Result<()> {
        let offset = TxnOffsetCommitRequestPartition::default().with_committed_offset(end);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(text(TOPIC).into())
            .with_partitions(vec![offset]);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(TransactionalId(text(self.name)))
            .with_group_id(text(self.name).into())
            .with_producer_id(WireProducer(identity.0))
            .with_producer_epoch(identity.1)
            .with_topics(vec![topic]);
        let (_, mut group) = KafkaConnection::to_coordinator(&self.servers, self.name).await?;
        let response = group
            .call(if self.uses_kip_890 { 5 } else { 3 }, &request)
            .await?;
        ensure_no_error(response.topics[0].partitions[0].error_code)
    }

    /// Commits or aborts, and returns the producer id and epoch for the next transaction.
    pub(super) async fn end(&self, identity: Identity, commits: bool) -> Result<Identity> {
        let request = EndTxnRequest::default()
            .with_transactional_id(TransactionalId(text(self.name)))
            .with_producer_id(WireProducer(identity.0))
            .with_producer_epoch(identity.1)
            .with_committed(commits);
        let version = if self.uses_kip_890 { 5 } else { 3 };
        let response = self.coordinator().await?.call(version, &request).await?;
        ensure_no_error(response.error_code)?;
        Ok(match self.uses_kip_890 {
            true => (response.producer_id.0, response.producer_epoch),
            false => identity,
        })
    }
}

fn batch(identity: Identity, sequence: i32, values: impl Iterator<Item = String>) -> Result<Bytes> {
    let producer = BatchProducer {
        id: ProducerId(identity.0),
        epoch: ProducerEpoch(identity.1),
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

/// Returns the values that a `read_committed` consumer sees in a partition through `broker`.
pub(super) async fn committed_values(
    cluster: &Cluster,
    broker: usize,
    partition: i64,
) -> Result<Vec<String>> {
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
    let mut new = TransactionalProducer::new(cluster, "new", true);
    let mut old = TransactionalProducer::new(cluster, "old", false);
    tokio::try_join!(new.produce_until(60), old.produce_until(60))?;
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
        // Kill the broker in the middle of a transaction.
        let killed = async {
            tokio::time::sleep(Duration::from_millis(150)).await;
            cluster.kill(victim)
        };
        tokio::try_join!(new.produce_until(half), old.produce_until(half), killed)?;
        cluster.restart(victim).await?;
        tokio::try_join!(new.produce_until(whole), old.produce_until(whole))?;
    }
    let (_, admin) = cluster.clients()?;
    let cluster_id = admin.cluster_id().await?;
    for id in 1..=3 {
        cluster.kill(NodeName::Controller(id))?;
    }
    // The broker retries this request for longer than any lease, so all leases have expired when it fails.
    let creation = admin.try_create(&cluster_id, "never", 1, 1, &[]).await?;
    ensure!(!creation.is_success(), "{creation}");
    end += 120;
    tokio::try_join!(new.produce_until(end), old.produce_until(end))?;
    cluster.restart_all().await?;
    for partition in 0..PARTITIONS {
        let expected: BTreeSet<String> = ["new", "old"]
            .iter()
            .flat_map(|name| (0..end).map(move |value| (name, value)))
            .filter(|(_, value)| value % PARTITIONS == partition)
            .map(|(name, value)| format!("{name} {value}"))
            .collect();
        for broker in 0..3 {
            let found = until("all committed values", TIMEOUT, async || {
                let found = committed_values(cluster, broker, partition).await?;
                Ok((found.len() >= expected.len()).then_some(found))
            });
            let found = found.await?;
            let once: BTreeSet<String> = found.iter().cloned().collect();
            ensure!(
                once.len() == found.len(),
                "partition {partition}: a value is duplicated"
            );
            ensure!(
                once == expected,
                "partition {partition}: a committed value is missing or an aborted one is visible"
            );
        }
    }
    Ok(())
}

/// Checks the CLI's reads. Every partition ends with a marker, which must not count as a record or
/// as lag.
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
    ensure!(all.len() > expected.len(), "aborted records are missing");
    let committed = ["consume", TOPIC, "--isolation", "read_committed"];
    ensure!(read(&committed).await? == expected, "consume");
    let in_group = [&committed[..], &["--group", "careful"]].concat();
    ensure!(read(&in_group).await? == expected, "consume --group");
    let lag = cluster.trimaran(&["group", "lag", "careful", "--json"]);
    let lag: Value = serde_json::from_str(&lag.await?)?;
    ensure!(lag["total_lag"] == 0, "markers count as lag: {lag}");
    Ok(())
}

async fn check_zombie_fencing(cluster: &Cluster) -> Result<()> {
    let mut zombie = TransactionalProducer::new(cluster, "shared", true);
    zombie.produce_until(VALUES_PER_TRANSACTION).await?;
    let identity = zombie.identity.context("it has begun")?;
    zombie.write(identity, 0, vec![1_000]).await?;
    let mut next = TransactionalProducer::new(cluster, "shared", true);
    next.produce_until(2 * VALUES_PER_TRANSACTION).await?;
    let fenced = KafkaError::InvalidProducerEpoch.code().to_string();
    ensure_error_code(zombie.write(identity, 0, vec![1_001]).await, &fenced)?;
    let fenced = KafkaError::ProducerFenced.code().to_string();
    ensure_error_code(zombie.end(identity, true).await, &fenced)?;
    let found = committed_values(cluster, 0, 0).await?;
    ensure!(
        !found.contains(&"shared 1000".to_owned()),
        "a zombie's record counts"
    );
    Ok(())
}

/// Returns the latest offset of partition 0 at this isolation level.
async fn latest_offset(cluster: &Cluster, isolation: i8) -> Result<i64> {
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
    let response = leader.call(7, &request).await?;
    let found = &response.topics[0].partitions[0];
    ensure_no_error(found.error_code)?;
    Ok(found.offset)
}

async fn check_transaction_timeout(cluster: &Cluster) -> Result<()> {
    let mut late = TransactionalProducer::new(cluster, "late", true);
    late.timeout_ms = 2_000;
    let identity = late.initialise().await?;
    late.write(identity, 0, vec![0]).await?;
    let (stable, end) = (
        latest_offset(cluster, 1).await?,
        latest_offset(cluster, 0).await?,
    );
    ensure!(
        stable < end,
        "the open transaction does not hold back the last stable offset"
    );
    until("the end of the transaction", TIMEOUT, async || {
        Ok((latest_offset(cluster, 1).await? > end).then_some(()))
    })
    .await?;
    let abortable = KafkaError::TransactionAbortable.code().to_string();
    ensure_error_code(late.end(identity, true).await, &abortable)?;
    // The producer aborts the transaction that it could not commit, then continues.
    late.identity = Some(late.end(identity, false).await?);
    late.sequences.clear();
    late.produce_until(VALUES_PER_TRANSACTION).await?;
    let found = committed_values(cluster, 0, 0).await?;
    let times = found.iter().filter(|value| *value == "late 0").count();
    ensure!(times == 1, "committed once, but read {times} times");
    Ok(())
}
