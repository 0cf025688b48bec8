//! A stopping leader names its successor in produce errors (KIP-951).

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse};
use kafka_protocol::protocol::StrBytes;
use tokio::time::Instant;
use trimaran_records::{BatchBuilder, TimestampType};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_types::{KafkaError, Timestamp};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "hints";
/// How long a broker waits to learn of its successor before it responds without one.
const HINT_TIMEOUT: Duration = Duration::from_millis(100);

/// Produces until a request fails. Returns that response, and how long it took.
async fn produce_until_rejected(
    leader: &mut KafkaConnection,
) -> Result<(ProduceResponse, Duration)> {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    builder.push(Timestamp(1_700_000_000_000), None, Some(b"record"), &[])?;
    let records = builder.build().map(|batch| batch.into_bytes());
    let topic = TopicProduceData::default()
        .with_name(StrBytes::from_static_str(TOPIC).into())
        .with_partition_data(vec![PartitionProduceData::default().with_records(records)]);
    let request = ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(10_000)
        .with_topic_data(vec![topic]);
    loop {
        let sent = Instant::now();
        let response = leader.call(11, &request).await?;
        if response.responses[0].partition_responses[0].error_code != 0 {
            return Ok((response, sent.elapsed()));
        }
    }
}

/// Stops the leader under load, and checks its hint. Returns false if a starved process has missed
/// the handover.
async fn stop_leader(cluster: &mut Cluster) -> Result<bool> {
    let (_, admin) = cluster.clients()?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    let before = admin.partition(TOPIC, 0).await?;
    let name = NodeName::Broker(before.leader.context("no leader")?.0);
    let mut leader = KafkaConnection::open(cluster.node(name)?.kafka_address()).await?;
    leader.produce(TOPIC, b"first").await?;
    let stopping = cluster.node_mut(name)?.terminate(TIMEOUT);
    let (rejected, stopped) = tokio::join!(produce_until_rejected(&mut leader), stopping);
    ensure!(stopped?.success(), "{name} did not stop cleanly");
    cluster.restart(name).await?;
    let Some((response, _)) = rejected.ok().filter(|(_, took)| *took < HINT_TIMEOUT) else {
        return Ok(false);
    };
    let partition = &response.responses[0].partition_responses[0];
    let hint = &partition.current_leader;
    ensure!(
        partition.error_code == KafkaError::NotLeaderOrFollower.code(),
        "{response:?}"
    );
    ensure!(hint.leader_epoch > before.leader_epoch.0, "{response:?}");
    let successor = cluster.node(NodeName::Broker(hint.leader_id.0.try_into()?))?;
    let endpoint = response.node_endpoints.first().context("no endpoint")?;
    let address = format!("{}:{}", endpoint.host.as_str(), endpoint.port);
    ensure!(
        successor.name() != name && address == successor.kafka_address(),
        "{response:?}"
    );
    Ok(true)
}

#[test]
fn stopping_leader_names_its_successor() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin
            .create_topic(TOPIC, 1, 3, &[("retention.ms", "-1")])
            .await?;
        while !stop_leader(cluster).await? {}
        Ok(())
    });
}
