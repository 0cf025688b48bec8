//! The internal topics are created while only one broker exists, and gain replicas when the others start.

use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::messages::InitProducerIdRequest;
use kafka_protocol::protocol::StrBytes;
use trimaran_tests::client::{Admin, GroupConsumer, KafkaConnection, Rest, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(45);
const TOPIC: &str = "orders";
const INTERNAL_TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

#[test]
fn internal_topics_reach_their_replication_factor_when_brokers_appear() {
    let spec = ClusterSpec::new(1, 3)
        .broker_setting("offsets.topic.num.partitions", 6)
        .broker_setting("transaction.state.log.num.partitions", 6);
    scenario(&spec, run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    for broker in [2, 3] {
        let node = cluster.node_mut(NodeName::Broker(broker))?;
        node.terminate(TIMEOUT).await?;
        node.wipe()?;
        let id = broker.to_string();
        let remove = async || cluster.trimaran(&["broker", "remove", &id]).await.map(Some);
        until("the removal of a broker", TIMEOUT, remove).await?;
    }
    let first = cluster.broker_addresses()[..1].to_vec();
    let rest = Rest::new(cluster.http().clone(), first, 1)?;
    let admin = Admin::new(rest.clone());
    admin.create_topic(TOPIC, 1, 1, &[]).await?;
    write_one(&rest, TOPIC, 0).await?;
    let consumer = GroupConsumer::create(&rest, "group", TOPIC, "one", TIMEOUT).await?;
    consumer.subscribe().await?;
    let commit = async || consumer.commit([(0, 1)]).await.map(Some);
    until("a committed offset", TIMEOUT, commit).await?;
    let (producer_id, epoch) = init_producer(cluster).await?;
    wait_for_replicas(&admin, 1).await?;
    let notes = INTERNAL_TOPICS.map(|topic| format!("{topic} have only 1 of 3 replicas"));
    let notes = notes.each_ref().map(String::as_str);
    let one_broker = cluster.wait_for_health(1, "HEALTHY", &[]).await?;

    for broker in [2, 3] {
        cluster.restart(NodeName::Broker(broker)).await?;
        wait_for_replicas(&admin, broker as usize).await?;
    }
    ensure!(
        notes.iter().all(|note| one_broker.contains(note)),
        "{one_broker}"
    );
    let three_brokers = cluster.wait_for_health(1, "HEALTHY", &[]).await?;
    ensure!(!three_brokers.contains("replicas"), "{three_brokers}");

    // The group and the transactional id survive the loss of the broker that created them.
    cluster.kill(NodeName::Broker(1))?;
    ensure!(init_producer(cluster).await? == (producer_id, epoch + 1));
    let others = cluster.broker_addresses()[1..].to_vec();
    let rest = Rest::new(cluster.http().clone(), others, 1)?;
    let cluster_id = Admin::new(rest.clone()).cluster_id().await?;
    let path = format!("/v3/clusters/{cluster_id}/consumer-groups/group");
    let describe = async || Ok(rest.get(&path).await?.is_success().then_some(()));
    until("the group at its new coordinator", TIMEOUT, describe).await
}

/// Waits until every partition of both internal topics has `count` replicas, all in sync.
async fn wait_for_replicas(admin: &Admin, count: usize) -> Result<()> {
    until(&format!("{count} replicas"), TIMEOUT, async || {
        for topic in INTERNAL_TOPICS {
            for partition in admin.topic(topic).await?.partitions {
                let sizes = (partition.replicas.len(), partition.isr.len());
                ensure!(sizes == (count, count), "{topic}: {partition:?}");
            }
        }
        Ok(Some(()))
    })
    .await
}

/// Initialises a transactional producer, and returns its id and epoch.
async fn init_producer(cluster: &Cluster) -> Result<(i64, i16)> {
    let servers = cluster.bootstrap_servers();
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(StrBytes::from_static_str("writer").into()))
        .with_transaction_timeout_ms(60_000);
    until("a producer id", TIMEOUT, async || {
        let found = KafkaConnection::to_transaction_coordinator(&servers, "writer");
        let response = found.await?.1.call(2, &request).await?;
        ensure!(response.error_code == 0, "{response:?}");
        Ok(Some((response.producer_id.0, response.producer_epoch)))
    })
    .await
}
