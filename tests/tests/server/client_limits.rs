//! Tests the quota on partition changes, and the defaults and timeouts that clients cannot set themselves.

use anyhow::Result;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, CreateTopicsRequest, FindCoordinatorRequest,
    IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::StrBytes;
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Server, block_on, in_namespace};
use trimaran_tests::until;

use crate::server::clusters::{SERVERS, kafka_style_node, start_all, trimaran};
use crate::server::support::client::{create_topic, wait_until_in_sync};
use crate::server::support::{TIMEOUT, assert_contains};

/// Creates a topic on a new connection, and returns the error code and whether the client must wait.
async fn create(server: &Server, version: i16, name: &'static str) -> Result<(i16, bool)> {
    let topic = CreatableTopic::default()
        .with_name(StrBytes::from(name).into())
        .with_num_partitions(4)
        .with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    let mut connection = KafkaConnection::open_any(&server.address).await?;
    let response = connection.call(version, &request).await?;
    Ok((response.topics[0].error_code, response.throttle_time_ms > 0))
}

#[test]
fn partition_changes_beyond_the_quota_are_rejected_except_for_old_clients() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.start().await?;
        trimaran(&server, "quota set --default-user --mutation-rate 0.01")?;
        assert_eq!(create(&server, 6, "first").await?, (0, true));
        assert_eq!(create(&server, 6, "second").await?, (89, true));
        assert_eq!(create(&server, 5, "second").await?, (0, true));
        let downgrade = trimaran(&server, "features downgrade --metadata-version 8");
        assert_contains(&format!("{downgrade:?}"), &["controller_mutation_rate"]);
        trimaran(&server, "quota remove --default-user")?;
        assert_eq!(create(&server, 6, "third").await?, (0, false));
        Ok(())
    })
}

#[test]
fn members_get_the_heartbeat_interval_of_their_group() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.set("offsets.topic.num.partitions", 1);
        server.start().await?;
        let setting = AlterableConfig::default()
            .with_name("consumer.heartbeat.interval.ms".into())
            .with_value(Some("150".into()));
        let resource = AlterConfigsResource::default()
            .with_resource_type(32)
            .with_resource_name("billing".into())
            .with_configs(vec![setting]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let mut connection = KafkaConnection::open_any(&server.address).await?;
        assert_eq!(
            connection.call(1, &request).await?.responses[0].error_code,
            0
        );
        let lookup = FindCoordinatorRequest::default().with_key("billing".into());
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(StrBytes::from("billing").into())
            .with_member_id("member".into())
            .with_rebalance_timeout_ms(10_000)
            .with_subscribed_topic_names(Some(vec![StrBytes::from("orders").into()]))
            .with_topic_partitions(Some(Vec::new()));
        until("the group's interval", TIMEOUT, async || {
            connection.call(3, &lookup).await?;
            let response = connection.call(1, &request).await?;
            anyhow::ensure!(response.heartbeat_interval_ms == 150, "{response:?}");
            Ok(Some(()))
        })
        .await
    })
}

#[test]
fn partition_count_of_the_controller_applies_unless_the_broker_has_its_own() -> Result<()> {
    in_namespace(1, async || {
        let voter = "1@localhost:11093";
        let mut servers = [
            kafka_style_node(1, "controller", "CONTROLLER://localhost:11093", voter)?,
            kafka_style_node(2, "broker", "PLAINTEXT://localhost:12092", voter)?,
            kafka_style_node(3, "broker", "PLAINTEXT://localhost:13092", voter)?,
        ];
        servers[0].set("num.partitions", 5);
        servers[2].set("num.partitions", 1);
        start_all(&mut servers).await?;
        for (server, topic, expected) in [(&servers[1], "first", 5), (&servers[2], "second", 1)] {
            create_topic(&server.address, topic, 1).await?;
            assert_eq!(wait_until_in_sync(SERVERS, topic).await?, expected);
        }
        Ok(())
    })
}
