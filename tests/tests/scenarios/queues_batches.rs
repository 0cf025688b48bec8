//! Checks how HTTP queues deliver transactional, compressed and large batches. `queues` runs them.

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    EndTxnRequest, InitProducerIdRequest, ProduceRequest, ProducerId as WireProducer,
    TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use serde_json::json;
use trimaran_records::{BatchBuilder, BatchProducer, TimestampType};
use trimaran_tests::client::{Admin, KafkaConnection};
use trimaran_tests::until;
use trimaran_types::{ProducerEpoch, ProducerId, Timestamp};

use super::queues::{TIMEOUT, ensure_deliveries, produce, receive, worker};

/// The topic and the transactional id of the transactions.
const TRANSACTIONS: &str = "transactions";

/// A KIP-890 producer that writes one batch in each transaction, to a cluster of one broker.
struct TransactionalProducer {
    connection: KafkaConnection,
    id: i64,
    epoch: i16,
}

fn transactional_id() -> TransactionalId {
    TransactionalId(StrBytes::from_static_str(TRANSACTIONS))
}

impl TransactionalProducer {
    async fn start(servers: &str) -> Result<Self> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(transactional_id()))
            .with_transaction_timeout_ms(60_000);
        until("a producer id", TIMEOUT, async || {
            let (_, mut connection) =
                KafkaConnection::to_transaction_coordinator(servers, TRANSACTIONS).await?;
            let response = connection.call(4, &request).await?;
            ensure!(response.error_code == 0, "{response:?}");
            Ok(Some(Self {
                connection,
                id: response.producer_id.0,
                epoch: response.producer_epoch,
            }))
        })
        .await
    }

    /// Begins a transaction with `count` records, once the previous transaction has its marker.
    async fn begin(&mut self, count: usize) -> Result<()> {
        let producer = BatchProducer {
            id: ProducerId(self.id),
            epoch: ProducerEpoch(self.epoch),
            base_sequence: 0,
        };
        let mut builder = BatchBuilder::new(TimestampType::CreateTime)
            .producer(producer)
            .transactional();
        for _ in 0..count {
            builder.push(Timestamp(5), None, Some("7".as_bytes()), &[])?;
        }
        let records = builder.build().context("no records")?.into_bytes();
        let partition = PartitionProduceData::default().with_records(Some(records));
        let topic = TopicProduceData::default()
            .with_name(StrBytes::from_static_str(TRANSACTIONS).into())
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_transactional_id(Some(transactional_id()))
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![topic]);
        until("a transactional write", TIMEOUT, async || {
            let response = self.connection.call(12, &request).await?;
            let code = response.responses[0].partition_responses[0].error_code;
            ensure!(code == 0, "{response:?}");
            Ok(Some(()))
        })
        .await
    }

    async fn end(&mut self, commits: bool) -> Result<()> {
        let request = EndTxnRequest::default()
            .with_transactional_id(transactional_id())
            .with_producer_id(WireProducer(self.id))
            .with_producer_epoch(self.epoch)
            .with_committed(commits);
        let response = self.connection.call(5, &request).await?;
        ensure!(response.error_code == 0, "{response:?}");
        (self.id, self.epoch) = (response.producer_id.0, response.producer_epoch);
        Ok(())
    }
}

pub(super) async fn transactions_follow_the_isolation_level(
    admin: &Admin,
    servers: &str,
) -> Result<()> {
    // The records have old timestamps.
    let forever = [("retention.ms", "-1")];
    admin.create_topic(TRANSACTIONS, 1, 1, &forever).await?;
    let committed = worker(admin, "committed", TRANSACTIONS);
    let settings = json!({ "share.isolation.level": "read_committed" });
    committed.configure(settings).await?;
    // Offsets 0 and 1 are committed, 3 to 5 are aborted and 7 is open. 2 and 6 are markers.
    let mut producer = TransactionalProducer::start(servers).await?;
    for (count, commits) in [(2, true), (3, false)] {
        producer.begin(count).await?;
        producer.end(commits).await?;
    }
    producer.begin(1).await?;
    produce(admin, TRANSACTIONS, &["8"]).await?;

    let all = [0, 1, 3, 4, 5, 7, 8].map(|offset| (offset, 1));
    let uncommitted = worker(admin, "uncommitted", TRANSACTIONS);
    uncommitted
        .configure(json!({ "share.isolation.level": "read_uncommitted" }))
        .await?;
    receive(&uncommitted, &all).await?;
    let records = receive(&committed, &[(0, 1), (1, 1)]).await?;
    committed.acknowledge(&records).await?;
    let records = committed.receive(json!({ "wait_ms": 0 })).await?;
    ensure_deliveries(&records, &[])?;
    producer.end(true).await?;
    let records = receive(&committed, &[(7, 1), (8, 1)]).await?;
    committed.acknowledge(&records).await?;

    let totals = until("the last marker to be skipped", TIMEOUT, async || {
        committed.receive(json!({ "wait_ms": 0 })).await?;
        let queue = committed.describe().await?;
        ensure!(queue.partitions[0].start_offset.0 == 10, "{queue:?}");
        Ok(Some(queue.totals))
    });
    let totals = totals.await?;
    let counts = (totals.acknowledged, totals.redelivered, totals.discarded);
    ensure!(counts == (4, 0, 0), "{totals:?}");
    Ok(())
}

pub(super) async fn compressed_batches_are_leased_in_parts(admin: &Admin) -> Result<()> {
    let value = |offset: i64| json!({ "offset": offset, "padding": "x".repeat(100) });
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        let configs = [("compression.type", codec)];
        admin.create_topic(codec, 1, 1, &configs).await?;
        for first in [0, 45] {
            let values = (first..first + 45).map(|offset| value(offset).to_string());
            let values: Vec<String> = values.collect();
            produce(admin, codec, &values).await?;
        }
        let worker = worker(admin, codec, codec);
        // The second lease begins within one batch and ends within the other.
        for first in [0_i64, 30, 60] {
            let expected: Vec<(i64, u16)> = (first..first + 30).map(|it| (it, 1)).collect();
            for record in receive(&worker, &expected).await? {
                ensure!(record.value == Some(value(record.offset.0)), "{record:?}");
            }
        }
    }
    Ok(())
}

pub(super) async fn max_bytes_returns_the_other_records(admin: &Admin) -> Result<()> {
    admin.create_topic("large", 1, 1, &[]).await?;
    let value = json!("x".repeat(200_000));
    for _ in 0..4 {
        produce(admin, "large", &[value.to_string()]).await?;
    }
    let worker = worker(admin, "large", "large");
    let fields = json!({ "max_records": 10, "max_bytes": 1 });
    ensure_deliveries(&worker.receive(fields).await?, &[(0, 1)])?;
    let totals = worker.describe().await?.totals;
    ensure!(totals.in_flight == 1, "{totals:?}");
    // The records that did not fit are available at once, and were not counted as delivered.
    let fields = json!({ "max_records": 10, "wait_ms": 0 });
    let records = worker.receive(fields).await?;
    ensure_deliveries(&records, &[(1, 1), (2, 1), (3, 1)])?;
    let is_whole = records.iter().all(|it| it.value.as_ref() == Some(&value));
    ensure!(is_whole, "a large value has changed");
    Ok(())
}
