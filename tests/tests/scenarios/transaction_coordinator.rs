//! The transaction coordinator with a delayed `EndTxn` request, and with a log that rejects writes.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, ProduceRequest,
    TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use serde_json::Value;
use trimaran_records::{BatchBuilder, BatchProducer, TimestampType};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, Timestamp};

const TIMEOUT: Duration = Duration::from_secs(90);
const TOPIC: &str = "orders";
const ID: &str = "billing";

/// A producer that uses the protocol from before KIP-890, as librdkafka does.
struct Producer {
    servers: String,
    id: i64,
    epoch: i16,
    timeout_ms: i32,
    next_sequence: i32,
}

fn transactional_id() -> TransactionalId {
    TransactionalId(StrBytes::from_static_str(ID))
}

fn check(error_code: i16) -> Result<Option<()>> {
    ensure!(error_code == 0, "error code {error_code}");
    Ok(Some(()))
}

impl Producer {
    async fn start(cluster: &Cluster, replication_factor: u32, timeout_ms: i32) -> Result<Self> {
        let (_, admin) = cluster.clients()?;
        let settings = [("retention.ms", "-1")];
        let created = admin.create_topic(TOPIC, 1, replication_factor, &settings);
        created.await?;
        let mut producer = Self {
            servers: cluster.bootstrap_servers(),
            id: -1,
            epoch: -1,
            timeout_ms,
            next_sequence: 0,
        };
        producer.initialize().await?;
        Ok(producer)
    }

    async fn connect(&self) -> Result<(u32, KafkaConnection)> {
        KafkaConnection::to_transaction_coordinator(&self.servers, ID).await
    }

    async fn initialize(&mut self) -> Result<()> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(transactional_id()))
            .with_transaction_timeout_ms(self.timeout_ms)
            .with_producer_id(self.id.into())
            .with_producer_epoch(self.epoch);
        let initialized = until("a producer epoch", TIMEOUT, async || {
            let response = self.connect().await?.1.call(4, &request).await?;
            check(response.error_code)?;
            Ok(Some((response.producer_id.0, response.producer_epoch)))
        });
        (self.id, self.epoch) = initialized.await?;
        self.next_sequence = 0;
        Ok(())
    }

    async fn begin(&self, coordinator: &mut KafkaConnection) -> Result<()> {
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(StrBytes::from_static_str(TOPIC).into())
            .with_partitions(vec![0]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(transactional_id())
            .with_v3_and_below_producer_id(self.id.into())
            .with_v3_and_below_producer_epoch(self.epoch)
            .with_v3_and_below_topics(vec![topic]);
        until("the start of a transaction", TIMEOUT, async || {
            let response = coordinator.call(1, &request).await?;
            let topic = &response.results_by_topic_v3_and_below[0];
            check(topic.results_by_partition[0].partition_error_code)
        })
        .await
    }

    async fn produce(&mut self, value: &str) -> Result<()> {
        let producer = BatchProducer {
            id: ProducerId(self.id),
            epoch: ProducerEpoch(self.epoch),
            base_sequence: self.next_sequence,
        };
        let builder = BatchBuilder::new(TimestampType::CreateTime);
        let mut builder = builder.producer(producer).transactional();
        builder.push(Timestamp(5), None, Some(value.as_bytes()), &[])?;
        let records = builder.build().context("an empty batch")?.into_bytes();
        let partition = PartitionProduceData::default().with_records(Some(records));
        let topic = TopicProduceData::default()
            .with_name(StrBytes::from_static_str(TOPIC).into())
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_transactional_id(Some(transactional_id()))
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![topic]);
        self.next_sequence += 1;
        until("an acknowledgement", TIMEOUT, async || {
            let (_, mut leader) = KafkaConnection::to_leader(&self.servers, TOPIC, 0).await?;
            let response = leader.call(7, &request).await?;
            check(response.responses[0].partition_responses[0].error_code)
        })
        .await
    }

    /// Sends one `EndTxn` request and returns its error code.
    async fn end_once(&self, coordinator: &mut KafkaConnection, commit: bool) -> Result<i16> {
        let request = EndTxnRequest::default()
            .with_transactional_id(transactional_id())
            .with_producer_id(self.id.into())
            .with_producer_epoch(self.epoch)
            .with_committed(commit);
        Ok(coordinator.call(1, &request).await?.error_code)
    }

    async fn end(&self, coordinator: &mut KafkaConnection, commit: bool) -> Result<()> {
        until("the end of a transaction", TIMEOUT, async || {
            check(self.end_once(coordinator, commit).await?)
        })
        .await
    }
}

/// Waits until a `read_committed` consumer sees the last of `expected`, and checks that it sees nothing else.
async fn expect_committed(cluster: &Cluster, broker: u32, expected: &[&str]) -> Result<()> {
    let address = cluster.node(NodeName::Broker(broker))?.address();
    let url = format!(
        "http://{address}/topics/{TOPIC}/partitions/0/records?offset=0&isolation_level=read_committed"
    );
    let values = until("the last committed record", TIMEOUT, async || {
        let request = cluster.http().get(&url);
        let request = request.header("accept", "application/vnd.kafka.text.v2+json");
        let records: Vec<Value> = request.send().await?.error_for_status()?.json().await?;
        let values = records.iter().filter_map(|record| record["value"].as_str());
        let values: Vec<String> = values.map(str::to_owned).collect();
        let is_complete = values.last().map(String::as_str) == expected.last().copied();
        Ok(is_complete.then_some(values))
    });
    let values = values.await?;
    ensure!(values == expected, "committed records: {values:?}");
    Ok(())
}

#[test]
fn a_delayed_end_txn_does_not_end_the_next_transaction() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let mut producer = Producer::start(cluster, 1, 120_000).await?;
        let (_, mut first) = producer.connect().await?;
        let (_, mut second) = producer.connect().await?;
        producer.begin(&mut first).await?;
        producer.produce("1").await?;
        // The commit times out on two connections, and succeeds on a third.
        let (_, mut current) = producer.connect().await?;
        producer.end(&mut current, true).await?;

        producer.begin(&mut current).await?;
        producer.produce("aborted").await?;
        let mut delayed = Vec::new();
        for abandoned in [&mut first, &mut second] {
            delayed.push(producer.end_once(abandoned, true).await?);
        }
        let retriable = KafkaError::ConcurrentTransactions.code();
        ensure!(
            delayed == [retriable; 2],
            "the delayed commits returned {delayed:?}"
        );
        producer.end(&mut current, false).await?;

        // A client with a connection pool can still commit on an older connection, because it retries.
        producer.begin(&mut current).await?;
        producer.produce("2").await?;
        producer.end(&mut first, true).await?;
        expect_committed(cluster, 1, &["1", "2"]).await
    });
}

/// Counts the coordinator reloads in a broker's log: those logged individually, and those reported as
/// suppressed in summary lines.
fn count_reloads(log: &str) -> (u64, u64) {
    let suppressed = |line: &str| {
        let (_, rest) = line.split_once(" suppressed=")?;
        rest.split(' ').next()?.parse::<u64>().ok()
    };
    let is_reload = |line: &&str| line.contains("cannot write to __transaction_state");
    let reloads = log.lines().filter(is_reload).map(suppressed);
    reloads.fold((0, 0), |(written, summarised), line| match line {
        None => (written + 1, summarised),
        Some(count) => (written, summarised + count),
    })
}

#[test]
fn a_coordinator_that_cannot_abort_a_timed_out_transaction_backs_off() {
    let spec = ClusterSpec::new(1, 3).broker_setting("transaction.state.log.num.partitions", 1);
    scenario(&spec, async |cluster| {
        let mut producer = Producer::start(cluster, 3, 6_000).await?;
        let (survivor, mut coordinator) = producer.connect().await?;
        let started = Instant::now();
        producer.begin(&mut coordinator).await?;
        let others = (1..=3).filter(|id| *id != survivor).map(NodeName::Broker);
        for broker in others.clone() {
            cluster.kill(broker)?;
        }

        let (written, suppressed) = until("a summary of the reloads", TIMEOUT, async || {
            let log = cluster.node(NodeName::Broker(survivor))?.log();
            let (written, suppressed) = count_reloads(&log);
            Ok((written > 100 || suppressed > 0).then_some((written, suppressed)))
        })
        .await?;
        // The delay reaches one second after six reloads. A slow machine only lowers the rate.
        let reloads_max = 10 + started.elapsed().as_secs();
        ensure!(
            written + suppressed <= reloads_max,
            "the coordinator spins: {written} reloads logged and {suppressed} suppressed"
        );

        // With enough replicas the abort succeeds, and the producer continues with a new epoch.
        for broker in others {
            cluster.restart(broker).await?;
        }
        producer.timeout_ms = 120_000;
        producer.initialize().await?;
        let (_, mut coordinator) = producer.connect().await?;
        producer.begin(&mut coordinator).await?;
        producer.produce("1").await?;
        producer.end(&mut coordinator, true).await?;
        expect_committed(cluster, survivor, &["1"]).await
    });
}
