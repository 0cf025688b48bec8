//! A replica is away, or copies slowly, while compaction purges tombstones and transaction markers. When it leads, it
//! must not serve deleted keys or aborted records, and no transaction may stay open.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    EndTxnRequest, InitProducerIdRequest, ProduceRequest, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use serde_json::{Value, json};
use trimaran_records::{BatchBuilder, BatchProducer, TimestampType};
use trimaran_tests::client::{Admin, KafkaConnection};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::{BrokerId, ProducerEpoch, ProducerId, Timestamp};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "purged";
/// The topic's segment size. It is also the lowest replication throttle, in bytes per second.
const SEGMENT_BYTES: usize = 100 * 1024;
/// The replica that misses the purge.
const LATE: u32 = 3;
const THROTTLE: &str = "follower.replication.throttled.rate";

fn spec() -> ClusterSpec {
    ClusterSpec::new(1, 3)
        .broker_setting("log.cleaner.backoff.ms", 50)
        .broker_setting("transaction.state.log.num.partitions", 1)
}

#[test]
fn a_replica_that_was_away_during_a_purge_copies_the_log_again() {
    scenario(&spec(), async |cluster| {
        purge_while_a_replica_is_away(cluster).await?;
        cluster.restart(NodeName::Broker(LATE)).await?;
        check_as_leader(cluster, &["filler", "kept", "overwritten"]).await
    });
}

#[test]
fn a_restarted_leader_knows_of_purges_in_the_log_that_it_copied() {
    scenario(&spec(), async |cluster| {
        let admin = purge_while_a_replica_is_away(cluster).await?;
        let successor = NodeName::Broker(2);
        cluster.kill(successor)?;
        admin.wait_for_isr_without(TOPIC, 2, TIMEOUT).await?;
        cluster.node_mut(successor)?.wipe()?;
        cluster.restart(successor).await?;
        wait_for_isr(&admin, 2).await?;
        cluster.kill(NodeName::Broker(1))?;
        admin.wait_for_isr_without(TOPIC, 1, TIMEOUT).await?;
        cluster.node_mut(successor)?.terminate(TIMEOUT).await?;
        cluster.restart(successor).await?;
        cluster.restart(NodeName::Broker(LATE)).await?;
        check_as_leader(cluster, &["filler", "kept", "overwritten"]).await
    });
}

#[test]
fn a_slow_new_replica_delays_the_purge_instead_of_restarting_its_copy() {
    scenario(&spec(), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        create_topic(&admin, &[1]).await?;
        produce(cluster, "deleted", Some("old")).await?;
        let mut expected = vec!["filler".to_owned(), "probe".to_owned()];
        for number in 0..60 {
            let key = format!("unique-{number}");
            produce(cluster, &key, Some(&"x".repeat(SEGMENT_BYTES / 2))).await?;
            expected.push(key);
        }
        let configs = format!("/v3/clusters/{}/broker-configs", admin.cluster_id().await?);
        let rate = json!({ "data": [{ "name": THROTTLE, "value": SEGMENT_BYTES }] });
        let response = rest.post(&format!("{configs}:alter"), &rate).await?;
        ensure!(response.is_success(), "{response}");
        admin.reassign(TOPIC, 0, &[1, LATE]).await?;
        until("the copy to begin", TIMEOUT, async || {
            Ok((count_stored(cluster, LATE, "deleted")? == 1).then_some(()))
        })
        .await?;
        produce(cluster, "deleted", None).await?;
        // The first pass sets the delete horizon, and a later one could purge the tombstone.
        for _ in 0..4 {
            produce(cluster, "probe", Some("1")).await?;
            produce(cluster, "probe", Some("2")).await?;
            compact_until(cluster, || Ok(count_stored(cluster, 1, "probe")? == 1)).await?;
        }
        let response = rest.delete(&format!("{configs}/{THROTTLE}")).await?;
        ensure!(response.is_success(), "{response}");
        let expected: Vec<&str> = expected.iter().map(String::as_str).collect();
        check_as_leader(cluster, &expected).await?;
        let log = cluster.node(NodeName::Broker(LATE))?.log();
        ensure!(
            !log.contains("copying the whole log again"),
            "the copy restarted"
        );
        Ok(())
    });
}

async fn create_topic(admin: &Admin, replicas: &[u32]) -> Result<()> {
    let segment_bytes = SEGMENT_BYTES.to_string();
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", segment_bytes.as_str()),
        ("min.cleanable.dirty.ratio", "0"),
        ("delete.retention.ms", "0"),
        ("min.insync.replicas", "1"),
    ];
    admin.create_topic(TOPIC, 1, 1, &configs).await?;
    // Broker 1 stays the leader when further replicas are added.
    for replicas in [&[1], replicas] {
        admin.reassign(TOPIC, 0, replicas).await?;
        admin.wait_for_replicas(TOPIC, 0, replicas, TIMEOUT).await?;
    }
    Ok(())
}

/// Leaves broker [`LATE`] stopped. Its log still has a deleted key and two open transactions, all of which
/// the leader has purged.
async fn purge_while_a_replica_is_away(cluster: &mut Cluster) -> Result<Admin> {
    let (_, admin) = cluster.clients()?;
    create_topic(&admin, &[1, 2, LATE]).await?;
    produce(cluster, "kept", Some("1")).await?;
    produce(cluster, "deleted", Some("1")).await?;
    let aborted = Transaction::begin(cluster, "aborted").await?;
    let committed = Transaction::begin(cluster, "overwritten").await?;
    cluster.kill(NodeName::Broker(LATE))?;
    admin.wait_for_isr_without(TOPIC, LATE, TIMEOUT).await?;
    aborted.end(cluster, false).await?;
    committed.end(cluster, true).await?;
    produce(cluster, "overwritten", Some("2")).await?;
    produce(cluster, "deleted", None).await?;
    compact_until(cluster, || {
        let batches = cluster.stored_batches(TOPIC, 0, NodeName::Broker(1))?;
        let mut headers = batches.iter().map(|batch| batch.header());
        let has_transaction =
            headers.any(|it| it.attributes.is_transactional() && it.record_count > 0);
        Ok(!has_transaction && count_stored(cluster, 1, "deleted")? == 0)
    })
    .await?;
    Ok(admin)
}

/// Rolls segments, which triggers compaction, until `is_done`.
async fn compact_until(cluster: &Cluster, is_done: impl Fn() -> Result<bool>) -> Result<()> {
    until("compaction on the leader", TIMEOUT, async || {
        produce(cluster, "filler", Some(&"x".repeat(SEGMENT_BYTES / 2))).await?;
        Ok(is_done()?.then_some(()))
    })
    .await
}

/// The number of records with this key in a broker's segments, including tombstones.
fn count_stored(cluster: &Cluster, broker: u32, key: &str) -> Result<usize> {
    let mut count = 0;
    for batch in cluster.stored_batches(TOPIC, 0, NodeName::Broker(broker))? {
        for record in batch.records().context("a compressed batch")? {
            count += usize::from(record?.key.as_deref() == Some(key.as_bytes()));
        }
    }
    Ok(count)
}

async fn wait_for_isr(admin: &Admin, broker: u32) -> Result<()> {
    until("a replica to join the ISR", TIMEOUT, async || {
        let isr = admin.partition(TOPIC, 0).await?.isr;
        Ok(isr.contains(&BrokerId(broker)).then_some(()))
    })
    .await
}

/// Makes broker [`LATE`] the only replica, and checks the keys that a `read_committed` consumer ends up with.
async fn check_as_leader(cluster: &Cluster, expected: &[&str]) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    wait_for_isr(&admin, LATE).await?;
    admin.reassign(TOPIC, 0, &[LATE]).await?;
    admin.wait_for_replicas(TOPIC, 0, &[LATE], TIMEOUT).await?;
    produce(cluster, "last", Some("1")).await?;
    // With `delete.retention.ms=0`, the new leader can purge a tombstone between two pages of a read.
    // A replica that never received the tombstone fails every attempt.
    until("the expected keys", TIMEOUT, async || {
        check_keys(cluster, expected).await.map(Some)
    })
    .await
}

async fn check_keys(cluster: &Cluster, expected: &[&str]) -> Result<()> {
    let address = cluster.node(NodeName::Broker(LATE))?.address();
    let (mut keys, mut offset) = (BTreeSet::new(), 0);
    while !keys.remove("last") {
        let query = format!("offset={offset}&isolation_level=read_committed&timeout=5000");
        let url = format!("http://{address}/topics/{TOPIC}/partitions/0/records?{query}");
        let request = cluster.http().get(url);
        let request = request.header("accept", "application/vnd.kafka.text.v2+json");
        let records: Vec<Value> = request.send().await?.error_for_status()?.json().await?;
        ensure!(
            !records.is_empty(),
            "a transaction is still open at offset {offset}, after {keys:?}"
        );
        for record in records {
            let key = record["key"].as_str().context("no key")?.to_owned();
            offset = record["offset"].as_i64().context("no offset")? + 1;
            if record["value"].is_null() {
                keys.remove(&key);
            } else {
                keys.insert(key);
            }
        }
    }
    let expected: BTreeSet<String> = expected.iter().map(|key| (*key).to_owned()).collect();
    let difference: Vec<_> = keys.symmetric_difference(&expected).collect();
    ensure!(
        difference.is_empty(),
        "unexpected or missing keys: {difference:?}"
    );
    Ok(())
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

async fn produce(cluster: &Cluster, key: &str, value: Option<&str>) -> Result<()> {
    produce_in(cluster, None, key, value).await
}

async fn produce_in(
    cluster: &Cluster,
    transaction: Option<&Transaction>,
    key: &str,
    value: Option<&str>,
) -> Result<()> {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    if let Some(transaction) = transaction {
        builder = builder.producer(transaction.producer).transactional();
    }
    builder.push(
        Timestamp(5),
        Some(key.as_bytes()),
        value.map(str::as_bytes),
        &[],
    )?;
    let records = builder.build().context("no records")?.into_bytes();
    let partition = PartitionProduceData::default().with_records(Some(records));
    let topic = TopicProduceData::default()
        .with_name(text(TOPIC).into())
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_transactional_id(transaction.map(|it| TransactionalId(text(it.id))))
        .with_acks(-1)
        .with_timeout_ms(10_000)
        .with_topic_data(vec![topic]);
    let servers = cluster.bootstrap_servers();
    until("a produce request to succeed", TIMEOUT, async || {
        let (_, mut leader) = KafkaConnection::to_leader(&servers, TOPIC, 0).await?;
        let response = leader.call(12, &request).await?;
        let error = response.responses[0].partition_responses[0].error_code;
        ensure!(error == 0, "error {error}");
        Ok(Some(()))
    })
    .await
}

/// An open transaction with one record, whose key is the transactional id.
struct Transaction {
    id: &'static str,
    producer: BatchProducer,
}

impl Transaction {
    async fn begin(cluster: &Cluster, id: &'static str) -> Result<Self> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(id))))
            .with_transaction_timeout_ms(120_000);
        let servers = cluster.bootstrap_servers();
        let producer = until("a producer id", TIMEOUT, async || {
            let (_, mut coordinator) =
                KafkaConnection::to_transaction_coordinator(&servers, id).await?;
            let response = coordinator.call(4, &request).await?;
            ensure!(response.error_code == 0, "error {}", response.error_code);
            Ok(Some(BatchProducer {
                id: ProducerId(response.producer_id.0),
                epoch: ProducerEpoch(response.producer_epoch),
                base_sequence: 0,
            }))
        });
        let producer = producer.await?;
        let transaction = Self { id, producer };
        produce_in(cluster, Some(&transaction), id, Some("1")).await?;
        Ok(transaction)
    }

    async fn end(&self, cluster: &Cluster, commit: bool) -> Result<()> {
        let request = EndTxnRequest::default()
            .with_transactional_id(TransactionalId(text(self.id)))
            .with_producer_id(self.producer.id.0.into())
            .with_producer_epoch(self.producer.epoch.0)
            .with_committed(commit);
        let servers = cluster.bootstrap_servers();
        until("the transaction to end", TIMEOUT, async || {
            let (_, mut coordinator) =
                KafkaConnection::to_transaction_coordinator(&servers, self.id).await?;
            let error = coordinator.call(5, &request).await?.error_code;
            ensure!(error == 0, "error {error}");
            Ok(Some(()))
        })
        .await
    }
}
