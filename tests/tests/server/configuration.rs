//! Tests Kafka's files and variables, and the errors for invalid ones.

use std::path::Path;

use anyhow::Result;
use trimaran_tests::cluster::{READY_LINE, Server, block_on, in_namespace, listening_addresses};

use crate::server::support::assert_contains;
use crate::server::support::client::{
    create_topic, expect_records, metadata, produce, wait_until_in_sync,
};
use crate::server::support::user::{User, server_with_logins};

/// The settings of the `server.properties` that Kafka ships, on loopback.
const STOCK_FILE: &str = "\
# One node with both roles.
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093

listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,\\
    SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600

log.dirs=kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=2
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";

#[test]
fn stock_file_works_and_each_skipped_setting_gets_one_line() -> Result<()> {
    in_namespace(1, async || {
        let mut server = Server::unconfigured()?;
        std::fs::write(server.path("stock.properties"), STOCK_FILE)?;
        server.arguments.push("stock.properties".into());
        server.start().await?;
        create_topic(&server.address, "orders", 1).await?;
        produce(&server.address, "orders", "first").await?;
        expect_records(&server.address, "orders", &["first"]).await?;
        assert!(server.path("kraft-combined-logs/logs/orders-0").is_dir());
        for skipped in ["num.io.threads", "socket.send.buffer.bytes"] {
            assert_eq!(server.log_lines(skipped).len(), 1, "{skipped}");
        }
        assert_eq!(server.log_lines("num.partitions"), [""; 0]);
        server.stop().await
    })
}

/// Starts the server, and returns the number of partitions that a new topic gets.
async fn default_partitions(server: &mut Server, topic: &str) -> Result<usize> {
    server.start().await?;
    create_topic(&server.address, topic, 1).await?;
    let partitions = wait_until_in_sync(&server.address, topic).await?;
    server.stop().await?;
    Ok(partitions)
}

#[test]
fn variables_override_the_file_and_set_overrides_both() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.set("num.partitions", 2);
        server.set_variable("KAFKA_NUM_PARTITIONS", 3);
        assert_eq!(default_partitions(&mut server, "variable").await?, 3);
        server.arguments = vec!["--set".into(), "num.partitions=4".into()];
        assert_eq!(default_partitions(&mut server, "argument").await?, 4);
        server.arguments = vec!["--ignore-environment".into()];
        assert_eq!(default_partitions(&mut server, "file").await?, 2);
        Ok(())
    })
}

#[test]
fn cluster_id_variable_names_the_cluster() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.set_variable("CLUSTER_ID", "q1Sh-9_ISia_zwGINzRvyQ");
        server.start().await?;
        let cluster_id = metadata(&server.address).await?.cluster_id;
        assert_eq!(cluster_id.as_deref(), Some("q1Sh-9_ISia_zwGINzRvyQ"));
        server.stop().await?;

        server.set_variable("CLUSTER_ID", "rYY3nnFSTqSSPHTTP0qT-g");
        let output = server.run_until_exit(2).await?;
        assert_contains(
            &output,
            &["q1Sh-9_ISia_zwGINzRvyQ", "rYY3nnFSTqSSPHTTP0qT-g"],
        );
        Ok(())
    })
}

#[test]
fn example_files_of_the_separate_programs_pass_check_config() -> Result<()> {
    block_on(async {
        let deploy = Path::new("../deploy").canonicalize()?;
        for role in ["broker", "controller"] {
            for id in 1..=3 {
                let file = deploy.join(format!("{role}-{id}.toml"));
                let mut server = Server::unconfigured()?;
                server.arguments = vec![file.display().to_string(), "--check-config".into()];
                assert_contains(&server.run_until_exit(0).await?, &["usable"]);
                assert!(!server.path("trimaran-data").exists());
            }
        }
        Ok(())
    })
}

#[test]
fn misspelt_argument_is_an_error_with_a_suggestion() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.arguments = vec!["--set".into(), "log.retention.huors=1".into()];
        let output = server.run_until_exit(2).await?;
        assert_contains(&output, &["log.retention.huors", "log.retention.hours"]);
        assert!(!server.path("data").exists());
        Ok(())
    })
}

#[test]
fn misspelt_setting_and_variable_are_reported_by_health() -> Result<()> {
    block_on(async {
        let mut server = server_with_logins()?;
        server.set("log.retention.huors", 1);
        server.set_variable("KAFKA_NUM_PARTITONS", 3);
        server.start().await?;
        let parts = [
            "log.retention.huors",
            "'log.retention.hours'",
            "'num.partitions'",
        ];
        assert_contains(&server.log(), &parts);
        User::admin(&server)?.wait_for_health(&parts).await
    })
}

#[test]
fn only_a_cluster_that_was_founded_without_an_authorizer_is_open() -> Result<()> {
    in_namespace(1, async || {
        for founding_mode in ["", "enforce"] {
            let mut server = Server::unconfigured()?;
            server.set(
                "listeners",
                "PLAINTEXT://localhost:9092,SASL_PLAINTEXT://localhost:9094",
            );
            for (mode, topic) in [(founding_mode, "first"), ("", "second")] {
                server.set_variable("KAFKA_AUTHORIZER_MODE", mode);
                server.start().await?;
                let created = create_topic(&server.address, topic, 1).await;
                if founding_mode.is_empty() {
                    created?;
                } else {
                    assert_contains(&format!("{created:?}"), &["error_code: 29"]);
                }
                server.stop().await?;
            }
        }
        Ok(())
    })
}

#[test]
fn variables_that_kubernetes_injects_are_ignored() -> Result<()> {
    in_namespace(1, async || {
        let mut server = Server::unconfigured()?;
        // Kubernetes sets these for Services named `kafka` and `kafka-ui`.
        for (service, port) in [("KAFKA", "9092"), ("KAFKA_UI", "8080")] {
            let url = format!("tcp://192.0.2.7:{port}");
            for (suffix, value) in [
                ("SERVICE_HOST", "192.0.2.7"),
                ("SERVICE_PORT", port),
                ("SERVICE_PORT_CLIENT", port),
                ("PORT", &url),
                (&format!("PORT_{port}_TCP"), &url),
                (&format!("PORT_{port}_TCP_PROTO"), "tcp"),
                (&format!("PORT_{port}_TCP_PORT"), port),
                (&format!("PORT_{port}_TCP_ADDR"), "192.0.2.7"),
            ] {
                server.set_variable(&format!("{service}_{suffix}"), value);
            }
        }
        server.start().await?;
        create_topic(&server.address, "orders", 1).await?;
        produce(&server.address, "orders", "first").await
    })
}

#[test]
fn node_starts_if_its_advertised_name_does_not_resolve() -> Result<()> {
    in_namespace(1, async || {
        let mut server = Server::unconfigured()?;
        server.set_variable("TRIMARAN_CONTAINER", true);
        server.set_variable("KAFKA_LOG_DIRS", server.path("data").display());
        server.set_variable(
            "KAFKA_ADVERTISED_LISTENERS",
            "PLAINTEXT://kafka.invalid:9092",
        );
        server.start().await?;
        let brokers = metadata(&server.address).await?.brokers;
        assert_eq!(brokers[0].host.as_str(), "kafka.invalid");
        create_topic(&server.address, "orders", 1).await?;
        server.stop().await
    })
}

#[test]
fn plaintext_on_all_addresses_is_rejected_except_in_a_container() -> Result<()> {
    in_namespace(1, async || {
        let mut server = Server::unconfigured()?;
        server.set("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093");
        server.set("advertised.listeners", "PLAINTEXT://localhost:9092");
        server.set("controller.listener.names", "CONTROLLER");
        server.set("controller.quorum.voters", "1@localhost:9093");
        server.set("log.dirs", server.path("data").display());
        assert_contains(&server.run_until_exit(2).await?, &["allow_insecure"]);

        server.set_variable("TRIMARAN_CONTAINER", true);
        server.start().await?;
        let log = server.log();
        let is_warning = |line: &str| line.contains(" WARN ") && line.contains("9092");
        assert!(log.lines().any(is_warning), "{log}");
        let addresses = listening_addresses()?;
        let is_open = |it: &std::net::SocketAddr| it.port() == 9092 && it.ip().is_unspecified();
        assert!(addresses.iter().any(is_open), "{addresses:?}");
        server.stop().await?;

        server.set_variable("KAFKA_ALLOW__INSECURE", false);
        let output = server.run_until_exit(2).await?;
        assert_contains(&output, &["allow_insecure", "KAFKA_NODE_ID sets node.id"]);
        assert!(!output.contains(READY_LINE));
        Ok(())
    })
}
