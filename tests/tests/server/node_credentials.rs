//! Tests clusters whose nodes have Kafka's credentials: passwords, or certificates that name no node.

use anyhow::{Context as _, Result};
use trimaran_api::paths;
use trimaran_certificates::{Authority, valid_for_days};
use trimaran_tests::client::exchange;
use trimaran_tests::cluster::{Server, in_namespace};
use trimaran_tests::until;

use crate::server::clusters::{SERVERS, VOTERS, kafka_style_node, start_all, trimaran};
use crate::server::support::client::{create_topic, expect_records, metadata, produce};
use crate::server::support::{TIMEOUT, assert_contains};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// Returns a node whose listeners for other nodes have these protocols, and are not on loopback only.
pub(super) fn node(
    id: u32,
    roles: &str,
    voters: &str,
    controller: &str,
    inside: &str,
) -> Result<Server> {
    let mut listeners = Vec::new();
    if roles.contains("broker") {
        listeners.push(format!(
            "PLAINTEXT://localhost:1{id}092,INSIDE://:1{id}094,HTTP://localhost:1{id}082"
        ));
    }
    if roles.contains("controller") {
        listeners.push(format!("CONTROLLER://:1{id}093"));
    }
    let mut server = kafka_style_node(id, roles, &listeners.join(","), voters)?;
    let map = format!("CONTROLLER:{controller},INSIDE:{inside},PLAINTEXT:PLAINTEXT");
    server.set("listener.security.protocol.map", map);
    server.set("inter.broker.listener.name", "INSIDE");
    server.set("sasl.enabled.mechanisms", "PLAIN");
    server.set("sasl.mechanism.inter.broker.protocol", "PLAIN");
    server.set("sasl.mechanism.controller.protocol", "PLAIN");
    server.set("allow_insecure", true);
    Ok(server)
}

fn set_login(server: &mut Server, listener: &str, options: &str) {
    let key = format!("listener.name.{listener}.plain.sasl.jaas.config");
    server.set(&key, format!("{PLAIN} {options};"));
}

/// Gives the server a certificate that names neither a node nor a host.
fn set_certificate(server: &mut Server, authority: &Authority, name: &str) -> Result<()> {
    let issued = authority.issue_client(name, valid_for_days(1))?;
    std::fs::write(server.path("node.pem"), issued.keystore_pem())?;
    std::fs::write(server.path("ca.pem"), authority.certificate_pem())?;
    server.set("ssl.keystore.location", "node.pem");
    server.set("ssl.truststore.location", "ca.pem");
    server.set_variable("KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM", "");
    Ok(())
}

pub(super) async fn anonymous_status(port: u16, path: &str) -> Result<u16> {
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n");
    let response = exchange(&format!("localhost:{port}"), &[request.as_bytes()]).await?;
    response.status.context("no response")
}

/// Replicates a record, and waits until the controller has asked every node for its features.
pub(super) async fn expect_working_cluster(
    broker: &Server,
    replicas: i16,
    nodes: usize,
) -> Result<()> {
    create_topic(SERVERS, "orders", replicas).await?;
    produce(SERVERS, "orders", "first").await?;
    expect_records(SERVERS, "orders", &["first"]).await?;
    until("the versions of all nodes", TIMEOUT, async || {
        let status = trimaran(broker, "features describe --output json")?;
        let status: serde_json::Value = serde_json::from_str(&status)?;
        let listed = status["nodes"].as_array().into_iter().flatten();
        let reached = listed.filter(|it| it["version"].is_string());
        Ok((reached.count() == nodes).then_some(()))
    })
    .await
}

#[test]
fn brokers_are_protected_although_the_controllers_listen_in_plaintext() -> Result<()> {
    in_namespace(1, async || {
        let authority = Authority::create("CA", valid_for_days(1))?;
        for inside in ["SSL", "SASL_PLAINTEXT", "SASL_SSL"] {
            let mut servers = Vec::new();
            for id in 1..=3 {
                let mut server = node(id, "broker,controller", VOTERS, "PLAINTEXT", inside)?;
                set_login(&mut server, "inside", "username=node password=secret");
                set_certificate(&mut server, &authority, &format!("kafka-{id}"))?;
                servers.push(server);
            }
            // The first broker gets the default port of the inter-node listener.
            servers[0].spawn()?;
            servers[0].wait_for_log("inter_node=").await?;
            start_all(&mut servers[1..]).await?;
            servers[0].wait_until_ready().await?;
            expect_working_cluster(&servers[0], 3, 6).await?;
            assert_eq!(anonymous_status(8083, paths::REPLICA_FETCH).await?, 401);
            assert_eq!(anonymous_status(8083, paths::CLUSTER).await?, 200);
        }
        Ok(())
    })
}

#[test]
fn controller_admits_only_super_users_with_the_right_password() -> Result<()> {
    in_namespace(1, async || {
        let sasl = "SASL_PLAINTEXT";
        let node = |id, roles| {
            let mut server = node(id, roles, "1@localhost:11093", sasl, sasl)?;
            server.set("super.users", "User:controller;User:broker;User:ANONYMOUS");
            anyhow::Ok(server)
        };
        let mut controller = node(1, "controller")?;
        let users = "user_broker=right user_alice=hers";
        let options = format!("username=controller password=own {users}");
        set_login(&mut controller, "controller", &options);
        controller.start().await?;
        assert_eq!(anonymous_status(11093, paths::METADATA_LOG).await?, 401);
        assert_eq!(anonymous_status(11093, paths::METRICS).await?, 200);

        let mut brokers = [node(2, "broker")?, node(3, "broker")?];
        for (options, cause) in [
            ("username=broker password=wrong", "the password is wrong"),
            ("username=alice password=hers", "the user does not exist"),
        ] {
            set_login(&mut brokers[0], "controller", options);
            brokers[0].spawn()?;
            brokers[0].wait_for_log("rejected the login").await?;
            controller.wait_for_log(cause).await?;
            brokers[0].kill().await?;
        }
        // The brokers do not know the controller's user.
        for broker in &mut brokers {
            set_login(broker, "controller", "username=broker password=right");
        }
        start_all(&mut brokers).await?;
        expect_working_cluster(&brokers[0], 2, 3).await
    })
}

#[test]
fn brokers_join_a_combined_node_with_ordinary_certificates_of_super_users() -> Result<()> {
    in_namespace(1, async || {
        let authority = Authority::create("CA", valid_for_days(1))?;
        let node = |id, roles, name| {
            let mut server = node(id, roles, "1@localhost:11093", "SSL", "SSL")?;
            set_certificate(&mut server, &authority, name)?;
            server.set("ssl.client.auth", "required");
            server.set("super.users", "User:CN=one;User:CN=two;User:ANONYMOUS");
            anyhow::Ok(server)
        };
        let mut servers = [
            node(1, "broker,controller", "one")?,
            node(2, "broker", "two")?,
        ];
        start_all(&mut servers).await?;
        let mut stranger = node(3, "broker", "alice")?;
        stranger.spawn()?;
        servers[0].wait_for_log("denied a request").await?;
        assert_contains(&servers[0].log(), &["CN=alice"]);
        expect_working_cluster(&servers[0], 2, 3).await?;
        assert_eq!(metadata(SERVERS).await?.brokers.len(), 2);
        Ok(())
    })
}
