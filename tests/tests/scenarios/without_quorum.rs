//! What clients can do while the controllers have no quorum, and what a leader must not report then.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeQuorumRequest,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, ListOffsetsRequest, TopicName,
    UnregisterBrokerRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};
use trimaran_tests::client::{Admin, GroupConsumer, KafkaConnection, Rest, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::KafkaError;

const TIMEOUT: Duration = Duration::from_secs(30);
const TOPIC: &str = "orders";
const RECORDS: i64 = 3;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

#[test]
fn new_consumers_start_without_a_quorum() {
    let spec = ClusterSpec::three_and_three().broker_setting("offsets.topic.num.partitions", 1);
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        let (leader, mut connection) = create_and_fill(cluster).await?;
        // The first consumer creates __consumer_offsets, which needs the quorum.
        GroupConsumer::create(&rest, "first", TOPIC, "one", TIMEOUT).await?;
        lose_quorum(cluster, &admin).await?;

        for (timestamp, offset) in [(EARLIEST, 0), (LATEST, RECORDS), (0, 0)] {
            wait_for_offset(&mut connection, timestamp, Ok(offset)).await?;
        }
        write_one(&rest, TOPIC, 0).await?;
        wait_for_offset(&mut connection, LATEST, Ok(RECORDS + 1)).await?;
        let consumed = cluster.trimaran(&["consume", TOPIC]).await?;
        ensure!(consumed.lines().count() == 4, "{consumed}");
        let mut consumer = GroupConsumer::create(&rest, "second", TOPIC, "one", TIMEOUT).await?;
        consumer.subscribe().await?;
        let first = until("the HTTP consumer's first record", TIMEOUT, async || {
            let records = consumer.read(Duration::from_secs(1)).await?;
            Ok(records.first().map(|record| record.offset))
        });
        ensure!(first.await? == 0);

        // A follower that does not respond may have been elected, so only the log start is certain.
        let follower = leader % 3 + 1;
        cluster.kill(NodeName::Broker(follower))?;
        wait_for_offset(&mut connection, LATEST, Err(KafkaError::OffsetNotAvailable)).await?;
        let path = format!("/topics/{TOPIC}/partitions/0/records?offset=earliest");
        for broker in (1..=3).filter(|broker| *broker != follower) {
            let address = cluster.node(NodeName::Broker(broker))?.address();
            let response = rest.get_at(address, &path).await?;
            let count = response.body.as_array().map(Vec::len);
            ensure!(count == Some(4), "through broker {broker}: {response}");
        }
        wait_for_offset(&mut connection, EARLIEST, Ok(0)).await
    });
}

#[test]
fn every_broker_issues_producer_ids_without_a_quorum() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let init = async |cluster: &Cluster, broker| {
            let address = cluster.node(NodeName::Broker(broker))?.kafka_address();
            let request = InitProducerIdRequest::default().with_transactional_id(None);
            let response = KafkaConnection::open(address)
                .await?
                .call(1, &request)
                .await?;
            ensure!(response.error_code == 0, "broker {broker}: {response:?}");
            Ok(response.producer_id.0)
        };
        let first = init(cluster, 1).await?;
        // Broker 1 has the first block of 1,000, and each broker then gets a spare one.
        let next = (first + 4_000).to_string();
        cluster
            .wait_for_output("metadata get producer_ids", &[&next])
            .await?;
        cluster
            .node_mut(NodeName::Controller(1))?
            .terminate(TIMEOUT)
            .await?;
        let mut ids = std::collections::BTreeSet::from([first]);
        for broker in 1..=3 {
            ensure!(ids.insert(init(cluster, broker).await?));
        }
        Ok(())
    });
}

#[test]
fn a_replaced_leader_that_reaches_no_controller_reports_no_stale_end() {
    let spec = ClusterSpec::new(1, 3).with_links().short_sessions();
    // With this timeout, the old leader does not release its clients during the test.
    let spec = spec.broker_setting("broker.session.timeout.ms", 600_000);
    scenario(&spec, async |cluster| {
        let (leader, mut connection) = create_and_fill(cluster).await?;
        let others = (1..=3).filter(|broker| *broker != leader);
        let others: Vec<NodeName> = others.map(NodeName::Broker).collect();
        let old_leader = [NodeName::Broker(leader)];
        cluster.cut(&old_leader, &[NodeName::Controller(1)])?;
        cluster.cut(&old_leader, &others)?;
        let address = cluster.node(others[0])?.address().to_owned();
        let rest = Rest::new(cluster.http().clone(), vec![address], 1)?;
        let write = async || write_one(&rest, TOPIC, 0).await.map(Some);
        until("a write to the new leader", TIMEOUT, write).await?;

        let unconfirmed = Err(KafkaError::OffsetNotAvailable.code());
        ensure!(list_offset(&mut connection, LATEST).await? == unconfirmed);
        cluster.heal(&old_leader, &others)?;
        until(
            "the followers to refute the leadership",
            TIMEOUT,
            async || {
                let result = list_offset(&mut connection, LATEST).await?;
                Ok((result != unconfirmed).then_some(result))
            },
        )
        .await
        .and_then(|result| {
            ensure!(
                result == Err(KafkaError::NotLeaderOrFollower.code()),
                "{result:?}"
            );
            Ok(())
        })
    });
}

#[test]
fn admin_requests_time_out_without_a_quorum() {
    let spec = ClusterSpec::new(3, 1).broker_setting("request.timeout.ms", 3_000);
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        lose_quorum(cluster, &admin).await?;
        let expected = [KafkaError::RequestTimedOut.code(); 6];
        let with_one = admin_error_codes(cluster).await?;
        cluster.kill(NodeName::Controller(3))?;
        let with_none = admin_error_codes(cluster).await?;
        ensure!(
            with_one == expected && with_none == expected,
            "with one controller {with_one:?}, with none {with_none:?}"
        );
        Ok(())
    });
}

/// Creates the topic with its records, and connects to its leader.
async fn create_and_fill(cluster: &Cluster) -> Result<(u32, KafkaConnection)> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 3, &[]).await?;
    for _ in 0..RECORDS {
        write_one(&rest, TOPIC, 0).await?;
    }
    KafkaConnection::to_leader(&cluster.bootstrap_servers(), TOPIC, 0).await
}

/// Kills controllers 1 and 2. When the third knows no leader, the brokers' leases have expired.
async fn lose_quorum(cluster: &mut Cluster, admin: &Admin) -> Result<()> {
    cluster.kill(NodeName::Controller(1))?;
    cluster.kill(NodeName::Controller(2))?;
    let is_lost = async || Ok(admin.quorum().await?.leader_id.is_none().then_some(()));
    until("the loss of the quorum", TIMEOUT, is_lost).await
}

fn name(topic: &'static str) -> TopicName {
    TopicName(StrBytes::from_static_str(topic))
}

/// The offset for `timestamp`, or the error code.
async fn list_offset(connection: &mut KafkaConnection, timestamp: i64) -> Result<Result<i64, i16>> {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default()
        .with_name(name(TOPIC))
        .with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![topic]);
    let response = connection.call(7, &request).await?;
    let topic = response.topics.first().context("no topic")?;
    let partition = topic.partitions.first().context("no partition")?;
    Ok(match partition.error_code {
        0 => Ok(partition.offset),
        code => Err(code),
    })
}

async fn wait_for_offset(
    connection: &mut KafkaConnection,
    timestamp: i64,
    expected: Result<i64, KafkaError>,
) -> Result<()> {
    let what = format!("ListOffsets({timestamp}) to return {expected:?}");
    until(&what, TIMEOUT, async || {
        let result = list_offset(connection, timestamp).await?;
        ensure!(
            result == expected.map_err(|error| error.code()),
            "{result:?}"
        );
        Ok(Some(()))
    })
    .await
}

async fn send<R: Request>(cluster: &Cluster, version: i16, request: R) -> Result<R::Response> {
    let mut connection = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    connection.call(version, &request).await
}

/// Sends six requests that need the controllers, all at once.
async fn admin_error_codes(cluster: &Cluster) -> Result<[i16; 6]> {
    let new_topic = CreatableTopic::default()
        .with_name(name("new"))
        .with_num_partitions(1)
        .with_replication_factor(1);
    let partitions = CreatePartitionsTopic::default()
        .with_name(name(TOPIC))
        .with_assignments(None)
        .with_count(2);
    let setting = AlterableConfig::default()
        .with_name(StrBytes::from_static_str("retention.ms"))
        .with_value(Some(StrBytes::from_static_str("60000")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(StrBytes::from_static_str(TOPIC))
        .with_configs(vec![setting]);
    let create = CreateTopicsRequest::default().with_topics(vec![new_topic]);
    let grow = CreatePartitionsRequest::default().with_topics(vec![partitions]);
    let alter = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name(TOPIC)]);
    let unregister = UnregisterBrokerRequest::default().with_broker_id(1.into());
    let (create, grow, alter, delete, unregister, quorum) = tokio::try_join!(
        send(cluster, 5, create.with_timeout_ms(3_000)),
        send(cluster, 2, grow.with_timeout_ms(3_000)),
        send(cluster, 1, alter),
        send(cluster, 5, delete.with_timeout_ms(3_000)),
        send(cluster, 0, unregister),
        send(cluster, 0, describe_quorum()),
    )?;
    Ok([
        create.topics[0].error_code,
        grow.results[0].error_code,
        alter.responses[0].error_code,
        delete.responses[0].error_code,
        unregister.error_code,
        quorum.error_code,
    ])
}

fn describe_quorum() -> DescribeQuorumRequest {
    use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
    let topic = TopicData::default()
        .with_topic_name(name("__cluster_metadata"))
        .with_partitions(vec![PartitionData::default()]);
    DescribeQuorumRequest::default().with_topics(vec![topic])
}
