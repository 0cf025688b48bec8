//! Tests the quota on partition changes, and the defaults and timeouts that clients cannot set themselves.

use anyhow::Result;
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    ApiVersionsRequest, ConsumerGroupHeartbeatRequest, CreateTopicsRequest, DescribeConfigsRequest,
    FindCoordinatorRequest, IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::StrBytes;
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Server, block_on, in_namespace};
use trimaran_tests::until;

use crate::server::clusters::{SERVERS, kafka_style_node, start_all, trimaran};
use crate::server::support::client::{create_topic, produce, wait_until_in_sync};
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

#[test]
fn topic_with_two_replicas_has_kafkas_minimum_isr_until_the_cluster_sets_one() -> Result<()> {
    in_namespace(3, async || {
        let voter = "1@localhost:11093";
        let mut servers = vec![
            kafka_style_node(
                1,
                "broker,controller",
                "PLAINTEXT://localhost:11092,HTTP://localhost:11082,CONTROLLER://localhost:11093",
                voter,
            )?,
            kafka_style_node(2, "broker", "PLAINTEXT://localhost:12092", voter)?,
            kafka_style_node(3, "broker", "PLAINTEXT://localhost:13092", voter)?,
        ];
        start_all(&mut servers).await?;
        for (topic, replicas) in [("three", 3), ("two", 2), ("one", 1)] {
            create_topic(SERVERS, topic, replicas).await?;
        }
        let expect = async |topic: &'static str, minimum: &str| {
            let resource = DescribeConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(topic.into())
                .with_configuration_keys(Some(vec!["min.insync.replicas".into()]));
            let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
            until("the reported minimum", TIMEOUT, async || {
                let mut connection = KafkaConnection::open_any("localhost:11092").await?;
                let results = connection.call(4, &request).await?.results;
                let value = results[0]
                    .configs
                    .first()
                    .and_then(|it| it.value.as_deref());
                anyhow::ensure!(value == Some(minimum), "{topic}: {results:?}");
                Ok(Some(()))
            })
            .await
        };
        for (topic, minimum) in [("one", "1"), ("two", "1"), ("three", "2")] {
            expect(topic, minimum).await?;
        }
        for (replicas, minimum, is_dry_run) in [(2, "1", true), (3, "2", true), (2, "1", false)] {
            let topic = CreatableTopic::default()
                .with_name(StrBytes::from("new").into())
                .with_num_partitions(1)
                .with_replication_factor(replicas);
            let request = CreateTopicsRequest::default()
                .with_topics(vec![topic])
                .with_timeout_ms(30_000)
                .with_validate_only(is_dry_run);
            let mut connection = KafkaConnection::open_any("localhost:11092").await?;
            let topics = connection.call(5, &request).await?.topics;
            let mut settings = topics[0].configs.iter().flatten();
            let setting = settings.find(|it| it.name.as_str() == "min.insync.replicas");
            anyhow::ensure!(
                setting.and_then(|it| it.value.as_deref()) == Some(minimum),
                "{topics:?}"
            );
        }
        trimaran(&servers[0], "config set min.insync.replicas=2")?;
        expect("two", "2").await?;
        trimaran(&servers[0], "config unset min.insync.replicas")?;
        expect("two", "1").await?;
        trimaran(&servers[0], "reassign new-0 --to 1,2,3")?;
        expect("new", "2").await?;
        // The previous release needs the same value as a setting of the topic.
        trimaran(&servers[0], "features downgrade --metadata-version 11")?;
        until("the topic's setting", TIMEOUT, async || {
            let described = trimaran(&servers[0], "topic describe two")?;
            Ok(described.contains("min.insync.replicas=1").then_some(()))
        })
        .await?;
        trimaran(&servers[0], "features upgrade")?;

        let assigned =
            CreatableReplicaAssignment::default().with_broker_ids(vec![1.into(), 3.into()]);
        let topic = CreatableTopic::default()
            .with_name(StrBytes::from("pair").into())
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(vec![assigned]);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]);
        KafkaConnection::open_any(SERVERS)
            .await?
            .call(5, &request)
            .await?;
        wait_until_in_sync(SERVERS, "pair").await?;
        servers[2].stop().await?;
        produce("localhost:11092", "pair", "with one replica").await
    })
}

#[test]
fn restored_topic_with_two_replicas_keeps_its_minimum_isr() -> Result<()> {
    in_namespace(2, async || {
        let voter = "1@localhost:11093";
        let listeners =
            "PLAINTEXT://localhost:11092,HTTP://localhost:11082,CONTROLLER://localhost:11093";
        let mut servers = vec![
            kafka_style_node(1, "broker,controller", listeners, voter)?,
            kafka_style_node(2, "broker", "PLAINTEXT://localhost:12092", voter)?,
        ];
        let bucket = tempfile::tempdir()?;
        for server in &mut servers {
            server.set(
                "remote.log.storage.url",
                format!("file://{}", bucket.path().display()),
            );
            server.set("remote.log.manager.task.interval.ms", 100);
        }
        start_all(&mut servers).await?;
        let run = |arguments: &str| trimaran(&servers[0], arguments);
        run("config set remote.log.backup.all.topics=true min.insync.replicas=2")?;
        create_topic(SERVERS, "strict", 2).await?;
        run("config unset min.insync.replicas")?;
        create_topic(SERVERS, "lenient", 2).await?;
        run("backup checkpoint")?;
        for (topic, minimum) in [("strict", 2), ("lenient", 1)] {
            run(&format!("restore --yes --topic {topic} --as {topic}-copy"))?;
            let setting = run(&format!(
                "config get min.insync.replicas --topic {topic}-copy"
            ))?;
            assert_contains(&setting, &[&format!("min.insync.replicas={minimum}")]);
        }
        Ok(())
    })
}

#[test]
fn listener_has_its_own_connection_limit_and_offers_no_telemetry_that_is_off() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.set("listener.name.plaintext.max.connections", 1);
        server.set("telemetry.default.interval.ms", 0);
        server.start().await?;
        let request = ApiVersionsRequest::default();
        let (_first, versions) = until("a connection", TIMEOUT, async || {
            let mut connection = KafkaConnection::open_any(&server.address).await?;
            let versions = connection.call(0, &request).await?;
            Ok(Some((connection, versions)))
        })
        .await?;
        let keys: Vec<i16> = versions.api_keys.iter().map(|it| it.api_key).collect();
        assert!(keys.contains(&18) && !keys.contains(&71), "{keys:?}");
        let second = async {
            KafkaConnection::open_any(&server.address)
                .await?
                .call(0, &request)
                .await
        };
        assert!(second.await.is_err());
        trimaran(&server, "topic list").map(drop)
    })
}
